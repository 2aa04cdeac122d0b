"""Backups and exports that are repeated, outdated or misdirected. The exit code 0 means that everything comes back."""

from __future__ import annotations

import random
import shutil

import pytest

from tests.support.backups import AWS_KEYS, snapshots
from tests.support.comparer import assert_alike, assert_holds, snapshot
from tests.support.servers import RunningServer
from tests.support.tiers import command

BUCKET = "live"


@pytest.fixture
def live(start_server):
    server = start_server(environ=AWS_KEYS)
    s3 = server.client()
    s3.create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=True)
    for number in range(40):  # the small objects fill several chunks of the metadata
        data = random.Random(number).randbytes(60_000 if number % 10 else 100_000)
        s3.put_object(Bucket=BUCKET, Key=str(number % 7), Body=data, Tagging=f"n={number}", Metadata={"a": "b"})
    s3.put_object_legal_hold(Bucket=BUCKET, Key="1", LegalHold={"Status": "ON"})
    s3.delete_object(Bucket=BUCKET, Key="2")
    return server


def test_a_backup_replaces_what_the_repository_has_lost(live, start_server, tmp_path):
    place = tmp_path / "backups"
    command(live, "backup", str(place))
    shutil.rmtree(place)
    command(live, "backup", str(place))
    gone, cut, *_ = place.glob("objects/*/*/*")
    for path in (gone, place / "bleepstore-backup.json"):
        path.unlink()
    for path in (cut, *place.glob("metadata/*/*")):
        path.write_bytes(b"truncated")
    assert "another store" in command(start_server(), "backup", str(place), "--supersede", "--keep", "1", code=1)
    command(live, "backup", str(place), "--keep", "1")
    command(RunningServer(tmp_path / "restored"), "restore", str(place))
    assert_alike(live.client(), BUCKET, start_server(data_dir=tmp_path / "restored").client(), BUCKET)


def test_an_outdated_copy_displaces_no_snapshot_unless_it_is_told_to(live, start_server, tmp_path):
    place, stale, newest = str(tmp_path / "backups"), RunningServer(tmp_path / "stale"), tmp_path / "newest"
    command(live, "backup", place)
    command(stale, "restore", place)
    live.client().put_object(Bucket=BUCKET, Key="newer", Body=bytes(100_000))
    command(live, "backup", place)
    assert "does not know the snapshot" in command(stale, "backup", place, "--keep", "1", code=1)
    command(RunningServer(newest), "restore", place)
    assert_alike(live.client(), BUCKET, start_server(data_dir=newest).client(), BUCKET)
    for each in (RunningServer(newest), stale):
        command(each, "confirm-restore")
    command(RunningServer(newest), "backup", place)
    for flags in (["--supersede"], []):
        command(stale, "backup", place, *flags)


@pytest.mark.parametrize("state", ["unconfirmed", "read-only"])
def test_a_drill_leaves_the_originals_snapshots_alone(live, tmp_path, state):
    place = tmp_path / "backups"
    environ = {"BLEEPSTORE_SERVER_READ_ONLY": "true"} if state == "read-only" else {}
    drill = RunningServer(tmp_path / "drill", environ=environ)
    command(live, "backup", str(place))
    command(drill, "restore", str(place))
    if state == "read-only":
        assert "still sends nothing" in command(drill, "confirm-restore")
    originals = snapshots(place)
    assert state in command(drill, "backup", str(place), "--keep", "1", code=1)
    assert snapshots(place) == originals
    command(live, "backup", str(place))
    originals = snapshots(place)
    assert "no old snapshot was removed" in command(drill, "backup", str(place), "--supersede", "--keep", "1")
    assert set(snapshots(place)) > set(originals)


def test_a_store_is_not_backed_up_into_itself(live, start_server):
    other, words = start_server(), ("backup", "s3://backups/store", "--endpoint-url")
    for each in (live, other):
        each.client().create_bucket(Bucket="backups")
    assert "a bucket of this store" in command(live, *words, live.endpoint, code=2)
    assert not snapshot(live.client(), "backups")
    command(live, *words, other.endpoint)


def test_an_import_succeeds_only_while_the_storage_has_the_exported_objects(live, tmp_path):
    before, file, place = snapshot(live.client(), BUCKET), str(tmp_path / "export"), str(tmp_path / "backups")

    def lose_metadata():
        live.kill9()
        for path in live.data_dir.glob("metadata.db*"):
            path.unlink()

    command(live, "backup", place)
    command(live, "export", file)
    assert "was not checked" in command(RunningServer(tmp_path / "elsewhere"), "import", file)
    lose_metadata()
    for code in (0, 1):  # the second run skips the bucket
        assert "warning" not in command(live, "import", file, code=code)
    assert_holds(live.start().client(), BUCKET, before)
    command(live, "confirm-restore")
    command(live, "backup", place)
    lose_metadata()
    next(live.data_dir.glob("objects/blobs/*/*/*")).unlink()
    assert f"does not have the bytes of '{BUCKET}/" in command(live, "import", file, code=1)


def test_a_drill_on_a_read_only_copy_gives_everything(live, start_server, tmp_path):
    drill = {"data_dir": tmp_path / "drill", "environ": {"BLEEPSTORE_SERVER_READ_ONLY": "true"}}
    command(live, "backup", str(tmp_path / "backups"))
    command(RunningServer(**drill), "restore", str(tmp_path / "backups"))
    copy = start_server(**drill)
    assert_alike(live.client(), BUCKET, copy.client(), BUCKET)
    command(copy, "fsck")
    command(copy, "healthcheck", "--port", str(copy.port))
    copy.environ = {}
    copy.restart()
    copy.client().put_object(Bucket=BUCKET, Key="new", Body=bytes(100_000))
