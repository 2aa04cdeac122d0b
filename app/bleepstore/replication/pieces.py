"""Cuts a version into the request bodies that carry it to a remote bucket."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from itertools import accumulate
from typing import Final, NamedTuple

from bleepstore.core.encryption.selection import is_md5
from bleepstore.core.integrity.expected import is_md5_etag
from bleepstore.core.objects import read
from bleepstore.core.store import PART_MIN_BYTES, SINGLE_PUT_MAX_BYTES, Store
from bleepstore.domain import multipart
from bleepstore.domain.encryption import CRC, SSE_C, Seal, sealed_bytes
from bleepstore.domain.errors import BlobMissing
from bleepstore.domain.types import Checksum, Content, Part, Version
from bleepstore.s3_client.bodies import with_md5
from bleepstore.s3_client.client import Stream

RECUT_MIN_BYTES: Final = 16 << 20  # the size of the parts into which an object is cut anew


class Piece(NamedTuple):
    """The bytes [start, start + size_bytes) of `source`, as the part `number`, or as a whole object if that is 0.

    A piece of an SSE-C object is the stored ciphertext, and has a `seal`. `checksum` is always that of the plaintext.
    """

    source: Version
    number: int
    start: int
    size_bytes: int
    md5_hex: str = ""  # if the metadata has it
    checksum: Checksum | None = None
    seal: Seal | None = None


def exact(store: Store, version: Version) -> list[Piece]:
    """Return a version's pieces as they are stored. Raises: BlobMissing."""
    manifest, encryption = version.content.manifest, version.encryption
    if manifest is None:
        md5_hex = version.etag if is_md5(encryption) and is_md5_etag(version.etag) else ""
        piece = Piece(
            source=version, number=0, start=0, size_bytes=version.size_bytes, md5_hex=md5_hex, checksum=version.checksum
        )
        return [_ciphertext(piece, version.content, encryption and encryption.seal)]
    numbers = [number for number, _ in multipart.part_sizes(manifest.runs)]
    parts = read.part_rows(store, manifest, numbers)
    if len(parts) != len(numbers):
        raise BlobMissing
    return list(_of_parts(version, parts))


def replica(store: Store, version: Version) -> list[Piece]:
    """Return the pieces for a BleepStore. It accepts an ETag with "-N" only from a multipart upload."""
    pieces = exact(store, version)
    if not _fit_requests(pieces):
        return _recut(version)
    if pieces[0].number or is_md5_etag(version.etag):
        return pieces
    return [pieces[0]._replace(number=1, checksum=multipart_checksum(version))]


def multipart_checksum(version: Version) -> Checksum | None:
    """Return a version's checksum if a multipart upload can have it. Only CRCs combine into that of a whole object."""
    checksum = version.checksum
    return checksum if checksum and (version.content.manifest or checksum.algorithm.startswith("CRC")) else None


def ordinary(store: Store, version: Version) -> list[Piece]:
    """Return pieces that every S3 service accepts. The parts are kept if they are large enough, and so is the ETag."""
    pieces, size_bytes = exact(store, version), version.size_bytes
    if not _fit_requests(pieces):
        return _recut(version)
    if all(piece.size_bytes >= PART_MIN_BYTES for piece in pieces[:-1]):
        return [piece._replace(number=piece.number and number) for number, piece in enumerate(pieces, 1)]
    return [Piece(version, 0, 0, size_bytes)] if size_bytes <= RECUT_MIN_BYTES else _recut(version)


def body_of(store: Store, piece: Piece) -> tuple[bytes | Stream, str]:
    """Return a piece's request body and its Content-MD5."""
    encryption = piece.source.encryption
    data_key = None if encryption is None else store.keys.unwrap(encryption)
    return with_md5(Stream(piece.size_bytes, partial(_open, store, piece, data_key)), piece.md5_hex)


def _fit_requests(pieces: list[Piece]) -> bool:
    """An origin's object is one blob of any size. Ciphertext has come in one request, so it fits."""
    return all(piece.size_bytes <= SINGLE_PUT_MAX_BYTES or piece.seal for piece in pieces)


def _recut(version: Version) -> list[Piece]:
    size_bytes = version.size_bytes
    step = max(RECUT_MIN_BYTES, -(-size_bytes // multipart.PART_NUMBER_MAX))
    starts = enumerate(range(0, size_bytes, step), 1)
    return [Piece(version, number, start, min(step, size_bytes - start)) for number, start in starts]


def _open(store: Store, piece: Piece, data_key: bytes | None) -> read.Chunks:
    return read.chunks(read.open_content(store, piece.source, piece.start, piece.size_bytes, data_key, is_copy=True))


def _of_parts(version: Version, parts: list[Part]) -> Iterator[Piece]:
    for part, end in zip(parts, accumulate(part.size_bytes for part in parts), strict=True):
        # An encrypted object may share its parts with an SSE-KMS object, whose ETags are random.
        md5_hex = part.etag if version.encryption is None else ""
        piece = Piece(
            source=version, number=part.number, start=end - part.size_bytes, size_bytes=part.size_bytes,
            md5_hex=md5_hex, checksum=part.checksum,
        )  # fmt: skip
        yield _ciphertext(piece, Content(part.blob), part.seal)


def _ciphertext(piece: Piece, content: Content, seal: Seal | None) -> Piece:
    """Describe the ciphertext of an SSE-C piece as if it were an unencrypted object. Return other pieces unchanged."""
    encryption = piece.source.encryption
    if encryption is None or encryption.kind != SSE_C or seal is None:
        return piece
    size_bytes = sealed_bytes(piece.size_bytes)
    stored = piece.source._replace(
        size_bytes=size_bytes, content=content, checksum=Checksum(CRC, seal.crc), encryption=None
    )
    return Piece(stored, piece.number, 0, size_bytes, checksum=piece.checksum, seal=seal)
