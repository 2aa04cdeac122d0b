"""A write-ahead log is replayed only onto the database that it belongs to."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import apsw
import pytest

from bleepstore.metadata.sqlite.state import StateFile, StateRecord
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.metadata.sqlite.wal_check import ForeignLog, record_content
from tests.support.waiting import PATIENCE_S
from tests.unit.metadata.sqlite.scenarios import made_store
from tests.unit.metadata.sqlite.stores import keys_of, killed, publish


@pytest.fixture
def backup(tmp_path: Path) -> Path:
    """Return a copy of the database file, made after a clean shutdown. It contains the object "old"."""
    store = made_store(tmp_path / "one")
    store.open()
    publish(store, "old")
    store.close()
    return Path(shutil.copy(store.path, tmp_path / "backup.db"))


@pytest.fixture
def victim(tmp_path: Path, backup: Path) -> SqliteStore:
    """Return the backed-up store, killed after it has also published the object "new"."""
    store = SqliteStore(str(tmp_path / "one" / "metadata.db"))
    store.migrate()
    store.open()
    publish(store, "new")
    found = killed(store, tmp_path / "killed")
    store.close()
    return found


def files_of(store: SqliteStore) -> dict[str, bytes]:
    return {end: Path(store.path + end).read_bytes() for end in ("", "-wal")}


@pytest.mark.parametrize("way_in", ["migrate", "open"])
def test_a_backup_copied_next_to_a_leftover_wal_is_rejected_and_left_unchanged(
    victim: SqliteStore, backup: Path, way_in: str
) -> None:
    shutil.copy(backup, victim.path)
    before = files_of(victim)
    with pytest.raises(ForeignLog) as refusal:
        getattr(victim, way_in)()
    assert f"{victim.path}-wal belongs to the previous file" in refusal.value.message
    assert f"move {victim.path}-wal" in refusal.value.message
    assert files_of(victim) == before


def test_a_backup_opens_once_the_leftover_wal_is_moved_away(victim: SqliteStore, backup: Path) -> None:
    shutil.copy(backup, victim.path)
    for end in ("-wal", "-shm"):
        os.rename(victim.path + end, f"{victim.path}{end}.away")
    assert keys_of(victim) == {"old"}


def test_putting_the_original_database_back_recovers_all_data(victim: SqliteStore, backup: Path) -> None:
    newer = Path(victim.path).read_bytes()
    shutil.copy(backup, victim.path)
    with pytest.raises(ForeignLog):
        victim.migrate()
    Path(victim.path).write_bytes(newer)
    assert keys_of(victim) == {"old", "new"}


def test_a_database_restored_with_its_wal_opens_once_the_state_file_is_deleted(
    victim: SqliteStore, tmp_path: Path
) -> None:
    other = made_store(tmp_path / "other")
    other.open()
    publish(other, "other")
    copied = killed(other, tmp_path / "copied")
    other.close()
    for end in ("", "-wal"):
        shutil.copy(copied.path + end, victim.path + end)
    os.unlink(f"{victim.path}-shm")
    with pytest.raises(ForeignLog, match=r"delete .*metadata\.db\.state"):
        victim.migrate()
    os.unlink(f"{victim.path}.state")
    assert keys_of(victim) == {"other"}


def test_a_copy_from_before_the_last_checkpoint_of_the_same_run_is_rejected(tmp_path: Path) -> None:
    store = made_store(tmp_path / "one")
    store.migrate()
    backup = shutil.copy(store.path, tmp_path / "backup.db")
    store.open()
    publish(store, "a")
    checkpoint(store)
    publish(store, "b")
    victim = killed(store, tmp_path / "killed")
    store.close()
    assert keys_of(killed(victim, tmp_path / "again")) == {"a", "b"}
    shutil.copy(backup, victim.path)
    with pytest.raises(ForeignLog, match="it ends with change 1, but should contain at least change 2"):
        victim.migrate()


def test_a_copy_with_a_different_page_layout_is_rejected(tmp_path: Path) -> None:
    """A copy made by VACUUM INTO is as recent as the log, but the log's pages do not fit its layout."""
    store = made_store(tmp_path / "one")
    store.migrate()
    store.open()
    publish(store, "a")
    connection = apsw.Connection(store.path)
    connection.execute("VACUUM INTO ?", (str(tmp_path / "backup.db"),))
    connection.close()
    victim = killed(store, tmp_path / "killed")
    store.close()
    shutil.copy(tmp_path / "backup.db", victim.path)
    with pytest.raises(ForeignLog, match="another layout"):
        victim.migrate()


@pytest.mark.parametrize("text", [b"", b"{", b"[1]", b'{"epoch": 1}', b"\xff" * 2_000])
def test_a_damaged_state_file_does_not_prevent_opening(victim: SqliteStore, text: bytes) -> None:
    Path(f"{victim.path}.state").write_bytes(text)
    assert keys_of(victim) == {"old", "new"}


def test_rows_are_verified_after_a_kill_but_not_after_a_clean_shutdown(
    victim: SqliteStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    victim.migrate()
    victim.open()
    connection = apsw.Connection(victim.path)
    connection.execute("DELETE FROM inline_data")
    assert any("inline bytes" in problem for problem in victim.recheck())
    assert victim.recheck()  # reported until the problem is fixed
    connection.execute("DELETE FROM versions")
    connection.close()
    assert not victim.recheck()
    assert not is_due(victim)
    victim.close()
    victim.settle(10)
    victim.migrate()
    assert not is_due(victim)


def test_replacing_the_database_with_a_backup_schedules_a_verification(victim: SqliteStore, backup: Path) -> None:
    victim.migrate()
    assert is_due(victim)
    victim.open()
    assert not victim.recheck()
    victim.close()
    shutil.copy(backup, victim.path)
    victim.migrate()
    assert is_due(victim)


def is_due(store: SqliteStore) -> bool:
    state = StateFile(store.path)
    try:
        return state.read(StateRecord.CHECK) is not None
    finally:
        state.close()


def checkpoint(store: SqliteStore) -> None:
    """Run a checkpoint in the way that the writer does."""
    connection = apsw.Connection(store.path)
    connection.set_busy_timeout(int(PATIENCE_S * 1_000))  # the store's housekeeping may be reading briefly
    state = StateFile(store.path)
    connection.execute("SELECT * FROM plan").fetchall()
    assert connection.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_TRUNCATE) == (0, 0)
    record_content(state, connection)
    connection.close()
    state.close()
