"""Answers in the form that the server sends, whether they come from the short way or from Flask."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from http import HTTPStatus

from bleepstore.core import bodies
from bleepstore.core.objects import read as content
from bleepstore.domain.names import HOST_ID
from bleepstore.domain.types import Described, FileSpan
from bleepstore.s3.parsing.headers import ENCRYPTED_AT_REST
from bleepstore.s3.request import S3Response

DOCUMENT_MAX_BYTES = 512  # of a kept document: the tags of most objects
# The operations whose answers say how the object's bytes are encrypted.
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
_STATUS_LINES = {status.value: f"{status.value} {status.phrase}" for status in HTTPStatus}


class SentBody:
    """Iterates over a body and reports its end once.

    `length` is the length that the head states. For HEAD this is the length of a body that is not sent. Instead of
    iterating, a server may send the file of `span` itself, or all bytes of `whole` at once. It must then set `sent`,
    and call `begin` before the first byte goes out: with the number of bytes if all go out at once, else with None.
    """

    __slots__ = ("_body", "_finish", "begin", "length", "sent", "span", "whole")

    def __init__(
        self, answer: S3Response, finish: Callable[[int], None], begin: Callable[[int | None], None] | None = None
    ) -> None:
        self.begin = begin or _nobody_counts
        self._body = body = answer.body
        self._finish: Callable[[int], None] | None = finish
        self.whole = body if isinstance(body, bytes) else None
        self.span = body if isinstance(body, FileSpan) else None
        self.sent = 0
        self.length = answer.content_length

    def __iter__(self) -> Iterator[bytes]:
        body = self._body
        if not isinstance(body, bytes):
            # `Chunks` closes the body when it has read it. It replaces the body here, so that `close` does not close a
            # file descriptor for the second time: by then it may belong to another request.
            body = self._body = content.chunks(body)
        for chunk in (body,) if isinstance(body, bytes) else body:
            if chunk:
                if not self.sent:
                    self.begin(None)
                yield chunk
                self.sent += len(chunk)
        self.begin(None)

    def close(self) -> None:
        if self._finish is None:
            return
        finish, self._finish = self._finish, None
        try:
            if self.whole is None:
                bodies.close(self._body)
        finally:
            finish(self.sent)


def _nobody_counts(whole_bytes: int | None) -> None:
    """The default of `begin`: do nothing."""


def add_encrypted_at_rest(response: S3Response) -> None:
    """Add that the storage below encrypts, unless the server encrypts the object itself."""
    if not any(name.startswith(ENCRYPTED_AT_REST[0]) for name, _ in response.headers):
        response.headers.append(ENCRYPTED_AT_REST)


def finalise(response: S3Response, method: str, request_id: str) -> None:
    """Add the ids and the length that every answer has. For HEAD, drop the body but keep its length if it is known."""
    response.headers.append(("x-amz-request-id", request_id))
    response.headers.append(("x-amz-id-2", HOST_ID))
    body = response.body
    # For HEAD, Content-Length is the length of GET's body. Unless it is known, 0 would be wrong (RFC 9110 section 8.6).
    if response.content_length is None and not (method == "HEAD" and body == b""):
        if isinstance(body, bytes):
            response.content_length = len(body)
        elif isinstance(body, FileSpan):
            response.content_length = body.length
    if method == "HEAD":
        bodies.close(response.body)
        response.body = b""


def describe(answer: S3Response, place: int, *, has_document: bool = False) -> Described | None:
    """Return the headers of a 200 answer as bytes, with `place`, where such answers are counted.

    With `has_document` the body is kept too. Return None for other answers, if a header holds characters that cannot be
    sent, and for long documents.
    """
    document = answer.body if has_document else None
    if document is not None and not (isinstance(document, bytes) and len(document) <= DOCUMENT_MAX_BYTES):
        return None
    if answer.status != 200 or answer.content_length is None:
        return None
    before = "".join([f"{name}: {value}\r\n" for name, value in answer.headers])
    if before.count("\n") != len(answer.headers) or before.count("\r") != len(answer.headers) or "\0" in before:
        return None
    behind = f"\r\nx-amz-id-2: {HOST_ID}\r\nContent-Length: {answer.content_length}\r\n\r\n"
    try:
        head = f"\r\n{before}x-amz-request-id: ".encode("latin-1"), behind.encode("latin-1")
    except UnicodeEncodeError:
        return None
    return Described(*head, place, document)


def start_line(answer: S3Response) -> tuple[str, list[tuple[str, str]]]:
    """Return the status line and headers as WSGI takes them, with Content-Length unless the status forbids it."""
    headers = answer.headers
    if answer.content_length is not None and answer.status not in (204, 304):
        headers.append(("Content-Length", str(answer.content_length)))
    return _STATUS_LINES[answer.status], headers
