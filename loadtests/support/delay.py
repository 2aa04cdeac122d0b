"""Delay packets on kernels without netem: `python delay.py SECONDS DESCRIPTOR…`, with sockets from `open_queue`.

A firewall rule puts the packets into a netfilter queue. They stay in the kernel, and this process learns only their
numbers. It accepts each one when its time has come, so the cost does not depend on a packet's size.
Source: linux/netfilter/nfnetlink_queue.h.
"""

from __future__ import annotations

import contextlib
import os
import select
import socket
import struct
import sys
import time
from collections import deque
from collections.abc import Sequence

PACKETS_MAX = 1 << 15  # in one queue; TCP's windows keep the number far lower

_NETLINK_NETFILTER, _SO_RCVBUFFORCE = 12, 33
_REQUEST, _ACK = 1, 4
_CONFIGURE, _BATCH_VERDICT = 0x302, 0x303
_COMMAND, _PARAMETERS, _LENGTH_MAX, _MASK, _FLAGS = 1, 2, 3, 4, 5
_BIND, _COPY_METADATA, _UNSEGMENTED = 1, 1, 4
_VERDICT, _ACCEPT = 2, 1
_NUMBER = slice(24, 28)  # follows the headers of netlink, netfilter and the first attribute


def open_queue() -> socket.socket:
    """Return the socket for queue 0 of the calling thread's network namespace. Raises: OSError."""
    queue = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER)
    try:
        queue.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, PACKETS_MAX << 10)
        settings = {
            _COMMAND: struct.pack("!BxH", _BIND, 0),
            _PARAMETERS: struct.pack("!IB3x", 0, _COPY_METADATA),
            _LENGTH_MAX: PACKETS_MAX.to_bytes(4),
            _MASK: _UNSEGMENTED.to_bytes(4),
            _FLAGS: _UNSEGMENTED.to_bytes(4),
        }
        queue.send(_message(_CONFIGURE, _REQUEST | _ACK, settings))
        if code := -struct.unpack_from("i", queue.recv(4_096), 16)[0]:
            raise OSError(code, f"the kernel refuses a netfilter queue: {os.strerror(code)}")
    except OSError:
        queue.close()
        raise
    return queue


def _delay(queues: Sequence[socket.socket], delay_s: float) -> None:
    """Accept each packet `delay_s` after its arrival, until standard input is closed."""
    accept = _message(_BATCH_VERDICT, _REQUEST, {_VERDICT: struct.pack("!II", _ACCEPT, 0)})[:-4]
    waiting: deque[tuple[float, socket.socket, bytes]] = deque()
    watched = [*queues, sys.stdin]
    while True:
        ready = select.select(watched, (), (), max(0.0, waiting[0][0] - time.monotonic()) if waiting else None)[0]
        now_s = time.monotonic()
        for queue in ready:
            if not isinstance(queue, socket.socket):
                return
            waiting.append((now_s + delay_s, queue, queue.recv(256)[_NUMBER]))
        while waiting and waiting[0][0] <= now_s:
            _, queue, number = waiting.popleft()
            queue.send(accept + number)


def _message(kind: int, flags: int, attributes: dict[int, bytes]) -> bytes:
    body = bytes(4) + b"".join(struct.pack("HH", 4 + len(value), name) + value for name, value in attributes.items())
    return struct.pack("IHHII", 16 + len(body), kind, flags, 0, 0) + body


if __name__ == "__main__":
    with contextlib.suppress(PermissionError):  # with an ordinary priority, busy servers lengthen the delay
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    _delay([socket.socket(fileno=int(each)) for each in sys.argv[2:]], float(sys.argv[1]))
