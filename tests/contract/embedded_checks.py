"""Set-ups and checks for the embedded backends, which tests/limits also measures."""

from __future__ import annotations

import os
from pathlib import Path

from bleepstore.storage.base import ObjectStorage
from bleepstore.storage.local.backend import LocalStorage
from bleepstore.storage.memory.backend import MemoryStorage
from bleepstore.storage.multi import MultiBackend
from bleepstore.storage.sqlite.database import CHUNK_BYTES


def places_in(place: Path) -> MultiBackend:
    return MultiBackend(
        LocalStorage(str(place / "main"), reserve_bytes=0),
        {"cold": LocalStorage(str(place / "cold"), reserve_bytes=0, garbage_grace_s=600), "warm": MemoryStorage()},
    )


def write_and_read_a_long_blob(storage: ObjectStorage, chunks: int) -> None:
    """Write and read a blob, holding one chunk at a time. tests/limits measures the backend's memory use with this."""
    block = os.urandom(CHUNK_BYTES)
    with storage.create() as writer:
        for _ in range(chunks):
            writer.write(block)
        ref = writer.commit()
    body = storage.read(ref)
    assert not isinstance(body, bytes)
    assert sum(piece == block for piece in body) == chunks  # type: ignore[union-attr]
