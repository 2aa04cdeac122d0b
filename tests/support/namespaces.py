"""Runs a cluster's nodes in network namespaces, so that a test can cut the links between them. This needs root.

    node1 10.0.0.1 ─┐
    node2 10.0.0.2 ─┼─ a bridge in the namespace "switch", where the test is 10.0.0.254
    node3 10.0.0.3 ─┘

The machine's own network is not changed, and no namespace has a route to it.
"""

from __future__ import annotations

import os
import secrets
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from tests.support.cluster import Cluster, RunningNode
from tests.support.components import require, require_root
from tests.support.servers import RunningServer

SUBNET = "10.0.0"


@dataclass
class NetworkedNode(RunningNode):
    namespace: str = ""

    def start(self, *, wait: bool = True) -> RunningServer:
        with _inside(self.namespace):
            super().start(wait=False)
        if wait:
            self.wait_until_ready()
        return self

    def drop_packets(self, *others: RunningNode) -> None:
        """Silently drop all packets between this node and `others`. The test can still reach the node."""
        for other in others:
            # Outgoing packets are dropped by the receiver, because a rule for OUTPUT would give the sender an error.
            for receiver, sender in ((self, other), (other, self)):
                assert isinstance(receiver, NetworkedNode)
                receiver._iptables("-A", "INPUT", "-s", sender.host, "-j", "DROP")

    def accept_packets(self) -> None:
        self._iptables("-F", "INPUT")

    def _iptables(self, *arguments: str) -> None:
        with _inside(self.namespace):
            subprocess.run([require("iptables"), *arguments], check=True)


class NetworkedCluster(Cluster):
    """Three nodes. While they run, the calling thread is in the switch's namespace, as is everything that it starts."""

    def __init__(self, folder: Path, *, environ: Mapping[str, str] | None = None, workers: int = 1) -> None:
        require_root()
        require("ip")
        require("iptables")
        super().__init__(folder, 0)
        self._prefix = f"bleepstore-{secrets.token_hex(4)}"
        hosts = {f"node{number}": f"{SUBNET}.{number}" for number in (1, 2, 3)}
        peers = [f"{host}:9300" for host in hosts.values()]
        self.nodes += [
            NetworkedNode(
                folder / name, (), dict(environ or {}), workers, 9000, host,
                name=name, address=f"{host}:9300", peers=peers, namespace=f"{self._prefix}-{name}",
            )
            for name, host in hosts.items()
        ]  # fmt: skip

    @contextmanager
    def running(self) -> Iterator[Self]:
        with ExitStack() as stack:
            switch = stack.enter_context(_namespace(f"{self._prefix}-switch"))
            _ip(switch, "link add bridge0 type bridge", f"address add {SUBNET}.254/24 dev bridge0")
            _ip(switch, "link set bridge0 up")
            for node in self.nodes:
                own = stack.enter_context(_namespace(f"{self._prefix}-{node.name}"))
                _ip(switch, f"link add {node.name} type veth peer name eth0 netns {own}")
                _ip(switch, f"link set {node.name} master bridge0 up")
                _ip(own, f"address add {node.host}/24 dev eth0", "link set eth0 up")
            stack.enter_context(_inside(switch))
            yield stack.enter_context(super().running())

    def reconnect(self) -> None:
        """Undo every `drop_packets`."""
        for node in self.nodes:
            assert isinstance(node, NetworkedNode)
            node.accept_packets()


@contextmanager
def own_network(*addresses: str) -> Iterator[None]:
    """Move the calling thread into a new namespace that has only these addresses and the loopback ones."""
    require_root()
    with _namespace(f"bleepstore-{secrets.token_hex(4)}") as name:
        _ip(name, *(f"address add {each}/32 dev lo" for each in addresses))
        with _inside(name):
            yield


@contextmanager
def network_of(pid: int) -> Iterator[None]:
    """Move the calling thread into the namespace of a process."""
    require_root()
    with _inside(Path(f"/proc/{pid}/ns/net")):
        yield


@contextmanager
def _namespace(name: str) -> Iterator[str]:
    subprocess.run([require("ip"), "netns", "add", name], check=True)
    try:
        _ip(name, "link set lo up")
        yield name
    finally:
        subprocess.run([require("ip"), "netns", "delete", name], check=True)


def _ip(namespace: str, *commands: str) -> None:
    for command in commands:
        subprocess.run([require("ip"), "-netns", namespace, *command.split()], check=True)


@contextmanager
def _inside(namespace: str | Path) -> Iterator[None]:
    """Move the calling thread into a namespace. New threads, processes and sockets stay there after the block."""
    with open("/proc/thread-self/ns/net", "rb") as before, Path("/run/netns", namespace).open("rb") as wanted:
        os.setns(wanted, os.CLONE_NEWNET)
        try:
            yield
        finally:
            os.setns(before, os.CLONE_NEWNET)
