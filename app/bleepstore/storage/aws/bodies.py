"""Request and response bodies for botocore's client, and ETag verification."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import Any

from bleepstore.storage.remote.retry import Kind, Trouble, UpstreamError
from bleepstore.storage.remote.upstream import Download

BYTES_MAX = 1 << 16  # a body up to this size is copied and sent in one write
CHUNK_BYTES = 1 << 18  # chunk size: small enough to send within the connection's timeout, even on a slow link
EXPECT_MIN_BYTES = 4 << 20  # from this size, `Expect: 100-continue` is worth its extra round trip

_ETAG_DIFFERS = Trouble(Kind.WRONG, "ETagDiffers")
_RANGE_IGNORED = Trouble(Kind.WRONG, "RangeIgnored")


def md5_of(content: memoryview) -> bytes:
    return hashlib.md5(content, usedforsecurity=False).digest()


def body_of(content: memoryview) -> bytes | PartBody:
    """Convert `content` to a request body for botocore.

    Content of up to BYTES_MAX bytes is copied into a bytes object. Larger content is wrapped in a file-like view, to
    avoid the copy.
    """
    return bytes(content) if len(content) <= BYTES_MAX else PartBody(content)


class PartBody:
    """A file-like view of a buffer, for botocore and http.client. `read` may return more than was requested."""

    def __init__(self, content: memoryview) -> None:
        self._content = content
        self._at = 0

    def __len__(self) -> int:
        return len(self._content)

    def read(self, count: int = -1) -> memoryview:
        """Return the next chunk of the body. Every chunk except the last is at least CHUNK_BYTES long.

        The chunk may therefore be longer than `count`. HTTP clients request only 16 KiB at a time, and sending each
        chunk costs a system call, so larger chunks are cheaper.
        """
        end = len(self._content) if count < 0 else self._at + max(count, CHUNK_BYTES)
        chunk = self._content[self._at : end]
        self._at += len(chunk)
        return chunk

    def seek(self, offset: int, whence: int = 0) -> int:
        self._at = offset + (0, self._at, len(self._content))[whence]
        return self._at

    def tell(self) -> int:
        return self._at


def skip_expect_if_small(request: Any, **_: object) -> None:
    """Remove the `Expect: 100-continue` header from a request whose body is small.

    botocore adds the header to every request whose body is a file. For a small body, the extra round trip costs more
    than the header can save.
    """
    headers = request.headers
    if "Expect" in headers and int(headers.get("Content-Length", 0)) < EXPECT_MIN_BYTES:
        del headers["Expect"]


class Etags:
    """Compares the ETags that a service returns with the expected MD5s.

    An ETag is not always an MD5. Some S3-compatible services use another algorithm, and encryption with a
    customer-provided key also changes the ETag. A mismatch is therefore an error only if the service has returned a
    matching ETag before, for the same encryption mode and upload type (single or multipart).
    """

    def __init__(self) -> None:
        self._trusted: set[tuple[str, bool]] = set()

    def compare(self, response: Mapping[str, Any], expected: str) -> None:
        """Check that the ETag in the service's response equals `expected`.

        `expected` is the hexadecimal MD5, followed by "-n" for an object with n parts.

        Not every service uses MD5s as ETags. A mismatch is therefore ignored until the service has returned a matching
        ETag for the same kind of upload (see `Etags`). From then on, a mismatch raises UpstreamError.
        """
        category = str(response.get("ServerSideEncryption") or ""), "-" in expected
        if str(response.get("ETag", "")).strip('"').lower() == expected:
            self._trusted.add(category)
        elif category in self._trusted:
            raise UpstreamError(_ETAG_DIFFERS)


class AwsDownload(Download):
    def __init__(self, response: Mapping[str, Any], start: int, end: int | None) -> None:
        """Wrap the response to a request for the bytes [start, end).

        If the service returned a different range, close the response and raise UpstreamError.
        """
        self._body = response["Body"]
        self._left_bytes = int(response["ContentLength"])
        span, _, total = str(response.get("ContentRange", "")).rpartition("/")
        self.size_bytes = int(total) if total.isdigit() else self._left_bytes
        is_whole = not span and not start and end in (None, self._left_bytes)
        if not is_whole and not span.startswith(f"bytes {start}-"):
            self.close()
            raise UpstreamError(_RANGE_IGNORED)

    def read(self, count: int) -> bytes:
        """Return up to `count` bytes of the download as soon as any have arrived, without waiting for the full count.

        Returning early lets the caller detect a service that is sending too slowly.
        """
        raw = self._body._raw_stream  # bypass botocore's wrapper, which blocks until it has `count` bytes
        chunk: bytes = raw.read1(count)
        self._left_bytes -= len(chunk)
        if chunk and not self._left_bytes:
            raw.read(1)  # consume the end of the stream, so that the connection can be reused
        return chunk

    def close(self) -> None:
        self._body.close()
