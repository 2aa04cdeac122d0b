"""Sends one HTTP response. Adds the Date and Server headers, frames the body, and picks the fastest way to send it.

If a body is shorter or longer than declared, or fails partway, the connection is closed. Once the headers have been
sent, that is the only way to signal an error to the client.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import chain
from time import time
from types import TracebackType
from typing import Any

from bleepstore import runtime
from bleepstore.domain import dates
from bleepstore.domain.errors import IncompleteBody, InternalError, RequestTimeout, S3Error
from bleepstore.domain.names import HOST_ID
from bleepstore.domain.types import FileSpan
from bleepstore.runtime.transfer_memory import SMALL_BYTES
from bleepstore.s3.request import S3Response
from bleepstore.s3.response import STATUS_LINES, SentBody, serialised, start_line
from bleepstore.server.http.body import BodyReader, NoBody
from bleepstore.server.http.error_responses import SERVER_NAME
from bleepstore.server.http.limits import WireLimits
from bleepstore.server.http.min_rate import MinReadRate, TooSlow
from bleepstore.server.http.parser import RequestHead
from bleepstore.server.http.receiver import Disconnected
from bleepstore.server.http.transport import Transport

JOIN_MAX_BYTES = 1 << 16  # joining buffers up to this size is cheaper than another system call
COPY_MAX_BYTES = 1 << 13  # joining buffers up to this size is cheaper than a sendmsg with two buffers

ExcInfo = tuple[type[BaseException], BaseException, TracebackType]

_log = logging.getLogger("bleepstore.server")

# Headers that only the server sets: framing and identity (RFC 9110 section 7.6.1, PEP 3333 "hop-by-hop").
_SERVER_HEADERS = frozenset({"date", "server", "connection", "keep-alive", "transfer-encoding"})
_BODILESS = (204, 304)


class BadResponse(Exception):
    """The application broke WSGI's rules, or set a header that would split the response."""


