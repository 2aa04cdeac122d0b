"""Clients that keep writing to a cluster, each through one node, whatever happens to that node."""

from __future__ import annotations

import math
import random
import threading
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from typing import Self

from tests.support.cluster import Cluster, RunningNode
from tests.support.waiting import PATIENCE_S, eventually, let_pass
from tests.system.cluster import ledger
from tests.system.cluster.ledger import Ledger
from tests.system.reliability.caller import Caller, CutOff, NotSent
from tests.system.reliability.crashes import writers
from tests.system.reliability.crashes.history import History
from tests.system.reliability.crashes.storm import VERSIONING
from tests.system.reliability.crashes.writers import Tally, Unexpected, Writer
from tests.system.reliability.ticks import tick

CLIENTS = 16
LEDGER_SHARE = 0.8  # the other requests overwrite, copy, delete and read objects, and so give the sweep work
RETRY_S = 0.05
BURST_WRITES = 10  # that each client makes at full speed after a wait, so that the next fault interrupts requests
REST_S = 1.0  # after SlowDown; also how much longer a client rests after each write beyond the burst
RESPONSE_MAX_S = 4 * PATIENCE_S  # longer than any node stays frozen
UNAVAILABLE = "status=503"  # the only error that a fault excuses


@dataclass
class Client:
    node: RunningNode
    tally: Tally = field(default_factory=lambda: Tally(UNAVAILABLE))
    acknowledged_at: list[float] = field(default_factory=list)
    rests_after: float = math.inf  # a number of acknowledged writes


class Load:
    """Creates the buckets, and writes until the `with` block ends. `clock` gives the times in `acknowledged_at`.

    The clients keep slowing down between the calls of `wait_for_writes`. At any fixed rate, a slow machine would have
    ever more to repair and no CPU for it. With a real clock they never rest, as that would be measured as a stall.
    """

    def __init__(self, cluster: Cluster, clock: Callable[[], float] = tick, clients: int = CLIENTS) -> None:
        self.ledger = Ledger()
        self.history = History(commits_late=True)
        self.clients = [Client(cluster.nodes[number % len(cluster.nodes)]) for number in range(clients)]
        self.clock = clock
        self._cluster = cluster
        self._is_over = False
        self._threads = [threading.Thread(target=self._write_on, args=(number,)) for number in range(clients)]

    def __enter__(self) -> Self:
        create_bucket(self._cluster.nodes[0], writers.BUCKET)
        for bucket in (writers.VERSIONED_BUCKET, ledger.BUCKET):
            create_bucket(self._cluster.nodes[0], bucket, is_versioned=True)
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._is_over = True
        if kind is not None:
            self._cluster.kill9()  # a client may be waiting for a frozen node
        for thread in self._threads:
            thread.join()

    @property
    def writes(self) -> int:
        return sum(len(each.acknowledged_at) for each in self.clients)

    def complaints(self) -> list[str]:
        """Return the errors and the stale reads that the clients have met."""
        return [f"{complaint} through {each.node.name}" for each in self.clients for complaint in each.tally.complaints]

    def wait_for_writes(self, count: int, without: Collection[RunningNode] = ()) -> None:
        """Wait until each client has had `count` more writes acknowledged, except for the clients of `without`."""
        clients = [each for each in self.clients if each.node not in without]
        starts = [len(each.acknowledged_at) for each in clients]
        for client in self.clients:
            client.rests_after = math.inf
        for more in range(1, count + 1):
            for client, start in zip(clients, starts, strict=True):
                assert eventually(lambda: len(client.acknowledged_at) >= start + more, 2 * PATIENCE_S), (  # noqa: B023
                    f"stalled: {client.node.name} acknowledges no writes: {self.complaints()[:10]}"
                )
        if self.clock is tick:
            for client in self.clients:
                client.rests_after = len(client.acknowledged_at) + BURST_WRITES

    def _write_on(self, number: int) -> None:
        client, dice = self.clients[number], random.Random(f"ledger {number}")
        tally = client.tally
        with Caller(client.node, RESPONSE_MAX_S) as caller:
            writer = Writer(caller, self.history, tally, number)
            while not self._is_over:
                writes, reads = tally.writes, tally.reads
                try:
                    if dice.random() < LEDGER_SHARE:
                        self.ledger.write(caller, dice)
                        tally.acknowledged["ledger"] += 1
                    else:
                        writer.step()
                except NotSent, CutOff:
                    pass
                except Exception as error:
                    if not (isinstance(error, Unexpected) and UNAVAILABLE in str(error)):
                        tally.complain(f"unexpected: {error!r}")
                    elif "SlowDown" in str(error):
                        let_pass(REST_S)
                if tally.writes > writes:
                    client.acknowledged_at.append(self.clock())
                    self._rest(client)
                elif tally.reads == reads:
                    let_pass(RETRY_S)

    def _rest(self, client: Client) -> None:
        rests = 0
        while rests < len(client.acknowledged_at) - client.rests_after and not self._is_over:
            let_pass(REST_S)
            rests += 1


def create_bucket(node: RunningNode, name: str, *, is_versioned: bool = False) -> None:
    with Caller(node) as caller:
        assert eventually(lambda: caller.call("PUT", f"/{name}").status == 200)
        if is_versioned:
            assert eventually(lambda: caller.call("PUT", f"/{name}?versioning", VERSIONING).status == 200)
