"""Tells the server the time in the test's process, where a library such as freezegun may have replaced the clock.

The server sends one byte through a socket pair, and a thread of the test's process replies with the time.
"""

from __future__ import annotations

import datetime as dt
import socket
import struct
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

REPLY_MAX_S: Final = 15.0  # a debugger may have suspended the test's process
_SECONDS: Final = struct.Struct("d")


class ClientClock:
    """The server's end of the socket pair."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        self._is_overdue = False

    def now_s(self) -> float:
        """Return the test's time, or the real time for as long as a reply is overdue."""
        try:
            if self._is_overdue:
                self._receive(0)
            self._is_overdue = True
            self._connection.sendall(b"?")
            return self._receive(REPLY_MAX_S)
        except OSError, struct.error:
            return time.time()

    def _receive(self, timeout_s: float) -> float:
        self._connection.settimeout(timeout_s)
        (seconds,) = _SECONDS.unpack(self._connection.recv(_SECONDS.size))
        self._is_overdue = False
        return float(seconds)


@contextmanager
def reporting_time() -> Iterator[socket.socket]:
    """Yield the socket for a `ClientClock`, and reply to it until the block ends."""
    ours, theirs = socket.socketpair()
    with ours, theirs:
        ours.settimeout(None)
        thread = threading.Thread(target=_reply, args=(ours,), name="bleepstore-clock", daemon=True)
        thread.start()
        try:
            yield theirs
        finally:
            ours.shutdown(socket.SHUT_RDWR)
            thread.join()


def _reply(connection: socket.socket) -> None:
    with suppress(OSError):
        while connection.recv(1):
            connection.sendall(_SECONDS.pack(_now_s()))


def _now_s() -> float:
    """Read `datetime`, because freezegun does not freeze `time.time` for a thread's outermost functions.

    With freezegun's `tz_offset`, the two readings differ, and boto3 signs with either. The earlier one suits both.
    """
    try:
        return min(float(dt.datetime.now(zone).timestamp()) for zone in (None, dt.UTC))
    except TypeError, AttributeError:  # the test has replaced `datetime` with an incomplete mock
        return time.time()
