"""Simulates power cuts at many points of a recording, and inspects the disk state that each one leaves."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

from tests.system.reliability.power.disk import Cut, Disk
from tests.system.reliability.power.inspection import complaints, lay_down
from tests.system.reliability.power.load import BEFORE, Ledger, Target
from tests.system.reliability.power.recording import Step

CUTS = (Cut.NOTHING_KEPT, Cut.ONLY_DELETIONS, Cut.ANY, Cut.ANY, Cut.ALL_KEPT)


@dataclass
class Findings:
    """The result of a replay.

    `lost` lists acknowledged changes that were lost. `wrong` lists damage that no power cut may cause under any
    setting.
    """

    states: int = 0
    lost: list[str] = field(default_factory=list)
    wrong: list[str] = field(default_factory=list)


@dataclass
class Replay:
    """Replays recorded steps on a simulated disk.

    `disk` is the state before the first step. `settings` are the recorded server's settings that a restart needs.

    Each state is rebuilt in the server's original data directory. Anywhere else, the store could not distinguish its
    own blobs from those of a copy.
    """

    disk: Disk
    steps: Sequence[Step]
    ledger: Ledger
    directory: Path
    settings: Mapping[str, str]
    findings: Findings = field(default_factory=Findings)
    _answered: set[str] = field(default_factory=lambda: {BEFORE})
    _seen: set[bytes] = field(default_factory=set)

    def run(self, states_wanted: int, seed: int) -> Findings:
        """Inspect `states_wanted` distinct states spread evenly over the recording, and one after each deleted blob."""
        random, disk = Random(seed), self.disk
        spread = 0  # states that count towards `states_wanted`
        for number, step in enumerate(self.steps):
            if step.kind == "reply":
                self._answered.add(step.path)
            else:
                getattr(disk, step.kind)(step.path, step.argument)
            if step.kind != "begin_sync" and spread + len(CUTS) / 2 <= states_wanted * number / len(self.steps):
                before = self.findings.states
                self._cut(disk, CUTS, f"step {number}", random)
                spread += self.findings.states - before
            elif step.kind == "remove" and "/blobs/" in step.path:
                self._cut(disk, [Cut.ONLY_DELETIONS], f"step {number}", random)
        return self.findings

    def inspect(self) -> list[str]:
        """Return a message for each problem of the state that is in the directory now."""
        return complaints(self.directory, self.settings, list(self.ledger.written), self._complain)

    def _cut(self, disk: Disk, cuts: Sequence[Cut], moment: str, random: Random) -> None:
        for cut in cuts:
            content = sorted(disk.after(cut, random))
            if not self._is_new(content):
                continue
            lay_down(self.directory, content, random)
            self.findings.states += 1
            try:
                wrong = self.inspect()
            except Exception as error:
                wrong = [f"no start: {error!r}"]
            self.findings.wrong += [f"{moment}, {cut.name}: {sentence}" for sentence in wrong]

    def _is_new(self, content: Sequence[tuple[str, bytes | None]]) -> bool:
        digest = hashlib.blake2b(repr(len(self._answered)).encode())
        for name, data in content:
            digest.update(name.encode() + b"\0" + (data or b""))
        if digest.digest() in self._seen:
            return False
        self._seen.add(digest.digest())
        return True

    def _complain(self, target: Target, sha256: str | None) -> str | None:
        if sha256 in self.ledger.possible(target, self._answered):
            return None
        if sha256 not in self.ledger.ever(target):
            return f"{target} holds bytes that nobody wrote there"
        self.findings.lost.append(f"{target} holds {sha256}, not what was acknowledged")
        return None
