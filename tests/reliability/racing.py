"""Requests that are under way at the same time, and the worker that each connection belongs to."""

from __future__ import annotations

import select
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from tests.server.wire import Answer, Wire
from tests.support.process_tree import open_files
from tests.support.servers import RunningServer
from tests.support.waiting import attempts, wait_until


class Volley:
    """Connections that are kept, over which as many requests are sent at once."""

    def __init__(self, port: int, size: int) -> None:
        self._wires = [Wire(port) for _ in range(size)]

    def fire(
        self, requests: Sequence[tuple[str, bytes]], later: Sequence[tuple[str, bytes]] = (), headway_s: float = 0.0
    ) -> list[Answer]:
        """One (method, bytes) a connection; all are sent before the first answer is read.

        Those of `later` follow after `headway_s`, or as soon as one of the others is answered.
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
    """A connection to every worker, in the workers' order."""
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
    """The process that holds the other end."""
    # The kernel's table is no snapshot: a reading may skip a line while other connections end.
    inode = wait_until(lambda: _inode(port, wire.sock.getsockname()[1]), "the connection in the kernel's table")
    link = f"socket:[{inode}]"
    for pid in pids:
        if any(target == link for _, target in open_files(pid)):
            return pid
    raise AssertionError(f"no worker holds {link}")


def _inode(port: int, peer: int) -> str | None:
    """Of the server's end of a connection on the loopback, as the kernel lists it."""
    for line in Path("/proc/net/tcp").read_text().splitlines()[1:]:
        fields = line.split()
        if fields[1].endswith(f":{port:04X}") and fields[2].endswith(f":{peer:04X}"):
            return fields[9]
    return None
