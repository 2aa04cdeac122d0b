"""The sending side of a client socket: writing with timeouts for slow clients, sending files, and closing."""

from __future__ import annotations

import contextlib
import errno
import os
import socket
from time import monotonic

from gevent.socket import wait_write

from bleepstore import runtime
from bleepstore.runtime.transfer_memory import SEND_QUEUES, Share
from bleepstore.server.http.min_rate import MinReadRate
from bleepstore.server.http.next_tick import NextTick
from bleepstore.server.http.receiver import HEAD_RECEIVE_BYTES, Disconnected, Receiver
from bleepstore.util import page_cache, syscalls

SENDFILE_SLICE_BYTES = 1 << 20
CACHED_S = 0.05  # after a longer wait for the client, the page cache is checked again
SOCKET_ROOM_BYTES = 1 << 14  # at least this much has been sent when a full socket becomes writable again
LONG_QUEUE_BYTES = 4 << 20  # what Linux queues for one socket by default. A container's memory limit includes it.
SHORT_QUEUE_BYTES = 32 << 10  # besides the bytes in flight
_PROBE = (bytearray(1),)  # a buffer whose content is never used

_NETWORK_ERRORS = frozenset({
    errno.EPIPE, errno.ECONNRESET, errno.ENOTCONN, errno.ETIMEDOUT, errno.EHOSTUNREACH, errno.ENETUNREACH,
    errno.EPROTOTYPE,  # macOS reports this while it tears a connection down
})  # fmt: skip


