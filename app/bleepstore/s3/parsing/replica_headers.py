"""Parses the headers with which a replica's request describes its original. Source: specs/replicas.md."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta
from typing import Final

from bleepstore.domain import digests
from bleepstore.domain.encryption import CRC, SSE_C, Encryption, Seal
from bleepstore.domain.errors import InvalidArgument
from bleepstore.domain.replication_state import MIGRATED_HEADER
from bleepstore.domain.types import Checksum
from bleepstore.s3.request import Headers

STATUS: Final = "x-amz-replication-status"
TIME: Final = "x-minio-source-mtime"
ETAG: Final = "x-minio-source-etag"
DELETE_MARKER: Final = "x-minio-source-deletemarker"
WRAPPED_KEY: Final = "x-bleepstore-wrapped-key"
SEAL: Final = "x-bleepstore-seal"
PLAIN_CHECKSUM: Final = "x-bleepstore-plain-checksum"

_EPOCH: Final = datetime.fromtimestamp(0, UTC)
_SINGLE_ETAG: Final = re.compile(r"[0-9a-f]{32}")
_MULTIPART_ETAG: Final = re.compile(r"[0-9a-f]{32}(-[0-9]{1,5})?")
_WRAPPED_KEY: Final = re.compile(r"[A-Za-z0-9+/=]{1,256}")
_SALT: Final = re.compile(r"[A-Za-z0-9+/]{22}==")


def modified_ms(headers: Headers) -> int:
    """Return the original's modification time. Raises: InvalidArgument."""
    try:
        return (datetime.fromisoformat(headers.get(TIME) or "") - _EPOCH) // timedelta(milliseconds=1)
    except ValueError, TypeError, OverflowError:  # TypeError: the time has no zone
        raise invalid(headers, TIME, "a time such as 2026-02-22T12:00:00.123Z") from None


def etag(headers: Headers, *, is_multipart: bool = False) -> str:
    """Return the original's ETag. Raises: InvalidArgument."""
    value = (headers.get(ETAG) or "").strip('"')
    if not (_MULTIPART_ETAG if is_multipart else _SINGLE_ETAG).fullmatch(value):
        raise invalid(headers, ETAG, "32 hexadecimal digits, followed by -N only for a multipart upload")
    return value


def is_migrated(headers: Headers) -> bool:
    return headers.get(MIGRATED_HEADER) == "true"


def customer_encryption(headers: Headers) -> Encryption | None:
    """Return the encryption of an SSE-C original, or None for any other original. Raises: InvalidArgument."""
    wrapped_key = headers.get(WRAPPED_KEY)
    if wrapped_key is not None and not _WRAPPED_KEY.fullmatch(wrapped_key):
        raise invalid(headers, WRAPPED_KEY, "a wrapped key in base64")
    return None if wrapped_key is None else Encryption(SSE_C, wrapped_key)


def seal(headers: Headers) -> Seal:
    """Return the salt and the CRC of a body that is ciphertext. Raises: InvalidArgument."""
    salt, _, crc = (headers.get(SEAL) or "").partition(" ")
    if not (_SALT.fullmatch(salt) and digests.is_checksum(CRC, crc)):
        raise invalid(headers, SEAL, "a salt and a CRC64NVME in base64")
    return Seal(salt, crc)


def plain_checksum(headers: Headers) -> Checksum | None:
    """Return the checksum of a ciphertext's plaintext, if the request has one. Raises: InvalidArgument."""
    text = headers.get(PLAIN_CHECKSUM)
    if text is None:
        return None
    algorithm, _, value = text.partition(" ")
    if not (digests.is_supported(algorithm) and digests.is_checksum(algorithm, value)):
        raise invalid(headers, PLAIN_CHECKSUM, "an algorithm and a checksum in base64")
    return Checksum(algorithm, value)


def invalid(headers: Headers, name: str, expected: str) -> InvalidArgument:
    return InvalidArgument.about(name, headers.get(name) or "", f"A replica's header {name} must be {expected}.")