class Response:
    """The response to one request.

    `is_begun` becomes True when the first bytes are sent. From then on, the response cannot be replaced by another,
    such as an error. `keeps_alive` is True if the connection will stay open.
    """

    __slots__ = (
        "_declared",
        "_headers",
        "_is_chunked",
        "_left",
        "_limits",
        "_pace",
        "_prepared",
        "_request",
        "_status",
        "_transport",
        "_wire",
        "is_begun",
        "keeps_alive",
    )

    def __init__(self, transport: Transport, head: RequestHead, wire: BodyReader | NoBody, limits: WireLimits) -> None:
        self._transport = transport
        self._request = head
        self._wire = wire
        self._limits = limits
        self._pace: MinReadRate | None = None
        self._status = ""
        self._headers: Sequence[tuple[str, str]] = ()
        self._prepared = b""  # the status line and headers, if `render_head` has built them
        self._declared: int | None = None  # the application's Content-Length
        self._is_chunked = False
        self._left: int | None = None  # bytes that the Content-Length still allows
        self.is_begun = False
        self.keeps_alive = False

    def start_response(
        self, status: str, headers: list[tuple[str, str]], exc_info: ExcInfo | None = None
    ) -> Callable[[bytes], None]:
        """Store the status and headers (PEP 3333). They are sent with the first chunk of the body."""
        if exc_info is not None and self.is_begun:
            raise exc_info[1].with_traceback(exc_info[2])
        if exc_info is None and self._status:
            raise BadResponse("start_response was called twice")
        self._status = status
        self._headers = headers
        return self._write_chunk

    def send_own(self, response: S3Response, body: SentBody, head: bytes | None, *, keeps_alive: bool) -> bool:
        """Do what `start_response` and `send` do, for the pipeline's response. `head` comes from `render_head`."""
        if head is None:
            self.start_response(*start_line(response))
        else:
            self._status, self._prepared = STATUS_LINES[response.status], head
            self._declared = self._left = None if self._is_bodiless() else body.length
        return self.send(body, may_keep=keeps_alive)

    def send(self, body: Iterable[bytes], *, may_keep: bool) -> bool:
        """Send the whole response. Return whether the connection can be reused.

        Raises: TooSlow, Disconnected, and any exception from the body.
        """
        if not self._status and not isinstance(body, SentBody):
            chunks = iter(body)  # a generator may call start_response just before it yields (PEP 3333)
            body = chain([next(chunks, b"")], chunks)
        if not self._status:
            raise BadResponse("start_response was not called")
        if not self.is_begun:
            self.keeps_alive = (
                may_keep and self._request.keeps_alive and self._wire.can_be_finished(self._limits.rest_max_bytes)
            )
        if not isinstance(body, SentBody):
            self._send_foreign(body)
            return self.keeps_alive and not self._left
        try:
            if body.whole is not None:
                self._send_whole(body, body.whole)
                return self.keeps_alive
            self._send_streamed(body)
        except BaseException as error:
            body.fail(*blame(error))
            raise
        return self.keeps_alive and not self._left

    # -- the body ------------------------------------------------------------------------------------------------

    def _send_whole(self, body: SentBody, whole: bytes) -> None:
        """Send the headers and a body that is entirely in memory (`whole`)."""
        if self._is_bodiless():
            head = self._prepared or self._make_head(None, has_body=False)
            body.begin(0)
            self._begin(head)
            return
        head = self._prepared or self._make_head(len(whole))
        if self._declared not in (None, len(whole)):
            _log.error("response.length_wrong", extra={"declared_bytes": self._declared, "sent_bytes": len(whole)})
            body.fail("server", InternalError())
            self.keeps_alive = False
            whole = whole[: self._declared]
        if len(whole) > SMALL_BYTES:
            self._transport.size_queue(len(whole))
        body.begin(len(whole))
        if len(whole) <= COPY_MAX_BYTES:
            self._begin(head + whole)
        else:
            self._begin_gathered(head, whole)
        body.sent = len(whole)

    def _send_streamed(self, body: SentBody) -> None:
        """Send a body that comes in pieces. The headers wait for the first, whose failure can still be a response."""
        if self._is_bodiless():
            self._begin(self._prepared or self._make_head(None, has_body=False))
            return
        if body.length is None or body.length > SMALL_BYTES:
            self._transport.size_queue(body.length)
        piece = body.next_piece()
        head = self._prepared or self._make_head(None)
        body.begin(None)
        token = runtime.IS_UNDER_WAY.set(True)
        try:
            if isinstance(piece, bytes) and len(piece) <= JOIN_MAX_BYTES:
                self._begin(head + self._framed(piece))
                body.sent = len(piece)
                piece = body.next_piece()
            else:
                self._begin(head, more=piece is not None)
            while piece is not None and self._send_piece(piece, body):
                del piece  # or a download would hold one more chunk while it reads the next
                piece = body.next_piece()
        finally:
            runtime.IS_UNDER_WAY.reset(token)
        if piece is not None or self._declared not in (None, body.sent):
            _log.error("response.length_wrong", extra={"declared_bytes": self._declared, "sent_bytes": body.sent})
            body.fail("server", InternalError())
            self.keeps_alive = False
        elif self._is_chunked:
            self._send(b"0\r\n\r\n")

    def _send_piece(self, piece: bytes | FileSpan, body: SentBody) -> bool:
        if isinstance(piece, FileSpan):
            return self._send_span(piece, body)
        self._transport.send(self._framed(piece), self._paced())
        body.sent += len(piece)
        return True

    def _send_foreign(self, body: Iterable[bytes]) -> None:
        """Send a body that does not come from the S3 pipeline, and so has no entry in the request log."""
        span: FileSpan | None = getattr(body, "span", None)  # any WSGI body may offer a span for sendfile
        try:
            if self._is_bodiless():
                self._begin(self._make_head(None, has_body=False))
            elif span is None:
                self._send_chunks(body)
            else:
                self._begin(self._make_head(span.length), more=span.length > 0)
                if not self._send_span(span, body) or self._left:
                    _log.error("response.length_wrong", extra={"declared_bytes": self._declared})
                    self.keeps_alive = False
        except S3Error as error:  # the connection logs any other error
            if self.is_begun:
                _log.error("response.broken", extra={"code": error.code, "reason": error.message})
            raise

    def _send_span(self, span: FileSpan, body: Any) -> bool:
        """Send a range of a file, and add it to `body.sent`. Return False if the file or the Content-Length ends first."""
        at, end = span.offset, span.offset + (span.length if self._left is None else min(span.length, self._left))
        if self._is_chunked:
            self._send(b"%x\r\n" % span.length, more=True)
        self._transport.expect_cached(end - at if span.is_cached else 0)
        while at < end and (sent := self._transport.send_file_some(span.fd, at, end - at, self._paced())):
            at += sent
            body.sent += sent
        if self._is_chunked:
            self._send(b"\r\n")
        if self._left is not None:
            self._left -= at - span.offset
        return at == span.offset + span.length

    def _send_chunks(self, body: Iterable[bytes]) -> None:
        chunks = iter(body)
        first = next((chunk for chunk in chunks if chunk), b"")
        self._send_first(first, sum(map(len, body)) if isinstance(body, list | tuple) else None)
        for chunk in self._coalesced(chunks):
            self._transport.send(self._framed(chunk), self._paced())
        if self._is_chunked:
            self._send(b"0\r\n\r\n")
        if self._left:
            _log.error("response.too_short", extra={"missing_bytes": self._left})

    def _send_first(self, chunk: bytes, length: int | None = None) -> None:
        """Send the headers, if they have not been sent yet, and the first chunk of the body, which may be empty.

        If both are small, they are sent in one system call.
        """
        head = b"" if self.is_begun else self._make_head(length)
        framed = self._framed(chunk) if chunk else b""
        if len(head) + len(framed) <= JOIN_MAX_BYTES:
            self._begin(head + framed)
        else:
            self._begin(head, more=True)
            self._send(framed)

    def _coalesced(self, chunks: Iterator[bytes]) -> Iterator[bytes]:
        """Iterate over the body's chunks, merging small ones if the body's length is known.

        If the length is unknown, each chunk is passed on immediately, because the client may be waiting for it.
        """
        if self._left is None:
            yield from (chunk for chunk in chunks if chunk)
            return
        waiting: list[bytes] = []
        size = 0
        for chunk in chunks:
            waiting.append(chunk)
            size += len(chunk)
            if size >= JOIN_MAX_BYTES:
                yield waiting[0] if len(waiting) == 1 else b"".join(waiting)
                waiting, size = [], 0
        if size:
            yield b"".join(waiting)

    def _framed(self, chunk: bytes) -> bytes:
        """Return a chunk of the body as it must be sent, with chunked transfer coding applied if the response uses it.

        Bytes beyond the declared Content-Length are dropped, because the client would read them as the next response.
        """
        if self._is_chunked:
            return b"%x\r\n%b\r\n" % (len(chunk), chunk)
        if self._left is not None:
            if len(chunk) > self._left:
                _log.error("response.too_long", extra={"surplus_bytes": len(chunk) - self._left})
                self.keeps_alive = False
                chunk = chunk[: self._left]
            self._left -= len(chunk)
        return chunk

    def _write_chunk(self, chunk: bytes) -> None:
        """Send a chunk of the body. This is the legacy `write` callable that WSGI's `start_response` returns.

        If an application sends its body this way, the connection is closed after the response.
        """
        if not self._is_bodiless():
            self._send_first(chunk)

    # -- the response head ---------------------------------------------------------------------------------------

    def _is_bodiless(self) -> bool:
        """Return whether the response has no body (RFC 9110 section 6.4.1)."""
        return self._request.method == "HEAD" or self._status[:3] in ("204", "304")

    def _make_head(self, length: int | None, *, has_body: bool = True) -> bytes:
        """Serialise the status line and headers, and choose how the end of the body will be signalled.

        `length` is the length of the body, if it is known. Raises: BadResponse.
        """
        lines = [_opening(self._status, int(time()))]
        forbids_length = self._status[:3] in ("204", "304")
        has_length = False
        for name, value in self._headers:
            special = _special_header(name)
            if special is not None:
                if special == "connection" and "close" in value.lower():
                    self.keeps_alive = False
                if special != "content-length" or forbids_length or has_length:
                    continue
                has_length = True
                self._declared = length = _length(value)
            lines.append(f"{name}: {value}")
        if has_body:
            self._left = length
            if length is None:
                self._frame_by_chunks(lines)
            elif not has_length:
                lines.append(f"Content-Length: {length}")
        self._add_connection(lines)
        return _joined(lines, len(lines) + _OPENING_LINES)

    def _frame_by_chunks(self, lines: list[str]) -> None:
        """Frame a body of unknown length: by chunked coding for HTTP/1.1, or by closing the connection for HTTP/1.0."""
        if self._request.minor_version == 1:
            self._is_chunked = True
            lines.append("Transfer-Encoding: chunked")
        else:
            self.keeps_alive = False

    def _add_connection(self, lines: list[str]) -> None:
        if not self.keeps_alive:
            lines.append("Connection: close")
        elif self._request.minor_version == 0:
            lines.append("Connection: keep-alive")

    # -- sending -------------------------------------------------------------------------------------------------

    def _begin(self, data: bytes, *, more: bool = False) -> None:
        self.is_begun = True
        self._send(data, more=more)

    def _begin_gathered(self, head: bytes, whole: bytes) -> None:
        """Send the headers and the whole body in one system call, as two separate buffers.

        Joining the buffers would copy the body, and the copy would evict other data from the CPU cache.
        """
        self.is_begun = True
        sent = self._transport.send_both_now(head, whole)
        if sent < len(head):
            self._transport.send(head[sent:], self._paced(), more=True)
            sent = len(head)
        if sent < len(head) + len(whole):
            self._transport.send(memoryview(whole)[sent - len(head) :], self._paced())

    def _send(self, data: bytes, *, more: bool = False) -> None:
        """Send all of `data`. If the kernel does not accept it all at once, which is unusual, wait for the client.

        Raises: TooSlow if the client reads more slowly than the minimum transfer rate.
        """
        sent = self._transport.send_now(data, more=more)
        if sent < len(data):
            self._transport.send(memoryview(data)[sent:], self._paced(), more=more)

    def _paced(self) -> MinReadRate:
        if self._pace is None:
            self._pace = self._limits.send_pace()
        return self._pace


