"""Requests as boto3 sends them over TLS. A test compares them with those of the installed boto3."""

from __future__ import annotations

import base64
import hashlib
import io
import uuid
import zlib

from bleepstore.auth.signing import Pairs
from loadtests.support.prepare import Signer

CRC32 = "x-amz-checksum-crc32"
HTTP_CHUNK_BYTES = 128 << 10

_EMPTY_SHA256 = hashlib.sha256().hexdigest()
_USER_AGENT = (
    "Boto3/1.44.5 md/Botocore#1.44.5 ua/2.1 os/linux#6.1.0 md/arch#x86_64 lang/python#3.12.0 md/pyimpl#CPython "
    "m/E,U,e,b,Z,N cfg/retry-mode#standard Botocore/1.44.5"
)


def get(signer: Signer, path: str, headers: Pairs = (), *, age_s: float = 0, closes: bool = False) -> bytes:
    """Return a GetObject request. With `closes`, it asks the server to close the connection after the response."""
    signed = [*headers, ("x-amz-checksum-mode", "ENABLED")]
    head = signer.head("GET", path, headers=signed, in_header=True, age_s=age_s, payload_hash=_EMPTY_SHA256)
    return _with_unsigned(head, *(["Connection: close"] if closes else []))


def put(signer: Signer, path: str, size_bytes: int, query: Pairs = ()) -> bytes:
    """Return the head of a PutObject or UploadPart request. Its `chunks` follow after 100 Continue."""
    signed = [
        ("content-encoding", "aws-chunked"),
        ("x-amz-trailer", CRC32),
        ("x-amz-decoded-content-length", str(size_bytes)),
        ("x-amz-sdk-checksum-algorithm", "CRC32"),
    ]
    head = signer.head(
        "PUT", path, None, query, signed, in_header=True, payload_hash="STREAMING-UNSIGNED-PAYLOAD-TRAILER"
    )
    return _with_unsigned(head, "Expect: 100-continue", "Transfer-Encoding: chunked")


def chunks(body: bytes) -> list[bytes]:
    """Return a body as aws-chunked with a CRC32 trailer, in HTTP chunks. boto3 sends each chunk with its own write."""
    from botocore.httpchecksum import AwsChunkedWrapper, Crc32Checksum

    encoded = AwsChunkedWrapper(io.BytesIO(body), Crc32Checksum, CRC32)
    blocks = [*iter(lambda: encoded.read(HTTP_CHUNK_BYTES), b""), b""]
    return [b"%x\r\n%b\r\n" % (len(block), block) for block in blocks]


def crc32(body: bytes) -> str:
    """Return a body's checksum as it appears in a header."""
    return base64.b64encode(zlib.crc32(body).to_bytes(4)).decode()


def _with_unsigned(head: bytes, *lines: str) -> bytes:
    usual = (
        "Accept-Encoding: identity",
        f"User-Agent: {_USER_AGENT}",
        f"amz-sdk-invocation-id: {uuid.uuid4()}",
        "amz-sdk-request: attempt=1; max=3",
    )
    return head.removesuffix(b"\r\n") + "\r\n".join([*lines, *usual, "", ""]).encode()
