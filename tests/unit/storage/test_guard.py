"""A backend whose storage location was swapped recovers by itself, even if only the health check uses it."""

from __future__ import annotations

import shutil
from pathlib import Path

import apsw
import pytest

from bleepstore.storage.base import ObjectStorage
from bleepstore.storage.guard import CHECK_INTERVAL_S, GuardedBackend
from bleepstore.storage.local.backend import LocalStorage
from bleepstore.storage.sqlite.backend import SqliteStorage
from tests.contract.storage_contract import SHORT, put, read_all


class KnowsThePlace:
    """An ownership monitor that accepts the storage location and restores its marker."""

    below: ObjectStorage

    def recognise(self, name: str) -> None:
        if self.below.read_mark() is None:
            self.below.write_mark(b"mine")

    def why_suspended(self, name: str) -> str:
        return ""


@pytest.mark.parametrize("has_mark", [True, False])
@pytest.mark.parametrize("kind", ["local", "sqlite"])
def test_health_checks_alone_recover_a_swapped_storage_location(tmp_path: Path, kind: str, has_mark: bool) -> None:
    place, now_s = tmp_path / "place", [0.0]
    below: ObjectStorage = (
        LocalStorage(str(place), reserve_bytes=0, monotonic=lambda: now_s[0])
        if kind == "local"
        else SqliteStorage(str(place / "objects.db"), reserve_bytes=0)
    )
    custodian = KnowsThePlace()
    custodian.below = below
    storage = GuardedBackend("main", below, custodian, monotonic=lambda: now_s[0])
    storage.open()
    ref = put(storage, SHORT)
    below.settle(10)
    storage.close()
    storage.open()
    assert storage.check().ok
    place.rename(tmp_path / "old")
    place.mkdir()
    shutil.copytree(tmp_path / "old", place, dirs_exist_ok=True)
    if not has_mark:
        forget_mark(place)
    for _ in range(3):
        now_s[0] += 10 * CHECK_INTERVAL_S
        storage.check()
    assert below.is_current()
    assert below.read_mark() == b"mine"
    assert read_all(below.read(ref)) == SHORT
    assert read_all(below.read(put(below, SHORT))) == SHORT
    storage.close()


def forget_mark(place: Path) -> None:
    (place / "identity.json").unlink(missing_ok=True)
    if (place / "objects.db").exists():
        connection = apsw.Connection(str(place / "objects.db"))
        connection.execute("DROP TABLE identity")
        connection.close()
