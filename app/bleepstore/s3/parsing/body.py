"""Reads a request body: parses the declared length and digests, and removes the aws-chunked framing.

Source: "Checking object integrity", AWS S3 user guide; "PutObject", AWS S3 API reference.
"""

from __future__ import annotations

import binascii
from collections.abc import Callable, Mapping
from copy import copy
from functools import lru_cache
from typing import Protocol

from bleepstore import runtime
from bleepstore.auth.chunked import ChunkedDecoder
from bleepstore.auth.parsed_signature import Authenticated
from bleepstore.auth.payload_mode import UNSIGNED, PayloadMode
from bleepstore.domain.digests import Digests, header_name, is_checksum, is_supported
from bleepstore.domain.errors import (
    IncompleteBody,
    InternalError,
    InvalidArgument,
    InvalidDigest,
    InvalidRequest,
    MaxMessageLengthExceeded,
    MissingContentLength,
)
from bleepstore.domain.payload import Expected, Payload, verify
from bleepstore.s3.request import Headers

DECODED_LENGTH = "x-amz-decoded-content-length"
ANNOUNCED_ALGORITHM = "x-amz-sdk-checksum-algorithm"
TRAILER = "x-amz-trailer"

LENGTH_DIGITS_MAX = 18
HASHED_IN_PLACE_BYTES = 65_536
_CHUNK_MAX_BYTES = 1 << 20
# The maximum bytes decoded in one step. It is small enough that they are still in the CPU cache when they are moved.
DECODED_MAX_BYTES = 1 << 18
CHECKSUM_FORMS_MAX = 32  # cached combinations of the headers that declare a checksum's algorithm

_CHECKSUM_PREFIX = "x-amz-checksum-"
_CHECKSUM_HEADERS = (_CHECKSUM_PREFIX, ANNOUNCED_ALGORITHM, TRAILER)
# The x-amz-checksum-* headers that carry an option rather than a checksum.
_CHECKSUM_OPTIONS = frozenset(_CHECKSUM_PREFIX + option for option in ("algorithm", "mode", "type"))


class Wire(Protocol):
    """The raw body as the server receives it. The first read sends "100 Continue" if the client is waiting for it."""

    @property
    def length(self) -> int | None:
        """Content-Length, or None if the request has none."""

    @property
    def is_chunked(self) -> bool:
        """Whether the body uses Transfer-Encoding: chunked. The server removes that framing."""

    def receive(self, max_bytes: int) -> bytes:
        """Return the next bytes, or b"" at the end of the body. Raises: RequestTimeout, IncompleteBody."""

    def wait(self) -> bool:
        """Wait on the gevent hub until more of the body arrives. Return False at the end of the body.

        Raises: the same errors as `receive`.
        """

    def read_into(self, room: memoryview) -> int | None:
        """Copy the bytes that have already arrived into the buffer `room`, and return how many were copied.

        Return None if the next bytes have not arrived yet, and also at the end of the body. Any thread may call this.
        Raises: the errors of `receive`.
        """

    @property
    def is_consumed(self) -> bool:
        """Whether the whole body has been received."""

    @property
    def awaits_continue(self) -> bool:
        """Whether the client waits for "100 Continue" before it sends the body."""

    @property
    def is_abandoned(self) -> bool:
        """Whether the client has closed or half-closed the connection. Checking costs a system call."""


class _RecordedWire:
    """Returns the bytes in `record`, and then the rest of `wire`, which it appends to `record`."""

    def __init__(self, wire: Wire, record: bytearray) -> None:
        self.length, self.is_chunked = wire.length, wire.is_chunked
        self._wire = wire
        self._record = record
        self._position = 0

    def receive(self, max_bytes: int) -> bytes:
        if self._position == len(self._record):
            self._record += self._wire.receive(max_bytes)
        return self._take(max_bytes)

    def wait(self) -> bool:
        return self._position < len(self._record) or self._wire.wait()

    def read_into(self, room: memoryview) -> int | None:
        if self._position == len(self._record):
            self._record += room[: self._wire.read_into(room) or 0]
        taken = self._take(len(room))
        room[: len(taken)] = taken
        return len(taken) or None

    @property
    def is_consumed(self) -> bool:
        return self._position == len(self._record) and self._wire.is_consumed

    @property
    def awaits_continue(self) -> bool:
        return self._wire.awaits_continue

    @property
    def is_abandoned(self) -> bool:
        return self._wire.is_abandoned

    def _take(self, max_bytes: int) -> bytes:
        taken = bytes(self._record[self._position : self._position + max_bytes])
        self._position += len(taken)
        return taken


