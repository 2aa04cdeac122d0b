"""Verifies one blob against its row's size and digests. Runs in a thread. Problems are returned, not raised."""

from __future__ import annotations

import re
from dataclasses import dataclass

from bleepstore.core import bodies
from bleepstore.core.objects import read as content
from bleepstore.domain import digests
from bleepstore.domain.encryption import CRC, Seal, sealed_bytes
from bleepstore.domain.errors import BlobMissing, S3Error
from bleepstore.domain.types import BlobRef, Body, Checksum, FileSpan
from bleepstore.storage.base import ObjectStorage

_MD5 = re.compile(r"[0-9a-f]{32}", re.ASCII)


@dataclass(frozen=True, slots=True)
class Claim:
    """The size and digests that a row records for a blob or inline data. `etag` is compared only if it is an MD5."""

    size_bytes: int
    etag: str
    checksum: Checksum | None = None


def claim_of(size_bytes: int, etag: str, checksum: Checksum | None, seal: Seal | None) -> Claim:
    """Return the expected size and digests of the stored bytes. Encrypted data is verified as stored, without a key."""
    if seal is None:
        return Claim(size_bytes, etag, checksum)
    return Claim(sealed_bytes(size_bytes), "", Checksum(CRC, seal.crc))


@dataclass(frozen=True, slots=True)
class Problem:
    kind: str
    detail: str = ""


def examine(storage: ObjectStorage, ref: BlobRef, claim: Claim, verify_bytes: bool) -> tuple[list[Problem], int]:
    """Verify one blob. Return its problems and the number of bytes read."""
    storage = storage.holder(ref)
    try:
        body = storage.read(ref)
        if verify_bytes:
            computed = _digest(body, claim)
            return differences(computed, claim), computed.size_bytes
        return _length(storage, ref, body, claim), 0
    except BlobMissing:
        return [Problem("missing", f"blob {ref} is not there")], 0
    except (S3Error, OSError) as error:
        return [Problem("unreadable", f"blob {ref}: {error}")], 0


def compare(data: bytes, claim: Claim) -> list[Problem]:
    """Verify inline data, and return its problems."""
    return differences(_digest(data, claim), claim)


def digests_for(claim: Claim) -> digests.Digests:
    """Return a `Digests` object that computes the digests needed to verify data against `expected`."""
    checksum = claim.checksum
    return digests.Digests([checksum.algorithm] if checksum is not None and _is_comparable(checksum) else ())


def _digest(body: Body, claim: Claim) -> digests.Digests:
    computed = digests_for(claim)
    pieces = content.chunks(body)
    try:
        for piece in pieces:
            computed.update(piece)
    finally:
        pieces.close()
    return computed


def differences(computed: digests.Digests, claim: Claim) -> list[Problem]:
    """Return the mismatches between `expected` and `computed`, a result of `digests_for` that was fed all the data."""
    if computed.size_bytes != claim.size_bytes:
        return [Problem("length", f"{computed.size_bytes} bytes, not {claim.size_bytes}")]
    problems = []
    if _MD5.fullmatch(claim.etag) and computed.md5_hex() != claim.etag:
        problems.append(Problem("digest", f"the MD5 is {computed.md5_hex()}, not {claim.etag}"))
    checksum = claim.checksum
    if checksum is not None and _is_comparable(checksum) and computed.checksum(checksum.algorithm) != checksum.value:
        problems.append(Problem("checksum", f"{checksum.algorithm} is not {checksum.value}"))
    return problems


def _is_comparable(checksum: Checksum) -> bool:
    return checksum.type == digests.FULL_OBJECT and digests.is_supported(checksum.algorithm)


def _length(storage: ObjectStorage, ref: BlobRef, body: Body, claim: Claim) -> list[Problem]:
    """Check a blob's length without reading it. For an iterator body, check only that the blob is not too short."""
    if isinstance(body, bytes | FileSpan):
        size_bytes = len(body) if isinstance(body, bytes) else body.length
        bodies.close(body)
        return (
            [] if size_bytes == claim.size_bytes else [Problem("length", f"{size_bytes} bytes, not {claim.size_bytes}")]
        )
    bodies.close(body)
    bodies.close(storage.read(ref, 0, claim.size_bytes))
    return []


__all__ = ["Claim", "Problem", "claim_of", "compare", "differences", "digests_for", "examine"]
