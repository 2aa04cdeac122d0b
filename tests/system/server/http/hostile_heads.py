"""Request heads that are costly to parse. tests/limits measures their cost."""

from __future__ import annotations

import contextlib

from bleepstore.domain.errors import S3Error
from bleepstore.server.http.limits import WireLimits
from bleepstore.server.http.parser import HeadReader, RequestHead

LIMITS = WireLimits()


def outcome(block: bytes) -> RequestHead | None:
    with contextlib.suppress(S3Error):
        return HeadReader(LIMITS).read(block)
    return None


# A regular expression that backtracks would take very long on these inputs. tests/limits measures their cost.
HOSTILE_SECTIONS = [
    b"X:" + b" " * 8_000 + b"\x01",
    (b"X: " + b"a\t" * 4_000 + b"\r\n") * 4 + b"\x01",
    b"X: y\r\n" * 190 + b"a" * 30_000,
    b"".join(b"h%d:\r\n" % n for n in range(4_000)),
    b"Connection: " + b"," * 8_000,
    b"Host: " + b"a" * 8_000 + b"/",
    b"Content-Length: " + b"9" * 8_000,
]
