"""Copies a blob to or from a backup repository, or verifies it there. Its size and digest are always checked."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from typing import Final

from bleepstore.backup.format import RequiredBlob, ref_of
from bleepstore.backup.repository import Repository, RepositoryError
from bleepstore.core.integrity.expected import ExpectedContent, Verifier
from bleepstore.core.objects import read
from bleepstore.domain.digests import CHECKSUM_ALGORITHMS
from bleepstore.domain.errors import BlobMissing, S3Error, ServiceUnavailable, SlowDown
from bleepstore.runtime.back_off import retry
from bleepstore.storage.base import ObjectStorage

PAUSES_S: Final = (0.5, 5.0, 30.0)  # delays between retries; a backup can take days, and networks have brief outages


is_digest = re.compile(rf"[0-9a-f]{{32}}|(?:{'|'.join(CHECKSUM_ALGORITHMS)}):[A-Za-z0-9+/=]+", re.ASCII).fullmatch


class Damaged(Exception):
    """A blob cannot be read, or its size or digest differs from the metadata. The message says what is wrong."""


class Gone(Damaged):
    """The blob does not exist."""


def save(storage: ObjectStorage, blob: RequiredBlob, repository: Repository) -> int:
    """Copy a blob into the repository and return its size. Raises: Gone, Damaged, RepositoryError."""
    ref = ref_of(blob.name)

    def attempt() -> int:
        try:
            chunks = read.chunks(storage.holder(ref).read(ref))
        except BlobMissing:
            raise Gone("its bytes are missing") from None
        with closing(chunks):
            repository.put(blob.name, verified(readable(chunks), blob.size_bytes, blob.digest), blob.size_bytes)
        return blob.size_bytes

    return _with_retries(attempt)


def load(repository: Repository, blob: RequiredBlob, storage: ObjectStorage) -> int:
    """Restore a blob from the repository to its backend and return its size.

    Raises: Damaged, RepositoryError, S3Error.
    """
    ref = ref_of(blob.name)

    def attempt() -> int:
        with storage.holder(ref).restore(ref, blob.size_bytes) as writer:
            for chunk in verified(_stored(repository, blob.name), blob.size_bytes, blob.digest):
                writer.write(chunk)
            writer.commit()
        return blob.size_bytes

    return _with_retries(attempt)


def check(repository: Repository, blob: RequiredBlob) -> int:
    """Verify a blob in the repository and return its size. Raises: Damaged, RepositoryError."""

    def attempt() -> int:
        return sum(len(chunk) for chunk in verified(_stored(repository, blob.name), blob.size_bytes, blob.digest))

    return _with_retries(attempt)


def is_there(storage: ObjectStorage, blob: RequiredBlob) -> bool:
    """Return whether the backend has an intact copy of a blob. A damaged copy is deleted. Raises: S3Error."""
    ref = ref_of(blob.name)
    holder = storage.holder(ref)
    try:
        chunks = read.chunks(holder.read(ref))
    except BlobMissing:
        return False
    try:
        for _ in verified(readable(chunks), blob.size_bytes, blob.digest):
            pass
    except Damaged:
        holder.delete(ref)
        return False
    finally:
        chunks.close()
    return True


def _stored(repository: Repository, name: str) -> Iterator[bytes]:
    try:
        yield from repository.get(name)
    except RepositoryError as error:
        if error.may_pass:
            raise
        raise Damaged(str(error)) from error


def readable(chunks: Iterator[bytes]) -> Iterator[bytes]:
    """Yield a blob's chunks, and convert read errors to Damaged.

    A backup reads the blob and writes it to the repository in one call. The conversion lets the caller tell a failed
    read from a failed write.
    """
    try:
        yield from chunks
    except SlowDown, ServiceUnavailable:
        raise
    except (S3Error, OSError) as error:
        raise Damaged(f"its bytes cannot be read: {error}") from error


def verified(chunks: Iterable[bytes], size_bytes: int, digest: str) -> Iterator[bytes]:
    """Yield a blob's chunks, and then raise Damaged if their size or digest is wrong.

    The error reaches the consumer before the iteration ends, so the consumer never commits a bad copy.
    """
    verifier = Verifier(ExpectedContent.from_digest(size_bytes, digest))
    for chunk in chunks:
        verifier.update(chunk)
        yield chunk
    if problems := verifier.problems():
        raise Damaged(problems[0].detail)


def _with_retries[T](attempt: Callable[[], T]) -> T:
    """Call `attempt`, and retry it after transient errors."""
    errors = (RepositoryError, SlowDown, ServiceUnavailable)
    return retry(
        attempt, errors, PAUSES_S, only_if=lambda error: not isinstance(error, RepositoryError) or error.may_pass
    )
