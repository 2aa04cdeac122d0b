"""Adds the final headers to responses and prepares them for sending, either directly or through WSGI."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from http import HTTPStatus

from bleepstore.core import bodies
from bleepstore.core.objects import read as content
from bleepstore.domain.errors import S3Error, SlowDown
from bleepstore.domain.names import HOST_ID
from bleepstore.domain.types import Body, FileSpan
from bleepstore.runtime.transfer_memory import BUDGET, SMALL_BYTES, Share
from bleepstore.s3.outcome import RequestTracker
from bleepstore.s3.parsing.headers import ENCRYPTED_AT_REST
from bleepstore.s3.request import S3Request, S3Response

# Sent with every response from a bucket with CORS rules, even if the request has no Origin. Otherwise an HTTP cache
# could serve a response without Access-Control headers to a page that needs them.
VARY = ("Vary", "Origin, Access-Control-Request-Headers, Access-Control-Request-Method")
# The operations whose responses report how the object is encrypted.
OBJECT_DATA_OPERATIONS = frozenset(
    {
        "PutObject",
        "PostObject",
        "GetObject",
        "HeadObject",
        "CopyObject",
        "CreateMultipartUpload",
        "UploadPart",
        "UploadPartCopy",
        "CompleteMultipartUpload",
    }
)
STATUS_LINES = {status.value: f"{status.value} {status.phrase}" for status in HTTPStatus}


class SentBody:
    """A response body as a WSGI iterable. When it is closed, it calls the `finish` callback exactly once.

    `length` is the response's Content-Length. For HEAD, this is the length of a body that is not sent.

    An HTTP server may send the body directly instead of iterating:

     * If the attribute `whole` holds the body in memory, the server calls `begin(len(whole))` and sends those bytes.
     * Otherwise it sends what `next_piece` returns, and calls `begin(None)` before the first byte.

    It must then keep `sent` up to date with the number of body bytes that it has sent. If it cannot send the response
    to its end, it calls `fail`.
    """

    __slots__ = ("_body", "_finish", "_is_taken", "_share", "begin", "length", "sent", "whole")

    def __init__(
        self,
        response: S3Response,
        finish: Callable[[int], None] | None = None,
        begin: Callable[[int | None], None] | None = None,
    ) -> None:
        self.begin = begin or _do_nothing
        self._body = body = response.body
        self._finish: Callable[[int], None] | None = finish or _do_nothing
        self.whole = body if isinstance(body, bytes) else None
        self._share = Share(len(body)) if isinstance(body, bytes) and len(body) > SMALL_BYTES else None
        self._is_taken = False
        self.sent = 0
        self.length = response.content_length

    def track(self, tracker: RequestTracker) -> None:
        """Report to `tracker` from now on, instead of to the callbacks."""
        self._finish, self.begin = tracker, tracker.begin

    def next_piece(self) -> bytes | FileSpan | None:
        """Return the next bytes, a span that is valid until the next call, or None at the end."""
        body = self._body
        if isinstance(body, bytes | FileSpan):
            is_taken, self._is_taken = self._is_taken, True
            return None if is_taken else body
        chunks = self._body = content.chunks(body)
        try:
            return chunks.next_piece()
        except StopIteration:
            return None

    def fail(self, broken_by: str, error: S3Error | None = None) -> None:
        if isinstance(self._finish, RequestTracker):
            self._finish.fail(broken_by, error)

    def conclude(self, broken_by: str = "", error: S3Error | None = None) -> None:
        """Record how sending has ended. Middleware around this body hides that, and may never have iterated over it."""
        if broken_by:
            self.fail(broken_by, error)
        elif self._finish is not None and not self.sent:
            self.begin(None)

    def __iter__(self) -> Iterator[bytes]:
        body = self._body
        if not isinstance(body, bytes):
            # `Chunks` closes the original body after reading it. Replace `_body` so that `close` does not close the
            # file descriptor a second time, when it may already belong to another request.
            body = self._body = content.chunks(body)
        try:
            for chunk in (body,) if isinstance(body, bytes) else body:
                if chunk:
                    if not self.sent:
                        self.begin(None)
                    yield chunk
                    self.sent += len(chunk)
        except S3Error as error:
            self.fail("server", error)
            raise
        self.begin(None)

    def close(self) -> None:
        if self._finish is None:
            return
        finish, self._finish = self._finish, None
        try:
            if self.whole is None:
                bodies.close(self._body)
            elif self._share is not None:
                self._share.close()
        finally:
            finish(self.sent)


def _do_nothing(size_bytes: int | None) -> None:
    """Do nothing. This is the default for the callbacks of `SentBody`."""


def admitted(request: S3Request, body: Body) -> Body:
    """Return the open body of a download. Raises: SlowDown, after closing it, if it needs memory and none is left."""
    if (needed_bytes := content.needed_bytes(body)) is not None and not request.is_internal:
        try:
            BUDGET.require_room(needed_bytes)
        except SlowDown:
            bodies.close(body)
            raise
    return body


def add_encrypted_at_rest(response: S3Response) -> None:
    """Add `x-amz-server-side-encryption: AES256`, unless the response already has an encryption header."""
    if not any(name.startswith(ENCRYPTED_AT_REST[0]) for name, _ in response.headers):
        response.headers.append(ENCRYPTED_AT_REST)


def finalise(response: S3Response, method: str, request_id: str) -> None:
    """Set the request id and the content length. For HEAD, drop the body but keep its length."""
    response.request_id = request_id
    body = response.body
    # For HEAD, Content-Length is the length that GET would return. If that is unknown, omit the header rather than send
    # 0 (RFC 9110 section 8.6).
    if response.content_length is None and not (method == "HEAD" and body == b""):
        if isinstance(body, bytes):
            response.content_length = len(body)
        elif isinstance(body, FileSpan):
            response.content_length = body.length
    if method == "HEAD" and body != b"":
        bodies.close(body)
        response.body = b""


def serialised(headers: Sequence[tuple[str, str]]) -> str | None:
    """Return the headers' lines, each with its line end. Return None if a header contains CR, LF or NUL."""
    if not headers:
        return ""
    fields = [*map(": ".join, headers), ""]
    text = "".join(fields)
    return None if "\n" in text or "\r" in text or "\0" in text else "\r\n".join(fields)


def start_line(response: S3Response) -> tuple[str, list[tuple[str, str]]]:
    """Return the status and headers for WSGI's start_response. Add Content-Length unless the status forbids it."""
    headers = [*response.all_headers(), ("x-amz-request-id", response.request_id), ("x-amz-id-2", HOST_ID)]
    if response.content_length is not None and response.status not in (204, 304):
        headers.append(("Content-Length", str(response.content_length)))
    return STATUS_LINES[response.status], headers
