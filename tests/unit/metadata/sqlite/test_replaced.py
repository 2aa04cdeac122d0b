"""If open database files are deleted or replaced, no write is acknowledged that the next start would not find."""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.base import OutcomeUnknown
from bleepstore.metadata.sqlite import open_files, wal_check
from bleepstore.metadata.sqlite.open_files import OWN_SUFFIXES, SQLITE_SUFFIXES
from bleepstore.metadata.sqlite.state import StateFile
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.unit.metadata.sqlite.scenarios import made_store, new_version

pytestmark = pytest.mark.usefixtures("still_writer_clock")

FILES = (*SQLITE_SUFFIXES, *OWN_SUFFIXES)


@pytest.fixture
def store(tmp_path: Path) -> Iterator[SqliteStore]:
    """Yield an open store that contains the object "before"."""
    store = made_store(tmp_path)
    store.open()
    publish(store, "before")
    yield store
    store.close()


def publish(store: SqliteStore, key: str) -> None:
    store.publish(new_version(key, b"x"), None, f"op {key}")


def keys_after_a_start(path: str) -> set[str]:
    store = SqliteStore(path)
    store.migrate()
    store.open()
    try:
        return {row.key for row in store.scan_versions(0, 100)}
    finally:
        store.close()


def delete(path: str) -> None:
    os.unlink(path)


def move_a_copy_over(path: str) -> None:
    shutil.copy(path, f"{path}.copy")
    os.replace(f"{path}.copy", path)


@pytest.mark.ci
@pytest.mark.parametrize("end", FILES)
@pytest.mark.parametrize("change", [delete, move_a_copy_over])
def test_a_deleted_or_replaced_file_blocks_writes_and_is_named_by_the_health_check(
    store: SqliteStore, end: str, change: Callable[[str], None]
) -> None:
    change(store.path + end)
    with pytest.raises(ServiceUnavailable, match="deleted or replaced"):
        publish(store, "after")
    health = store.check()
    assert not health.ok
    assert f"{store.path}{end} was" in health.detail
    assert "restart the server" in health.detail
    assert store.trouble() == health.detail


def test_unrelated_files_in_the_directory_are_ignored(store: SqliteStore, tmp_path: Path) -> None:
    (tmp_path / "notes.txt").touch()
    publish(store, "after")
    (tmp_path / "notes.txt").unlink()
    publish(store, "later")
    assert store.check().ok


def test_writes_resume_when_a_moved_wal_is_put_back(store: SqliteStore) -> None:
    os.rename(f"{store.path}-wal", f"{store.path}-away")
    with pytest.raises(ServiceUnavailable):
        publish(store, "after")
    os.rename(f"{store.path}-away", f"{store.path}-wal")
    publish(store, "after")
    assert store.check().ok


@pytest.mark.parametrize("ends", [["-wal"], ["-wal", "-shm"]])
def test_commits_in_a_deleted_wal_are_saved_to_the_database_file(
    store: SqliteStore, tmp_path: Path, ends: list[str]
) -> None:
    for end in ends:
        os.unlink(store.path + end)
    with pytest.raises(ServiceUnavailable):
        publish(store, "after")
    store.check()  # goes through the writer, so that its previous transaction has finished
    alone = tmp_path / "copy"
    alone.mkdir()
    shutil.copy(store.path, alone / "metadata.db")
    assert keys_after_a_start(str(alone / "metadata.db")) == {"before"}


def test_a_backup_copied_over_the_open_database_is_detected_and_left_unchanged(
    store: SqliteStore, tmp_path: Path
) -> None:
    """The inode stays the same, but the file's contents identify a different database."""
    backup = tmp_path / "backup"
    other = made_store(backup)
    shutil.copyfile(other.path, store.path)
    copied = Path(store.path).read_bytes()
    with pytest.raises(ServiceUnavailable, match="deleted or replaced"):
        publish(store, "after")
    assert "was overwritten" in store.check().detail
    assert Path(store.path).read_bytes() == copied


def test_a_process_started_after_the_shm_file_was_deleted_also_rejects_writes(store: SqliteStore) -> None:
    """This happens when a new worker replaces a dead one.

    The old and new processes would write to the same log without seeing each other.
    """
    os.unlink(f"{store.path}-shm")
    late = SqliteStore(store.path)
    late.open()
    try:
        for each in (late, store):
            with pytest.raises(ServiceUnavailable, match="deleted or replaced"):
                publish(each, "after")
    finally:
        late.close()


def test_opening_and_closing_other_stores_does_not_disturb_an_open_store(store: SqliteStore) -> None:
    for number in range(3):
        with_it = SqliteStore(store.path)
        with_it.open()
        publish(with_it, f"with {number}")
        with_it.close()
        publish(store, f"without {number}")
    store.close()  # the last connection removes the log, and the next one creates new files
    store.open()
    publish(store, "after")
    assert store.check().ok
    store.close()
    meanwhile = {f"{how} {number}" for how in ("with", "without") for number in range(3)}
    assert keys_after_a_start(store.path) == {"before", *meanwhile, "after"}


def test_deleting_the_wal_between_commit_and_acknowledgement_is_an_unknown_outcome(
    store: SqliteStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    checks = []
    check = open_files.OpenFiles.check

    def delete_before_the_second(files: open_files.OpenFiles) -> None:
        checks.append(1)
        if len(checks) == 2:
            os.unlink(f"{store.path}-wal")
        check(files)

    monkeypatch.setattr(open_files.OpenFiles, "check", delete_before_the_second)
    with pytest.raises(OutcomeUnknown):
        publish(store, "after")


def test_a_deletion_that_leaves_the_directorys_mtime_unchanged_is_detected(store: SqliteStore) -> None:
    """Older kernels give both changes the same timestamp."""
    directory = os.path.dirname(store.path)
    publish(store, "after")
    was = os.stat(directory)
    os.unlink(f"{store.path}-wal")
    os.utime(directory, ns=(was.st_atime_ns, was.st_mtime_ns))
    with pytest.raises(ServiceUnavailable, match="deleted or replaced"):
        publish(store, "later")


def test_inspecting_the_database_file_leaks_no_descriptors(store: SqliteStore) -> None:
    """SQLite keeps a descriptor open if closing it would drop its locks, so that descriptor must be reused."""
    open_before = len(os.listdir("/proc/self/fd"))
    state = StateFile(store.path)
    for number in range(20):
        os.utime(store.path, ns=(number, number))
        publish(store, f"k{number}")
        assert wal_check.difference(store.path, state) is None
    state.close()
    assert len(os.listdir("/proc/self/fd")) <= open_before + 1
