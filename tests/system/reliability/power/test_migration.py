"""R-31: if a migration is interrupted at any point, the next start completes it and nothing is lost."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from bleepstore.metadata.sql.schema import SCHEMA_VERSION
from tests.system.released.stores import SCHEMAS, unpack
from tests.system.reliability.power.disk import Disk
from tests.system.reliability.power.load import BEFORE, Ledger, Target, Written
from tests.system.reliability.power.recording import RecordedServer
from tests.system.reliability.power.replay import Findings, Replay

OBJECTS_MAX = 60  # objects read in each state; fsck checks that the bytes of all objects exist


@pytest.mark.full
def test_a_migration_may_be_interrupted(folder: Path) -> None:
    """R-31, shortened."""
    findings = interrupt("schema5-local", 40, folder)
    assert findings.wrong == []
    assert findings.lost == []
    assert findings.states >= 5


@pytest.mark.nightly
@pytest.mark.timeout(1_800)
@pytest.mark.parametrize(
    "name", [name for name, schema in SCHEMAS.items() if schema < SCHEMA_VERSION and "memory" not in name]
)
def test_a_migration_may_be_interrupted_at_any_moment(name: str, folder: Path) -> None:
    """R-31"""
    findings = interrupt(name, 400, folder)
    assert findings.wrong == []
    assert findings.lost == []
    assert findings.states >= 100


def interrupt(name: str, states_wanted: int, folder: Path) -> Findings:
    """Simulate power cuts while the current server first opens a store written by an earlier release.

    A kill is simulated too, as one kind of power cut.
    """
    server = RecordedServer(unpack(name, folder).data_dir, args=("--storage.backend", name.rpartition("-")[2]))
    settings = {"storage.backend": name.rpartition("-")[2]}
    disk, ledger = Disk(str(server.data_dir)), Ledger()
    for bucket, held in json.loads((folder / "dump.json").read_text()).items():
        for version in held["versions"]:
            target = Target(bucket, version["key"], version["id"])
            if len(ledger.written) < OBJECTS_MAX:
                ledger.written[target].append(Written(BEFORE, version["sha256"]))
    try:
        server.start()
    finally:
        server.kill9()
    findings = Replay(disk, server.steps(), ledger, server.data_dir, settings).run(states_wanted, seed=1)
    print(f"{name}: {findings.states} states, {len(findings.lost)} lost, {len(findings.wrong)} wrong")
    return findings
