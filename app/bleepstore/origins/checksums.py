"""Verifies the objects that only an origin has, and recognises one whose token has changed although its bytes have not.

The reference of an object that we have written has the CRC-32 of all its bytes, because a multipart upload's ETag and
checksum cannot be computed without its parts. Block checksums are therefore derived data here too.
"""

from __future__ import annotations

import base64
from contextlib import closing
from functools import partial

from bleepstore import runtime
from bleepstore.core.integrity import coverage
from bleepstore.core.integrity.block_reader import BlockReader
from bleepstore.core.integrity.expected import ExpectedContent, expected_of, is_md5_etag
from bleepstore.core.integrity.readers import VerifyingReader, verifying
from bleepstore.core.objects.blobs import WAIT_POLL_S, OpenBody
from bleepstore.core.store import Store
from bleepstore.domain.blocks import BLOCK_BYTES, BlockChecksums, BlockHasher, blocks_around
from bleepstore.domain.config.origins import crc_in, origin_and_token
from bleepstore.domain.errors import DamagedData
from bleepstore.domain.types import BlobRef, Body, Checksum, Content, Version
from bleepstore.origins.sources.base import Source
from bleepstore.origins.sources.entry import Entry
from bleepstore.storage.base import CHUNK_MAX_BYTES


def open_verified(store: Store, source: Source, row: Version, start: int, length: int, *, is_copy: bool) -> OpenBody:
    """Do what `Source.read` does for a row. Raises: DamagedData too, and so does the body."""
    ref, expected = _ref_of(row), _expected(row)
    token = origin_and_token(ref)[1]
    is_whole = length == row.size_bytes
    if not (is_copy or (expected.digest and store.verified.is_enabled)):
        return source.read(row.key, token, start, length)
    first, end = blocks_around(start, length, row.size_bytes)
    # Another program's object at a service is not downloaded whole for the sake of a range.
    has_blocks = bool(crc_in(ref) or (expected.digest and source.settings.path))
    checksums = None
    if has_blocks and not is_whole:
        checksums = _checksums(store, source, row, first, end)
    elif has_blocks and length > CHUNK_MAX_BYTES:
        checksums = store.verified.records.load(store.metadata, ref, first, end)
    if checksums is not None:
        opened = source.read(row.key, token, first, end - first)
        verify = partial(_in_blocks, opened.body, checksums, (first, end), (start, start + length))
    elif is_whole:  # if this finds damage, the blocks get no checksums, so the download cannot be resumed
        opened = source.read(row.key, token, start, length)
        verify = partial(verifying, opened.body, expected)
    else:
        return source.read(row.key, token, start, length)
    is_quick = isinstance(opened.body, bytes) and len(opened.body) <= BLOCK_BYTES  # less work than a thread switch
    return opened._replace(body=verify() if is_quick else opened.threads.offload(verify), next_at_once=lambda: None)


def has_same_bytes(source: Source, row: Version, entry: Entry) -> bool:
    """Return whether an object with a new token still has a row's bytes. This may read the whole object.

    Raises: ObjectChanged, Unreadable, OriginUnavailable.
    """
    ref = row.content.origin_ref
    if ref is None or row.size_bytes != entry.size_bytes:
        return False
    if is_md5_etag(row.etag) and is_md5_etag(entry.etag):
        return row.etag == entry.etag
    if source.is_rounded(origin_and_token(ref)[1], entry.token):
        return True  # nobody has edited it, so a mismatch would be damage, which must keep failing its reads
    if not _expected(row).digest:
        return False
    try:
        _hash(source, row, entry.token)
    except DamagedData:
        return False
    return True


def hand_over(store: Store, row: Version, successor: Content) -> None:
    """Give a row's block checksums, if it has any, to another reference to the same bytes."""
    records = store.verified.records
    if successor.blob and (found := records.load(store.metadata, _ref_of(row), 0, row.size_bytes)):
        records.save(store.metadata, successor.blob, found, is_new=True)


def _ref_of(row: Version) -> BlobRef:
    assert row.content.origin_ref is not None
    return row.content.origin_ref


def _expected(row: Version) -> ExpectedContent:
    expected = expected_of(row)
    if expected.digest or not (crc := crc_in(_ref_of(row))):
        return expected
    return expected._replace(checksum=Checksum("CRC32", base64.b64encode(crc).decode()))


def _checksums(store: Store, source: Source, row: Version, start: int, end: int) -> BlockChecksums:
    """Return the block checksums. An object that has none gets them from one whole read, which other callers await."""
    ref, records = _ref_of(row), store.verified.records
    while True:
        if (found := records.load(store.metadata, ref, start, end)) is not None:
            return found
        if ref not in records.in_progress:
            break
        while ref in records.in_progress:
            runtime.sleep(WAIT_POLL_S)
    records.in_progress.add(ref)
    try:
        blocks = _hash(source, row, origin_and_token(ref)[1])
        coverage.record(store, ref, blocks)
        return blocks.checksums()
    finally:
        records.in_progress.discard(ref)


def _hash(source: Source, row: Version, token: str) -> BlockHasher:
    """Read an object whole, and return its block checksums. Raises: DamagedData unless it matches the row."""
    opened, blocks = source.read(row.key, token, 0, row.size_bytes), BlockHasher()
    with closing(VerifyingReader(opened.body, _expected(row), blocks=blocks)) as reader:
        while not reader.is_verified:
            opened.threads.offload(reader.advance)
    return blocks


def _in_blocks(body: Body, checksums: BlockChecksums, blocks: tuple[int, int], wanted: tuple[int, int]) -> Body:
    """Return a short range already verified, and a long one as a reader."""
    reader = BlockReader(body, checksums, blocks, wanted)
    if not reader.is_in_memory:
        return reader
    with closing(reader):
        return b"".join(reader)
