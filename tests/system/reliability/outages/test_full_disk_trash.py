"""R-11 with the trash on: a delete on a full disk fails and loses nothing, and emptying the trash makes room."""

from __future__ import annotations

from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from tests.conftest import StartServer
from tests.support.bucket_jobs import BucketJobs
from tests.support.commands import administered
from tests.support.waiting import wait_until
from tests.system.reliability import aftermath
from tests.system.reliability.outages.full_disk_checks import FLAGS, HUGE, SMALL, Client, disk, filled, is_done

__all__ = ["disk"]  # a fixture

pytestmark = pytest.mark.full

BULK_BYTES = 16 << 20  # more than the ballast, which the server takes back before it accepts writes
REFUSALS = {
    "sqlite": "SlowDown.*Nothing was changed.* full.*`bleepstore admin trash empty`",
    "rocksdb": "ServiceUnavailable.*Nothing was changed.*trash could not be written",
}


@pytest.mark.parametrize("engine", REFUSALS)
def test_a_full_disk_refuses_deletes_until_the_trash_is_emptied(
    disk: Path, start_server: StartServer, engine: str
) -> None:
    environ = administered(BLEEPSTORE_METADATA_ENGINE=engine, BLEEPSTORE_STORAGE_GARBAGE_GRACE_S="0")
    server = start_server(*FLAGS, "--trash.keep", "1d", data_dir=disk / "data", environ=environ)
    client, jobs = Client(server), BucketJobs(server)
    s3, written = client.s3, dict(client.held)
    s3.put_object(Bucket="bucket", Key="bulk", Body=bytes(BULK_BYTES))
    s3.delete_object(Bucket="bucket", Key="bulk")
    server.restart()  # shortens the WAL, because a WAL that has grown has unused space inside

    with filled(disk, 0):
        with pytest.raises(ClientError, match=REFUSALS[engine]):  # noqa: PT012
            for _ in written:  # the first deletes may fit into files that are already there
                client.delete()
        assert {key: client.read(key) for key in client.held} == client.held
        if engine == "rocksdb":  # after a failed write, it refuses all others until it is restarted
            server.restart()

        assert jobs.call("POST", "buckets", "bucket", "trash", "empty", prefix="bulk")["size_bytes"] == BULK_BYTES
        wait_until(lambda: is_done(lambda: client.put("after", HUGE)), "the sweep to make room")
        wait_until(lambda: is_done(lambda: client.put("after", SMALL)), "the metadata to accept writes")
        client.delete()

    jobs.restore("bucket", prefix="spare")
    assert {key: client.read(key) for key in written} == written
    server.kill9()
    aftermath.run(server, "fsck")
