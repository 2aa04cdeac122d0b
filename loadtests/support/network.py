"""A private network in which each node has its own namespace, with an optional delay between nodes. This needs root.

    10.0.1.1 … 10.0.1.4   the nodes of the first server  ─┐
    10.0.2.1 … 10.0.2.4   those of the second            ─┴─ a bridge, where the clients are 10.0.0.254

The machine's own network is not changed, and no namespace has a route to it. The namespaces keep no names, so the kernel
removes them with their last process, however the benchmark ends.
"""

from __future__ import annotations

import os
import shutil
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from loadtests.support import delay
from loadtests.support.interrupts import held
from tests.support.namespaces import _inside, own_network

CLIENTS = "10.0.0.254"
DELAY_S = 0.001  # added to a round trip between two nodes
ROUND_TRIPS = 101
PATIENCE_S = 10.0


@dataclass(frozen=True)
class Host:
    address: str
    namespace: Path

    def entered(self) -> AbstractContextManager[None]:
        """Move the calling thread to this host. Processes and sockets that it creates stay there."""
        return _inside(self.namespace)


def lacks(*, delayed: bool) -> str:
    """Return what this machine lacks for such a network, or "" if nothing."""
    if os.geteuid():
        return "root"
    for program in ("ip", "unshare", *(["iptables"] if delayed else [])):
        if shutil.which(program) is None:
            return f"the program {program}"
    if subprocess.run(["unshare", "--net", "--mount", "true"], capture_output=True, check=False).returncode:
        return "the right to create namespaces"
    return ""


class Network:
    """Lasts as long as `stack`. Meanwhile the calling thread is the clients' host, as is everything that it starts.

    Every method may raise OSError.
    """

    def __init__(self, stack: ExitStack, *, delayed: bool) -> None:
        self._stack, self._delayed = stack, delayed
        self._groups: list[list[Host]] = []
        self.clients = self._host(CLIENTS)
        stack.enter_context(self.clients.entered())
        _run("ip link add bridge0 type bridge", f"ip address add {CLIENTS}/16 dev bridge0", "ip link set bridge0 up")

    def add_nodes(self, count: int) -> list[Host]:
        """Return new hosts for the nodes of one server."""
        subnet = f"10.0.{len(self._groups) + 1}"
        hosts = [self._host(f"{subnet}.{number + 1}") for number in range(count)]
        self._groups.append(hosts)
        for host in hosts:
            link = f"to{host.address}"
            _run(f"ip link add {link} type veth peer name eth0 netns {host.namespace}")
            _run(f"ip link set {link} master bridge0 up")
            with host.entered():
                _run(f"ip address add {host.address}/16 dev eth0", "ip link set eth0 up")
        if self._delayed:
            self._stack.enter_context(_delayed(hosts, f"{subnet}.0/24"))
        return hosts

    def round_trips(self) -> str:
        """Measure and describe the round trips. Raises: ValueError if the nodes lack the delay that they should have."""
        between = [round_trip_s(hosts[0], hosts[-1]) for hosts in self._groups]
        if self._delayed and min(between) < DELAY_S:
            raise ValueError(f"the delay is not in force: a round trip between nodes takes {min(between) * 1e3:.2f} ms")
        to_node_ms = round_trip_s(self.clients, self._groups[0][0]) * 1e3
        between_ms = " and ".join(f"{each * 1e3:.2f}" for each in between)
        return f"{between_ms} ms between the nodes of each server, {to_node_ms:.2f} ms from a client to a node"

    def _host(self, address: str) -> Host:
        with held(), own_network():
            descriptor = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
            self._stack.callback(os.close, descriptor)
        return Host(address, Path(f"/proc/{os.getpid()}/fd/{descriptor}"))


def round_trip_s(one: Host, other: Host) -> float:
    """Return the median time that a byte needs to the other host and back, over TCP."""
    with other.entered():
        listener = socket.create_server((other.address, 0))
    with listener, one.entered(), socket.create_connection(listener.getsockname(), PATIENCE_S) as near:
        listener.settimeout(PATIENCE_S)
        with listener.accept()[0] as far:
            far.settimeout(PATIENCE_S)
            seconds = []
            for _ in range(ROUND_TRIPS):
                began_s = time.perf_counter()
                near.sendall(b"x")
                far.sendall(far.recv(1))
                near.recv(1)
                seconds.append(time.perf_counter() - began_s)
    return statistics.median(seconds)


@contextmanager
def _delayed(hosts: Sequence[Host], subnet: str) -> Iterator[None]:
    """Delay the packets that these hosts receive from `subnet`, but not those that a host sends to itself."""
    with ExitStack() as stack:
        queues = []
        for host in hosts:
            with host.entered():
                queues.append(stack.enter_context(delay.open_queue()).fileno())
                _run(f"iptables -A INPUT -i eth0 -s {subnet} -j NFQUEUE --queue-num 0")
        command = [sys.executable, "-I", delay.__file__, str(DELAY_S / 2), *map(str, queues)]
        with held():
            process = subprocess.Popen(command, stdin=subprocess.PIPE, pass_fds=queues, start_new_session=True)
            stack.enter_context(process)
            stack.callback(process.kill)
        yield


def _run(*commands: str) -> None:
    for command in commands:
        done = subprocess.run(command.split(), capture_output=True, text=True, check=False)
        if done.returncode:
            raise OSError(f"{command}: {done.stderr.strip()}")