class RequestPayload:
    """The body of an S3 request, as a `Payload`.

    The headers that describe the body are parsed only on first use, because most requests have no body.
    """

    __slots__ = (
        "_decoded",
        "_decoder",
        "_expected",
        "_headers",
        "_is_ended",
        "_mode",
        "_seed",
        "_size_bytes",
        "_wire",
        "is_absent",
        "received_bytes",
    )

    def __init__(self, wire: Wire, authenticated: Authenticated, headers: Headers) -> None:
        self._wire = wire
        self._mode: PayloadMode = authenticated.payload
        self._seed = authenticated.seed
        self._headers = headers
        self._expected: Expected | None = None
        self._decoder: ChunkedDecoder | None = None
        self._decoded = 0
        self._is_ended = False
        self.received_bytes = 0  # includes the framing of aws-chunked
        self._size_bytes = None if self._mode.is_streaming else wire.length
        self.is_absent = wire.length is None and not wire.is_chunked  # false for "Content-Length: 0"

    def repeatable(self) -> Callable[[], RequestPayload]:
        """Return a function that returns this unread payload, each time from its start. The body stays in memory."""
        record = bytearray()

        def again() -> RequestPayload:
            payload = copy(self)
            payload._wire, payload._seed = _RecordedWire(self._wire, record), copy(self._seed)
            return payload

        return again

    @property
    def size_bytes(self) -> int | None:
        """The declared size of the payload without framing, or None if the client declared no size.

        Raises: MissingContentLength, InvalidArgument (the decoded length is not a number).
        """
        if self._size_bytes is not None or not self._mode.is_streaming:
            return self._size_bytes
        text = self._headers.get(DECODED_LENGTH)
        if text is None:
            # pyarrow and the C++ SDK declare no length. The chunked transfer coding marks the end of the body instead.
            if self._wire.is_chunked:
                return None
            raise MissingContentLength
        if not (text.isascii() and text.isdigit()) or len(text) > LENGTH_DIGITS_MAX:
            raise InvalidArgument.about(DECODED_LENGTH, text[:128], f"{DECODED_LENGTH} must be a number of bytes.")
        self._size_bytes = int(text)
        return self._size_bytes

    @property
    def expected(self) -> Expected:
        """The digests that the client declares.

        Raises: InvalidDigest, InvalidRequest for checksums that are invalid or contradict each other.
        """
        if self._expected is None:
            headers, mode = self._headers, self._mode
            self._expected = Expected(_content_md5(headers), mode.sha256, *_read_checksum(headers, mode))
        return self._expected

    @property
    def expected_of_message(self) -> Expected:
        """Like `expected`, but ignores the x-amz-checksum-* headers.

        Use this if those headers describe the whole object and not the request body, as in CompleteMultipartUpload.
        Raises: InvalidDigest.
        """
        return Expected(_content_md5(self._headers), self._mode.sha256)

    def receive(self, max_bytes: int) -> bytes:
        """Return the next raw bytes. Raises: MissingContentLength (no body), and the errors of `Wire.receive`."""
        if self.is_absent:
            raise MissingContentLength
        received = self._wire.receive(max_bytes)
        self.received_bytes += len(received)
        self._is_ended = not received
        return received

    @property
    def is_held_back(self) -> bool:
        return self._wire.awaits_continue

    @property
    def is_ended(self) -> bool:
        return self._wire.is_consumed

    @property
    def is_abandoned(self) -> bool:
        return self._wire.is_abandoned

    def hang_up(self) -> None:
        """Break the connection, so that a write which waits for the client fails. Only the server's own reader can."""
        if (hang_up := getattr(self._wire, "hang_up", None)) is not None:
            hang_up()

    @property
    def is_whole(self) -> bool:
        return self.received_bytes == self._wire.length

    def wait(self) -> bool:
        """Wait for more bytes. Return False at the end of the body. Raises: the same errors as `receive`."""
        if self.is_absent:
            raise MissingContentLength
        self._is_ended = not self._wire.wait()
        return not self._is_ended

    def read_into(self, room: memoryview) -> int | None:
        if self._mode.is_streaming:
            count = self._decode_into(room)
        else:
            count = self._wire.read_into(room)
            if count:
                self.received_bytes += count
                self._decoded += count
        self._is_ended = self._wire.is_consumed
        return count

    def decode(self, received: bytes) -> bytes:
        if not self._mode.is_streaming:
            self._decoded += len(received)
            return received
        payload = self._chunks().feed(received)
        self._decoded += len(payload)
        return payload

    def finish(self) -> Mapping[str, str]:
        """Check that the body had its declared length, and return the trailers.

        The length is checked here even if the HTTP server also checks it (invariant I10 in app/DESIGN.md).
        """
        if self.is_absent:
            raise MissingContentLength
        length = self._wire.length
        if self.received_bytes != length and (length is not None or not self._is_ended):
            raise IncompleteBody
        size_bytes = self.size_bytes
        if size_bytes is not None and self._decoded != size_bytes:
            raise IncompleteBody
        return self._chunks().finish() if self._mode.is_streaming else {}

    def _decode_into(self, room: memoryview) -> int | None:
        received = self._wire.read_into(room[:DECODED_MAX_BYTES])
        if not received:
            return None
        self.received_bytes += received
        count = self._chunks().feed_in_place(room[:received])
        self._decoded += count
        return count

    def _chunks(self) -> ChunkedDecoder:
        if self._decoder is None:
            mode = self._mode
            expected_trailers = frozenset(_trailer_names(self._headers.get(TRAILER)) if mode.has_trailer else ())
            if (self._seed is not None) != mode.has_signatures:
                # Without a seed signature, chunk signatures cannot be verified and any bytes would be accepted.
                raise InternalError
            is_trailer_signed = mode.has_signatures and mode.has_trailer
            self._decoder = ChunkedDecoder(self._seed, is_trailer_signed, expected_trailers, self.size_bytes)
        return self._decoder


