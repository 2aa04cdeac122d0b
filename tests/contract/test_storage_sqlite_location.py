"""Tests of the SQLite backend's files: removal or replacement while a server is running, and permissions."""

from __future__ import annotations

import itertools
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import apsw
import pytest

from bleepstore.domain.errors import InternalError, ServiceUnavailable
from bleepstore.storage.base import PlaceGone
from bleepstore.storage.sqlite.backend import SqliteStorage
from bleepstore.storage.sqlite.wal_check import WalGuard
from bleepstore.util import sqlite_files
from tests import ROOT
from tests.contract.storage_contract import FAR_FUTURE_MS, LONG, SHORT, put, read_all
from tests.support.components import require_root

# A helper for the programs below. Importing the contract's `put` would import pytest, which takes longer than the
# programs themselves.
PUT = """
def put(storage, content):
    with storage.create() as writer:
        writer.write(content)
        return writer.commit()
"""


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "data" / "objects.db"


@pytest.fixture
def storage(path: Path) -> Iterator[SqliteStorage]:
    made = SqliteStorage(str(path), reserve_bytes=0)
    made.open()
    yield made
    made.close()


@pytest.mark.ci
@pytest.mark.parametrize("ends", [("-wal",), ("-shm",), ("-wal", "-shm")])
@pytest.mark.parametrize("is_killed", [True, False])
def test_deleting_the_wal_or_shm_file_loses_no_acknowledged_blobs(
    path: Path, ends: tuple[str, ...], is_killed: bool
) -> None:
    """R-05: data written to a deleted file would be gone at the next start, along with earlier acknowledged writes."""
    marked = SqliteStorage(str(path))
    marked.write_mark(b"mine")
    process = subprocess.run(
        [sys.executable, "-c", DELETED_LOG, str(path), str(is_killed), *ends], cwd=ROOT, capture_output=True, text=True
    )
    assert process.returncode == (-signal.SIGKILL if is_killed else 0), process.stderr
    assert blobs_in(path) == set(process.stdout.split())
    assert marked.read_mark() == b"mine"


DELETED_LOG = (
    PUT
    + """
import os, signal, sys
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.storage.sqlite.backend import SqliteStorage
path, is_killed, ends = sys.argv[1], sys.argv[2] == "True", sys.argv[3:]
storages = [SqliteStorage(path, reserve_bytes=0) for _ in range(2)]
for storage in storages:
    storage.open()
refs = [put(storage, os.urandom(100_000)) for storage in storages for _ in range(5)]
for end in ends:
    os.unlink(path + end)
for storage in storages:
    for size in (10, 3 << 20):
        try:
            put(storage, bytes(size))
            sys.exit("acknowledged")
        except ServiceUnavailable as refusal:
            assert "is restarted" in refusal.message
    assert not storage.check().ok
    assert storage.is_current()
    assert storage.read_mark() == b"mine"
if is_killed:
    print(*refs, flush=True)
    os.kill(os.getpid(), signal.SIGKILL)
for storage in storages:
    storage.close()
print(*refs)
"""
)


def test_writes_fail_after_the_database_file_is_removed(storage: SqliteStorage, path: Path) -> None:
    put(storage, SHORT)
    path.unlink()
    for content in (SHORT, LONG):
        with pytest.raises(PlaceGone):
            put(storage, content)
    assert not storage.check().ok
    storage.close()
    for end in ("-wal", "-shm"):
        path.with_name(path.name + end).unlink(missing_ok=True)
    storage.open()
    ref = put(storage, LONG)
    storage.close()
    storage.open()
    assert read_all(storage.read(ref)) == LONG


def test_removal_of_the_wal_is_detected_after_earlier_checks_passed(
    storage: SqliteStorage, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sqlite_files, "TICK_MAX_S", 0.0)
    for _ in range(3):
        put(storage, SHORT)
    os.unlink(f"{path}-wal")
    for _ in range(3):
        with pytest.raises(ServiceUnavailable, match="is restarted"):
            put(storage, SHORT)


# -- a backup that replaces the file of a killed server ----------------------------------------------------------

KILLED = (
    PUT
    + """
import os, signal, sys
from bleepstore.storage.sqlite.backend import SqliteStorage
storage = SqliteStorage(sys.argv[1], reserve_bytes=0)
storage.open()
print(*[put(storage, os.urandom(100_000)) for _ in range(int(sys.argv[2]))], flush=True)
os.kill(os.getpid(), signal.SIGKILL)
"""
)


def write_and_die(path: Path, count: int) -> set[str]:
    """Write blobs in a process that is then killed, and return their references. The last blobs are only in the WAL."""
    died = subprocess.run(
        [sys.executable, "-c", KILLED, str(path), str(count)], cwd=ROOT, capture_output=True, text=True
    )
    assert died.returncode == -signal.SIGKILL, died.stderr
    assert path.with_name(f"{path.name}-wal").stat().st_size
    return set(died.stdout.split())


