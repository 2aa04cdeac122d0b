"""Copies a blob to another backend, and verifies its bytes against the metadata while copying. Runs in a thread."""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import closing

from bleepstore.core.integrity import coverage
from bleepstore.core.integrity.expected import ExpectedContent, Problem, Verifier
from bleepstore.core.objects import read
from bleepstore.core.store import Store
from bleepstore.domain.errors import BlobMissing, InternalError
from bleepstore.domain.types import BlobRef
from bleepstore.storage.base import ObjectStorage

SURE_S = 6 * 3_600.0  # much shorter than the time for which condemned blobs stay on record (Limits.condemned_keep_s)


class WrongBytes(Exception):
    """A blob is missing, is unreadable, or does not match the metadata row that describes it.

    This error is not raised when a backend is merely unavailable or busy.
    """

    def __init__(self, problems: Sequence[Problem]) -> None:
        super().__init__(problems)
        self.problems = problems


def copy_blob(store: Store, blob: BlobRef, expected: ExpectedContent, target: ObjectStorage) -> tuple[BlobRef, float]:
    """Copy a blob durably to `target`, verifying it on the way. A failure leaves no copy behind.

    The copy gets block checksums as an upload would.

    Return the copy's reference and the deadline for using the copy, as a `time.monotonic` value. Pass the deadline to
    `MetadataStore.move_blob` as `sure_until_s`.

    After the deadline, `move_blob` rejects a copy that no metadata row refers to yet, because it can no longer tell
    whether garbage collection has deleted that copy.

    Raises: WrongBytes, and any error from the backends.
    """
    blocks = coverage.hasher_for(store, target, expected.size_bytes)
    verifier = Verifier(expected, blocks, checks_both=True)
    with closing(_open(store.storage.holder(blob), blob)) as chunks, target.create(expected.size_bytes) as writer:
        while chunk := _next(chunks, blob):
            verifier.update(chunk)
            writer.write(chunk)
        if problems := verifier.problems():
            raise WrongBytes(problems)
        # Garbage collection leaves a tombstone for each blob that it deletes, and `move_blob` fails if the copy has
        # one. Tombstones expire, but one for this copy cannot expire before this deadline.
        sure_until_s = time.monotonic() + SURE_S
        copy = writer.commit()
    if blocks is not None:
        coverage.record(store, copy, blocks, is_new=True)
    return copy, sure_until_s


def _open(storage: ObjectStorage, blob: BlobRef) -> read.Chunks:
    try:
        return read.chunks(storage.read(blob))
    except BlobMissing:
        raise WrongBytes([Problem("missing", f"blob {blob} is not there")]) from None


def _next(chunks: read.Chunks, blob: BlobRef) -> bytes:
    try:
        return next(chunks, b"")
    except InternalError as error:
        raise WrongBytes([Problem("unreadable", f"blob {blob}: {error}")]) from None
