"""Empty SQLite metadata databases. Copying one is several times as fast as running the migrations."""

from __future__ import annotations

import tempfile
from functools import cache
from pathlib import Path

from bleepstore.metadata.sqlite.store import SqliteStore


def write_empty_database(path: Path) -> None:
    """Write the files that `SqliteStore.migrate` would create. All copies in a process have the same store id."""
    for suffix, content in _files().items():
        path.with_name(path.name + suffix).write_bytes(content)


@cache
def _files() -> dict[str, bytes]:
    with tempfile.TemporaryDirectory() as directory:
        store = SqliteStore(f"{directory}/db")
        store.migrate()
        store.migrate()  # migrating twice must be harmless
        return {file.name.removeprefix("db"): file.read_bytes() for file in Path(directory).iterdir()}
