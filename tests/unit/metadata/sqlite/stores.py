"""Opens, fills and lists SQLite stores, and copies their files as a kill would leave them."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

from bleepstore.metadata.sqlite.store import SqliteStore
from tests.unit.metadata.sqlite.scenarios import new_version

OWNER = "a" * 64


def opened(path: Path) -> SqliteStore:
    store = SqliteStore(str(path), reserve_bytes=0)
    store.migrate()
    store.open()
    return store


def publish(store: SqliteStore, *keys: str) -> None:
    for key in keys:
        store.publish(new_version(key, b"x"), None, f"op {key}")


def killed(store: SqliteStore, directory: Path) -> SqliteStore:
    """Return a copy of the store as a kill would leave it, including its log."""
    shutil.copytree(os.path.dirname(store.path), directory)
    return SqliteStore(str(directory / "metadata.db"))


def keys_of(store: SqliteStore) -> set[str]:
    store.migrate()
    store.open()
    try:
        return {row.key for row in store.scan_versions(0, 1_000)}
    finally:
        store.close()


def keys_in(store: SqliteStore) -> list[str]:
    return [version.key for version in store.scan_versions(0, 10_000)]
