"""Verifies one blob against the size and digests that the metadata records for it.

This code runs in a thread. Its functions return the problems that they find instead of raising exceptions.
"""

from __future__ import annotations

from contextlib import closing

from bleepstore.core import bodies
from bleepstore.core.integrity.expected import ExpectedContent, Problem, Verifier
from bleepstore.core.objects import read
from bleepstore.domain.errors import BlobMissing, S3Error
from bleepstore.domain.types import BlobRef, Body, FileSpan
from bleepstore.storage.base import ObjectStorage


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
            return compare(body, expected)
        return _length(storage, ref, body, expected), 0
    except BlobMissing:
        return [Problem("missing", f"blob {ref} is not there")], 0
    except (S3Error, OSError) as error:
        return [Problem("unreadable", f"blob {ref}: {error}")], 0


def compare(body: Body, expected: ExpectedContent) -> tuple[list[Problem], int]:
    """Read and close a body. Return its mismatches with the expected size and digests, and its size."""
    verifier = Verifier(expected, checks_both=True)
    with closing(read.chunks(body)) as chunks:
        for chunk in chunks:
            verifier.update(chunk)
    return verifier.problems(), verifier.size_bytes


def _length(storage: ObjectStorage, ref: BlobRef, body: Body, expected: ExpectedContent) -> list[Problem]:
    """Check a blob's length without reading its data.

    If `body` is an iterator, its length is unknown. A blob that is too short is still detected, but one that is too
    long is not.
    """
    if isinstance(body, bytes | FileSpan):
        size_bytes = len(body) if isinstance(body, bytes) else body.length
        bodies.close(body)
        detail = f"it has {size_bytes} bytes, not {expected.size_bytes}"
        return [] if size_bytes == expected.size_bytes else [Problem("length", detail)]
    bodies.close(body)
    # Opening a range raises InternalError if the range extends past the end of the blob.
    bodies.close(storage.read(ref, 0, expected.size_bytes))
    return []
