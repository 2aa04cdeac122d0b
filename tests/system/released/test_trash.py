"""Tests that the current server lists, fills and restores from the trash of a released version.

`python -m tests.system.released.test_trash` writes the last archive with the code of this checkout. Its `jobs.json` has the
entries as the administration API listed them, and the objects from before the damage.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests.api.history.scene import AS_COPIES, moment
from tests.support import comparer, replication
from tests.support.bucket_jobs import BucketJobs
from tests.support.commands import administered, command
from tests.support.guard import no_safety_net
from tests.system.released import lasting_trash
from tests.system.released.dump import differences
from tests.system.released.make import local_server, pack
from tests.system.released.stores import recorded, resumed
from tests.system.released.sweeping import sweep_garbage

pytestmark = pytest.mark.full

NAMES = ("trash-v0.39/schema8-local", "trash-v0.40/schema8-local")
LIVING, DELETED = BUCKETS = ("living", "deleted-" + "x" * 50)  # the second name is too long to be its trash's


def make() -> Path:
    """Kill a server with a bucket whose objects were overwritten, and the trash of a deleted, versioned bucket."""
    with local_server(administered(BLEEPSTORE_TRASH_KEEP="36500d")) as server:
        server.module = lasting_trash.__name__
        s3 = server.start().client()
        for bucket in BUCKETS:
            s3.create_bucket(Bucket=bucket)
        s3.put_bucket_versioning(Bucket=DELETED, VersioningConfiguration=replication.ON)
        for bucket in BUCKETS:
            for key, size in (("inline", 10), ("blob", 70_000), ("gone", 10)):
                s3.put_object(Bucket=bucket, Key=key, Body=f"{bucket}\n".encode() * size, Tagging="k=v")
            s3.put_object(Bucket=bucket, Key="secret", Body=b"x" * 100, ServerSideEncryption="AES256")
            s3.delete_object(Bucket=bucket, Key="gone")
        record = {"objects": {each: comparer.snapshot(s3, each) for each in BUCKETS}, "since": moment()}
        for key in ("inline", "blob", "secret"):
            s3.put_object(Bucket=LIVING, Key=key, Body=b"bad")
        for each in replication.listing(s3, DELETED):
            s3.delete_object(Bucket=DELETED, Key=each["Key"], VersionId=each["VersionId"])
        s3.delete_bucket(Bucket=DELETED)
        (server.cwd / "jobs.json").write_text(json.dumps(record | {"entries": _entries(BucketJobs(server))}))
        server.kill9()
        return pack(NAMES[-1], server.cwd)


def _entries(jobs: BucketJobs) -> dict[str, Any]:
    return {each: jobs.call("GET", "buckets", each, "trash", "entries")["entries"] for each in BUCKETS}


@pytest.mark.parametrize("name", NAMES)
def test_the_trash_of_a_released_store_is_listed_filled_and_restored_from(name: str, tmp_path: Path) -> None:
    """It fails if a blob is deleted from the archive."""
    with resumed(name, tmp_path, administered(**no_safety_net.ENVIRON)) as server:
        s3, jobs, before = server.client(), BucketJobs(server), recorded(tmp_path, "jobs.json")
        s3.create_bucket(Bucket="garbage")
        s3.put_object(Bucket="garbage", Key="key", Body=bytes(70_000))
        s3.delete_object(Bucket="garbage", Key="key")
        sweep_garbage(server)
        assert differences(before["entries"], _entries(jobs)) == []

        for bucket in BUCKETS:
            jobs.restore(bucket, since=before["since"], overwrite=True)
            comparer.assert_holds(s3, bucket, before["objects"][bucket], AS_COPIES)
        assert [each["cause"] for each in _entries(jobs)[LIVING]].count("restore") == 3
        assert "errors 0" in command(server, "fsck", "--config", "bleepstore.yaml")[0]


if __name__ == "__main__":
    print(make())
