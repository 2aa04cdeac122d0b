"""PutObject.

grpcio can report a broken stream as one that has ended normally. Only a message with `finish` therefore completes the
body that the worker receives. Without it, the worker sees an incomplete body and stores nothing (I10).
"""

from __future__ import annotations

import base64
from collections.abc import AsyncIterator

from bleepstore.domain.digests import CHECKSUM_ALGORITHMS, DIGEST_BYTES, header_name
from bleepstore.domain.errors import IncompleteBody, InvalidArgument
from bleepstore.grpc_api.call import Call
from bleepstore.grpc_api.fields import VERSION_ID, attribute_headers, checksum_in, condition_headers, object_target
from bleepstore.grpc_api.relay import Body
from bleepstore.grpc_api.v1 import object_store_pb2 as pb


async def put_object(call: Call, first: pb.PutObjectRequest) -> pb.PutObjectResponse:
    if not first.HasField("header"):
        raise InvalidArgument("The first message must have a header.")
    header, algorithm = first.header, first.header.checksum_algorithm
    if algorithm and algorithm not in CHECKSUM_ALGORITHMS:
        raise InvalidArgument(f"checksum_algorithm must be one of {', '.join(CHECKSUM_ALGORITHMS)}.")
    headers = attribute_headers(header.attributes) | condition_headers(header.conditions)
    body: Body
    if first.finish:
        body = first.data
        _check_size(header, len(body), is_complete=True)
        headers |= _checksum_header(algorithm, first.checksum_digest)
    else:
        body = _stream(call, first)
        if header.HasField("size_bytes"):
            headers["x-amz-decoded-content-length"] = str(header.size_bytes)
        if algorithm:
            headers["x-amz-trailer"] = header_name(algorithm)
    stored = (await call.forward("PUT", object_target(header.bucket, header.key), headers, body)).headers
    return pb.PutObjectResponse(
        etag=stored["etag"].strip('"'), version_id=stored.get(VERSION_ID), checksum=checksum_in(stored)
    )


async def _stream(call: Call, message: pb.PutObjectRequest) -> AsyncIterator[bytes]:
    """Yield the body in the aws-chunked encoding, which can end with a checksum, inside HTTP's chunked coding."""
    header, size_bytes = message.header, 0
    while True:
        data = message.data
        size_bytes += len(data)
        _check_size(header, size_bytes, is_complete=message.finish)
        if data:
            yield _http_chunk(b"%x\r\n" % len(data), data, b"\r\n")
        if message.finish:
            break
        if message.checksum_digest:
            raise InvalidArgument("Only the last message may have a checksum_digest.")
        if (following := await call.receive()) is None:
            raise IncompleteBody("The stream ended without a message that has finish set. Nothing was stored.")
        if following.HasField("header"):
            raise InvalidArgument("Only the first message may have a header.")
        message = following
    checksum = _checksum_header(header.checksum_algorithm, message.checksum_digest)
    trailer = "".join(f"{name}:{value}\r\n" for name, value in checksum.items())
    yield _http_chunk(b"0\r\n", trailer.encode(), b"\r\n") + _http_chunk()


def _http_chunk(*pieces: bytes) -> bytes:
    return b"".join((b"%x\r\n" % sum(map(len, pieces)), *pieces, b"\r\n"))


def _check_size(header: pb.PutObjectRequest.Header, received_bytes: int, *, is_complete: bool) -> None:
    is_wrong = received_bytes != header.size_bytes if is_complete else received_bytes > header.size_bytes
    if is_wrong and header.HasField("size_bytes"):
        raise IncompleteBody(f"size_bytes is {header.size_bytes}, but {received_bytes} bytes have arrived.")


def _checksum_header(algorithm: str, digest: bytes) -> dict[str, str]:
    if not algorithm:
        if digest:
            raise InvalidArgument("checksum_digest needs a checksum_algorithm in the header.")
        return {}
    if len(digest) != DIGEST_BYTES[algorithm]:
        raise InvalidArgument(f"{algorithm} needs a checksum_digest of {DIGEST_BYTES[algorithm]} bytes.")
    return {header_name(algorithm): base64.b64encode(digest).decode()}
