"""Disables TCP pacing for clients on the same machine.

BBR congestion control spaces out segments with timers to keep network queues short. There are no such queues between
two local processes, and the timers cost a third of the CPU time of a large response.
"""

from __future__ import annotations

import contextlib
import socket
from typing import Any

from bleepstore.util.syscalls import TCP_CONGESTION

_UNPACED = b"reno"  # built into every kernel, and needs no privilege
_NAME_MAX_BYTES = 16


def is_paced(listener: Any) -> bool:
    """Return whether a listener's connections use any version of BBR congestion control."""
    if not TCP_CONGESTION:
        return False
    try:
        return bytes(listener.getsockopt(socket.IPPROTO_TCP, TCP_CONGESTION, _NAME_MAX_BYTES)).startswith(b"bbr")
    except OSError:  # not a TCP socket
        return False


def disable_pacing_if_local(sock: Any, address: Any) -> None:
    """Disable TCP pacing on `sock` if the client is on this machine.

    The client is local if its IP address, in `address`, equals the socket's own IP address.
    """
    if TCP_CONGESTION and isinstance(address, tuple):
        with contextlib.suppress(OSError):  # on failure the connection still works, only more slowly
            if sock.getsockname()[0] == address[0]:
                sock.setsockopt(socket.IPPROTO_TCP, TCP_CONGESTION, _UNPACED)
