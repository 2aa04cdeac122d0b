"""After a clean shutdown, the database file alone contains all data."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import pytest

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.support.waiting import PATIENCE_S
from tests.unit.metadata.sqlite.scenarios import made_store
from tests.unit.metadata.sqlite.stores import keys_of, killed, publish

KEYS = {f"k{number}" for number in range(50)}


@pytest.fixture
def ended(tmp_path: Path) -> SqliteStore:
    """Return a store in the state left by workers, which exit without closing it."""
    store = made_store(tmp_path / "running")
    store.open()
    publish(store, *KEYS)
    found = killed(store, tmp_path / "ended")
    store.close()
    return found


def test_the_database_file_contains_all_data_after_the_final_checkpoint(ended: SqliteStore, tmp_path: Path) -> None:
    ended.settle(PATIENCE_S)
    assert not os.path.exists(f"{ended.path}-wal")
    assert keys_of(SqliteStore(str(shutil.copy(ended.path, tmp_path / "copy.db")))) == KEYS


def test_a_final_checkpoint_that_times_out_leaves_the_wal_intact(
    ended: SqliteStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    wal = Path(f"{ended.path}-wal").read_bytes()
    monkeypatch.setattr("bleepstore.metadata.sqlite.final_checkpoint.threading.Timer", InterruptsAtOnce)
    with pytest.raises(ServiceUnavailable):
        ended.settle(PATIENCE_S)
    assert Path(f"{ended.path}-wal").read_bytes() == wal
    assert keys_of(ended) == KEYS


def test_the_final_checkpoint_creates_no_files_if_there_is_no_database(tmp_path: Path) -> None:
    SqliteStore(str(tmp_path / "metadata.db")).settle(PATIENCE_S)
    assert not list(tmp_path.iterdir())


class InterruptsAtOnce:
    """A timer that expires while the first page is being copied."""

    def __init__(self, seconds: float, interrupt: object) -> None:
        self._interrupt = interrupt

    def start(self) -> None:
        self._interrupt()  # type: ignore[operator]

    def cancel(self) -> None:
        pass