def blobs_in(path: Path) -> set[str]:
    """Read every blob in the file, and return the references of the complete ones."""
    storage = SqliteStorage(str(path), reserve_bytes=0)
    storage.open()
    found = {blob.ref for blob in storage.scan(FAR_FUTURE_MS) if len(read_all(storage.read(blob.ref))) == 100_000}
    storage.close()
    return found


@pytest.mark.ci
def test_a_killed_servers_wal_is_not_replayed_onto_a_restored_backup(path: Path) -> None:
    """R-05: replaying the WAL would mix the two databases and corrupt the backup's data."""
    old = write_and_die(path, 300)
    assert blobs_in(path) == old
    backup = path.read_bytes()  # after a clean shutdown, the main file alone is complete
    write_and_die(path, 300)
    killed = {each: each.read_bytes() for each in path.parent.iterdir() if each.is_file()}
    path.write_bytes(backup)
    for _ in range(2):
        with pytest.raises(ServiceUnavailable, match="was replaced: .*-wal belongs to the previous file"):
            blobs_in(path)
        with pytest.raises(ServiceUnavailable, match="replaced"):
            SqliteStorage(str(path)).read_mark()
    for end in ("-wal", "-shm"):
        path.with_name(path.name + end).unlink()
    assert blobs_in(path) == old
    new = write_and_die(path, 300)
    assert blobs_in(path) == old | new, "the backup's own history goes on"
    for each, content in killed.items():
        each.write_bytes(content)
    assert len(blobs_in(path)) == 600, "and the former files are whole"


@pytest.mark.ci
def test_the_main_file_is_complete_after_the_final_checkpoint(path: Path) -> None:
    """Operators copy the main file without its WAL."""
    refs = write_and_die(path, 40)
    SqliteStorage(str(path)).settle(10)
    assert sorted(each.name for each in path.parent.iterdir()) == ["objects.db", "objects.db.spare", "objects.db.turn"]
    copy = path.with_name("copy.db")
    copy.write_bytes(path.read_bytes())
    assert blobs_in(copy) == refs
    SqliteStorage(str(path.with_name("none.db"))).settle(10)
    assert not path.with_name("none.db").exists()


@pytest.mark.ci
@pytest.mark.parametrize("count", [1, 40, pytest.param(400, marks=pytest.mark.full)])
def test_a_killed_servers_own_wal_is_replayed(path: Path, count: int) -> None:
    refs: set[str] = set()
    for _ in range(3):
        refs |= write_and_die(path, count)
    assert blobs_in(path) == refs


@pytest.mark.parametrize("count", [1, 127, 32_767])
def test_a_checkpoint_that_a_power_cut_has_torn_is_not_taken_for_a_replaced_file(tmp_path: Path, count: int) -> None:
    """R-06: the next count needs a longer row, so the page's header and its row change, in different sectors."""
    path, torn = tmp_path / "objects.db", tmp_path / "torn.db"
    with closing(apsw.Connection(str(path))) as writer:
        writer.pragma("journal_mode", "wal")
        guard = WalGuard(str(path))
        guard.checkpoint(writer)
        writer.execute("UPDATE checkpoints SET number = ?", (count - 1,))
        guard.checkpoint(writer)
        before = path.read_bytes()
        shutil.copy(f"{path}.state", f"{torn}.state")
        guard.checkpoint(writer)
        after = path.read_bytes()
        shutil.copy(f"{path}-wal", f"{torn}-wal")
    changed = [at for at in range(0, len(after), 512) if before[at : at + 512] != after[at : at + 512]]
    assert len(changed) > 1
    for sources in itertools.product((before, after), repeat=len(changed)):
        content = bytearray(before)
        for at, source in zip(changed, sources, strict=True):
            content[at : at + 512] = source[at : at + 512]
        torn.write_bytes(content)
        WalGuard(str(torn)).require()


@pytest.mark.ci
def test_the_wal_is_not_replayed_onto_another_stores_file(path: Path) -> None:
    write_and_die(path, 300)
    other = path.parent.with_name("other") / "objects.db"
    theirs = write_and_die(other, 300)
    assert blobs_in(other) == theirs
    path.write_bytes(other.read_bytes())
    with pytest.raises(ServiceUnavailable, match="delete .*state"):
        blobs_in(path)


@pytest.mark.ci
def test_a_deleted_database_is_recreated_despite_a_leftover_wal(path: Path) -> None:
    write_and_die(path, 300)
    path.unlink()
    new = write_and_die(path, 300)
    assert blobs_in(path) == new


def test_the_database_path_may_be_a_symlink(tmp_path: Path) -> None:
    (tmp_path / "disk").mkdir()
    (tmp_path / "objects.db").symlink_to(tmp_path / "disk" / "real.db")
    for content in (SHORT, LONG):
        storage = SqliteStorage(str(tmp_path / "objects.db"), reserve_bytes=0)
        storage.open()
        assert read_all(storage.read(put(storage, content))) == content
        assert len(list(SqliteStorage(str(tmp_path / "objects.db")).scan(FAR_FUTURE_MS))) == 1 + (content == LONG)
        storage.close()
    assert (tmp_path / "disk" / "real.db").stat().st_size


