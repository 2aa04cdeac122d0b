"""Runs the storage contract on the SQLite backend, and tests the behaviour that is specific to it.

That covers chunks, the write lock, dead writers, and readers of deleted blobs.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import apsw
import pytest

from bleepstore.domain.errors import BlobMissing, InternalError, ServiceUnavailable, SlowDown
from bleepstore.storage.base import ObjectStorage
from bleepstore.storage.sqlite.backend import SqliteStorage
from bleepstore.storage.sqlite.database import CHUNK_BYTES
from tests import ROOT
from tests.contract.embedded_checks import write_and_read_a_long_blob
from tests.contract.storage_contract import (
    FAR_FUTURE_MS,
    LONG,
    SHORT,
    LastingStorageContract,
    move_away,
    put,
    read_all,
    run_all,
)
from tests.support.disks import mount_tmpfs, unmount
from tests.support.waiting import PATIENCE_S


class TestSqliteStorage(LastingStorageContract):
    mounts: list[Path]

    @pytest.fixture(autouse=True)
    def _mounts(self) -> Iterator[None]:
        self.mounts = []
        yield
        for place in self.mounts:
            unmount(place)

    def make(self, place: Path) -> ObjectStorage:
        return SqliteStorage(str(place / "objects.db"), reserve_bytes=0)

    def take_away(self, place: Path) -> Callable[[], object]:
        return move_away(place / "objects.db")

    @pytest.mark.full  # only root may mount
    def test_a_full_back_end_refuses_and_recovers(self, tmp_path: Path) -> None:
        super().test_a_full_back_end_refuses_and_recovers(tmp_path)

    def make_full(self, place: Path) -> ObjectStorage:
        mount_tmpfs(place, "5m")
        self.mounts.append(place)
        storage = self.make(place)
        storage.open()
        return storage


@pytest.fixture
def path(tmp_path: Path) -> str:
    return str(tmp_path / "deep" / "objects.db")


@pytest.fixture
def storage(path: str) -> Iterator[SqliteStorage]:
    made = SqliteStorage(path, reserve_bytes=0)
    made.open()
    yield made
    made.close()


def chunks_in(path: str) -> int:
    connection = apsw.Connection(path)
    count = connection.execute("SELECT count(*) FROM chunks").get
    connection.close()
    assert isinstance(count, int)
    return count


@pytest.mark.parametrize("size", [CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 2 * CHUNK_BYTES, 3 * CHUNK_BYTES - 1])
def test_sizes_near_chunk_boundaries_round_trip(storage: SqliteStorage, path: str, size: int) -> None:
    content = os.urandom(size)
    ref = put(storage, content)
    assert read_all(storage.read(ref)) == content
    assert read_all(storage.read(ref, size - 3)) == content[-3:]
    assert read_all(storage.read(ref, size)) == b""
    assert chunks_in(path) == -(-size // CHUNK_BYTES)


def test_a_long_blob_is_read_chunk_by_chunk(storage: SqliteStorage) -> None:
    write_and_read_a_long_blob(storage, 4)


def test_a_deleted_blobs_chunks_are_kept_until_the_reader_grace_period_ends(path: str) -> None:
    clock_ms = 1_000_000
    storage = SqliteStorage(path, reserve_bytes=0, readers_max_s=60, now_ms=lambda: clock_ms)
    storage.open()
    ref = put(storage, LONG)
    body = storage.read(ref)
    storage.delete(ref)
    with pytest.raises(BlobMissing):
        storage.read(ref)
    clock_ms += 59_000
    assert storage.clean_up() == 0
    assert read_all(body) == LONG
    clock_ms += 2_000
    assert storage.clean_up() == 0
    assert chunks_in(path) == 0
    storage.close()


def test_a_reader_past_the_grace_period_gets_an_error_instead_of_a_short_body(path: str) -> None:
    clock_ms = 1_000_000
    storage = SqliteStorage(path, reserve_bytes=0, readers_max_s=60, now_ms=lambda: clock_ms)
    storage.open()
    ref = put(storage, LONG)
    body = storage.read(ref)
    storage.delete(ref)
    clock_ms += 61_000
    storage.clean_up()
    with pytest.raises(InternalError):
        read_all(body)
    storage.close()


def test_space_is_given_back_to_the_file_system(path: str) -> None:
    storage = SqliteStorage(path, reserve_bytes=0, readers_max_s=-1)
    storage.open()
    refs = [put(storage, LONG) for _ in range(5)]
    storage.close()  # checkpoints the WAL into the database file
    full = os.path.getsize(path)
    storage.open()
    for ref in refs:
        storage.delete(ref)
    storage.clean_up()
    assert os.path.getsize(path) < full // 10
    storage.close()


DYING_WRITER = """
import os, signal, sys
from bleepstore.storage.sqlite.backend import SqliteStorage
storage = SqliteStorage(sys.argv[1], reserve_bytes=0)
storage.open()
writer = storage.create()
writer.write(bytes(5 << 20))
os.kill(os.getpid(), signal.SIGKILL)
"""


def test_clean_up_removes_a_killed_writers_chunks_and_spares_a_live_writer(storage: SqliteStorage, path: str) -> None:
    with storage.create() as writer:
        writer.write(LONG)
        died = subprocess.run([sys.executable, "-c", DYING_WRITER, path], cwd=ROOT, check=False)
        assert died.returncode == -signal.SIGKILL
        assert list(storage.scan(FAR_FUTURE_MS)) == []
        assert chunks_in(path) == 5 + 3
        assert storage.clean_up() == 1
        assert storage.clean_up() == 0
        assert chunks_in(path) == 3
        ref = writer.commit()
    assert read_all(storage.read(ref)) == LONG


def test_a_writer_presumed_dead_cannot_commit(storage: SqliteStorage, path: str) -> None:
    with storage.create() as writer:
        writer.write(LONG)
        connection = apsw.Connection(path)
        connection.execute("DELETE FROM blobs")
        connection.close()
        with pytest.raises(InternalError):
            writer.commit()
    assert list(storage.scan(FAR_FUTURE_MS)) == []


@pytest.mark.ci
@pytest.mark.parametrize("count", [20, pytest.param(40, marks=pytest.mark.full)])
def test_concurrent_writer_processes_lose_no_blobs(path: str, count: int) -> None:
    program = """
