"""An encrypted file reads the same from the page cache, from the disk, and from first one and then the other."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

import pytest

from bleepstore.core.encryption.cipher import DecryptingReader, SealedStorage
from bleepstore.domain.encryption import FRAME_BYTES, Seal
from bleepstore.domain.errors import DamagedData
from bleepstore.domain.types import BlobRef
from bleepstore.storage.local.backend import LocalStorage
from tests.support.damage import flip

KEY = bytes(32)
PLAIN = hashlib.shake_128(b"plain").digest(40 * FRAME_BYTES + 5)


class Blob(NamedTuple):
    storage: LocalStorage
    ref: BlobRef
    seal: Seal

    @property
    def path(self) -> Path:
        return Path(self.storage.path(self.ref))

    def read(self, start: int, length: int, cached_chunks: int) -> bytes:
        """Read a range, and drop the file from the page cache after a number of chunks."""
        self.path.read_bytes()
        with closing(DecryptingReader(KEY, self.seal, len(PLAIN), start, length)) as reader:
            if not cached_chunks:
                self._evict()
            body = reader.open_at_once(self.storage, self.ref) or reader.open(self.storage, self.ref)
            if isinstance(body, bytes):
                return body
            chunks = []
            while chunk := reader.next_at_once() or next(reader, b""):
                chunks.append(chunk)
                if len(chunks) == cached_chunks:
                    self._evict()
            return b"".join(chunks)

    def _evict(self) -> None:
        with self.path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


@pytest.fixture
def blob(tmp_path: Path) -> Iterator[Blob]:
    with closing(LocalStorage(str(tmp_path), reserve_bytes=0)) as storage:
        storage.open()
        sealed = SealedStorage(storage, KEY)
        with sealed.create(len(PLAIN)) as writer:
            writer.write(PLAIN)
            ref = writer.commit()
        assert sealed.seal is not None
        yield Blob(storage, ref, sealed.seal)


@pytest.mark.parametrize("cached_chunks", [0, 1, 3, 100])
def test_every_range_is_read_exactly(blob: Blob, cached_chunks: int) -> None:
    for start in (0, FRAME_BYTES - 1, 3 * FRAME_BYTES):
        for length in (2, 1 << 20, (1 << 20) + 1, len(PLAIN) - start):
            assert blob.read(start, length, cached_chunks) == PLAIN[start : start + length], (start, length)


@pytest.mark.parametrize(("offset", "length"), [(0, 10), (5 * FRAME_BYTES, len(PLAIN)), (-1, len(PLAIN))])
def test_damage_in_the_page_cache_is_detected(blob: Blob, offset: int, length: int) -> None:
    flip(blob.path, offset)
    with pytest.raises(DamagedData):
        blob.read(0, length, 100)
