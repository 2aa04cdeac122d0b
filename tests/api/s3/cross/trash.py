"""The trash of the cross test. It has the only rows that refer to its blobs."""

from __future__ import annotations

from typing import Any

from bleepstore.domain.trash import trash_name
from tests.api.history.scene import moment
from tests.api.s3 import kinds
from tests.support.bucket_jobs import BucketJobs
from tests.support.servers import RunningServer

BUCKET = "emptied"
STORED_IN = trash_name(BUCKET)


class FilledTrash:
    """Writes every kind of object into a bucket whose trash is on, and deletes them all."""

    def __init__(self, server: RunningServer) -> None:
        self._s3, self._jobs = s3, jobs = server.client(), BucketJobs(server)
        s3.create_bucket(Bucket=BUCKET)
        jobs.call("PUT", "buckets", BUCKET, "trash", keep="1d")
        for kind in kinds.KINDS:
            if kind is not kinds.unfinished:
                kind(kinds.Writer(s3, BUCKET, kind.__name__, ""))
        self._held, self._since = kinds.read_all(s3, [BUCKET]), moment()
        s3.delete_objects(Bucket=BUCKET, Delete={"Objects": [{"Key": key} for _, key, _ in self._held]})
        self._listed = self._list()

    def assert_restores(self) -> None:
        """The entries must be unchanged, and still count as those of the same bucket."""
        assert self._list() == self._listed, "the trash lists other entries"
        self._jobs.restore(BUCKET, since=self._since)
        assert kinds.read_all(self._s3, [BUCKET]) == self._held, "the restore has brought back other objects"

    def _list(self) -> Any:
        return self._jobs.call("GET", "buckets", BUCKET, "trash", "entries")["entries"]
