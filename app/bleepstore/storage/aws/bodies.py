"""Bodies in the forms that botocore's client takes and returns, and the comparison of ETags."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import Any

from bleepstore.storage.remote.retry import Kind, Trouble, UpstreamError
from bleepstore.storage.remote.upstream import Download

BYTES_MAX = 1 << 16  # copied, and sent as one piece
PIECE_BYTES = 1 << 18  # has to be sent within the connection's time-out, however slow the line is
EXPECT_MIN_BYTES = 4 << 20  # from this size on, a possible refusal before the body is worth a round trip

_ETAG_DIFFERS = Trouble(Kind.WRONG, "ETagDiffers")
_RANGE_IGNORED = Trouble(Kind.WRONG, "RangeIgnored")


def md5_of(content: memoryview) -> bytes:
    return hashlib.md5(content, usedforsecurity=False).digest()


def body_of(content: memoryview) -> bytes | PartBody:
    """Return the body of a request. Content above BYTES_MAX is not copied."""
    return bytes(content) if len(content) <= BYTES_MAX else PartBody(content)


class PartBody:
    """Presents memory as a file that botocore and http.client can read, in pieces no smaller than they ask for."""

    def __init__(self, content: memoryview) -> None:
        self._content = content
        self._at = 0

    def __len__(self) -> int:
        return len(self._content)

    def read(self, count: int = -1) -> memoryview:
        """Return the next piece, at least PIECE_BYTES long.

        Clients ask for 16 KiB, which would cost a system call each.
        """
        end = len(self._content) if count < 0 else self._at + max(count, PIECE_BYTES)
        piece = self._content[self._at : end]
        self._at += len(piece)
        return piece

    def seek(self, offset: int, whence: int = 0) -> int:
        self._at = offset + (0, self._at, len(self._content))[whence]
        return self._at

    def tell(self) -> int:
        return self._at


def without_needless_wait(request: Any, **_: object) -> None:
    """Remove `Expect: 100-continue` from a request with a small body, where it costs more than it can save.

    botocore sends it with every body that is a file.
    """
    headers = request.headers
    if "Expect" in headers and int(headers.get("Content-Length", 0)) < EXPECT_MIN_BYTES:
        del headers["Expect"]


class Etags:
    """Compares ETags with the MD5s that they are in S3, except for services whose ETags never were MD5s.

    They are not MD5s if the service encrypts with a key of its user, nor in some services that only speak S3. So a
    different ETag is an error only if a right one came before with the same encryption and the same kind of upload,
    whole or in parts.
    """

    def __init__(self) -> None:
        self._trusted: set[tuple[str, bool]] = set()

    def compare(self, answer: Mapping[str, Any], expected: str) -> None:
        """`expected` is the hexadecimal MD5, followed by "-n" for an object in n parts. Raises: UpstreamError."""
        sort = str(answer.get("ServerSideEncryption") or ""), "-" in expected
        if str(answer.get("ETag", "")).strip('"').lower() == expected:
            self._trusted.add(sort)
        elif sort in self._trusted:
            raise UpstreamError(_ETAG_DIFFERS)


class AwsDownload(Download):
    def __init__(self, answer: Mapping[str, Any], start: int, end: int | None) -> None:
        """`answer` is the response to a request for [start, end).

        If it begins elsewhere, it is closed. Raises: UpstreamError in that case.
        """
        self._body = answer["Body"]
        self._left_bytes = int(answer["ContentLength"])
        span, _, total = str(answer.get("ContentRange", "")).rpartition("/")
        self.size_bytes = int(total) if total.isdigit() else self._left_bytes
        is_whole = not span and not start and end in (None, self._left_bytes)
        if not is_whole and not span.startswith(f"bytes {start}-"):
            self.close()
            raise UpstreamError(_RANGE_IGNORED)

    def read(self, count: int) -> bytes:
        """Return what has arrived, as soon as there is something, so that callers notice a service that is too slow."""
        raw = self._body._raw_stream  # botocore's wrapper of urllib3's stream waits for all that was asked for
        piece: bytes = raw.read1(count)
        self._left_bytes -= len(piece)
        if piece and not self._left_bytes:
            raw.read(1)  # reads the end, so that the connection can be reused
        return piece

    def close(self) -> None:
        self._body.close()