def blame(error: BaseException) -> tuple[str, S3Error | None]:
    """Return who has broken a response, and the error for the logs. A client that has left needs none."""
    if isinstance(error, Disconnected | IncompleteBody):
        return "client", None
    if isinstance(error, TooSlow):
        return "client", RequestTimeout()
    if isinstance(error, S3Error):  # such as AccessDenied for a later object of an archive
        return "server" if error.status >= 500 else "client", error
    return "server", InternalError()


@lru_cache(maxsize=256)
def _special_header(name: str) -> str | None:
    """Return the header's name in lower case if it needs special handling, otherwise None.

    The special headers are Content-Length and those that only the server may set.
    """
    lowered = name.lower()
    return lowered if lowered in _SERVER_HEADERS or lowered == "content-length" else None


def _length(value: str) -> int:
    if not (value.isascii() and value.isdigit()):
        raise BadResponse("the response's Content-Length is not a number")
    return int(value)


def render_head(request: RequestHead, response: S3Response, *, keeps_alive: bool) -> bytes | None:
    """Serialise the status line and headers of the pipeline's response, with the same result as `Response`.

    Return None if the response needs `Response` to frame a body of unknown length, or to report an invalid header.
    """
    status, length, lines = response.status, response.content_length, serialised(response.headers)
    if lines is None or (length is None and request.method != "HEAD"):
        return None
    framing = "" if length is None or status in _BODILESS else f"Content-Length: {length}\r\n"
    if not keeps_alive:
        framing += "Connection: close\r\n"
    elif not request.minor_version:
        framing += "Connection: keep-alive\r\n"
    try:
        return (
            f"{_opening(STATUS_LINES[status], int(time()))}\r\n{response.header_lines}{lines}"
            f"x-amz-request-id: {response.request_id}\r\nx-amz-id-2: {HOST_ID}\r\n{framing}\r\n"
        ).encode("latin-1")
    except UnicodeEncodeError:
        return None


@lru_cache(maxsize=32)
def _opening(status: str, second: int) -> str:
    """Return the status line and the Date and Server headers, with which every response begins."""
    return f"HTTP/1.1 {status}\r\nDate: {dates.http_date(second * 1_000)}\r\nServer: {SERVER_NAME}"


_OPENING_LINES = 3


def _joined(lines: list[str], line_ends: int) -> bytes:
    """Join the status line and header lines, and encode them as bytes.

    Raises: BadResponse if a header contains CR, LF or NUL, or is not latin-1.
    """
    lines += ("", "")
    text = "\r\n".join(lines)
    if text.count("\n") != line_ends or text.count("\r") != line_ends or "\0" in text:
        raise BadResponse("a response header contains CR, LF or NUL")
    try:
        return text.encode("latin-1")
    except UnicodeEncodeError:
        raise BadResponse("a response header is not latin-1") from None
