"""Verifies one blob against the size and digests that the metadata records for it.

This code runs in a thread. Its functions return the problems that they find instead of raising exceptions.
"""

from __future__ import annotations

from dataclasses import dataclass

from bleepstore.core import bodies
from bleepstore.core.integrity.expected import ExpectedContent, is_comparable, is_md5_etag
from bleepstore.core.objects import read
from bleepstore.domain import digests
from bleepstore.domain.errors import BlobMissing, S3Error
from bleepstore.domain.types import BlobRef, Body, FileSpan
from bleepstore.storage.base import ObjectStorage


@dataclass(frozen=True, slots=True)
class Problem:
    kind: str
    detail: str = ""


def examine(
    storage: ObjectStorage, ref: BlobRef, expected: ExpectedContent, verify_bytes: bool
) -> tuple[list[Problem], int]:
    """Check one blob against `expected`. Return the problems found and the number of bytes read.

    If `verify_bytes` is false, check only that the blob exists and has the right length.
    """
    storage = storage.holder(ref)
    try:
        body = storage.read(ref)
        if verify_bytes:
            computed = _digest(body, expected)
            return differences(computed, expected), computed.size_bytes
        return _length(storage, ref, body, expected), 0
    except BlobMissing:
        return [Problem("missing", f"blob {ref} is not there")], 0
    except (S3Error, OSError) as error:
        return [Problem("unreadable", f"blob {ref}: {error}")], 0


def compare(data: bytes, expected: ExpectedContent) -> list[Problem]:
    """Compare the bytes of an inline object with the expected size and digests, and return the mismatches."""
    return differences(_digest(data, expected), expected)


def digests_for(expected: ExpectedContent) -> digests.Digests:
    """Return a `Digests` object that computes the digests needed to verify data against `expected`."""
    checksum = expected.checksum
    return digests.Digests([checksum.algorithm] if checksum is not None and is_comparable(checksum) else ())


def _digest(body: Body, expected: ExpectedContent) -> digests.Digests:
    computed = digests_for(expected)
    chunks = read.chunks(body)
    try:
        for chunk in chunks:
            computed.update(chunk)
    finally:
        chunks.close()
    return computed


def differences(computed: digests.Digests, expected: ExpectedContent) -> list[Problem]:
    """Compare the computed size and digests with the expected ones, and return the mismatches.

    `computed` must come from `digests_for` and must have been updated with all the data.
    """
    if computed.size_bytes != expected.size_bytes:
        return [Problem("length", f"{computed.size_bytes} bytes, not {expected.size_bytes}")]
    problems = []
    if is_md5_etag(expected.etag) and computed.md5_hex() != expected.etag:
        problems.append(Problem("digest", f"the MD5 is {computed.md5_hex()}, not {expected.etag}"))
    checksum = expected.checksum
    if checksum is not None and is_comparable(checksum) and computed.checksum(checksum.algorithm) != checksum.value:
        problems.append(Problem("checksum", f"{checksum.algorithm} is not {checksum.value}"))
    return problems


def _length(storage: ObjectStorage, ref: BlobRef, body: Body, expected: ExpectedContent) -> list[Problem]:
    """Check a blob's length without reading its data.

    If `body` is an iterator, its length is unknown. A blob that is too short is still detected, but one that is too
    long is not.
    """
    if isinstance(body, bytes | FileSpan):
        size_bytes = len(body) if isinstance(body, bytes) else body.length
        bodies.close(body)
        return (
            []
            if size_bytes == expected.size_bytes
            else [Problem("length", f"{size_bytes} bytes, not {expected.size_bytes}")]
        )
    bodies.close(body)
    # Opening a range raises InternalError if the range extends past the end of the blob.
    bodies.close(storage.read(ref, 0, expected.size_bytes))
    return []