def expected_in(headers: Headers) -> Expected:
    """Return the digests that `headers` declare for a body that does not use aws-chunked encoding.

    Raises: InvalidDigest, InvalidRequest.
    """
    return Expected(_content_md5(headers), None, *_read_checksum(headers, UNSIGNED))


def read_all(payload: Payload, max_bytes: int, *, has_checksum: bool = True) -> bytes:
    """Read a small body, such as an XML document, and verify its digests. An absent body counts as empty.

    With `has_checksum` false, the x-amz-checksum-* headers are ignored. CompleteMultipartUpload needs this, because its
    checksum headers describe the assembled object and not the request body.
    Raises: MaxMessageLengthExceeded (before reading, if the declared size is too large), IncompleteBody, BadDigest,
    XAmzContentSHA256Mismatch, and the errors of the payload.
    """
    is_message = isinstance(payload, RequestPayload) and not has_checksum
    expected = payload.expected_of_message if is_message and isinstance(payload, RequestPayload) else payload.expected
    algorithm = expected.checksum_algorithm
    digests = Digests(() if algorithm is None else (algorithm,), sha256=expected.payload_sha256 is not None)
    if isinstance(payload, RequestPayload) and payload.is_absent:
        verify(expected, digests, {})
        return b""
    declared = payload.size_bytes
    if declared is not None and declared > max_bytes:
        raise _too_long(max_bytes)
    chunks = []
    pace = runtime.Yielder()
    while received := payload.receive(_CHUNK_MAX_BYTES):
        if len(received) > HASHED_IN_PLACE_BYTES:
            chunk = runtime.offload(_decode, payload, received, digests)
        else:
            chunk = _decode(payload, received, digests)
        if digests.size_bytes > max_bytes:
            raise _too_long(max_bytes)
        chunks.append(chunk)
        pace.pause()
    verify(expected, digests, payload.finish())
    return b"".join(chunks)


