"""How a request's body is signed and framed, according to its x-amz-content-sha256 header."""

from __future__ import annotations

import re

from bleepstore.domain.errors import InvalidArgument, InvalidRequest, S3NotImplemented
from bleepstore.util.frozen import frozen_dataclass

HEADER = "x-amz-content-sha256"
UNSIGNED_PAYLOAD = "UNSIGNED-PAYLOAD"
UNSIGNED_TRAILER = "STREAMING-UNSIGNED-PAYLOAD-TRAILER"
EMPTY_SHA256 = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"


@frozen_dataclass
class PayloadMode:
    """How a request body is signed and framed.

    * `sha256`: the lower-case hash that the whole payload must have, or None if the client declared none.
    * `is_streaming`: the body uses the aws-chunked encoding.
    * `has_signatures`: the chunks and the trailer are signed.
    * `has_trailer`: trailing headers follow the last chunk.
    """

    sha256: str | None = None
    is_streaming: bool = False
    has_signatures: bool = False
    has_trailer: bool = False


UNSIGNED = PayloadMode()
STREAMING_SIGNED = PayloadMode(is_streaming=True, has_signatures=True)
STREAMING_SIGNED_TRAILER = PayloadMode(is_streaming=True, has_signatures=True, has_trailer=True)
STREAMING_UNSIGNED_TRAILER = PayloadMode(is_streaming=True, has_trailer=True)

_NAMED = {
    UNSIGNED_PAYLOAD: UNSIGNED,
    "STREAMING-AWS4-HMAC-SHA256-PAYLOAD": STREAMING_SIGNED,
    "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER": STREAMING_SIGNED_TRAILER,
    UNSIGNED_TRAILER: STREAMING_UNSIGNED_TRAILER,
}

_SHA256 = re.compile(r"[0-9a-fA-F]{64}").fullmatch


class PayloadHashMissing(InvalidRequest):
    """A signed request has no x-amz-content-sha256 header, so the body's hash is not known in advance.

    The hash is needed to verify the signature. AWS rejects such requests. BleepStore can instead receive the body
    first, compute its hash, and then authenticate the request.
    """

    default = f"Missing required header for this request: {HEADER}"


def read_mode(value: str) -> PayloadMode:
    """Return the mode for a value of x-amz-content-sha256: a SHA-256 hash or one of the names that S3 defines.

    Raises: InvalidArgument for any other value, NotImplemented for ECDSA signatures.
    """
    named = _NAMED.get(value)
    if named is not None:
        return named
    if _SHA256(value):
        return PayloadMode(value.lower())
    if value.startswith("STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD"):
        raise S3NotImplemented("AWS4-ECDSA-P256-SHA256 is not supported. Please use AWS4-HMAC-SHA256.", Header=HEADER)
    raise InvalidArgument.about(HEADER, value[:128], f"{HEADER} must be {', '.join(_NAMED)}, or a valid sha256 value.")
