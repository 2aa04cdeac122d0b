"""Keeps the block checksums of blobs in the metadata. specs/decisions/0097-block-checksums.md has the reasons.

A record has the checksums of one *section* of a blob, including those of both its ends, in base64. Its name is
"REFERENCE/NUMBER". Records are derived data: a missing one costs one whole read of its blob, and nothing else.
"""

from __future__ import annotations

import binascii
from contextlib import suppress
from typing import Final

from bleepstore.domain.blocks import BLOCK_BYTES, VALUE_BYTES, BlockChecksums
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import BlobRef
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.features.identities import BLOCKS_KIND, IDENTITY_EDITS_MAX, IdentityEdit
from bleepstore.util.sized_cache import ENTRY_BYTES, SizedCache

SECTION_BLOCKS: Final = 1_024
SECTION_BYTES: Final = SECTION_BLOCKS * BLOCK_BYTES
CACHE_MAX_BYTES: Final = 4 << 20
PAGE: Final = 200


class BlockRecords:
    """Reads and writes the records through a cache, which never goes stale because blobs never change (I1)."""

    def __init__(self) -> None:
        self.in_progress: set[BlobRef] = set()  # blobs that are being read whole for the sake of a range
        self._cached = SizedCache[str, bytes](CACHE_MAX_BYTES)

    def load(self, metadata: MetadataStore, ref: BlobRef, start: int, end: int) -> BlockChecksums | None:
        """Return the checksums for the bytes [start, end), or None if any is missing. Raises: S3Error."""
        first, values = start // SECTION_BYTES, b""
        for number in range(first, (end - 1) // SECTION_BYTES + 1):
            name = f"{ref}/{number}"
            section = self._cached.get(name)
            if section is None:
                if (text := metadata.identity(BLOCKS_KIND, name)) is None:
                    return None
                self._cache(name, section := binascii.a2b_base64(text))
            values += section[VALUE_BYTES:] if values else section
        return BlockChecksums(first * SECTION_BYTES, values)

    def save(
        self, metadata: MetadataStore | None, ref: BlobRef, checksums: BlockChecksums, *, is_new: bool = False
    ) -> None:
        """Record the checksums of a whole blob that has matched its digest. Without `metadata`, only cache them.

        A failure is ignored, so that reads continue on a full disk. `is_new` saves the look for existing records.
        """
        values, step = checksums.values, SECTION_BLOCKS * VALUE_BYTES
        starts = range(0, len(values) - VALUE_BYTES, step)
        sections = {f"{ref}/{number}": values[at : at + step + VALUE_BYTES] for number, at in enumerate(starts)}
        for name, section in sections.items():
            self._cache(name, section)
        if metadata is None:
            return
        with suppress(S3Error):
            edits = []
            for name, section in sections.items():
                text = binascii.b2a_base64(section, newline=False).decode()
                if (old := None if is_new else metadata.identity(BLOCKS_KIND, name)) != text:
                    edits.append(IdentityEdit(BLOCKS_KIND, name, old, text))
            _commit(metadata, edits)

    def _cache(self, name: str, section: bytes) -> None:
        self._cached.put(name, section, ENTRY_BYTES + len(section))


class UnusedRecords:
    """Deletes the records of blobs that no row refers to, whichever release or command has dropped those."""

    def __init__(self, metadata: MetadataStore) -> None:
        self._metadata = metadata
        self._after = ""

    def delete_some(self) -> bool:
        """Go through the next page of records, and return whether more may follow. Raises: S3Error."""
        page = self._metadata.identities(BLOCKS_KIND, self._after, PAGE)
        if page:
            unused = set(self._metadata.unreferenced(sorted({_blob_of(name) for name, _ in page})))
            found = [(name, text) for name, text in page if _blob_of(name) in unused]
            _commit(self._metadata, [IdentityEdit(BLOCKS_KIND, name, text, None) for name, text in found])
        self._after = page[-1][0] if page else ""
        return bool(page)


def _commit(metadata: MetadataStore, edits: list[IdentityEdit]) -> None:
    """Apply the edits in bounded commits (I5). A conflict means that another process has made the same ones."""
    for at in range(0, len(edits), IDENTITY_EDITS_MAX):
        metadata.change_identities(edits[at : at + IDENTITY_EDITS_MAX])


def _blob_of(name: str) -> BlobRef:
    return BlobRef(name.rpartition("/")[0])
