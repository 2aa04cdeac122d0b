"""Encodes and decodes aws-chunked bodies."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence

from bleepstore.auth.chunked import ChunkedDecoder, ChunkSigner
from tests.unit.auth.examples import SCOPE, TIMESTAMP


def signer() -> ChunkSigner:
    return ChunkSigner(b"k" * 32, TIMESTAMP, SCOPE, "5" * 64)


def encode(
    chunks: Sequence[bytes],
    trailers: Sequence[tuple[str, str]] = (),
    *,
    signed: bool,
    sign_trailer: bool = False,
    like_minio_go: bool = False,
) -> bytes:
    """Encode a body as aws-chunked.

    With `like_minio_go`, trailer lines end with LF and an empty line follows the last one.
    """
    chain = signer()
    out = b""
    for chunk in (*chunks, b""):
        extension = f";chunk-signature={chain.chunk(hashlib.sha256(chunk).hexdigest())}" if signed else ""
        out += f"{len(chunk):x}{extension}\r\n".encode() + chunk + (b"\r\n" if chunk else b"")
    line_end = "\n" if like_minio_go else "\r\n"
    out += "".join(f"{name}:{value}{line_end}" for name, value in trailers).encode()
    out += b"\r\n" if like_minio_go else b""
    if sign_trailer:
        lines = "".join(f"{name}:{value}\n" for name, value in trailers)
        out += f"x-amz-trailer-signature:{chain.trailer(hashlib.sha256(lines.encode()).hexdigest())}\r\n".encode()
    return out + b"\r\n"


def tiny_chunks(count: int, feed_bytes: int) -> bytes:
    """Decode `count` chunks of one byte each."""
    encoded = b"1\r\na\r\n" * count
    plain = ChunkedDecoder(None, False, frozenset(), None)
    return b"".join(plain.feed(encoded[at : at + feed_bytes]) for at in range(0, len(encoded), feed_bytes))
