"""Ports for the servers that tests start.

A port that the kernel has chosen is free again until its server listens, and during each restart: a test in another process
may be given it too. So each process reserves a block below the kernel's range, and hands out its ports in turn.
"""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator
from functools import cache
from itertools import cycle, islice

FIRST, END = 11_000, 32_000  # browsers refuse some ports below, and Linux chooses from those above
BLOCK = 1_000
STEP = 3  # with `server.admin_bind: auto` a server also takes the next port but one

_choosing = threading.Lock()


def free_port() -> int:
    """A port that nobody listens on now, and that no other test is given."""
    with _choosing:
        for port in islice(_own_ports(), BLOCK // STEP):
            with socket.socket() as probe:
                if _bind(probe, port):
                    return port
    raise AssertionError("all ports of this process are in use")


@cache
def _own_ports() -> Iterator[int]:
    """Reserve a block by holding its first port until this process ends."""
    for first in range(FIRST, END, BLOCK):
        with socket.socket() as holder:
            if _bind(holder, first):
                holder.detach()
                return cycle(range(first + 1, first + BLOCK, STEP))
    raise AssertionError(f"other processes have reserved all ports from {FIRST} to {END}")


def _bind(probe: socket.socket, port: int) -> bool:
    try:
        probe.bind(("127.0.0.1", port))
    except OSError:
        return False
    return True