import sys
from bleepstore.storage.sqlite import database as sqlite_file
from bleepstore.storage.sqlite.backend import SqliteStorage
sqlite_file.BUSY_WAIT_MS = 3_600_000
storage = SqliteStorage(sys.argv[1], reserve_bytes=0)
storage.open()
for number in range(int(sys.argv[2])):
    with storage.create() as writer:
        writer.write(bytes([number]) * (number * 60_000))
        writer.commit()
"""
    processes = [subprocess.Popen([sys.executable, "-c", program, path, str(count)], cwd=ROOT) for _ in range(3)]
    assert [each.wait(PATIENCE_S) for each in processes] == [0, 0, 0]
    storage = SqliteStorage(path, reserve_bytes=0)
    storage.open()
    found = sorted(blob.size_bytes for blob in storage.scan(FAR_FUTURE_MS))
    assert found == sorted([number * 60_000 for number in range(count)] * 3)
    storage.close()


def test_concurrent_threads_read_back_their_own_blobs(storage: SqliteStorage) -> None:
    contents = [os.urandom(size) for size in (10, CHUNK_BYTES, 3 * CHUNK_BYTES + 7)] * 4
    wrong: list[int] = []

    def write(number: int) -> None:
        ref = put(storage, contents[number])
        if read_all(storage.read(ref)) != contents[number]:
            wrong.append(number)

    run_all([threading.Thread(target=write, args=(number,)) for number in range(len(contents))])
    assert wrong == []


def test_a_foreign_database_or_non_database_file_is_rejected(tmp_path: Path) -> None:
    path = tmp_path / "other.db"
    connection = apsw.Connection(str(path))
    connection.execute("PRAGMA user_version = 7")
    connection.execute("CREATE TABLE t (x)")
    connection.close()
    with pytest.raises(ServiceUnavailable):
        SqliteStorage(str(path)).open()
    (tmp_path / "text.db").write_bytes(b"no database at all" * 500)
    with pytest.raises((ServiceUnavailable, InternalError)):
        SqliteStorage(str(tmp_path / "text.db")).open()


def test_below_the_reserve_writes_are_refused_and_reads_are_not(path: str) -> None:
    storage = SqliteStorage(path, reserve_bytes=0)
    storage.open()
    ref = put(storage, SHORT)
    full = SqliteStorage(path, reserve_bytes=1 << 60)
    full.open()
    assert not full.check().ok
    with pytest.raises(SlowDown):
        full.create(1)
    assert read_all(full.read(ref)) == SHORT
    storage.close()
    full.close()
