"""Runs a server that keeps a voter on each of its disks: `bleepstore server /disk{1...4}`."""

from __future__ import annotations

import json
import sys
from dataclasses import dataclass, field
from pathlib import Path

from tests.support.cluster import RunningNode, free_range
from tests.support.waiting import wait_until


@dataclass
class Machine(RunningNode):
    """A server without peers, whose disks are beside its data directory."""

    address: str = field(default_factory=lambda: f"127.0.0.1:{free_range(7)}")
    count: int = 4

    @property
    def disks(self) -> list[Path]:
        return [self.data_dir.parent / f"disk{number + 1}" for number in range(self.count)]

    def command(self) -> list[str]:
        address = f"{self.host}:{self.port}"
        flags = ["--address", address, "--workers", str(self.workers)]
        return [sys.executable, "-m", self.module, "server", self._pattern(), *flags]

    def environment(self) -> dict[str, str]:
        unused = ("BLEEPSTORE_CLUSTER_PEERS", "BLEEPSTORE_CLUSTER_SECRET", "BLEEPSTORE_CLUSTER_NODE_ID")
        own = {"BLEEPSTORE_DATA_DIR": str(self.data_dir), "BLEEPSTORE_STORAGE_ERASURE_DISKS": self._pattern()}
        return {name: value for name, value in super().environment().items() if name not in unused} | own

    def voters(self) -> list[Path]:
        """Return the disks of the voters that have joined, according to the newest roster."""
        rosters = [json.loads(path.read_bytes()) for disk in self.disks for path in disk.glob("raft/voters.json")]
        seats = [each for each in max(rosters, key=lambda each: each["version"])["seats"] if each["has_joined"]]
        return [disk for disk in self.disks if any((disk / "raft" / each["id"]).exists() for each in seats)]

    def wait_for_voters(self, *numbers: int) -> None:
        wait_until(lambda: self.voters() == [self.disks[number - 1] for number in numbers], f"voters on {numbers}")

    def _pattern(self) -> str:
        return f"{self.data_dir.parent}/disk{{1...{self.count}}}"
