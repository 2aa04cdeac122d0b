"""R-36: kills lose no version that the trash must keep, and a restore continues through them.

tests/system/mutants proves that the storm detects a server that commits before it fills the trash.
"""

from __future__ import annotations

import random
from contextlib import nullcontext
from pathlib import Path

import pytest

from tests.api.history import doomed
from tests.api.history.scene import moment
from tests.conftest import StartServer
from tests.support import comparer, engines
from tests.support.bucket_jobs import BucketJobs
from tests.support.components import require_python
from tests.support.data_files import blob_files
from tests.support.waiting import LONG_PATIENCE_S
from tests.system.reliability import aftermath
from tests.system.reliability.crashes import trash_storm
from tests.system.reliability.crashes.storm import Plan

pytestmark = [pytest.mark.full, pytest.mark.timeout(1_800)]

KILLS = {"sqlite": 40, "rocksdb": 40, "postgres": 10, "redis": 10, "raft": 10}
RESTORE_KILLS = 10


@pytest.mark.parametrize("engine", KILLS)
def test_every_acknowledged_version_is_in_its_bucket_or_in_the_trash(
    start_server: StartServer, tmp_path: Path, engine: str
) -> None:
    is_remote = engine in engines.SERVICES
    if engine == "rocksdb":
        require_python("rocksdict")
    plan = Plan(uptime_s=(0.1, 0.5), cycles_min=KILLS[engine], writes_min=40 * KILLS[engine], commits_late=is_remote)
    with engines.running(engine, tmp_path) if is_remote else nullcontext({"BLEEPSTORE_METADATA_ENGINE": engine}) as own:
        server = start_server(environ=trash_storm.environ() | own, workers=1 if engine == "rocksdb" else 2)
        storm = trash_storm.TrashStorm(server, plan)
        report, keys = storm.run(), storm.history.keys()
        print(report)
        assert report.tally.complaints == []
        aftermath.abort_uploads(server)
        server.kill9()
        aftermath.sweep(server)
        assert "errors 0" in aftermath.run(server, "fsck")

        server.start()
        assert storm.complaints_of_trash() == []
        assert aftermath.complaints_of_listing(server, storm.history) == []
        assert aftermath.complaints_of_versions(server, report.tally.versions) == []

        # The sweep does delete in this store: without the objects and their entries, no blob stays.
        server.client().delete_objects(Bucket="storm", Delete={"Objects": [{"Key": key} for key in keys]})
        while BucketJobs(server).call("POST", "buckets", "storm", "trash", "empty", prefix="key/")["entries"]:
            pass
        server.kill9()
        aftermath.sweep(server)
        assert blob_files(server.data_dir) == set()


@pytest.mark.parametrize("is_deleted", [True, False], ids=["deleted bucket", "overwritten objects"])
def test_a_restore_continues_through_kills(start_server: StartServer, tmp_path: Path, is_deleted: bool) -> None:
    gate, dice = tmp_path / "gate", random.Random(1)
    server = start_server("--storage.inline_max_bytes", "20", environ=trash_storm.environ() | {doomed.GATE: str(gate)})
    s3, jobs = server.client(), BucketJobs(server)
    keys = [f"{number:03}" for number in range(RESTORE_KILLS * doomed.COMMITS_MAX * doomed.PAGE_ROWS + 1)]
    s3.create_bucket(Bucket="photos")
    for key in keys:
        s3.put_object(Bucket="photos", Key=key, Body=dice.randbytes(dice.choice((10, 30))))
    good, since = comparer.snapshot(s3, "photos"), moment()
    if is_deleted:
        s3.delete_objects(Bucket="photos", Delete={"Objects": [{"Key": key} for key in keys]})
        s3.delete_bucket(Bucket="photos")
    for key in () if is_deleted else keys:
        s3.put_object(Bucket="photos", Key=key, Body=b"bad")

    server.module = doomed.__name__
    server.restart()
    job = jobs.start("trash/restore", "photos", since=since, overwrite=True)
    for left in reversed(range(RESTORE_KILLS)):
        gate.write_text(str(dice.random() * 0.01))
        assert server.process is not None
        server.process.wait(LONG_PATIENCE_S)
        gate.unlink()
        server.module = server.module if left else "bleepstore"
        server.restart()

    job = jobs.wait(job)
    assert (job["state"], job["counts"]["keys"]) == ("done", len(keys)), job
    aftermath.sweep(server)
    comparer.assert_holds(s3, "photos", good, comparer.IDS_AND_TIMES)
    listed = jobs.call("GET", "buckets", "photos", "trash", "entries")["entries"]
    replaced = [(each["key"], each["size_bytes"]) for each in listed if each["cause"] == "restore"]
    assert replaced == ([] if is_deleted else [(key, len(b"bad")) for key in keys])
    assert "errors 0" in aftermath.run(server, "fsck")
