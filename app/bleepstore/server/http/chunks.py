"""Reads the raw bytes of a request body, and decodes the chunked transfer coding."""

from __future__ import annotations

import re

from bleepstore.domain.errors import BadRequest, IncompleteBody
from bleepstore.server.http.header_parser import FIELD_LINE
from bleepstore.server.http.limits import WireLimits
from bleepstore.server.http.min_rate import MinTransferRate
from bleepstore.server.http.transport import Transport

CHUNK_LINE_MAX_BYTES = 1_024
CHUNK_MAX_BYTES = 1 << 50
TRAILERS_MAX_BYTES = 8_190
JOINED_CHUNKS_MAX = 2_048  # the most chunks to join in one call; the buffer may hold thousands of one-byte chunks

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
        transport = self.transport
        if transport.buffered:
            return transport.take(max_bytes)
        received = transport.receive_paced(max_bytes, self.pace)
        if not received:
            raise IncompleteBody
        return received

    def fill(self) -> None:
        """Receive more bytes into the buffer. Raises the same errors as `receive`."""
        if not self.transport.fill_paced(self.pace):
            raise IncompleteBody


class ChunkedDecoder:
    """A strict decoder for the chunked transfer coding (RFC 9112 section 7.1). Trailers are validated and discarded."""

    def __init__(self, source: BodySource) -> None:
        self._source = source
        self._rest = 0  # bytes left in the current chunk
        self._is_inside = False  # a chunk has begun, so CR LF follows its bytes
        self.is_done = False

    def receive(self, max_bytes: int) -> bytes:
        """Return at least one decoded byte, or b"" at the end of the body.

        A client may send tiny chunks, so the chunks that are already buffered are joined into one result.
        """
        transport = self._source.transport
        chunks: list[bytes] = []
        room = max_bytes
        while room and not self.is_done and len(chunks) < JOINED_CHUNKS_MAX:
            if self._rest == 0 and not self._next_chunk(may_wait=not chunks):
                break
            if self._rest and chunks and transport.buffered == 0:
                break
            chunk = self._source.receive(min(room, self._rest)) if self._rest else b""
            self._rest -= len(chunk)
            room -= len(chunk)
            chunks.append(chunk)
        return chunks[0] if len(chunks) == 1 else b"".join(chunks)

    def _next_chunk(self, *, may_wait: bool) -> bool:
        """Advance to the data of the next chunk. After the last chunk, advance to the end of the trailers.

        Return False if more input is needed and `may_wait` is False.
        """
        if self._is_inside:
            end = self._line(0, may_wait=may_wait)
            if end is None:
                return False
            self._is_inside = False
        line = self._line(CHUNK_LINE_MAX_BYTES, may_wait=may_wait)
        if line is None:
            return False
        match = _CHUNK_LINE.fullmatch(line)
        if match is None:
            raise BadRequest("A chunk's size line is malformed.")
        self._rest = int(match[1], 16)
        if self._rest > CHUNK_MAX_BYTES:
            raise BadRequest("A chunk is larger than any object.")
        if self._rest == 0:
            self._read_trailers()
            self.is_done = True
        else:
            self._is_inside = True
        return True

    def _read_trailers(self) -> None:
        left = TRAILERS_MAX_BYTES
        while line := self._line(left, may_wait=True):
            if not _TRAILER.fullmatch(line.decode("latin-1")):
                raise BadRequest("A trailer line is malformed.")
            left -= len(line)

    def _line(self, max_bytes: int, *, may_wait: bool) -> bytes | None:
        """Return the next line without CR LF, or None if it has not arrived and `may_wait` is False."""
        while True:
            try:
                line = self._source.transport.take_line(max_bytes)
            except ValueError:
                raise BadRequest("The chunked framing is broken.") from None
            if line is not None or not may_wait:
                return line
            self._source.fill()
