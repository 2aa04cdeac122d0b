"""Subjects a cluster under load to one fault after another, and then checks every acknowledged write.

Each fault lasts for a number of writes, so nothing here depends on time. tests/limits/test_cluster.py passes a
real clock, and derives the stalls from the episodes.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import cycle

from bleepstore.storage.erasure.disks.fragment import content_bytes
from tests.support.cluster import Cluster, RunningNode
from tests.support.damage import stored_bytes
from tests.support.guard import long_timeouts, no_safety_net
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, wait_until
from tests.system.cluster import faults, hurried, ledger
from tests.system.cluster.faults import Fault
from tests.system.cluster.load import Load
from tests.system.reliability.caller import Caller
from tests.system.reliability.crashes import writers
from tests.system.reliability.crashes.history import ABSENT, State
from tests.system.reliability.ticks import tick

# Nodes notice a silent peer through their timeouts. One that fires because the machine is slow only causes a 503.
REAL_TIMEOUTS = long_timeouts.real_timeouts(*long_timeouts.TIMEOUTS)
# The sweep deletes whatever has been unreferenced for two seconds.
ENVIRON = {
    **REAL_TIMEOUTS,
    **no_safety_net.ENVIRON,
    "BLEEPSTORE_STORAGE_GARBAGE_GRACE_S": "2",
    "BLEEPSTORE_STORAGE_ORPHAN_GRACE_S": "2",
    "BLEEPSTORE_STORAGE_ORPHAN_KEEP_S": "0",
}
BLOBS_CHECKED = 60  # during each fault


def prepared[C: Cluster](cluster: C, module: str = hurried.__name__) -> C:
    """Set a cluster up for a storm, before it starts. `module` may be a mutant of hurried.py."""
    for node in cluster.nodes:
        node.module, node.environ = module, {**ENVIRON, **node.environ}
    return cluster


@dataclass(frozen=True)
class Episode:
    """One fault, from its start to the time when all nodes were serving again."""

    name: str
    victims: Sequence[RunningNode]
    began: float
    repaired: float  # when the repair started
    ended: float


class Storm:
    """After `run`, `complaints` is empty if nothing went wrong. Each complaint starts with its kind, such as "lost"."""

    def __init__(self, cluster: Cluster, clock: Callable[[], float] = tick) -> None:
        self.load = Load(cluster, clock)
        self.episodes: list[Episode] = []
        self.complaints: list[str] = []
        self._cluster = cluster

    def run(self, plan: Sequence[Fault], writes_each: int, writes_min: int = 0, blobs_min_bytes: int = 0) -> None:
        """Cause the faults in turn. Each client makes `writes_each` writes before, during and after each of them.

        The faults are repeated until `writes_min` writes have been acknowledged. The clients then go on until the
        ledger has `blobs_min_bytes`.
        """
        with self.load:
            self.load.wait_for_writes(writes_each)
            for number, fault in enumerate(cycle(plan)):
                if self.complaints or (number >= len(plan) and self.load.writes >= writes_min):
                    break
                self._endure(fault, writes_each)
            while self.load.ledger.blobs_bytes() < blobs_min_bytes:
                self.load.wait_for_writes(writes_each)
        self.complaints += self.load.complaints()
        self.check_writes(self._cluster.nodes)
        for node in self._cluster.nodes:  # a suspension lasts until an operator ends it
            self.complaints += [f"suspended: {line}" for line in node.log().splitlines() if "place.unsettled" in line]

    def check_writes(self, servers: Sequence[RunningServer]) -> None:
        """List and read every acknowledged write through these servers, which may have a rebuilt store."""
        self.complaints += self.load.ledger.complaints_of_listing(servers[0])
        self.complaints += ledger.complaints_of_reading(servers, self.load.ledger.acknowledged)
        self._check_overwritten_keys(servers[0])

    def lose_each_node(self, *, has_copies: bool = True) -> None:
        """Heal the cluster, and check that any two nodes serve all acknowledged writes."""
        faults.heal(self._cluster)
        if has_copies:
            self.check_copies()
        for node in self._cluster.nodes:
            others = [each for each in self._cluster.nodes if each is not node]
            node.kill9()
            self.complaints += self.load.ledger.complaints_of_listing(others[0])
            self.complaints += ledger.complaints_of_reading(others, self.load.ledger.blobs())
            self._cluster.start(node)

    def check_copies(self) -> None:
        """Check that each disk has an intact copy of each blob. Reads cannot show that, because one copy serves them."""
        for node in self._cluster.nodes:
            held = set()
            for path in node.disk.glob("fragments/copies/*/*/*"):
                try:
                    content = stored_bytes(path)
                except FileNotFoundError:
                    continue  # the sweep has just deleted it
                held.add(hashlib.md5(content[: content_bytes(len(content))]).hexdigest())
            missing = [each for each in self.load.ledger.blobs() if each.md5 not in held]
            self.complaints += [f"unhealed: {node.name} has no copy of {each}" for each in missing]

    def deleted(self) -> int:
        """Return the number of blobs that have been deleted."""
        return sum(node.log().count(hurried.DELETED) for node in self._cluster.nodes)

    def _endure(self, fault: Fault, writes_each: int) -> None:
        load, began = self.load, self.load.clock()
        with fault(self._cluster) as victims:
            load.wait_for_writes(writes_each, without=victims)
            if spared := [each for each in self._cluster.nodes if each not in victims]:
                deleted = self.deleted()
                wait_until(lambda: self.deleted() > deleted, "the sweep to delete a blob", 2 * PATIENCE_S)
                self.complaints += ledger.complaints_of_reading(spared, load.ledger.blobs()[-BLOBS_CHECKED:])
            repaired = load.clock()
        load.wait_for_writes(writes_each)
        self.episodes.append(Episode(fault.__name__.replace("_", " "), victims, began, repaired, load.clock()))

    def _check_overwritten_keys(self, server: RunningServer) -> None:
        history = self.load.history
        with Caller(server) as caller:
            for key in history.keys():  # noqa: SIM118 - not a dictionary
                began, reply = tick(), ledger.get(caller, writers.path(key))
                if reply.status not in (200, 404):
                    self.complaints.append(f"lost: {key}: {reply}")
                    return
                etag, sha256 = reply.headers.get("etag", "").strip('"'), hashlib.sha256(reply.body).hexdigest()
                seen = ABSENT if reply.status == 404 else State(etag, sha256, len(reply.body))
                self.complaints += filter(None, [history.complaint(key, seen, began, tick())])
