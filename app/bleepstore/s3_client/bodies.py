"""Prepares a request body whose integrity the service can check."""

from __future__ import annotations

import base64
from contextlib import closing
from hashlib import md5
from typing import Final

from bleepstore import runtime
from bleepstore.s3_client.client import Stream

BUFFERED_MAX_BYTES: Final = 256 << 10  # a longer body is read while it is sent


def with_md5(stream: Stream, md5_hex: str) -> tuple[bytes | Stream, str]:
    """Return a request body and its Content-MD5. A long body is read twice if `md5_hex` is empty."""
    digest = md5(usedforsecurity=False)
    body: bytes | Stream = stream
    if stream.size_bytes <= BUFFERED_MAX_BYTES:
        with closing(stream.open()) as chunks:
            body = b"".join(chunks)
        if not md5_hex:
            digest.update(body)
    elif not md5_hex:
        with closing(stream.open()) as chunks:
            for chunk in chunks:
                runtime.offload(digest.update, chunk)
    return body, base64.b64encode(bytes.fromhex(md5_hex) or digest.digest()).decode()
