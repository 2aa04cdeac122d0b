"""Send to clients on the same machine without pacing.

If the system's congestion control is BBR, it spaces segments out with timers to keep network queues short. There are no
such queues between two processes of one machine, and the timers cost a third of a large answer's processor time.
"""

from __future__ import annotations

import contextlib
import socket
from typing import Any

_OPTION = getattr(socket, "TCP_CONGESTION", None)  # Linux only
_UNPACED = b"reno"  # built into every kernel, and needs no privilege
_NAME_MAX_BYTES = 16


def is_paced(listener: Any) -> bool:
    """Return whether a listener's connections start with BBR, in any of its versions."""
    if _OPTION is None:
        return False
    try:
        return bytes(listener.getsockopt(socket.IPPROTO_TCP, _OPTION, _NAME_MAX_BYTES)).startswith(b"bbr")
    except OSError:  # not a TCP socket
        return False


def send_freely_within_machine(sock: Any, address: Any) -> None:
    """Switch pacing off if the client is on this machine, that is, if its `address` is also the one it connected to."""
    if _OPTION is not None and isinstance(address, tuple):
        with contextlib.suppress(OSError):  # with pacing the answer is slower, but it works
            if sock.getsockname()[0] == address[0]:
                sock.setsockopt(socket.IPPROTO_TCP, _OPTION, _UNPACED)
