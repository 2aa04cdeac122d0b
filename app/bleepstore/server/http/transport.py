"""The sending side of a client socket: writing with timeouts for slow clients, sending files, and closing."""

from __future__ import annotations

import contextlib
import errno
import os
from time import monotonic
from typing import Any

from gevent import socket

from bleepstore import runtime
from bleepstore.server.http.min_rate import MinTransferRate
from bleepstore.server.http.next_tick import NextTick
from bleepstore.server.http.receiver import HEAD_RECEIVE_BYTES, TLS_RECORD_BYTES, Disconnected, Receiver
from bleepstore.util import syscalls

SENDFILE_SLICE_BYTES = 1 << 20
SOCKET_ROOM_BYTES = 1 << 14  # at least this much has been sent when a full socket becomes writable again
YIELD_AFTER_BYTES = 1 << 20  # a connection yields to the others after sending this many bytes

_PROBE = (bytearray(1),)  # a buffer whose content is never used

_NETWORK_ERRORS = frozenset({
    errno.EPIPE, errno.ECONNRESET, errno.ENOTCONN, errno.ETIMEDOUT, errno.EHOSTUNREACH, errno.ENETUNREACH,
    errno.EPROTOTYPE,  # macOS reports this while it tears a connection down
})  # fmt: skip


class Transport(Receiver):
    """Sends and receives data on a client socket. Network failures are raised as `Disconnected`."""

    __slots__ = ("_next_tick", "_slice_left", "_unyielded")

    def __init__(self, sock: Any, next_tick: NextTick, *, is_secure: bool) -> None:
        super().__init__(sock, is_secure=is_secure)
        self._next_tick = next_tick
        self._unyielded = 0
        self._slice_left = 0  # bytes left in the current file slice, which is known to be in the page cache

    def send_now(self, data: bytes, tail: bytes = b"", *, more: bool = False) -> int:
        """Send `data` followed by `tail`, but only as much as the kernel accepts without waiting.

        Return the number of bytes sent. Over TLS, nothing is sent and the result is 0. Raises: Disconnected.
        """
        if self.is_secure:
            return 0
        try:
            if tail:
                return int(self._sock._sock.sendmsg((data, tail)))
            return int(self._sock._sock.send(data, syscalls.MSG_MORE if more else 0))
        except (BlockingIOError, InterruptedError):
            return 0
        except OSError as error:
            raise Disconnected from error

    def send(self, data: bytes | memoryview, pace: MinTransferRate, *, more: bool = False) -> None:
        """Send all of `data`.

        Set `more` if further data follows at once. The kernel may then wait for that data, to send both in one TCP
        segment.

        Raises: TooSlow, Disconnected.
        """
        flags = syscalls.MSG_MORE if more and not self.is_secure else 0
        view = memoryview(data)
        while view:
            began = monotonic()
            sent = self._send_some(view, flags, pace.wait_s())
            pace.note(monotonic() - began, sent)
            self._yield_if_due(sent)
            view = view[sent:]

    def send_file_some(self, fd: int, offset: int, count: int, pace: MinTransferRate) -> int:
        """Send up to `count` bytes of a file, starting at `offset`, with sendfile. Not available with TLS.

        Return the number of bytes sent, or 0 if the file ends before `offset`.

        Raises: TooSlow, Disconnected, and OSError if the file cannot be read.
        """
        while True:
            try:
                sent = self._send_slice(fd, offset, count)
            except BlockingIOError:
                self._wait_writable(pace)
            except OSError as error:
                if error.errno in _NETWORK_ERRORS:
                    raise Disconnected from error
                raise
            else:
                self._yield_if_due(sent)
                return sent

    def _send_slice(self, fd: int, offset: int, count: int) -> int:
        """Send up to `count` bytes of a file with sendfile, and return the number of bytes sent.

        Disk I/O must not block the event loop (invariant I8 in DESIGN.md). The file is therefore sent in slices of up
        to SENDFILE_SLICE_BYTES. A slice that is in the page cache is sent directly, and any other slice is sent from a
        thread in the disk pool. The page cache is checked once per slice.
        """
        if self._slice_left:
            count = min(count, self._slice_left)
        else:
            count = min(count, SENDFILE_SLICE_BYTES)
            if not is_warm(fd, offset, count):
                return runtime.offload(_send_cold, self._fd, fd, offset, count)
            self._slice_left = count
        sent = syscalls.sendfile(self._fd, fd, offset, count)
        self._slice_left = self._slice_left - sent if sent else 0
        return sent

    def _send_some(self, view: memoryview, flags: int, wait_s: float) -> int:
        """Send as much of `view` as the socket accepts, and return the number of bytes sent.

        Return 0 if the socket accepted nothing within `wait_s` seconds.
        """
        self._sock.settimeout(wait_s)
        try:
            if self.is_secure:
                return int(self._sock.send(view[:TLS_RECORD_BYTES]))
            return int(self._sock.send(view, flags))
        except TimeoutError:
            return 0
        except OSError as error:
            raise Disconnected from error

    def _wait_writable(self, pace: MinTransferRate) -> None:
        """Wait until the socket's send buffer has room again.

        New room in the buffer shows that the client has received some data. The method reports that progress to `pace`,
        which enforces the minimum transfer rate.
        """
        while True:
            began = monotonic()
            try:
                socket.wait_write(self._sock.fileno(), timeout=pace.wait_s())
            except TimeoutError:
                pace.note(monotonic() - began, 0)
                continue
            pace.note(monotonic() - began, SOCKET_ROOM_BYTES)
            return

    def _yield_if_due(self, sent: int) -> None:
        """Yield to the worker's other connections after every YIELD_AFTER_BYTES bytes sent.

        Otherwise a fast client could monopolise the worker.
        """
        self._unyielded += sent
        if self._unyielded >= YIELD_AFTER_BYTES:
            self._unyielded = 0
            self._next_tick.wait_for_next()

    # -- closing -------------------------------------------------------------------------------------------------

    def linger(self, timeout_s: float, max_bytes: int) -> None:
        """Shut down the sending side, then discard input for a bounded time.

        Closing a socket with unread input resets the connection, which may destroy the response before the client reads
        it.
        """
        deadline = monotonic() + timeout_s
        self.set_low_water(1)
        dropped = self.take(self.buffered)
        left = max_bytes - len(dropped)
        with contextlib.suppress(Disconnected, OSError):
            self._sock.shutdown(socket.SHUT_WR)
            while left > 0 and (wait_s := deadline - monotonic()) > 0:
                received = self.receive(min(left, HEAD_RECEIVE_BYTES), wait_s)
                if not received:
                    return
                left -= len(received)

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self._sock.close()


def _send_cold(socket_fd: int, fd: int, offset: int, count: int) -> int:
    """Send a range of a file that is not in the page cache. This blocks while the disk is read.

    Before sending, this function reads a single byte of the file. That read starts the kernel's read-ahead, which
    continues while the first bytes are sent.
    """
    os.preadv(fd, _PROBE, offset)
    return syscalls.sendfile(socket_fd, fd, offset, count)


def is_warm(fd: int, offset: int, count: int) -> bool:
    """Return whether a range of a file appears to be in the page cache, judging by its first and last byte.

    Return True if the file system cannot tell, and False if this Python has no way to ask.
    """
    try:
        for position in (offset, offset + count - 1):
            syscalls.read_cached(fd, _PROBE, position)
    except BlockingIOError:
        return False
    except OSError:
        pass  # sendfile will report the error
    return True
