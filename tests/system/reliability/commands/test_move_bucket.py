"""`bleepstore move-bucket` loses and corrupts nothing while clients use the server, even if the command is killed."""

from __future__ import annotations

import signal
from pathlib import Path

import pytest

from tests.api.s3.backends import MIB, blobs, body
from tests.conftest import StartServer
from tests.support.waiting import NEVER_S, let_pass
from tests.system.reliability.aftermath import ORPHAN_AGE_S
from tests.system.reliability.commands.moving import BUCKET, COPY_BLOB, OBJECTS, Case, Traffic
from tests.system.reliability.instrumented import killed_at


@pytest.fixture
def case(start_server: StartServer, tmp_path: Path) -> Case:
    return Case(start_server, tmp_path)


def test_first_run_moves_every_blob_and_a_second_run_moves_none(case: Case) -> None:
    code, text = case.run("move-bucket", BUCKET, "cold", "--dry-run")
    assert (code, blobs(case.cold)) == (0, [])
    assert f"would have moved {OBJECTS + 3}, bytes moved {OBJECTS * 100_000 + 15 * MIB}, shared 1" in text
    code, text = case.run("move-bucket", BUCKET, "cold")
    assert code == 0, text
    assert f"move-bucket: moved {OBJECTS + 3}, bytes moved {OBJECTS * 100_000 + 15 * MIB}, shared 1" in text
    assert len(blobs(case.cold)) == OBJECTS + 3
    case.check_all()
    case.s3.put_object(Bucket=BUCKET, Key="later", Body=body(7))
    assert len(blobs(case.cold)) == OBJECTS + 4
    code, text = case.run("move-bucket", BUCKET, "cold")
    assert (code, text) == (
        0, f"move-bucket: moved 0, bytes moved 0, shared 0, there {OBJECTS + 5}, gone 0, wrong 0\n",
    )  # fmt: skip
    case.wait_until_empty(case.main)
    case.check_all()
    code, text = case.run("fsck")
    assert code == 0, text


def test_invalid_arguments_and_a_corrupt_blob_are_reported(case: Case) -> None:
    code, text = case.run("move-bucket", BUCKET, "warm")
    assert (code, "there is no backend warm; the backends are main, cold" in text) == (2, True)
    code, text = case.run("move-bucket", "nowhere", "cold")
    assert (code, "does not exist" in text) == (1, True), text
    data = body(7)
    (wrong,) = (path for path in (case.main / "blobs").glob("*/*/*") if path.read_bytes() == data)
    wrong.write_bytes(b"\xff" + data[1:])
    code, text = case.run("move-bucket", BUCKET, "cold")
    assert code == 1
    assert "digest" in text
    assert "wrong 1" in text
    wrong.write_bytes(data)
    assert case.run("move-bucket", BUCKET, "cold")[0] == 0
    case.check_all()


def test_fsck_sweep_and_move_bucket_report_a_broken_backend(case: Case) -> None:
    assert case.run("move-bucket", BUCKET, "cold")[0] == 0
    case.s3.put_object(Bucket=BUCKET, Key="gone", Body=body(1))
    case.server.kill9()
    case.cold.rename(case.cold.with_name("elsewhere"))
    case.cold.write_bytes(b"no directory")
    code, text = case.run("fsck", "--quick")
    assert code == 1
    assert "error unreadable back end cold" in text
    assert "error unreadable moving/k000 version null" in text
    code, text = case.run("sweep")
    assert (code, "backend cold: the storage location is missing" in text, "sweep: incomplete: " in text) == (
        1,
        True,
        True,
    ), text
    code, text = case.run("move-bucket", BUCKET, "main")
    assert (code, "backend cold) has none of the blobs" in text) == (1, True), text
    case.cold.unlink()
    case.cold.with_name("elsewhere").rename(case.cold)
    assert case.run("move-bucket", BUCKET, "main")[0] == 0
    assert case.run("fsck")[0] == 0


def test_repeatedly_killed_move_loses_nothing(case: Case) -> None:
    # The calls add up to fewer than the number of blobs. Each kill also interrupts the copies of other threads.
    for call in (5, 12, 9, 20, 15):
        code, text = case.run("move-bucket", BUCKET, "cold", environ=killed_at(COPY_BLOB, call))
        assert code == -signal.SIGKILL, text
        assert case.read(f"k{call:03}") == body(call)
    code, text = case.run("move-bucket", BUCKET, "cold")
    assert code == 0, text
    case.check_all()
    case.wait_until_empty(case.main)
    case.check_all()
    # A blob that was copied but never referenced is an orphan, which is still within its grace period.
    code, text = case.run("fsck")
    assert code == 0, text
    let_pass(ORPHAN_AGE_S)
    code, text = case.run("sweep", "--storage.orphan_grace_s", "1", "--storage.orphan_keep_s", "0")
    assert code == 0, text
    assert len(blobs(case.cold)) in (
        OBJECTS + 3,
        OBJECTS + 4,
    )  # objects that shared a blob still do, unless a kill came between their moves
    case.check_all()


def test_concurrent_readers_and_writers_are_unaffected_by_a_move(start_server: StartServer, tmp_path: Path) -> None:
    case = Case(start_server, tmp_path, NEVER_S)  # only the test runs sweeps
    traffic = Traffic(case)
    with traffic:
        code, text = case.run("move-bucket", BUCKET, "cold")
        assert code == 0, text
        traffic.move_bucket(("main", "cold"), requests_min=50)
        assert len(blobs(case.main)) < OBJECTS, "the old blobs are deleted while the clients go on"
    assert traffic.errors == []
    traffic.check()
    code, text = case.run("move-bucket", BUCKET, "cold")
    assert code == 0, text
    case.sweep()
    assert blobs(case.main) == []
    traffic.check()
