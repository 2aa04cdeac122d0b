"""A database stays usable after it is read or copied by a program that does not know about its checksums."""

from __future__ import annotations

import os
import shutil
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.sqlite.rewrite_checksums import renew_checksums_on_request
from bleepstore.metadata.sqlite.store import SqliteStore
from tests import ROOT
from tests.unit.metadata.sqlite.scenarios import BUCKET, made_store, new_version

KILLED = """
import os, signal, sys
from pathlib import Path
from tests.unit.metadata.sqlite.scenarios import made_store, new_version
store = made_store(Path(sys.argv[1]))
store.open()
for number in range(200):
    store.publish(new_version(f"k{number}"), None, f"{number:032}")
os.kill(os.getpid(), signal.SIGKILL)
"""


def objects_in(path: Path) -> int:
    """Open the database as a starting server would, verify it, and return the number of objects."""
    store = SqliteStore.from_path(path)
    store.migrate()
    store.open()
    try:
        assert store.verify() == []
        return len(store.scan_versions(0, 1_000, inline=True))
    finally:
        store.close()


@pytest.fixture
def killed(tmp_path: Path) -> Path:
    """Return the database of a killed server, whose last changes are still in the log."""
    subprocess.run([sys.executable, "-c", KILLED, str(tmp_path)], cwd=ROOT, check=False)
    (path,) = tmp_path.glob("*.db")
    assert os.path.getsize(f"{path}-wal")
    return path


@pytest.mark.ci
def test_a_database_stays_usable_after_another_program_has_read_it(killed: Path) -> None:
    with closing(sqlite3.connect(killed)) as other:
        assert other.execute("SELECT count(*) FROM versions").fetchone() == (200,)
    assert not os.path.exists(f"{killed}-wal"), "the other program has put the log into the file"
    assert objects_in(killed) == 200
    assert objects_in(killed) == 200


@pytest.mark.ci
def test_a_copy_made_by_another_program_can_replace_the_database(killed: Path, tmp_path: Path) -> None:
    with closing(sqlite3.connect(killed)) as other, closing(sqlite3.connect(tmp_path / "copy")) as copy:
        other.backup(copy)
    os.replace(tmp_path / "copy", killed)
    assert objects_in(killed) == 200


@pytest.mark.ci
def test_a_copy_without_a_state_file_is_accepted_only_with_renew_checksums(killed: Path, tmp_path: Path) -> None:
    elsewhere = tmp_path / "elsewhere" / "metadata.db"
    elsewhere.parent.mkdir()
    with closing(sqlite3.connect(killed)) as other, closing(sqlite3.connect(elsewhere)) as copy:
        other.backup(copy)
    with pytest.raises(ServiceUnavailable, match="--renew-checksums"):
        objects_in(elsewhere)
    renew_checksums_on_request(str(elsewhere), is_synced=True)
    assert objects_in(elsewhere) == 200


def test_corruption_is_not_mistaken_for_another_programs_writes(tmp_path: Path) -> None:
    """R-15: in a file that was closed cleanly, every page has a valid checksum."""
    store = made_store(tmp_path)
    store.open()
    for number in range(200):
        store.publish(new_version(f"k{number}"), None, f"{number:032}")
    store.close()
    store.settle(10)
    path = Path(store.path)
    shutil.copy(path, tmp_path / "whole")
    data = bytearray(path.read_bytes())
    at = data.rindex(BUCKET.encode()) if BUCKET.encode() in data[8_192:] else 20_000
    data[at] ^= 1
    path.write_bytes(data)
    with pytest.raises(Exception, match="checksum|damaged"):
        objects_in(path)
