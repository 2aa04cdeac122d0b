"""The buffered receiving side of a client socket, used by the connection's greenlet and by threads.

The socket never blocks: greenlets wait for it on the hub. Every network failure is raised as `Disconnected`, so that it
cannot be mistaken for an application error.
"""

from __future__ import annotations

import fcntl
import select
import socket
import struct
import termios
from time import monotonic

from gevent.socket import wait_read

from bleepstore.server.http.min_rate import MinTransferRate
from bleepstore.util import syscalls

RECEIVE_MAX_BYTES = 1 << 20  # the limit for one recv of a body; larger reads only cost memory
# Large enough to receive a request head and an inline-sized body in one call.
HEAD_RECEIVE_BYTES = (1 << 16) + (1 << 13)
PIECES_MAX = 2_048  # the most chunks or TLS records to decode in one call; each may hold as little as one byte
FAST_S = 1.0  # a client that needs longer than this to send the awaited bytes counts as slow
SLOW_LOW_WATER_BYTES = 1 << 16  # the low-water mark for a slow client is at most this many bytes


class Disconnected(Exception):
    """The client has disconnected, or is treated as if it had."""


class TimedOut(Disconnected):
    """No input arrived before the timeout."""


class Receiver:
    """A buffered reader for a client socket.

    One greenlet owns the socket, and only that greenlet may read, write or close it. As an exception, the greenlet may
    hand the socket to a thread, provided that it waits until the thread is done.
    """

    __slots__ = ("_at", "_data", "_fd", "_low_water_bytes", "_sock", "is_fragmented")

    def __init__(self, sock: socket.socket) -> None:
        """`sock` must be in non-blocking mode."""
        self._sock = sock
        self.is_fragmented = False  # a thread has reached PIECES_MAX, and should let other clients have a turn
        self._data = b""  # received and not yet taken: _data[_at:]
        self._at = 0
        self._fd = sock.fileno()
        self._low_water_bytes = 1  # the socket's current low-water mark (SO_RCVLOWAT)

    @property
    def buffered(self) -> int:
        return len(self._data) - self._at

    def peek(self) -> bytes:
        """Return the buffered bytes and leave them in the buffer."""
        if self._at:
            self._data, self._at = self._data[self._at :], 0
        return self._data

    def take(self, count: int) -> bytes:
        """Remove at most `count` bytes from the buffer and return them."""
        taken = self._data[self._at : self._at + count]
        self._at += len(taken)
        if self._at == len(self._data):
            self._data, self._at = b"", 0
        return taken

    def put(self, received: bytes) -> None:
        """Append bytes to the buffer. Use this for input that the caller has read directly from the socket."""
        self._data = self._data[self._at :] + received if self._data else received
        self._at = 0

    def take_line(self, max_bytes: int) -> bytes | None:
        """Remove a line from the buffer and return it without CR LF, or None if its end has not arrived.

        Raises: ValueError if the line is longer than `max_bytes`.
        """
        end = self._data.find(b"\r\n", self._at, self._at + max_bytes + 2)
        if end < 0:
            if self.buffered > max_bytes + 1:
                raise ValueError(f"the line has more than {max_bytes} bytes")
            return None
        line = self._data[self._at : end]
        self.take(len(line) + 2)
        return line

    def receive_now(self, wanted_bytes: int) -> bytes | None:
        """Read from the socket, bypassing the buffer. With TLS, the last record may go beyond `wanted_bytes`.

        Return b"" at the end of input, or None if nothing has arrived. Raises: Disconnected.
        """
        try:
            return self._sock.recv(wanted_bytes)
        except BlockingIOError:
            return None
        except OSError as error:
            raise Disconnected from error

    def receive_request(self) -> bytes | None:
        """Like `receive_now`, for the first bytes of a request."""
        return self.receive_now(HEAD_RECEIVE_BYTES)

    def fill(self, timeout_s: float, wanted_bytes: int = HEAD_RECEIVE_BYTES) -> int:
        """Receive more bytes into the buffer, and return how many, or 0 at the end of input.

        Raises: TimedOut, Disconnected.
        """
        deadline = 0.0
        while (received := self.receive_now(min(wanted_bytes, RECEIVE_MAX_BYTES))) is None:
            now = monotonic()
            deadline = deadline or now + timeout_s
            if now >= deadline or not self._wait_readable(1, deadline - now):
                raise TimedOut
        self.put(received)
        return len(received)

    def fill_arrived(self, wanted: int) -> bool:
        """Move input that has already arrived into the buffer, without waiting for more.

        Return whether the buffer then holds at least `wanted` bytes.
        """
        while self.buffered < wanted:
            try:
                if not self.fill(0.0):
                    return False
            except Disconnected:
                return False
        return True

    def fill_paced(self, pace: MinTransferRate, wanted_bytes: int) -> int:
        """Like `fill`, but wait as long as the client meets the minimum rate. Raises: TooSlow, Disconnected."""
        while True:
            began = monotonic()
            try:
                count = self.fill(pace.wait_s(), wanted_bytes)
            except TimedOut:
                pace.note(monotonic() - began, 0)
                continue
            if count:
                pace.note(monotonic() - began, count)
            return count

    # -- receiving in threads ------------------------------------------------------------------------------------

    def wait_paced(self, pace: MinTransferRate, least_bytes: int) -> float:
        """Wait on the gevent hub until there is input to read or the input has ended.

        The method tries to wait for `least_bytes`, but settles for fewer if the client is slow.

        Return the seconds of waiting that have not yet been reported to `pace`. After reading the input, pass those
        seconds and the number of bytes read to `pace.note()`.

        Raises: TooSlow if the client falls below the minimum transfer rate that `pace` enforces.
        """
        while True:
            began = monotonic()
            wait_s = pace.wait_s()
            if (
                self._wait_readable(least_bytes, min(wait_s, FAST_S))
                # Wait for less from a slow client. The kernel cannot buffer `least_bytes` for every connection.
                or (wait_s > FAST_S and self._wait_readable(min(least_bytes, SLOW_LOW_WATER_BYTES), wait_s - FAST_S))
                # It is time for `pace` to check the rate, so read whatever has arrived, even a single byte.
                or self.has_arrived()
            ):
                return monotonic() - began
            pace.note(monotonic() - began, 0)

    def _wait_readable(self, least_bytes: int, timeout_s: float) -> bool:
        """Wait until `least_bytes` have arrived or the input has ended. Return False on timeout."""
        self.set_low_water(least_bytes)
        try:
            wait_read(self._fd, timeout=timeout_s)
        except TimeoutError:
            return False
        return True

    def set_low_water(self, least_bytes: int) -> None:
        """Set SO_RCVLOWAT, so that the socket is reported readable only when `least_bytes` have arrived or input ends.

        A smaller amount of input does not wake a waiting reader. The caller must therefore reset the value to 1 before
        it waits for input that may be shorter, such as the next request.
        """
        if least_bytes != self._low_water_bytes:
            self._low_water_bytes = least_bytes
            syscalls.set_low_water(self._sock, least_bytes)

    def take_into(self, room: memoryview) -> int | None:
        """Copy input that has already arrived into the buffer `room`.

        Return the byte count, 0 at the end of input, or None if nothing has arrived.

        Any thread may call this, provided that the greenlet that owns the socket is waiting for that thread. Raises:
        Disconnected.
        """
        if self.buffered:
            taken = self.take(len(room))
            room[: len(taken)] = taken
            return len(taken)
        return self._receive_into(room)

    def _receive_into(self, room: memoryview) -> int | None:
        try:
            return self._sock.recv_into(room)
        except BlockingIOError:
            return None
        except OSError as error:
            raise Disconnected from error

    def poll_input(self, patience_ms: int) -> bool:
        """Wait up to `patience_ms` for input, and return whether any arrived.

        This blocks the whole thread, so keep the timeout to a few milliseconds.
        """
        poll = select.poll()
        poll.register(self._fd, select.POLLIN)
        return bool(poll.poll(patience_ms))

    def has_hung_up(self) -> bool:
        """Return whether the client has closed or reset the connection.

        This works even with unread input or with TLS.
        """
        return syscalls.has_hung_up(self._fd)

    def has_arrived(self) -> bool:
        """Return whether the socket has unread bytes in the kernel's receive buffer."""
        try:
            result = fcntl.ioctl(self._sock.fileno(), termios.FIONREAD, b"\0\0\0\0")
        except OSError, ValueError:  # ValueError: the socket was closed in the meantime
            return False
        return bool(struct.unpack("i", result)[0])