def require_client(payload: Payload) -> None:
    """Raise IncompleteBody if the client has disconnected, so that a long operation can stop early.

    Call this only after the request body has been read.
    """
    if isinstance(payload, RequestPayload) and payload.is_abandoned:
        raise IncompleteBody("The client closed the connection before the request was finished.")


def _decode(payload: Payload, received: bytes, digests: Digests) -> bytes:
    chunk = payload.decode(received)
    digests.update(chunk)
    return chunk


def _too_long(max_bytes: int) -> MaxMessageLengthExceeded:
    return MaxMessageLengthExceeded(MaxMessageLengthBytes=str(max_bytes))


def _content_md5(headers: Headers) -> bytes | None:
    if (text := headers.get("content-md5")) is None:
        return None
    try:
        digest = binascii.a2b_base64(text, strict_mode=True)
    except binascii.Error, ValueError:
        raise InvalidDigest from None
    if len(digest) != 16:
        raise InvalidDigest
    return digest


def _read_checksum(headers: Headers, mode: PayloadMode) -> tuple[str | None, str | None]:
    """Return (algorithm, value) for the declared checksum. The value is None if it will arrive in a trailer."""
    if not headers.beginning_with(_CHECKSUM_HEADERS):
        return None, None
    names = headers.beginning_with(_CHECKSUM_PREFIX)
    algorithm = _declared_algorithm(names, headers.get(TRAILER), headers.get(ANNOUNCED_ALGORITHM), mode.has_trailer)
    if algorithm is None or not names:
        return algorithm, None
    value = next((headers.values[name] for name in names if name not in _CHECKSUM_OPTIONS), None)
    if value is not None and not is_checksum(algorithm, value):
        raise InvalidRequest(f"Value for {header_name(algorithm)} header is invalid.")
    return algorithm, value


@lru_cache(CHECKSUM_FORMS_MAX)
def _declared_algorithm(
    names: tuple[str, ...], trailer: str | None, announced: str | None, has_trailer: bool
) -> str | None:
    """Return the algorithm that the x-amz-checksum-* headers `names` or the trailer use. Raises: InvalidRequest."""
    given = [_algorithm(name) for name in names if name not in _CHECKSUM_OPTIONS]
    trailers = [_algorithm(name) for name in _trailer_names(trailer)]
    if trailers and not has_trailer:
        raise InvalidRequest(f"{TRAILER} needs an x-amz-content-sha256 that announces a trailer.")
    algorithms = given + trailers
    if len(algorithms) > 1:
        raise InvalidRequest("Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed.")
    _check_announced(announced, algorithms)
    return algorithms[0] if algorithms else None


def _check_announced(announced: str | None, algorithms: list[str]) -> None:
    if announced is None:
        return
    if not is_supported(announced.upper()):
        raise InvalidRequest(f"Value for {ANNOUNCED_ALGORITHM} header is invalid.")
    if not algorithms:
        raise InvalidRequest(
            f"{ANNOUNCED_ALGORITHM} specified, but no corresponding x-amz-checksum-* or x-amz-trailer "
            "headers were found."
        )
    if algorithms != [announced.upper()]:
        raise InvalidRequest(f"Value for {ANNOUNCED_ALGORITHM} header is invalid.")


@lru_cache(CHECKSUM_FORMS_MAX)
def _trailer_names(header: str | None) -> tuple[str, ...]:
    return tuple(name for part in (header or "").split(",") if (name := part.strip(" \t").lower()))


def _algorithm(name: str) -> str:
    """Return the S3 algorithm that a checksum header or trailer name refers to. Raises: InvalidRequest."""
    prefix, algorithm = name[: len(_CHECKSUM_PREFIX)], name[len(_CHECKSUM_PREFIX) :].upper()
    if prefix != _CHECKSUM_PREFIX or not is_supported(algorithm):
        raise InvalidRequest(f"{name[:128]} is not a supported checksum.")
    return algorithm
