"""Data read from an untrusted backend is verified against its metadata row."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from bleepstore.core.integrity.expected import ExpectedContent
from bleepstore.core.integrity.readers import verifying
from bleepstore.core.objects import read as content
from bleepstore.domain import digests
from bleepstore.domain.errors import InternalError
from bleepstore.domain.types import BlobRef, Body, Checksum
from bleepstore.storage.base import CHUNK_MAX_BYTES
from bleepstore.storage.memory.backend import MemoryStorage

DATA = bytes(range(256)) * 8192 + b"and an odd end"  # more than two chunks
REF = BlobRef("some blob")


class Upstream(MemoryStorage):
    """A backend that returns the given data in chunks, like a remote service."""

    def __init__(self, data: bytes) -> None:
        super().__init__()
        self.data = data
        self.closed = 0

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        return self._chunks()

    def _chunks(self) -> Iterator[bytes]:
        try:
            for at in range(0, len(self.data), CHUNK_MAX_BYTES):
                yield self.data[at : at + CHUNK_MAX_BYTES]
        finally:
            self.closed += 1


def read_whole(upstream: Upstream, ref: BlobRef, size_bytes: int, etag: str, stored: Checksum | None) -> Body:
    return verifying(upstream.read(ref), ExpectedContent(size_bytes, etag, stored))


def checksum(algorithm: str, data: bytes) -> Checksum:
    return Checksum(algorithm, digests.checksum_of(algorithm, data))


def md5(data: bytes) -> str:
    computed = digests.Digests()
    computed.update(data)
    return computed.md5_hex()


def flipped(data: bytes, at: int) -> bytes:
    return data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]


@pytest.mark.parametrize("algorithm", ["CRC64NVME", "CRC32", "SHA256", "MD5", None])
@pytest.mark.parametrize("data", [DATA, DATA[:100], DATA[:CHUNK_MAX_BYTES], b""], ids=["long", "short", "one", "empty"])
def test_intact_data_is_returned_unchanged(algorithm: str | None, data: bytes) -> None:
    upstream = Upstream(data)
    body = read_whole(upstream, REF, len(data), md5(data), checksum(algorithm, data) if algorithm else None)
    pieces = content.chunks(body)
    assert b"".join(pieces) == data
    pieces.close()


@pytest.mark.parametrize("algorithm", ["CRC64NVME", "SHA256", None])
@pytest.mark.parametrize("at", [0, CHUNK_MAX_BYTES, len(DATA) - 1])
def test_the_last_chunk_of_corrupt_data_is_withheld(algorithm: str | None, at: int) -> None:
    upstream = Upstream(flipped(DATA, at))
    body = read_whole(upstream, REF, len(DATA), md5(DATA), checksum(algorithm, DATA) if algorithm else None)
    given = bytearray()
    with pytest.raises(InternalError):  # noqa: PT012  # it is the iteration that fails
        for piece in content.chunks(body):
            given += piece
    assert len(given) < len(DATA)


def test_corrupt_data_within_one_chunk_is_detected_before_the_response_starts() -> None:
    with pytest.raises(InternalError):
        read_whole(Upstream(b"wrong"), REF, 5, md5(b"right"), None)


def test_data_with_a_composite_checksum_is_verified_by_its_etag() -> None:
    composite = Checksum("SHA256", "abc=-3", digests.COMPOSITE)
    with pytest.raises(InternalError):
        read_whole(Upstream(b"wrong"), REF, 5, md5(b"right"), composite)
    assert read_whole(Upstream(b"right"), REF, 5, md5(b"right"), composite) == b"right"


def test_a_body_without_a_usable_digest_is_returned_unverified() -> None:
    body = read_whole(Upstream(DATA), REF, len(DATA), f"{md5(DATA)}-2", None)
    assert b"".join(content.chunks(body)) == DATA


@pytest.mark.parametrize("data", [DATA[:-1], DATA + b"x", b""], ids=["short", "long", "empty"])
def test_a_wrong_length_is_detected_without_a_digest(data: bytes) -> None:
    with pytest.raises(InternalError, match="bytes instead of"):
        b"".join(content.chunks(read_whole(Upstream(data), REF, len(DATA), "", None)))


def test_closing_early_closes_the_underlying_body() -> None:
    upstream = Upstream(DATA)
    pieces = content.chunks(read_whole(upstream, REF, len(DATA), md5(DATA), None))
    next(pieces)
    pieces.close()
    assert upstream.closed == 1
