"""Greets the other nodes, keeps their latest answers, and logs outages and differences between the nodes."""

from __future__ import annotations

import socket
import time
from collections.abc import Callable, Collection, Mapping
from logging import getLogger
from typing import Final

from bleepstore.cluster.greetings.hello import HELLO_MAX_S, Hello
from bleepstore.config import Config
from bleepstore.config.kinds import host_and_port, host_with_port
from bleepstore.domain.errors import S3Error
from bleepstore.runtime.may_hang import Job, run_all
from bleepstore.storage.peers.client import Peer
from bleepstore.storage.peers.errors import PeerRejected, RemoteError
from bleepstore.storage.peers.handshake import Identity

ROUND_MAX_S: Final = 0.3  # how long `greet` waits; a later call returns any slower answer
CLOCK_DIFFERENCE_MAX_S: Final = 5.0
ADDRESSES_MAX: Final = 256  # for each name in DNS

# For each address: the node's greeting, a sentence that says why there is none, or None if the first call is running.
Answers = Mapping[str, Hello | str | None]

_log = getLogger("bleepstore.cluster")


class Rejection(str):
    """The reason why a running node has rejected this node's call, such as a wrong secret."""

    __slots__ = ()


def seeds(config: Config) -> tuple[list[str], list[str]]:
    """Return the addresses that `cluster.peers` stands for, and a sentence for each name that DNS does not resolve."""
    cluster = config.cluster
    if cluster.discovery != "dns":
        return list(cluster.peers), []
    family = socket.AF_UNSPEC if ":" in host_and_port(cluster.bind_addr)[0] else socket.AF_INET
    addresses, failures = [], []
    for host, port in map(host_and_port, cluster.peers):
        try:
            found = socket.getaddrinfo(host, port, family, socket.SOCK_STREAM)
            addresses += [host_with_port(str(each[4][0]), port) for each in found[:ADDRESSES_MAX]]
        except OSError as error:
            failures.append(f"Cannot resolve {host}: {error.strerror}.")
    return addresses, failures


def greetings(answers: Answers) -> list[Hello]:
    """Return one greeting for each process that has answered. A process may answer at several addresses."""
    return list({each.run: each for each in answers.values() if isinstance(each, Hello)}.values())


def differences(own: Hello, other: Hello) -> list[str]:
    """Return the names of the shared settings in which two nodes differ."""
    return [name for name, value in own.settings.items() if other.settings.get(name, value) != value]


class Neighbours:
    """The nodes that this one greets. Each call has its own thread, so that a frozen node delays nothing else."""

    def __init__(self, config: Config, identity: Callable[[], Identity], own: Callable[[], Hello]) -> None:
        self._config = config
        self._identity = identity
        self._own = own
        self._known: dict[str, _Neighbour] = {}

    def greet(self, addresses: Collection[str]) -> Answers:
        """Greet these addresses, forget all others, and return the latest answers."""
        for address in self._known.keys() - addresses:
            self._known.pop(address).peer.close()
        for address in addresses:
            if address not in self._known:
                self._known[address] = _Neighbour(Peer(self._config, address, self._identity), self._own)
        run_all([each.greeting for each in self._known.values() if not each.greeting.is_running], ROUND_MAX_S)
        return {address: each.answer for address, each in self._known.items()}


class _Neighbour:
    def __init__(self, peer: Peer, own: Callable[[], Hello]) -> None:
        self.peer = peer
        self.answer: Hello | str | None = None
        self.greeting = Job(self._call)
        self._own = own
        self._reported: set[str] = set()

    def _call(self) -> None:
        sent_s = time.time()
        try:
            hello = Hello.parse(self.peer.call("node.hello", {}, HELLO_MAX_S, is_repeatable=True))
        except (S3Error, RemoteError, ValueError) as error:
            # A node that is not admitted yet logs nothing here, because its status names the unreachable nodes.
            self._report("cluster.node_unreachable", is_so=self._own().counter > 0, reason=str(error))
            self.answer = Rejection(error) if isinstance(error, PeerRejected) else str(error)
            return
        received_s, own = time.time(), self._own()
        if "cluster.node_unreachable" in self._reported:
            self._reported.remove("cluster.node_unreachable")
            _log.info("cluster.node_reachable", extra={"address": self.peer.address, "node": hello.node})
        # The other clock was read between `sent_s` and `received_s`, so a slow call does not look like a difference.
        clock_s = hello.clock_ms / 1_000
        ahead_s = clock_s - min(max(clock_s, sent_s), received_s)
        is_off = abs(ahead_s) > CLOCK_DIFFERENCE_MAX_S
        self._report("cluster.clock_differs", is_so=is_off, node=hello.node, ahead_s=round(ahead_s), advice="use NTP")
        names = ",".join(differences(own, hello))
        self._report("cluster.settings_differ", is_so=bool(names and own.pool), node=hello.node, settings=names)
        is_twin = hello.node == own.node and hello.run != own.run
        self._report("cluster.node_id_in_use", is_so=is_twin, node=hello.node)
        self.answer = hello

    def _report(self, event: str, *, is_so: bool, **fields: object) -> None:
        """Log a warning when a condition begins."""
        if not is_so:
            self._reported.discard(event)
        elif event not in self._reported:
            self._reported.add(event)
            _log.warning(event, extra={"address": self.peer.address, **fields})
