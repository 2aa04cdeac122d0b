"""Digests of request bodies: MD5 for the ETag, SHA-256 for the signature, and S3's additional checksums.

The cryptographic hashes come from the standard library, and CRC-32 from isal. CRC-32C, CRC-64/NVME and the xxHash family
come from awscrt, which uses 6 MB of memory and is therefore imported on first use. A checksum is the big-endian digest
in base64.
Source: "Checking object integrity", AWS S3 user guide.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
from collections.abc import Callable, Iterable, Sequence
from functools import cache
from typing import Protocol

# The digest length in bytes, by S3's name for the algorithm.
DIGEST_BYTES = {
    "CRC32": 4,
    "CRC32C": 4,
    "CRC64NVME": 8,
    "SHA1": 20,
    "SHA256": 32,
    "SHA512": 64,
    "MD5": 16,
    "XXHASH64": 8,
    "XXHASH3": 8,
    "XXHASH128": 16,
}
CHECKSUM_ALGORITHMS: tuple[str, ...] = tuple(DIGEST_BYTES)
DEFAULT_ALGORITHM = "CRC64NVME"  # stored when the client sent no checksum

FULL_OBJECT = "FULL_OBJECT"
COMPOSITE = "COMPOSITE"

Chunk = bytes | memoryview
Crc = Callable[[Chunk, int], int]


class _Digest(Protocol):
    def update(self, data: Chunk, /) -> object: ...

    def digest(self) -> bytes: ...


class Digests:
    """Computes the MD5 and other digests of a stream of chunks. It may be used from any thread, one call at a time."""

    __slots__ = ("_checksums", "_md5", "_sha256", "_updates", "size_bytes")

    def __init__(self, algorithms: Iterable[str] = (), sha256: bool = False, crc32: _Digest | None = None) -> None:
        """Start computing the MD5, a checksum for each of the `algorithms`, and the SHA-256 if `sha256` is true.

        `crc32` is the caller's own digest object for that algorithm. It is always updated.

        Raises: KeyError if an algorithm's name is not in CHECKSUM_ALGORITHMS.
        """
        self.size_bytes = 0
        self._md5 = hashlib.md5(usedforsecurity=False)
        self._updates: list[Callable[[Chunk], object]] = []  # the update methods of all digests except MD5
        self._sha256: _Digest | None = None
        if sha256:
            self._sha256 = hashlib.sha256()
            self._updates.append(self._sha256.update)
        self._checksums: dict[str, _Digest] = {}
        if crc32 is not None:
            self._checksums["CRC32"] = crc32
            self._updates.append(crc32.update)
        for algorithm in algorithms:
            self._add(algorithm)

    def _add(self, algorithm: str) -> None:
        # Reuse a digest that is already being computed.
        if algorithm == "MD5":
            self._checksums[algorithm] = self._md5
        elif algorithm == "SHA256" and self._sha256 is not None:
            self._checksums[algorithm] = self._sha256
        elif algorithm not in self._checksums:
            self._checksums[algorithm] = digest = new_digest(algorithm)
            self._updates.append(digest.update)

    def update(self, chunk: Chunk) -> None:
        self._md5.update(chunk)
        self.update_others(chunk)

    def update_md5(self, chunk: Chunk) -> None:
        """Update the MD5, which is the slowest digest. `update_others` may run concurrently in another thread."""
        self._md5.update(chunk)

    def update_others(self, chunk: Chunk) -> None:
        """Add a chunk to every digest except the MD5 (left to `update_md5`), and add its length to `size_bytes`."""
        self.size_bytes += len(chunk)
        for update in self._updates:
            update(chunk)

    def md5_bytes(self) -> bytes:
        return self._md5.digest()

    def md5_hex(self) -> str:
        return self._md5.hexdigest()

    def sha256_hex(self) -> str:
        """Return the SHA-256 digest in hexadecimal.

        Raises: KeyError if the digest was not computed. The constructor must be given either `sha256=True` or "SHA256"
        as one of its algorithms.
        """
        return (self._sha256 or self._checksums["SHA256"]).digest().hex()

    def checksum(self, algorithm: str) -> str:
        """Return the checksum for `algorithm`, as base64.

        Raises: KeyError if `algorithm` was not passed to the constructor.
        """
        return _base64(self._checksums[algorithm].digest())


def is_supported(algorithm: str) -> bool:
    return algorithm in DIGEST_BYTES


def header_name(algorithm: str) -> str:
    """Return the name of a checksum's header and trailer, in lower case: "x-amz-checksum-crc64nvme"."""
    return "x-amz-checksum-" + algorithm.lower()


def element_name(algorithm: str) -> str:
    """Return the name of a checksum's XML element: "ChecksumCRC64NVME"."""
    return "Checksum" + algorithm


def is_checksum(algorithm: str, value: str) -> bool:
    """Return whether `value` is a base64 digest of the right length for `algorithm`.

    A composite checksum, which ends in "-N", is not accepted.
    """
    try:
        return len(binascii.a2b_base64(value, strict_mode=True)) == DIGEST_BYTES[algorithm]
    except binascii.Error, ValueError:
        return False


