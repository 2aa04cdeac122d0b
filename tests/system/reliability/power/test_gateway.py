"""R-06 for a gateway: whatever a power cut leaves of its root, each file is whole, and has every acknowledged change.

The simulated disk keeps no times, without which a server does not recognise its files. These tests therefore read the
files themselves. tests/system/power starts a gateway again after cuts on real file systems.
"""

from __future__ import annotations

import hashlib
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.system.mutants.servers import MutantServer
from tests.system.reliability.power.disk import Disk
from tests.system.reliability.power.load import PLAIN, Ledger, load
from tests.system.reliability.power.recording import RecordedServer
from tests.system.reliability.power.replay import Findings, Replay

pytestmark = pytest.mark.full


@dataclass
class RecordedMutant(RecordedServer, MutantServer):
    pass


class FileReplay(Replay):
    def inspect(self) -> list[str]:
        found = []
        for target in self.ledger.written:
            file = self.directory / target.bucket / target.key
            sha256 = hashlib.sha256(file.read_bytes()).hexdigest() if file.exists() else None
            found.append(self._complain(target, sha256))
            if sha256 and not all(any(each.glob(".bleepstore/*")) for each in (self.directory, self.directory / PLAIN)):
                found.append(f"{target} is in a folder that lacks its mark")
        return [sentence for sentence in found if sentence]


def power_cuts(server: RecordedServer, states: int, changes: int) -> Findings:
    (root := server.data_dir.with_name("root")).mkdir()
    disk, ledger = Disk(str(root)), Ledger()
    server.args = ("--gateway", str(root), "--storage.inline_max_bytes", "2000")
    try:
        server.start().client().create_bucket(Bucket=PLAIN)
        load(server, ledger, count=changes, pause_s=0, seed=1, is_gateway=True)
        load(server.restart(), ledger, count=changes // 4, pause_s=0, seed=2, is_gateway=True)
    finally:
        server.kill9()
    findings = FileReplay(disk, server.steps(root), ledger, root, {}).run(states, seed=1)
    print(f"{findings.states} states, {len(findings.lost)} lost, {len(findings.wrong)} wrong")
    return findings


def test_power_cuts_leave_whole_files_with_every_acknowledged_change(folder: Path) -> None:
    findings = power_cuts(RecordedServer(folder / "data"), states=2_000, changes=80)
    assert (findings.wrong, findings.lost) == ([], [])
    assert findings.states >= 500


def test_gateway_that_does_not_sync_files_is_detected(folder: Path) -> None:
    findings = power_cuts(RecordedMutant(folder / "data", mutant="origins_files_are_not_synced"), 100, 16)
    assert [sentence for sentence in findings.wrong if "bytes that nobody wrote" in sentence]


def test_gateway_that_does_not_sync_folders_is_detected(folder: Path) -> None:
    findings = power_cuts(RecordedMutant(folder / "data", mutant="origins_folders_are_not_synced"), 100, 16)
    assert findings.lost
    assert findings.wrong == []