def test_a_replaced_database_file_is_used_only_after_reopening(storage: SqliteStorage, path: Path) -> None:
    storage.write_mark(b"mine")
    ref = put(storage, SHORT)
    other = SqliteStorage(str(path.with_name("other.db")), reserve_bytes=0)
    other.open()
    other.write_mark(b"another's")
    theirs = put(other, SHORT)
    other.close()
    for left in ("-wal", "-shm"):
        os.unlink(f"{path}{left}")
    path.with_name("other.db").rename(path)
    with pytest.raises(PlaceGone):
        put(storage, SHORT)
    assert storage.read_mark() == b"another's", "the mark is that of the file that is there"
    storage.close()
    storage.open()
    assert [blob.ref for blob in storage.scan(FAR_FUTURE_MS)] == [theirs]
    with pytest.raises(InternalError):
        storage.read(ref)


def test_a_writer_whose_lock_was_removed_fails_but_later_writers_succeed(storage: SqliteStorage, path: Path) -> None:
    """R-05: an acknowledged blob is always complete, even if objects.db.writers is deleted."""
    other = SqliteStorage(str(path), reserve_bytes=0)
    other.open()
    with storage.create() as writer, storage.create() as idle:
        for each in (writer, idle):
            each.write(LONG)
        shutil.rmtree(f"{path}.writers")
        assert other.clean_up() == 2
        with pytest.raises(InternalError, match="presumed dead"):
            writer.commit()
        with pytest.raises(InternalError, match="presumed dead"):
            idle.write(LONG)
    assert other.clean_up() == 0
    assert rows_in(path) == (0, 0)
    with storage.create() as writer:
        writer.write(LONG)
        assert other.clean_up() == 0
        ref = writer.commit()
    assert read_all(other.read(ref)) == LONG
    other.close()


def test_a_writer_cannot_commit_while_its_chunks_are_being_cleaned_up(
    storage: SqliteStorage, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """R-05: chunks are deleted in batches, and a commit between two batches would publish an incomplete blob."""
    other = SqliteStorage(str(path), reserve_bytes=0)
    other.open()
    writer = storage.create()
    writer.write(LONG)
    shutil.rmtree(f"{path}.writers")
    refused: list[InternalError] = []
    remove = other.remove

    def commit_first(blob_id: int) -> None:
        with pytest.raises(InternalError) as refusal:
            writer.commit()
        refused.append(refusal.value)
        remove(blob_id)

    monkeypatch.setattr(other, "remove", commit_first)
    assert other.clean_up() == 1
    assert len(refused) == 1
    assert list(storage.scan(FAR_FUTURE_MS)) == []
    writer.discard()
    other.close()


def test_clean_up_leaves_foreign_files_in_the_writers_directory_alone(storage: SqliteStorage, path: Path) -> None:
    put(storage, LONG)
    strange = path.with_name("objects.db.writers") / "notes" / "mine.txt"
    strange.parent.mkdir()
    strange.write_text("x")
    storage.clean_up()
    assert list(strange.parent.iterdir()) == [strange]


@pytest.mark.parametrize(("around", "others"), [(0o755, 0o077), (0o2775, 0o007)], ids=["private", "of a group"])
def test_new_and_existing_files_are_made_private(path: Path, around: int, others: int) -> None:
    before = os.umask(0)
    try:
        path.parent.mkdir()
        path.parent.chmod(around)
        for _ in range(2):
            storage = SqliteStorage(str(path), reserve_bytes=0)
            storage.open()
            put(storage, LONG)
            files = sorted(path.parent.rglob("*"))
            assert {each.name: oct(each.stat().st_mode & others) for each in files} == {
                each.name: "0o0" for each in files
            }
            assert {"objects.db", "objects.db-wal", "objects.db-shm", "objects.db.turn"} <= {
                each.name for each in files
            }
            storage.close()
            path.chmod(0o666)  # the mode that older releases used
        assert path.parent.stat().st_mode & 0o777 == around & 0o777
    finally:
        os.umask(before)


def test_writes_and_deletes_fail_when_the_data_directory_disappears(storage: SqliteStorage, path: Path) -> None:
    ref = put(storage, SHORT)
    path.parent.rename(path.parent.with_name("away"))
    path.parent.mkdir()
    for call in (lambda: put(storage, SHORT), lambda: storage.delete(ref), lambda: put(storage, LONG)):
        with pytest.raises(ServiceUnavailable):
            call()
    assert list(path.parent.iterdir()) == []


def rows_in(path: Path) -> tuple[int, int]:
    connection = apsw.Connection(str(path))
    counts = tuple(connection.execute(f"SELECT count(*) FROM {table}").get for table in ("blobs", "chunks"))
    connection.close()
    return counts  # type: ignore[return-value]  # two numbers


@pytest.mark.full
def test_files_created_by_root_belong_to_the_directorys_owner(path: Path) -> None:
    require_root()
    path.parent.mkdir()
    os.chown(path.parent, 12_345, 12_345)
    write_and_die(path, 300)
    assert {each.name: each.stat().st_uid for each in path.parent.iterdir()} == dict.fromkeys(
        (f"objects.db{end}" for end in ("", "-shm", "-wal", ".state", ".turn")), 12_345
    )
