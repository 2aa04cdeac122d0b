"""Reusable checks for R-09: a truncated body is rejected and stores nothing, wherever it is cut off."""

from __future__ import annotations

import secrets
import socket
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from tests.support.data_files import leaves_no_files
from tests.support.inventory import inventory
from tests.support.servers import RunningServer
from tests.support.signing import (
    STREAMING,
    STREAMING_TRAILER,
    STREAMING_UNSIGNED_TRAILER,
    UNSIGNED,
    Draft,
    Keys,
    aws_chunked,
    sign,
)
from tests.system.server.wire import Answer, Wire

PIECES = (b"first", b"the second one", b"3rd")
SIZE = sum(map(len, PIECES))
CRC32 = "T2R2Fw=="  # of the concatenated PIECES
LARGE_BYTES = 300_000
LARGE_CUTS = 12


@dataclass(frozen=True)
class Whole:
    """A valid request, split into its head and the body that the tests truncate."""

    name: str
    head: bytes
    body: bytes


@dataclass(frozen=True)
class Place:
    """The targets of the truncated bodies: an existing object and a multipart upload."""

    bucket: str
    upload_id: str

    @property
    def targets(self) -> tuple[str, str]:
        return f"/{self.bucket}/there", f"/{self.bucket}/there?partNumber=1&uploadId={self.upload_id}"


def check_cut_bodies(server: RunningServer, client: Any) -> None:
    """Check that every truncated body is rejected and leaves nothing behind."""
    cuts = cut_bodies(server, make_place(client))
    before = inventory(client)
    with leaves_no_files(server.data_dir):
        for name, request in cuts:
            check_refused(server.port, name, request)
        assert inventory(client) == before, "a body that was cut was stored"


def cut_bodies(server: RunningServer, place: Place) -> Iterator[tuple[str, bytes]]:
    """Yield (name, request) for each body, truncated at each byte.

    Every kind of body is truncated by closing the connection. An aws-chunked body is also sent truncated with a
    Content-Length that matches the bytes sent.
    """
    keys = Keys(server.access_key, server.secret_key)
    for target in place.targets:
        for whole in _wholes(target, keys):
            for cut in range(len(whole.body)):
                yield f"{whole.name} cut at {cut}", whole.head + whole.body[:cut]
        for whole in _framed(target, keys):
            for cut in range(len(whole.body)):
                head = whole.head.replace(b"Content-Length: %d" % len(whole.body), b"Content-Length: %d" % cut)
                yield f"{whole.name}, whole at {cut}", head + whole.body[:cut]
        for whole in _large(target, keys):
            step = len(whole.body) // LARGE_CUTS
            for cut in (*range(0, len(whole.body), step), len(whole.body) - 1):
                yield f"{whole.name} cut at {cut}", whole.head + whole.body[:cut]


def check_whole_bodies(server: RunningServer, client: Any) -> None:
    """Check that the complete bodies are accepted, which proves that truncation causes the rejections."""
    keys = Keys(server.access_key, server.secret_key)
    for target in make_place(client).targets:
        for whole in (*_wholes(target, keys), *_large(target, keys)):
            answer = _ask(server.port, whole.head + whole.body)
            assert answer.status == 200, f"{whole.name}: {answer.status} {answer.code}"


def make_place(client: Any) -> Place:
    bucket = f"cut-{secrets.token_hex(8)}"
    client.create_bucket(Bucket=bucket)
    client.put_object(Bucket=bucket, Key="there", Body=b"as it was")
    return Place(bucket, client.create_multipart_upload(Bucket=bucket, Key="there")["UploadId"])


def check_refused(port: int, name: str, request: bytes) -> None:
    answer = _ask(port, request)
    assert 400 <= answer.status < 500, f"{name}: {answer.status}"
    assert answer.code != "RequestTimeout", f"{name}: the server waited for more"


def _ask(port: int, request: bytes) -> Answer:
    """Send a request, shut down the sending side of the connection, and return the response."""
    with Wire(port) as wire:
        wire.send(request)
        wire.sock.shutdown(socket.SHUT_WR)
        return wire.answer("PUT")


def _wholes(target: str, keys: Keys) -> Iterator[Whole]:
    body = b"".join(PIECES)
    signed = sign(Draft("PUT", target, body=body, payload_hash=UNSIGNED), keys)
    yield Whole("a body with a length", signed.head(), body)
    signed = sign(Draft("PUT", target, payload_hash=UNSIGNED, is_chunked=True), keys)
    yield Whole("a chunked body", signed.head(), _http_chunked(body))
    yield from _framed(target, keys)
    signed = sign(_streaming(target, STREAMING_UNSIGNED_TRAILER).copy(is_chunked=True), keys)
    trailers = [("x-amz-checksum-crc32", CRC32)]
    yield Whole("aws-chunked in chunks", signed.head(), _http_chunked(aws_chunked(PIECES, None, trailers)))


def _framed(target: str, keys: Keys) -> Iterator[Whole]:
    """Yield requests with a Content-Length and an aws-chunked body of three chunks."""
    for payload_hash in (STREAMING, STREAMING_TRAILER, STREAMING_UNSIGNED_TRAILER):
        signed = sign(_streaming(target, payload_hash), keys)
        trailers = [] if payload_hash == STREAMING else [("x-amz-checksum-crc32", CRC32)]
        chain = None if payload_hash == STREAMING_UNSIGNED_TRAILER else signed.chain
        body = aws_chunked(PIECES, chain, trailers, signs_trailer=payload_hash == STREAMING_TRAILER)
        yield Whole(payload_hash, signed.head(length=len(body)), body)


def _large(target: str, keys: Keys) -> Iterator[Whole]:
    """Yield requests whose bodies are too large to be stored inline."""
    body = bytes(LARGE_BYTES)
    yield Whole("a large body", sign(Draft("PUT", target, body=body, payload_hash=UNSIGNED), keys).head(), body)
    signed = sign(Draft("PUT", target, payload_hash=UNSIGNED, is_chunked=True), keys)
    yield Whole("a large chunked body", signed.head(), _http_chunked(body))


def _streaming(target: str, payload_hash: str) -> Draft:
    headers = [("x-amz-decoded-content-length", str(SIZE))]
    if payload_hash != STREAMING:
        headers.append(("x-amz-trailer", "x-amz-checksum-crc32"))
    return Draft("PUT", target, headers, payload_hash=payload_hash)


def _http_chunked(body: bytes) -> bytes:
    third = len(body) // 3
    pieces = (body[:third], body[third : 2 * third], body[2 * third :])
    return b"".join(b"%x\r\n%b\r\n" % (len(piece), piece) for piece in pieces) + b"0\r\n\r\n"
