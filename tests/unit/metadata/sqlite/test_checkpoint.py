"""The limits on the WAL's size, and the behaviour when readers prevent a checkpoint."""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import replace
from pathlib import Path

import apsw
import pytest

from bleepstore.domain.errors import SlowDown
from bleepstore.domain.types import ListQuery
from bleepstore.metadata.sqlite import checkpoint
from bleepstore.metadata.sqlite.space import Bounds
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.metadata.sqlite.writer import GROUP_BYTES_MAX, Writer
from tests.support.waiting import NEVER_S, PATIENCE_S, eventually, wait_until
from tests.unit.metadata.sqlite.faults import FaultyDisk
from tests.unit.metadata.sqlite.scenarios import BUCKET, made_store, new_version, put, running_writer

pytestmark = pytest.mark.usefixtures("still_writer_clock")

MIB = 1 << 20
BOUNDS = Bounds(
    reserve_bytes=0, ballast_bytes=0, wal_checkpoint_bytes=MIB, wal_restart_bytes=4 * MIB, wal_limit_bytes=8 * MIB
)
BODY = bytes(60_000)
DUE_BYTES = MIB - 2 * len(BODY)  # body bytes that, with their overhead, make a checkpoint due without blocking writers


@pytest.fixture
def path(tmp_path: Path) -> str:
    return made_store(tmp_path).path


@pytest.fixture
def writer(path: str) -> Iterator[Writer]:
    with running_writer(path, bounds=BOUNDS) as running:
        yield running


def wal_bytes(path: str) -> int:
    return os.stat(path + "-wal").st_size


