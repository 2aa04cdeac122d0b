"""Copies one blob to or from a backup repository, or only reads it. The blob is always verified against its row."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Final, TypeVar

from bleepstore.core.backup.format import Needed, ref_of
from bleepstore.core.backup.repository import Target, TargetError
from bleepstore.core.objects import read as content
from bleepstore.domain.digests import Digests
from bleepstore.domain.encryption import CRC
from bleepstore.domain.errors import BlobMissing, S3Error, ServiceUnavailable, SlowDown
from bleepstore.storage.base import ObjectStorage

PAUSES_S: Final = (0.5, 5.0, 30.0)  # delays between retries; a backup can take days, and networks have brief outages

T = TypeVar("T")

is_digest = re.compile(rf"[0-9a-f]{{32}}|{CRC}:[A-Za-z0-9+/=]+", re.ASCII).fullmatch


class Damaged(Exception):
    """A blob cannot be read, or does not match its row. The message says what is wrong."""


class Gone(Damaged):
    """The blob does not exist."""


def save(storage: ObjectStorage, blob: Needed, target: Target) -> int:
    """Copy a blob into the repository and return its size. Raises: Gone, Damaged, RepositoryError."""
    ref = ref_of(blob.name)

    def attempt() -> int:
        try:
            pieces = content.chunks(storage.holder(ref).read(ref))
        except BlobMissing:
            raise Gone("its bytes are missing") from None
        try:
            target.put(blob.name, _compared(_readable(pieces), blob), blob.size_bytes)
        finally:
            pieces.close()
        return blob.size_bytes

    return _patiently(attempt)


def load(target: Target, blob: Needed, storage: ObjectStorage) -> int:
    """Restore a blob from the repository to its backend and return its size.

    Raises: Damaged, RepositoryError, S3Error.
    """
    ref = ref_of(blob.name)

    def attempt() -> int:
        with storage.holder(ref).restore(ref, blob.size_bytes) as writer:
            for piece in _compared(_stored(target, blob.name), blob):
                writer.write(piece)
            writer.commit()
        return blob.size_bytes

    return _patiently(attempt)


def check(target: Target, blob: Needed) -> int:
    """Verify a blob in the repository and return its size. Raises: Damaged, RepositoryError."""

    def attempt() -> int:
        return sum(len(piece) for piece in _compared(_stored(target, blob.name), blob))

    return _patiently(attempt)


def is_there(storage: ObjectStorage, blob: Needed) -> bool:
    """Return whether the backend has an intact copy of a blob. A damaged copy is deleted. Raises: S3Error."""
    ref = ref_of(blob.name)
    holder = storage.holder(ref)
    try:
        pieces = content.chunks(holder.read(ref))
    except BlobMissing:
        return False
    try:
        for _ in _compared(_readable(pieces), blob):
            pass
    except Damaged:
        holder.delete(ref)
        return False
    finally:
        pieces.close()
    return True


def _stored(target: Target, name: str) -> Iterator[bytes]:
    try:
        yield from target.get(name)
    except TargetError as error:
        if error.may_pass:
            raise
        raise Damaged(str(error)) from error


def _readable(pieces: Iterator[bytes]) -> Iterator[bytes]:
    """Yield the chunks. Read errors are raised as Damaged, to distinguish them from the repository's errors."""
    try:
        yield from pieces
    except (SlowDown, ServiceUnavailable):
        raise
    except (S3Error, OSError) as error:
        raise Damaged(f"its bytes cannot be read: {error}") from error


def _compared(pieces: Iterable[bytes], blob: Needed) -> Iterator[bytes]:
    """Yield the chunks. On a wrong size or digest, raise Damaged after the last one, so the copy is not committed."""
    algorithm, _, expected = blob.digest.rpartition(":")
    computed = Digests((algorithm,) if algorithm else ())
    update = computed.update_others if algorithm else computed.update
    for piece in pieces:
        update(piece)
        yield piece
    if computed.size_bytes != blob.size_bytes:
        raise Damaged(f"it has {computed.size_bytes} bytes, not {blob.size_bytes}")
    found = computed.checksum(algorithm) if algorithm else computed.md5_hex()
    if expected and found != expected:
        raise Damaged(f"its {algorithm or 'MD5'} is {found}, not {expected}")


def _patiently(attempt: Callable[[], T]) -> T:
    """Call `attempt`, and retry it after transient errors."""
    for pause_s in PAUSES_S:
        try:
            return attempt()
        except TargetError as error:
            if not error.may_pass:
                raise
        except (SlowDown, ServiceUnavailable):
            pass
        time.sleep(pause_s)
    return attempt()


__all__ = ["Damaged", "Gone", "check", "is_digest", "is_there", "load", "save"]
