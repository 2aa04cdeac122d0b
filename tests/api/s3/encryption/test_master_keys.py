"""Tests a real server that is given the wrong master key for a name: at startup, on reload, and after an import."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.api.s3.conftest import ring
from tests.api.s3.encryption.commands import command
from tests.support.bucket_jobs import BucketJobs
from tests.support.launchers import Configured, refusal_at_start
from tests.support.ports import free_port
from tests.support.servers import RunningServer

FIRST, SECOND = ring("first"), ring("second")
IMPOSTOR = SECOND.replace("second:", "first:")
REFUSAL = "the key named first is not the one that this store has used"


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Configured]:
    found = Configured(tmp_path / "data")
    give(found, FIRST)
    yield found
    found.kill9()


def give(server: Configured, *keys: str) -> None:
    server.file.write_text(json.dumps({"encryption": {"keys": keys, "by_default": True}}))


def write(server: RunningServer) -> None:
    server.client().create_bucket(Bucket="b-ucket")
    server.client().put_object(Bucket="b-ucket", Key="k", Body=b"bytes")


def read(server: RunningServer) -> bytes:
    return bytes(server.client().get_object(Bucket="b-ucket", Key="k")["Body"].read())


@pytest.mark.ci
def test_server_refuses_to_start_with_a_different_key_under_a_known_name(server: Configured) -> None:
    """This test fails if recovery does not compare the keys."""
    write(server.start())
    server.kill9()
    give(server, IMPOSTOR)
    assert REFUSAL in refusal_at_start(server)
    give(server, SECOND, FIRST.replace("first:", "renamed:"))
    assert read(server.start()) == b"bytes"


@pytest.mark.ci
@pytest.mark.needs_sqlite
def test_a_key_that_objects_need_cannot_be_removed_unless_it_is_declared_lost(
    server: Configured, tmp_path: Path
) -> None:
    needed = "the master key first is not configured, but objects still need it"
    write(server.start())
    give(server, SECOND)
    assert needed in server.refuse_reload()
    server.kill9()
    assert needed in refusal_at_start(server)
    checked = command(server, "config", "check")
    assert (checked.returncode, needed in checked.stderr) == (1, True)
    for store, verb in ((server, "backup"), (RunningServer(tmp_path / "other"), "restore")):
        done = command(store, verb, str(tmp_path / "copy"))
        assert done.returncode == 0, done.stderr
    server.file.write_text(json.dumps({"encryption": {"lost_keys": ["first"]}}))
    assert server.start().client().list_objects_v2(Bucket="b-ucket")["KeyCount"] == 1


@pytest.mark.full
@pytest.mark.needs_sqlite
def test_a_replaced_key_is_needed_for_as_long_as_a_trash_has_its_objects(server: Configured) -> None:
    server.environ = {"BLEEPSTORE_TRASH_KEEP": "1d", "BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{free_port()}"}
    s3, jobs = server.client(), BucketJobs(server)
    write(server.start())
    s3.delete_object(Bucket="b-ucket", Key="k")
    give(server, SECOND)
    assert "objects still need it" in server.refuse_reload()
    give(server, SECOND, FIRST)
    server.restart()
    jobs.restore("b-ucket")
    assert read(server) == b"bytes"
    s3.put_object(Bucket="b-ucket", Key="k", Body=b"newer")
    jobs.call("POST", "buckets", "b-ucket", "trash", "empty", prefix="k")
    give(server, SECOND)
    assert read(server.restart()) == b"newer"


@pytest.mark.full
@pytest.mark.needs_sqlite
def test_reload_records_new_keys_and_rejects_wrong_ones(server: Configured) -> None:
    """This test fails if a reload does not compare the keys."""
    give(server, ring("early"))
    write(server.start())
    for keys in ((FIRST, ring("early")), (ring("early"),)):
        give(server, *keys)
        server.reload()
    give(server, IMPOSTOR, ring("early"))
    assert REFUSAL in server.refuse_reload()
    assert read(server) == b"bytes"


@pytest.mark.full
@pytest.mark.needs_sqlite
def test_fsck_names_a_master_key_that_objects_need_and_the_configuration_lacks(server: Configured) -> None:
    give(server, FIRST, ring("unused"))
    write(server.start())
    server.kill9()
    warning = "fsck: warning: the master key first is not in encryption.keys. Versions that need it: 1"
    for key, expected in (("", [warning]), (SECOND, [warning]), (FIRST, []), (FIRST.replace("first:", "renamed:"), [])):
        done = command(server, "fsck", BLEEPSTORE_ENCRYPTION_KEYS=key)
        assert (done.returncode, [line for line in done.stderr.splitlines() if "warning" in line]) == (0, expected)


@pytest.mark.full
@pytest.mark.needs_sqlite
@pytest.mark.parametrize(("out", "back"), [("export", "import"), ("backup", "restore")])
def test_exports_and_backups_include_the_key_check_values(
    server: Configured, tmp_path: Path, out: str, back: str
) -> None:
    """The store has no encrypted object that could reveal a wrong key, so the export must include the check values."""
    server.start().kill9()
    other = RunningServer(tmp_path / "other", environ={"BLEEPSTORE_ENCRYPTION_KEYS": IMPOSTOR})
    for store, verb in ((server, out), (other, back)):
        done = command(store, verb, str(tmp_path / "copy"))
        assert done.returncode == 0, done.stderr
    try:
        assert REFUSAL in refusal_at_start(other)
    finally:
        other.kill9()