def write(writer: Writer, size_bytes: int, name: str) -> None:
    for number in range(size_bytes // len(BODY) + 1):
        writer.submit(put(f"{name}{number}", BODY))


@pytest.mark.ci
def test_the_wal_stays_near_its_bound_however_much_is_written(writer: Writer, path: str) -> None:
    write(writer, 40 * MIB, "k")
    assert wal_bytes(path) < 2 * MIB


def test_the_wal_stays_near_its_bound_without_background_checkpoints(path: str) -> None:
    with running_writer(path, bounds=BOUNDS, in_background=False) as writer:
        write(writer, 10 * MIB, "k")
        assert wal_bytes(path) < 2 * MIB


def test_writes_continue_during_a_checkpoint_but_wait_if_it_falls_behind(path: str) -> None:
    disk = FaultyDisk()
    with running_writer(path, vfs=disk.vfs_name, bounds=BOUNDS) as writer, ThreadPoolExecutor(1) as pool:
        with disk.held():
            write(writer, DUE_BYTES, "k")
            assert disk.is_waiting.wait(PATIENCE_S)
            writer.submit(put("meanwhile"))
            more = pool.submit(write, writer, 40 * len(BODY), "more")
            wait_until(lambda: wal_bytes(path) > 1.5 * BOUNDS.wal_checkpoint_bytes, "the log to grow by another half")
            assert not wait([more], 0.5).done
            assert BOUNDS.wal_checkpoint_bytes < wal_bytes(path) < 2 * MIB + GROUP_BYTES_MAX
        more.result(PATIENCE_S)
        write(writer, 4 * MIB, "k")


@pytest.mark.ci
def test_a_writer_does_not_wait_for_a_checkpoint_in_another_process(path: str) -> None:
    slow = FaultyDisk()
    with running_writer(path, vfs=slow.vfs_name, bounds=BOUNDS) as other, running_writer(path, bounds=BOUNDS) as writer:
        with slow.held():
            write(other, DUE_BYTES, "k")
            assert slow.is_waiting.wait(PATIENCE_S)
            write(writer, 3 * MIB, "k")
            assert wal_bytes(path) > 3 * MIB
            assert writer.health().ok
        for number in range(100):
            write(other, 0, f"other{number}")
            write(writer, 0, f"writer{number}")
        assert wal_bytes(path) < BOUNDS.wal_limit_bytes


def test_a_failing_checkpoint_is_reported_as_unhealthy_until_one_succeeds(path: str) -> None:
    disk = FaultyDisk()
    with running_writer(path, vfs=disk.vfs_name, bounds=replace(BOUNDS, wal_limit_bytes=64 * MIB)) as writer:
        disk.failing["database write"] = apsw.IOError("the disk is broken")

        def is_failing() -> bool:
            write(writer, MIB, "k")  # checkpoints progress only when more is written
            return writer.health().detail == "checkpoints of the write-ahead log fail"

        assert eventually(is_failing)
        disk.failing.clear()

        def is_well() -> bool:
            writer.submit(put("k"))
            return writer.health().ok

        assert eventually(is_well)


def test_closing_waits_for_a_checkpoint_under_way(path: str) -> None:
    disk = FaultyDisk()
    with contextlib.ExitStack() as hold, running_writer(path, vfs=disk.vfs_name, bounds=BOUNDS) as writer:
        hold.enter_context(disk.held())
        write(writer, DUE_BYTES, "k")
        assert disk.is_waiting.wait(PATIENCE_S)
        threading.Timer(0.2, hold.close).start()
        writer._keeper.close()
        assert disk.is_going_on()


def test_a_long_running_reader_grows_the_wal_until_writes_are_rejected(writer: Writer, path: str) -> None:
    reader = apsw.Connection(path)
    reader.execute("BEGIN")
    reader.execute("SELECT count(*) FROM versions").fetchall()
    with pytest.raises(SlowDown, match="metadata log is too long"):
        write(writer, 20 * MIB, "k")
    assert BOUNDS.wal_limit_bytes < wal_bytes(path) < BOUNDS.wal_limit_bytes + 2 * MIB
    assert not writer.health().ok
    reader.execute("COMMIT")
    try:
        writer.submit(put("now"))
    except SlowDown:
        writer.submit(put("after"))  # The rejected write ended with the checkpoint that empties the log.
    assert wal_bytes(path) < MIB
    assert writer.health().ok
    reader.close()


def test_the_stores_long_reads_can_be_interrupted_by_age(tmp_path: Path) -> None:
    store: SqliteStore = made_store(tmp_path)
    store.open()
    assert store._reader is not None
    readers = store._reader.scans
    with readers.long() as connection:
        assert readers.interrupt(NEVER_S) == 0
        count = 0

        def slow(*_: object) -> int:
            nonlocal count
            count += 1
            if count == 100:
                assert readers.interrupt(-1) == 1
            return count

        connection.create_scalar_function("slow", slow)
        with pytest.raises(apsw.InterruptError):
            connection.execute(
                "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(slow()) FROM n"
            ).fetchall()
    assert store.list_current(ListQuery(BUCKET)).entries == ()
    store.close()


def test_a_returned_listing_page_holds_no_snapshot_open(tmp_path: Path) -> None:
    store = made_store(tmp_path)
    store.open()
    for number in range(10):
        store.publish(new_version(f"k{number}"), None, "op")
    page = store.list_current(ListQuery(BUCKET, limit=3))
    look = store.look_up(BUCKET, "k1")
    other = apsw.Connection(store.path)
    other.set_busy_timeout(int(PATIENCE_S * 1_000))  # the store's housekeeping may be reading briefly
    other.execute("SELECT count(*) FROM versions").fetchall()
    frames, done = other.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_TRUNCATE)
    assert (frames, done) == (0, 0)
    assert page.is_truncated
    assert look.version is not None
    other.close()
    store.close()


def test_a_wal_restart_is_attempted_at_most_once_a_second(path: str) -> None:
    now = [100.0]
    keeper = checkpoint.WalKeeper(path, BOUNDS, None, lambda older_than_s: 0, lambda: now[0])
    tried = []
    for _ in range(5):
        tried.append(keeper._may_restart())
        now[0] += 0.4
    assert tried == [True, False, False, True, False]
