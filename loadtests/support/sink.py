"""A webhook receiver that costs little, and notes when it first hears of each object key.

It runs in a process of its own, so that its CPU time can be measured and it can be stopped to imitate a hung target.
"""

from __future__ import annotations

import multiprocessing
import re
import select
import signal
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from multiprocessing.connection import Connection
from typing import Any

from loadtests.support.interrupts import held

RECEIVE_BYTES = 1 << 18

_FORK: Any = multiprocessing.get_context("fork")
_LENGTH = re.compile(rb"\r\ncontent-length: *(\d+)", re.IGNORECASE)
_KEY = re.compile(rb'"key": ?"([^"]*)"')
_OK = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"


@dataclass(frozen=True)
class Sink:
    url: str
    pid: int
    _pipe: Connection

    def arrivals(self) -> dict[str, float]:
        """Return the keys that have arrived since the last call, each with its time on CLOCK_MONOTONIC.

        Of the URL encoding of a key, only "%2F" is undone.
        """
        self._pipe.send(None)
        return {key.replace(b"%2F", b"/").decode(): at_s for key, at_s in self._pipe.recv().items()}


@contextmanager
def running() -> Iterator[Sink]:
    with socket.create_server(("127.0.0.1", 0), backlog=1024) as listener:
        ours, theirs = _FORK.Pipe()
        process = _FORK.Process(target=_serve, args=(listener, theirs), daemon=True)
        try:
            with held():
                process.start()
            yield Sink(f"http://127.0.0.1:{listener.getsockname()[1]}/events", process.pid, ours)
        finally:
            process.kill()
            process.join()


def _serve(listener: socket.socket, pipe: Connection) -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the parent gets this signal too, and ends this process
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    arrived: dict[bytes, float] = {}
    clients: dict[int, tuple[socket.socket, bytearray]] = {}
    epoll = select.epoll()
    for each in (listener, pipe):
        epoll.register(each.fileno(), select.EPOLLIN)
    while True:
        for fd, _ in epoll.poll():
            if fd in clients:
                if not _receive(*clients[fd], arrived):
                    epoll.unregister(fd)
                    clients.pop(fd)[0].close()
            elif fd == listener.fileno():
                client = listener.accept()[0]
                client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                clients[client.fileno()] = (client, bytearray())
                epoll.register(client.fileno(), select.EPOLLIN)
            else:
                pipe.recv()
                pipe.send(arrived)
                arrived = {}


def _receive(client: socket.socket, buffer: bytearray, arrived: dict[bytes, float]) -> bool:
    """Read from a client, and respond to every complete request. Return False if the client has gone."""
    with suppress(ConnectionError):
        received = client.recv(RECEIVE_BYTES)
        buffer += received
        while (head_end := buffer.find(b"\r\n\r\n")) >= 0:
            length = _LENGTH.search(buffer, 0, head_end)
            end = head_end + 4 + (int(length[1]) if length else 0)
            if len(buffer) < end:
                break
            now_s = time.monotonic()
            for key in _KEY.findall(buffer, head_end, end):
                arrived.setdefault(bytes(key), now_s)
            del buffer[:end]
            client.sendall(_OK)
        return bool(received)
    return False
