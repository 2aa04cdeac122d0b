"""Helpers to send concurrent requests, and to find the worker that serves a connection."""

from __future__ import annotations

import select
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from tests.support.process_tree import open_files
from tests.support.servers import RunningServer
from tests.support.waiting import attempts, wait_until
from tests.system.server.wire import Answer, Wire


class Volley:
    """A set of persistent connections for sending one request on each at the same time."""

    def __init__(self, port: int, size: int) -> None:
        self._wires = [Wire(port) for _ in range(size)]

    def fire(
        self, requests: Sequence[tuple[str, bytes]], later: Sequence[tuple[str, bytes]] = (), headway_s: float = 0.0
    ) -> list[Answer]:
        """Send each (method, bytes) on its own connection, and only then read and return the responses.

        The `later` requests are sent after `headway_s`, or as soon as one of the others has a response.
        """
        everybody = [*requests, *later]
        wires = self._wires[: len(everybody)]
        for at, (wire, (_, data)) in enumerate(zip(wires, everybody, strict=True)):
            if at == len(requests):
                select.select([earlier.sock for earlier in wires[:at]], [], [], headway_s)
            wire.send(data)
        return [wire.answer(method) for wire, (method, _) in zip(wires, everybody, strict=True)]

    def close(self) -> None:
        for wire in self._wires:
            wire.close()


@contextmanager
def volley(port: int, size: int) -> Iterator[Volley]:
    made = Volley(port, size)
    try:
        yield made
    finally:
        made.close()


@contextmanager
def wire_of_each_worker(server: RunningServer) -> Iterator[list[Wire]]:
    """Yield one connection to each worker, in the order of the workers."""
    pids = server.worker_pids()
    opened: list[Wire] = []
    by_worker: dict[int, Wire] = {}
    try:
        for _ in attempts():
            opened.append(Wire(server.port))
            opened[-1].send(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
            opened[-1].answer()
            by_worker.setdefault(_worker_of(opened[-1], server.port, pids), opened[-1])
            if len(by_worker) == len(pids):
                break
        assert len(by_worker) == len(pids), f"only {set(by_worker)} of {pids} took a connection"
        yield [by_worker[pid] for pid in pids]
    finally:
        for wire in opened:
            wire.close()


def _worker_of(wire: Wire, port: int, pids: Sequence[int]) -> int:
    """Return the pid of the worker that holds the server's end of the connection."""
    # Reading the kernel's table is not atomic: a line may be skipped while other connections close.
    inode = wait_until(lambda: _inode(port, wire.sock.getsockname()[1]), "the connection in the kernel's table")
    link = f"socket:[{inode}]"
    for pid in pids:
        if any(target == link for _, target in open_files(pid)):
            return pid
    raise AssertionError(f"no worker holds {link}")


def _inode(port: int, peer: int) -> str | None:
    """Return the socket inode of the server's end of a loopback connection, from /proc/net/tcp."""
    for line in Path("/proc/net/tcp").read_text().splitlines()[1:]:
        fields = line.split()
        if fields[1].endswith(f":{port:04X}") and fields[2].endswith(f":{peer:04X}"):
            return fields[9]
    return None
