"""Allocates ports for the servers that tests start.

A port chosen by the kernel is free until its server listens, and again during each restart, so a test in another
process could get the same port. Each process therefore reserves a block below the kernel's ephemeral range, and hands
out the block's ports in rotation.
"""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator
from functools import cache
from itertools import cycle, islice

FIRST, END = 11_000, 32_000  # browsers block some lower ports, and Linux uses higher ones as ephemeral ports
BLOCK = 1_000
STEP = 3  # with `server.admin_bind: auto`, a server also uses its port + 2

_choosing = threading.Lock()


def free_port() -> int:
    """Return a port that is not in use and that no other test will get."""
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