class Transport(Receiver):
    """Sends and receives data on a client socket. Network failures are raised as `Disconnected`."""

    __slots__ = ("_is_limited", "_next_tick", "_queue", "_slice_left", "_unyielded")

    yield_after_bytes = 1 << 20  # a connection yields to the others after sending this many bytes

    def __init__(self, sock: socket.socket, next_tick: NextTick) -> None:
        super().__init__(sock)
        self._next_tick = next_tick
        self._is_limited = False
        self._queue: Share | None = None  # kept between responses, because the kernel may still be sending
        self._unyielded = 0
        self._slice_left = 0  # bytes left in the current file slice, which is known to be in the page cache

    def send_now(self, data: bytes | memoryview, *, more: bool = False) -> int:
        """Send as much of `data` as is possible without waiting, and return the byte count. Raises: Disconnected."""
        try:
            return self._sock.send(data, syscalls.MSG_MORE if more else 0)
        except BlockingIOError:
            return 0
        except OSError as error:
            raise Disconnected from error

    def send_both_now(self, head: bytes, body: bytes) -> int:
        """Like `send_now(head + body)`, without the copy."""
        try:
            return self._sock.sendmsg((head, body))
        except BlockingIOError:
            return 0
        except OSError as error:
            raise Disconnected from error

    def send(self, data: bytes | memoryview, pace: MinReadRate, *, more: bool = False) -> None:
        """Send all of `data`.

        Set `more` if further data follows at once. The kernel may then wait for that data, to send both in one TCP
        segment.

        Raises: TooSlow, Disconnected.
        """
        view = memoryview(data)
        while view:
            if sent := self.send_now(view, more=more):
                self._yield_if_due(sent)
                view = view[sent:]
            else:
                self._wait_writable(pace)

    def size_queue(self, length: int | None) -> None:
        """Let the kernel queue much of a large response if there is memory for that, and otherwise little."""
        queue = self._queue = self._queue or Share(0, SEND_QUEUES)
        wanted_bytes = min(length or LONG_QUEUE_BYTES, LONG_QUEUE_BYTES)
        if wanted_bytes > queue.size_bytes and SEND_QUEUES.has_room(wanted_bytes - queue.size_bytes):
            queue.resize(wanted_bytes)
        if (is_limited := wanted_bytes > queue.size_bytes) != self._is_limited:
            self._is_limited = is_limited
            syscalls.limit_unsent(self._sock, SHORT_QUEUE_BYTES if is_limited else 0)

    def expect_cached(self, count: int) -> None:
        """Send the next `count` bytes of a file without checking the page cache, unless the client pauses."""
        self._slice_left = count

    def send_file_some(self, fd: int, offset: int, count: int, pace: MinReadRate) -> int:
        """Send up to `count` bytes of a file, starting at `offset`.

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
        """Send up to `count` bytes of a file, and return the number of bytes sent.

        Disk I/O must not block the event loop (invariant I8 in DESIGN.md). The file is therefore sent in slices of up
        to SENDFILE_SLICE_BYTES. A slice that is in the page cache is sent directly, and any other slice is sent from a
        thread in the disk pool. The page cache is checked once per slice.
        """
        count = min(count, SENDFILE_SLICE_BYTES)
        if self._slice_left:
            count = min(count, self._slice_left)
        else:
            if not is_warm(fd, offset, count):
                return runtime.offload(self._send_cold, fd, offset, count)
            self._slice_left = count
        sent = self._sendfile(fd, offset, count)
        self._slice_left = self._slice_left - sent if sent else 0
        return sent

    def _send_cold(self, fd: int, offset: int, count: int) -> int:
        """Send a range of a file that is not in the page cache. This blocks while the disk is read.

        Reading a single byte first starts the kernel's read-ahead, which continues while the first bytes are sent.
        """
        os.preadv(fd, _PROBE, offset)
        return self._sendfile(fd, offset, count)

    def _sendfile(self, fd: int, offset: int, count: int) -> int:
        """Return the number of bytes sent. Raises: BlockingIOError if the socket is full."""
        return syscalls.sendfile(self._fd, fd, offset, count)

    def _wait_writable(self, pace: MinReadRate) -> None:
        """Wait until the socket's send buffer has room again, and report the client's progress to `pace`.

        The kernel reports room only when a third of the buffer is free, which can be over a megabyte. The length of its
        queue shows smaller steps.
        """
        queued_bytes, has_room = syscalls.queued_bytes(self._sock), False
        while not has_room:
            began, before_bytes = monotonic(), queued_bytes
            with contextlib.suppress(TimeoutError):
                wait_write(self._fd, timeout=pace.wait_s())
                has_room = True
            queued_bytes = syscalls.queued_bytes(self._sock)
            if (waited_s := monotonic() - began) > CACHED_S:
                self._slice_left = 0
            pace.note(waited_s, max(before_bytes - queued_bytes, SOCKET_ROOM_BYTES if has_room else 0))

    def _yield_if_due(self, sent: int) -> None:
        """Yield to the worker's other connections after every `yield_after_bytes`.

        Otherwise a fast client could monopolise the worker.
        """
        self._unyielded += sent
        if self._unyielded >= self.yield_after_bytes:
            self._unyielded = 0
            self._next_tick.wait_for_next()

    # -- closing -------------------------------------------------------------------------------------------------

    def linger(self, timeout_s: float, max_bytes: int) -> None:
        """Shut down the sending side, then discard input for a bounded time.

        Closing a socket with unread input resets the connection, which may destroy the response before the client reads
        it.
        """
        deadline = monotonic() + timeout_s
        left = max_bytes - len(self.take(self.buffered))
        with contextlib.suppress(OSError):
            self._sock.shutdown(socket.SHUT_WR)
            while left > 0 and (wait_s := deadline - monotonic()) > 0 and self._wait_readable(1, wait_s):
                received = os.read(self._fd, min(left, HEAD_RECEIVE_BYTES))  # there is no need to decrypt it
                if not received:
                    return
                left -= len(received)

    def hang_up(self) -> None:
        """Make the connection's current or next write fail. Any greenlet may call this."""
        with contextlib.suppress(OSError):
            self._sock.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self._queue = None
        with contextlib.suppress(OSError):
            self._sock.close()


def is_warm(fd: int, offset: int, count: int) -> bool:
    """Return whether a range of a file appears to be in the page cache, judging by its first and last byte.

    Return True if the file system cannot tell, and False if this Python has no way to ask.
    """
    try:
        for position in (offset, offset + count - 1):
            page_cache.read_cached(fd, _PROBE, position)
    except BlockingIOError:
        return False
    except OSError:
        pass  # sendfile will report the error
    return True
