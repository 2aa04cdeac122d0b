"""A kill during start-up or shutdown loses no data, and the next start does not mistake any file for a foreign one."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from bleepstore.metadata.sqlite.store import SqliteStore
from tests import ROOT
from tests.support.components import require
from tests.support.waiting import NEVER_S
from tests.unit.metadata.sqlite.scenarios import made_store
from tests.unit.metadata.sqlite.stores import keys_of, killed, publish

pytestmark = pytest.mark.full

KEYS = {f"k{number}" for number in range(30)}
CALLS = "pwrite64,fsync,fdatasync,ftruncate,unlink"
EVERY = 2  # number of these system calls between two kill points
CALLS_MAX = 600

STEPS = {
    "start": "store.migrate(); store.open(); store.close()",
    "end": f"store.settle({NEVER_S})",
}


@pytest.mark.parametrize("step", STEPS)
def test_a_kill_during_start_up_or_shutdown_loses_no_data_and_allows_a_restart(tmp_path: Path, step: str) -> None:
    store = made_store(tmp_path / "running")
    store.open()
    publish(store, *KEYS)
    victim = killed(store, tmp_path / "victim")
    store.close()
    kills = 0
    for call in range(1, CALLS_MAX, EVERY):
        again = shutil.copytree(Path(victim.path).parent, tmp_path / f"killed at {call}")
        path = str(again / "metadata.db")
        if not is_killed(path, STEPS[step], call):
            break
        kills += 1
        assert keys_of(SqliteStore(path)) == KEYS, call
    assert kills > 3
    assert call < CALLS_MAX - EVERY, "it was never let through to its end"


def is_killed(path: str, step: str, call: int) -> bool:
    """Run the step in a process that is killed at system call number `call`. Return False if it finished earlier."""
    code = f"import sys; from bleepstore.metadata.sqlite.store import SqliteStore; store = SqliteStore(sys.argv[1]); {step}"
    inject = ["-e", f"trace={CALLS}", "-e", f"inject={CALLS}:signal=SIGKILL:when={call}"]
    done = subprocess.run(
        [require("strace"), "-f", "-o", "/dev/null", *inject, sys.executable, "-B", "-c", code, path],
        cwd=ROOT, capture_output=True, check=False, timeout=60,
    )  # fmt: skip
    assert done.returncode in (0, -9, 137), done.stderr
    return done.returncode != 0
