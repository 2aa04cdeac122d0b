"""Only the server's user can read the database files, which contain small objects."""

from __future__ import annotations

import stat
from pathlib import Path

import pytest

from bleepstore.metadata.sqlite.store import SqliteStore
from tests.unit.umask import umask_of


def modes_of(directory: Path, umask: int) -> dict[str, int]:
    """Return the modes of all files in the directory while a store is open there."""
    with umask_of(umask):
        store = SqliteStore(str(directory / "metadata.db"))
        store.migrate()
        store.open()
        store.check()
        try:
            return {path.name: stat.S_IMODE(path.stat().st_mode) for path in directory.iterdir()}
        finally:
            store.close()


@pytest.mark.parametrize(("directory", "umask", "mode"), [(0o755, 0o022, 0o600), (0o2770, 0o007, 0o660)])
def test_new_files_are_private(tmp_path: Path, directory: int, umask: int, mode: int) -> None:
    tmp_path.chmod(directory)
    modes = modes_of(tmp_path, umask)
    assert {"metadata.db", "metadata.db-wal", "metadata.db-shm", "metadata.db.slots"} <= modes.keys()
    assert set(modes.values()) == {mode}, modes


def test_existing_database_files_become_private_and_unrelated_files_keep_their_mode(tmp_path: Path) -> None:
    modes_of(tmp_path, 0o022)
    for path in (*tmp_path.iterdir(), tmp_path / "yours.txt"):
        path.touch()
        path.chmod(0o644)
    modes = modes_of(tmp_path, 0o022)
    assert modes.pop("yours.txt") == 0o644
    assert set(modes.values()) == {0o600}, modes


def test_a_new_data_directory_is_private(tmp_path: Path) -> None:
    with umask_of(0o022):
        SqliteStore(str(tmp_path / "data" / "metadata.db")).migrate()
    assert stat.S_IMODE((tmp_path / "data").stat().st_mode) == 0o700