def allowed_types(algorithm: str) -> tuple[str, ...]:
    """Return the checksum types that a multipart upload may use with this algorithm. The first is the default."""
    if algorithm == "CRC64NVME":
        return (FULL_OBJECT,)
    return (COMPOSITE, FULL_OBJECT) if algorithm in ("CRC32", "CRC32C") else (COMPOSITE,)


def checksum_type_default(algorithm: str) -> str:
    """Return the default checksum type of a multipart upload. Single-part uploads are always FULL_OBJECT."""
    return allowed_types(algorithm)[0]


def checksum_of(algorithm: str, data: Chunk) -> str:
    digest = new_digest(algorithm)
    digest.update(data)
    return _base64(digest.digest())


def combine_crcs(algorithm: str, parts: Iterable[tuple[str, int]]) -> str:
    """Return the FULL_OBJECT checksum of an object from those of its parts, without reading any data.

    `parts` are (base64 checksum, size in bytes), in order. Raises: KeyError for an algorithm that is not a CRC.
    """
    combine = combine_function(algorithm)
    total = 0
    for value, size_bytes in parts:
        total = combine(total, int.from_bytes(base64.b64decode(value), "big"), size_bytes)
    return _base64(total.to_bytes(DIGEST_BYTES[algorithm], "big"))


def composite_checksum(algorithm: str, parts: Sequence[str]) -> str:
    """Return a multipart object's checksum of type COMPOSITE, given the base64 checksums of its parts in order.

    The parts' binary digests are concatenated and hashed again. The result is that hash in base64, followed by "-" and
    the number of parts.
    """
    return f"{checksum_of(algorithm, b''.join(map(base64.b64decode, parts)))}-{len(parts)}"


def multipart_etag(parts: Sequence[str]) -> str:
    """Return the ETag, without quotes, of an object whose parts have these hexadecimal MD5s, in order."""
    joined = b"".join(map(bytes.fromhex, parts))
    return f"{hashlib.md5(joined, usedforsecurity=False).hexdigest()}-{len(parts)}"


def _base64(digest: bytes) -> str:
    return binascii.b2a_base64(digest, newline=False).decode("ascii")


def new_digest(algorithm: str) -> _Digest:
    """Return a new digest object. Raises: KeyError for an unknown algorithm."""
    if algorithm in _HASHES:
        return hashlib.new(_HASHES[algorithm], usedforsecurity=False)
    if algorithm.startswith("XXHASH"):
        return _XxHash(algorithm)
    return _RunningCrc(crc_function(algorithm), DIGEST_BYTES[algorithm])


_HASHES = {"SHA1": "sha1", "SHA256": "sha256", "SHA512": "sha512", "MD5": "md5"}


class _RunningCrc:
    __slots__ = ("_function", "_size_bytes", "_value")

    def __init__(self, function: Crc, size_bytes: int) -> None:
        self._function = function
        self._size_bytes = size_bytes
        self._value = 0

    def update(self, data: Chunk, /) -> None:
        self._value = self._function(data, self._value)

    def digest(self) -> bytes:
        return self._value.to_bytes(self._size_bytes, "big")


class _XxHash:
    """Adapts awscrt's xxHash, which can be finalised only once and rejects memoryviews, to the hashlib interface."""

    __slots__ = ("_digest", "_hash")

    def __init__(self, algorithm: str) -> None:
        from awscrt.checksums import XXHash

        makers = {
            "XXHASH64": XXHash.new_xxhash64,
            "XXHASH3": XXHash.new_xxhash3_64,
            "XXHASH128": XXHash.new_xxhash3_128,
        }
        self._hash = makers[algorithm]()
        self._digest: bytes | None = None

    def update(self, data: Chunk, /) -> None:
        self._hash.update(bytes(data))

    def digest(self) -> bytes:
        if self._digest is None:
            self._digest = bytes(self._hash.finalize())
        return self._digest


@cache
def crc_function(algorithm: str) -> Crc:
    """Return a function that updates a running CRC: `f(data, previous_crc)`. Raises: KeyError."""
    if algorithm == "CRC32":
        from isal import isal_zlib

        return isal_zlib.crc32
    from awscrt import checksums

    functions: dict[str, Crc] = {"CRC32C": checksums.crc32c, "CRC64NVME": checksums.crc64nvme}
    return functions[algorithm]


@cache
def combine_function(algorithm: str) -> Callable[[int, int, int], int]:
    """Return a function that computes the CRC of two concatenated byte strings, A and B, from their CRCs.

    The function takes the CRC of A, the CRC of B and the size of B in bytes. Raises: KeyError.
    """
    from awscrt import checksums

    functions: dict[str, Callable[[int, int, int], int]] = {
        "CRC32": checksums.combine_crc32,
        "CRC32C": checksums.combine_crc32c,
        "CRC64NVME": checksums.combine_crc64nvme,
    }
    return functions[algorithm]
