"""R-05: for every request, strace must show fsync(blob) < rename < fsync(directory) < WAL sync < reply."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests import ROOT
from tests.conftest import StartServer
from tests.support.components import require
from tests.system.reliability.crashes.durability_checks import SERVER_KINDS, watch_server
from tests.system.reliability.crashes.durability_child import REPLY_FIRST, REQUESTS
from tests.system.reliability.crashes.strace_order import command, parse, violations
from tests.system.reliability.instrumented import INSTRUMENTED, NO_BACKGROUND

pytestmark = pytest.mark.ci

ROUNDS = 40  # five requests each
SERVER_ROUNDS = 25
# A commit or sync by background work would be attributed to the request in progress.
ONLY_REQUESTS: dict[str, Any] = {"module": INSTRUMENTED, "environ": NO_BACKGROUND}


def test_every_request_of_the_engines_is_durable_before_its_reply(tmp_path: Path) -> None:
    assert watch(tmp_path, "none", ROUNDS) == []


def test_every_request_of_a_server_is_durable_before_its_reply(tmp_path: Path, start_server: StartServer) -> None:
    assert watch_server(tmp_path, start_server(**ONLY_REQUESTS), SERVER_ROUNDS) == []


def test_server_that_does_not_sync_its_wal_is_detected(tmp_path: Path, start_server: StartServer) -> None:
    wrong = watch_server(tmp_path, start_server("--metadata.sqlite.synchronous", "normal", **ONLY_REQUESTS), 2)
    assert len(wrong) == 2 * len(SERVER_KINDS)
    assert all(sentence.endswith("the WAL was not synced between the commit and the reply") for sentence in wrong), (
        wrong
    )


@pytest.mark.parametrize(
    ("mutant", "expected"),
    [
        ("no directory sync", "its directory was not synced after the move"),
        ("directory sync before the move", "its directory was not synced after the move"),
        ("write after sync", "the blob was not synced between its last write and its move"),
        (REPLY_FIRST, "nothing was committed between the bytes and the reply"),
    ],
)
def test_missing_durability_step_is_detected(tmp_path: Path, mutant: str, expected: str) -> None:
    """The checker can fail, and reports the missing step for every PUT."""
    wrong = watch(tmp_path, mutant, 2)
    assert [sentence for sentence in wrong if "(put)" in sentence and expected in sentence], wrong
    assert len([sentence for sentence in wrong if "(put)" in sentence]) == 2 * REQUESTS.count("put")


def watch(directory: Path, mutant: str, rounds: int) -> list[str]:
    """Trace durability_child.py, and return a message for each request whose system calls are in the wrong order."""
    output = directory / "trace"
    child = [
        sys.executable,
        "-m",
        "tests.system.reliability.crashes.durability_child",
        str(directory),
        mutant,
        str(rounds),
    ]
    subprocess.run([*command(require("strace"), output), *child], cwd=ROOT, check=True, timeout=120)
    calls = parse(output.read_text(errors="replace").splitlines())
    blobs, wal = str(directory / "objects" / "blobs"), str(directory / "metadata.db-wal")
    return violations(list(calls), REQUESTS * rounds, blobs, wal)
