"""R-02 for the engine alone: every acknowledged commit survives when the writing processes are killed."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from bleepstore.metadata.sqlite.space import WAL_CHECKPOINT_BYTES
from bleepstore.metadata.sqlite.store import SqliteStore
from tests import ROOT
from tests.support.waiting import PATIENCE_S
from tests.unit.metadata.sqlite.process_checks import write_until_killed
from tests.unit.metadata.sqlite.scenarios import BUCKET, made_store

FORK = """
import apsw
getattr(apsw, "fork_checker", lambda: None)()  # where apsw was built with it
import os, sys
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.unit.metadata.sqlite.scenarios import made_store, new_version
from pathlib import Path
from tests.support.waiting import PATIENCE_S
store = made_store(Path(sys.argv[1]), wait_max_s=PATIENCE_S)
children = []
for child in range(2):
    pid = os.fork()
    if pid == 0:
        store.open()
        for number in range(20):
            store.publish(new_version(f"{child}-{number}"), None, "op")
        os._exit(0)
    children.append(pid)
codes = [os.waitpid(pid, 0)[1] for pid in children]
store.open()
print(codes, len(store.scan_versions(0, 100)), store.verify())
store.close()
"""


@pytest.mark.parametrize(
    ("cycles", "writes"), [pytest.param(2, 100, marks=pytest.mark.ci), pytest.param(4, 1_000, marks=pytest.mark.full)]
)
@pytest.mark.parametrize("checkpoint_bytes", [WAL_CHECKPOINT_BYTES, 65_536], ids=["seldom", "always checkpointing"])
def test_acknowledged_writes_survive_when_the_writers_are_killed(
    checkpoint_bytes: int, cycles: int, writes: int, tmp_path: Path
) -> None:
    """R-02: two processes with 8 threads each are killed together while writing, repeatedly, on the same file."""
    path = made_store(tmp_path).path
    acknowledged: list[str] = []
    for cycle in range(cycles):
        acknowledged += write_until_killed(path, cycle, writes + cycle * writes // 3, checkpoint_bytes)
    store = SqliteStore.from_path(path)
    store.migrate()
    store.open()
    for key in acknowledged:
        version = store.look_up(BUCKET, key, inline=True).version
        assert version is not None, key
        assert version.content.inline in (None, key.encode() * 20)
    assert store.verify() == []
    store.close()


def test_a_store_created_before_a_fork_can_be_opened_by_each_child(tmp_path: Path) -> None:
    """Like the master process, the parent migrates and forks without opening the store.

    A connection inherited across the fork would corrupt the file.
    """
    done = subprocess.run(
        [sys.executable, "-c", FORK, str(tmp_path)],
        cwd=ROOT,
        capture_output=True,
        text=True,
        timeout=PATIENCE_S,
        check=False,
    )
    assert done.stdout.strip() == "[0, 0] 40 []", done.stderr
    assert os.path.exists(tmp_path / "metadata.db")
