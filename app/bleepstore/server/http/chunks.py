"""Reads the raw bytes of a request body, and decodes the chunked transfer coding."""

from __future__ import annotations

import re
from collections.abc import Callable

from bleepstore.domain.errors import BadRequest, IncompleteBody
from bleepstore.server.http.header_parser import FIELD_LINE
from bleepstore.server.http.limits import WireLimits
from bleepstore.server.http.min_rate import MinTransferRate
from bleepstore.server.http.receiver import HEAD_RECEIVE_BYTES, PIECES_MAX
from bleepstore.server.http.transport import Transport

CHUNK_LINE_MAX_BYTES = 1_024
CHUNK_MAX_BYTES = 1 << 50
TRAILERS_MAX_BYTES = 8_190
FRAMING_RECEIVE_BYTES = 1 << 12  # small, so that a thread receives most of a chunk without a copy through the buffer

# A chunk's size line: the size, then optional extensions. A bare CR or LF in an extension would allow request
# smuggling.
_CHUNK_LINE = re.compile(rb"([0-9A-Fa-f]{1,16})(?:[ \t]*;[\t -~\x80-\xff]*)?")
_TRAILER = re.compile(FIELD_LINE)


class BodySource:
    """Reads a body's raw bytes, first from the buffer and then from the network.

    Rejects clients that send too slowly.
    """

    def __init__(self, transport: Transport, limits: WireLimits) -> None:
        self.transport = transport
        self._limits = limits
        self._pace: MinTransferRate | None = None
        self._waited_s = 0.0  # time spent waiting for the client, not yet reported to `pace`

    @property
    def pace(self) -> MinTransferRate:
        """The `MinTransferRate` that detects a client sending this body too slowly.

        It is created only when the server first has to wait for the client, because most bodies arrive together with
        the request headers.
        """
        if self._pace is None:
            limits = self._limits
            self._pace = MinTransferRate(limits.body_stall_ms, limits.body_window_ms, limits.body_rate_min_bytes_per_s)
        return self._pace

    def receive(self, max_bytes: int) -> bytes:
        """Return between 1 and `max_bytes` bytes, never b"". Raises: IncompleteBody, TooSlow, Disconnected."""
        if not self.transport.buffered:
            self.fill(max_bytes)
        return self.transport.take(max_bytes)

    def fill(self, wanted_bytes: int = HEAD_RECEIVE_BYTES) -> int:
        """Receive more bytes into the buffer, and return how many. Raises the same errors as `receive`."""
        count = self.transport.fill_paced(self.pace, wanted_bytes)
        if not count:
            raise IncompleteBody
        return count

    def wait(self, least_bytes: int) -> None:
        """Wait on the hub for input, if possible for `least_bytes` of it. Raises: TooSlow."""
        if not self.transport.buffered:
            self._waited_s += self.transport.wait_paced(self.pace, least_bytes)

    def take_into(self, room: memoryview) -> int:
        """Copy the input that has arrived into `room`, and return its length. Raises the same errors as `receive`."""
        return self._note(self.transport.take_into(room))

    def fill_now(self) -> int:
        """Like `fill`, but return 0 instead of waiting."""
        received = self.transport.receive_now(FRAMING_RECEIVE_BYTES)
        if received is None:
            return 0
        if not received:
            raise IncompleteBody
        self.transport.put(received)
        return len(received)

    def _note(self, count: int | None) -> int:
        """Report a read to `pace`, even one that found nothing: a client can send a TLS record byte by byte."""
        if count == 0:
            raise IncompleteBody
        waited_s, self._waited_s = self._waited_s, 0.0
        self.pace.note(waited_s, count or 0)
        return count or 0


class ChunkedDecoder:
    """A strict decoder for the chunked transfer coding (RFC 9112 section 7.1). Trailers are validated and discarded.

    A client may send tiny chunks, so each call joins the chunks that have arrived.
    """

    def __init__(self, source: BodySource) -> None:
        self._source = source
        self._rest = 0  # bytes left in the current chunk
        self._is_inside = False  # a chunk has begun, so CR LF follows its bytes
        self._is_in_trailers = False
        self._line_max_bytes = CHUNK_LINE_MAX_BYTES
        self.is_done = False

    def receive(self, max_bytes: int) -> bytes:
        """Return at least one decoded byte, or b"" at the end of the body."""
        source = self._source
        chunks: list[bytes] = []
        self.advance(source.fill)
        while max_bytes and self._rest and len(chunks) < PIECES_MAX and (not chunks or source.transport.buffered):
            chunks.append(source.receive(min(max_bytes, self._rest)))
            self._rest -= len(chunks[-1])
            max_bytes -= len(chunks[-1])
            self.advance(None)
        return b"".join(chunks)

    def take_into(self, room: memoryview) -> int:
        """Decode the input that has arrived into `room`, without waiting. Return the number of bytes."""
        source, filled = self._source, 0
        for _ in range(PIECES_MAX):
            try:
                if filled == len(room) or source.transport.is_fragmented or not self.advance(source.fill_now):
                    return filled
                count = source.take_into(room[filled : filled + self._rest])
            except IncompleteBody:
                if filled:
                    return filled  # these bytes count as received, and the next read meets the end of input again
                raise
            if not count:
                return filled
            self._rest -= count
            filled += count
        source.transport.is_fragmented = True
        return filled

    def advance(self, fill: Callable[[], int] | None) -> int:
        """Skip any framing, and return the number of data bytes that follow it.

        Return 0 at the end of the body, or if the framing is incomplete and `fill` adds nothing to the buffer.
        """
        while not (self._rest or self.is_done):
            try:
                line = self._source.transport.take_line(0 if self._is_inside else self._line_max_bytes)
            except ValueError:
                raise BadRequest("The chunked framing is broken.") from None
            if line is None:
                if fill is None or not fill():
                    break
            elif self._is_inside:
                self._is_inside = False
            elif self._is_in_trailers:
                self._read_trailer(line)
            else:
                self._read_size(line)
        return self._rest

    def _read_size(self, line: bytes) -> None:
        match = _CHUNK_LINE.fullmatch(line)
        if match is None:
            raise BadRequest("A chunk's size line is malformed.")
        self._rest = int(match[1], 16)
        if self._rest > CHUNK_MAX_BYTES:
            raise BadRequest("A chunk is larger than any object.")
        if self._rest:
            self._is_inside = True
        else:
            self._is_in_trailers, self._line_max_bytes = True, TRAILERS_MAX_BYTES

    def _read_trailer(self, line: bytes) -> None:
        if line and not _TRAILER.fullmatch(line.decode("latin-1")):
            raise BadRequest("A trailer line is malformed.")
        self._line_max_bytes -= len(line)
        self.is_done = not line
