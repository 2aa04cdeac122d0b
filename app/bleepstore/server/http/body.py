"""Reads a request body, counts its bytes and enforces deadlines.

If the client expects 100 Continue, that response is not sent until the application first reads the body.
"""

from __future__ import annotations

from collections.abc import Callable
from copy import copy

from bleepstore.domain.errors import IncompleteBody, RequestTimeout, S3Error
from bleepstore.server.http.chunks import BodySource, ChunkedDecoder
from bleepstore.server.http.limits import WireLimits
from bleepstore.server.http.min_rate import TooSlow
from bleepstore.server.http.parser import RequestHead
from bleepstore.server.http.receiver import Disconnected
from bleepstore.server.http.transport import Transport

LOW_WATER_BYTES = 1 << 18  # the hub waits for this many bytes, or the rest of the body, before a thread reads
FAST_BYTES = 1 << 16  # after reading this many more bytes, a thread that finds no input may wait BRIEF_WAIT_MS once
BRIEF_WAIT_MS = 2

_CONTINUE = b"HTTP/1.1 100 Continue\r\n\r\n"


class BodyReader:
    """Reads one request body. WSGI applications find it in `environ["bleepstore.body"]`.

    `length` is the request's Content-Length, or None if it has none.
    """

    def __init__(self, transport: Transport, head: RequestHead, limits: WireLimits) -> None:
        self.length = head.content_length
        self.is_chunked = head.is_chunked
        self._source = BodySource(transport, limits)
        self._transport = transport
        self._limits = limits
        self._rest = head.content_length or 0  # bytes of the declared Content-Length that have not been received yet
        self._chunks = ChunkedDecoder(self._source) if head.is_chunked else None
        self._fast_bytes = 0  # received since a thread last waited BRIEF_WAIT_MS for more
        self._failure: S3Error | None = None
        # HTTP does not require 100 Continue for an empty body, but botocore does. If botocore gets the final response
        # instead, it reuses that response's status for later responses on the connection, and hangs waiting for them to
        # end.
        self.awaits_continue = head.expects_continue and (head.is_chunked or head.content_length is not None)

    @property
    def is_consumed(self) -> bool:
        """Whether the whole body has been received and handed to the application."""
        return self._chunks.is_done if self._chunks else self._rest == 0

    @property
    def is_abandoned(self) -> bool:
        return self._transport.has_hung_up()

    def hang_up(self) -> None:
        self._transport.hang_up()

    def receive(self, max_bytes: int) -> bytes:
        """Return up to `max_bytes` of the body, waiting for the network if necessary.

        Return b"" only at the end of the body. A truncated body raises an error instead (invariant I10 in DESIGN.md).
        After an error, every later call raises the same error.

        Raises: RequestTimeout, IncompleteBody, BadRequest.
        """
        if not (self.is_chunked or self.awaits_continue or self._failure):
            wanted = min(max_bytes, self._rest)
            if not wanted or self._transport.buffered:
                # The body has ended, or its bytes arrived with the request head, so nothing here can fail.
                received = self._transport.take(wanted)
                self._rest -= len(received)
                return received
        return self._translating_errors(self._receive, max_bytes)

    def _receive(self, max_bytes: int) -> bytes:
        if self.awaits_continue:
            self._send_continue()
        if self.is_consumed:
            return b""
        if self._chunks:
            return self._chunks.receive(max_bytes)
        received = self._source.receive(min(max_bytes, self._rest))
        self._rest -= len(received)
        return received

    # Threads receive, hash and write a large body, while the gevent hub only waits for input.

    def wait(self) -> bool:
        """Wait in gevent's event loop until `read_into()` has bytes to copy. Return False at the end of the body.

        Raises the same errors as `receive()`.
        """
        return self._translating_errors(self._wait)

    def _wait(self) -> bool:
        if self.awaits_continue:
            self._send_continue()
        self._transport.is_fragmented = False
        rest = self._chunks.advance(self._source.fill) if self._chunks else self._rest
        if rest:
            self._source.wait(min(rest, LOW_WATER_BYTES))
        return rest > 0

    def read_into(self, room: memoryview) -> int | None:
        """Copy the available bytes of the body into the buffer `room`, waiting at most BRIEF_WAIT_MS.

        Return the number of bytes copied, or None if there were none. The method waits only if no bytes are available
        and the client has been sending quickly.

        Safe to call from any thread. Raises the same errors as `receive`.
        """
        if self.is_consumed or self._transport.is_fragmented:
            return None
        return self._translating_errors(self._read_into, room)

    def _read_into(self, room: memoryview) -> int | None:
        count = self._take_into(room)
        if not count and not self.is_consumed and self._wait_briefly():
            count = self._take_into(room)
        self._fast_bytes += count
        return count or None

    def _take_into(self, room: memoryview) -> int:
        if self._chunks:
            return self._chunks.take_into(room)
        count = self._source.take_into(room[: self._rest])
        self._rest -= count
        return count

    def _wait_briefly(self) -> bool:
        """Wait up to BRIEF_WAIT_MS milliseconds for more of the body, and return whether any bytes arrived.

        Only a client that is sending quickly is waited for: at least FAST_BYTES must have been received since the last
        such wait. Otherwise return False at once.
        """
        if self._fast_bytes < FAST_BYTES:
            return False
        self._fast_bytes = 0
        rest = self._chunks.advance(None) if self._chunks else self._rest
        self._transport.set_low_water(min(rest, LOW_WATER_BYTES) or 1)
        return self._transport.poll_input(BRIEF_WAIT_MS)

    def _translating_errors[T](self, read: Callable[..., T], *args: object) -> T:
        """Call `read`, and convert network errors to S3 errors. After one error, every later call raises it again.

        The reader stores a copy of the error, because the original's traceback refers to the reader and to the buffer
        being filled. That reference cycle would keep both alive until the next garbage collection.
        """
        if self._failure is not None:
            raise copy(self._failure)
        try:
            return read(*args)
        except TooSlow as error:
            self._failure = RequestTimeout()
            raise RequestTimeout from error
        except Disconnected as error:
            self._failure = IncompleteBody()
            raise IncompleteBody from error
        except S3Error as error:
            self._failure = copy(error)
            raise

    def can_be_finished(self, rest_max_bytes: int) -> bool:
        """Return whether the connection can be reused without waiting for more of the request body.

        That is the case if the body has been read completely. It is also the case if the unread remainder is at most
        `rest_max_bytes` long and has already arrived, so that `drop_rest()` can discard it.
        """
        if self._failure is not None or self.awaits_continue:
            return False
        if self.is_consumed:
            return True
        # `fill_arrived` moves the remainder into the connection's buffer, where `drop_rest` expects it.
        return self._chunks is None and self._rest <= rest_max_bytes and self._transport.fill_arrived(self._rest)

    def drop_rest(self) -> None:
        """Discard the unread remainder of the request body.

        Call this only after `can_be_finished()` has returned True. The remainder is then in the connection's buffer.
        """
        if self._rest:
            self._transport.take(self._rest)
            self._rest = 0

    def _send_continue(self) -> None:
        self.awaits_continue = False
        # A client that has sent some of its body is not waiting for 100 Continue (RFC 9110 section 10.1.1).
        if self._transport.buffered == 0:
            self._transport.send(_CONTINUE, self._limits.send_pace())


class NoBody:
    """Stands in for `BodyReader` when a request has no Content-Length and is not chunked.

    It has no state, so all such requests share one instance.
    """

    length = None
    is_chunked = False
    is_consumed = True
    is_abandoned = False
    awaits_continue = False

    def receive(self, max_bytes: int) -> bytes:
        return b""

    def wait(self) -> bool:
        return False

    def read_into(self, room: memoryview) -> int | None:
        return None

    def can_be_finished(self, rest_max_bytes: int) -> bool:
        return True

    def drop_rest(self) -> None:
        return


NO_BODY = NoBody()
