"""R-06, R-07: a power cut never loses an acknowledged change.

The tests record a server under load. They then rebuild the disk as a power cut at any point of the recording could have
left it (disk.py), and start the current code on each of these states.

Two cases prove that the harness detects losses: `synchronous: normal`, which trades the most recent changes for speed,
and a server that does not sync directories.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.support.cases import full_except
from tests.system.reliability.power.disk import Disk
from tests.system.reliability.power.load import INLINE_MAX_BYTES, Ledger, load, make_buckets
from tests.system.reliability.power.recording import RecordedServer
from tests.system.reliability.power.replay import Findings, Replay

STATES_MIN = 2_000
SEED = 1


@dataclass(frozen=True)
class Plan:
    states: int
    changes: int  # per client, in the first burst
    # Whether the first run lasts until the sweep has deleted blobs. The second run always does.
    meets_the_sweep: bool = False
    module: str = "bleepstore"
    backend: str = "local"
    synchronous: str = "full"

    def settings(self) -> dict[str, str]:
        return {
            "metadata.sqlite.synchronous": self.synchronous,
            "storage.backend": self.backend,
            "storage.inline_max_bytes": str(INLINE_MAX_BYTES),
            "storage.garbage_grace_s": "0",
            "storage.reserve_bytes": "0",  # a smaller reserve means earlier WAL checkpoints
        }


def power_cuts(plan: Plan, folder: Path) -> Findings:
    """Record a server that is killed and restarted under load, and simulate power cuts at many points."""
    settings, ledger = plan.settings(), Ledger()
    data_dir = folder / "data"
    data_dir.mkdir()
    disk = Disk(str(data_dir))
    flags = [word for name, value in settings.items() for word in (f"--{name}", value)]
    server = RecordedServer(data_dir, args=flags, module=plan.module)
    try:
        server.start()
        make_buckets(server)
        # Heavy load first, to trigger checkpoints. Then light load, so that the sweep deletes blobs whose removal from
        # the metadata has not been checkpointed.
        load(server, ledger, count=plan.changes, pause_s=0.01, seed=1)
        swept = sweeps(server) if plan.meets_the_sweep else -1
        load(server, ledger, count=plan.changes // 4, pause_s=0.08, seed=2, until=lambda: sweeps(server) > swept)
        server.kill9()
        swept = sweeps(server)
        load(server.start(), ledger, count=32, pause_s=0.01, seed=3)
        load(server, ledger, count=0, pause_s=0.08, seed=4, until=lambda: sweeps(server) > swept)
    finally:
        server.kill9()
    findings = Replay(disk, server.steps(), ledger, data_dir, settings).run(plan.states, SEED)
    print(f"{plan}: {findings.states} states, {len(findings.lost)} lost, {len(findings.wrong)} wrong")
    return findings


def sweeps(server: RecordedServer) -> int:
    """Return how often the sweep has deleted garbage so far."""
    return server.log().count("blobs_deleted")


@pytest.mark.ci
@pytest.mark.parametrize("backend", full_except(["local", "sqlite"], "local"))
def test_power_cuts_lose_no_acknowledged_change(backend: str, folder: Path) -> None:
    """R-06, shortened."""
    findings = power_cuts(Plan(60, 32, backend=backend), folder)
    assert findings.wrong == []
    assert findings.lost == []
    assert findings.states >= 40


@pytest.mark.nightly
@pytest.mark.timeout(1_800)
@pytest.mark.parametrize("backend", ["local", "sqlite"])
def test_thousands_of_power_cuts_lose_no_acknowledged_change(backend: str, folder: Path) -> None:
    """R-06"""
    findings = power_cuts(Plan(2 * STATES_MIN, 200, meets_the_sweep=True, backend=backend), folder)
    assert findings.wrong == []
    assert findings.lost == []
    assert findings.states >= STATES_MIN


@pytest.mark.full
def test_synchronous_normal_loses_recent_changes_but_corrupts_nothing(folder: Path) -> None:
    """R-07: recent changes may be lost, but no object is torn or missing its bytes, and the database is intact."""
    findings = power_cuts(Plan(30, 100, meets_the_sweep=True, synchronous="normal"), folder)
    assert findings.lost
    assert findings.wrong == []


@pytest.mark.ci
def test_server_that_does_not_sync_directories_is_detected(folder: Path) -> None:
    """R-06: the harness detects metadata rows whose blob files are missing."""
    plan = Plan(20, 16, module="tests.system.mutants.serve_without_directory_sync")
    findings = power_cuts(plan, folder)
    assert [sentence for sentence in findings.wrong if "is missing" in sentence]
