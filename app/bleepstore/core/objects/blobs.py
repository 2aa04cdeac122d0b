"""Opens one blob of a version, and decides how it is verified. docs/operate/integrity.md has the rules as a table."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from typing import TYPE_CHECKING, Final, NamedTuple

from bleepstore import runtime
from bleepstore.core.integrity import damage
from bleepstore.core.integrity.expected import expected_of, seal_of
from bleepstore.core.integrity.readers import STEP_BYTES, VerifyingReader, is_intact_at_once, is_quick, verifying
from bleepstore.core.store import Store
from bleepstore.domain.errors import BlobMissing, DamagedData, InternalError
from bleepstore.domain.types import BlobRef, Body, Part, Version
from bleepstore.storage.base import CHUNK_MAX_BYTES
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.encryption import cipher
else:
    cipher = LazyModule("bleepstore.core.encryption.cipher")  # most servers encrypt nothing

# Each copy of a range verifies a local blob up to this size. Doing so for larger blobs would take quadratic time.
EVERY_COPY_MAX_BYTES: Final = 64 << 20
STRIPES_BYTES: Final = 512 << 10  # about what waits to be decrypted when a blob is erasure-coded
WAIT_POLL_S: Final = 0.02


def _needs_thread() -> None:
    return None


class OpenBody(NamedTuple):
    """A response body that is ready to be read, together with the thread pool in which its blocking reads run.

    If `is_slow` is true, each chunk is prefetched in the background while the previous chunk is being sent.
    The reader calls `on_damage` if the body raises DamagedData. It needs no thread for as long as `next_at_once`
    returns a chunk instead of None. `extra_bytes` is the memory of a reader below the body, with chunks of its own.
    """

    body: Body
    threads: runtime.Threads = runtime.DISK
    is_slow: bool = False
    on_damage: Callable[[DamagedData], object] = lambda _: None
    next_at_once: Callable[[], bytes | None] = _needs_thread
    extra_bytes: int = 0


class StoredBlob:
    """A blob of `version`. Its `row` is that version itself, or one of its parts."""

    __slots__ = ("_ref", "_row", "_storage", "_store", "_version")

    def __init__(self, store: Store, version: Version, ref: BlobRef, row: Version | Part) -> None:
        self._store, self._version, self._ref, self._row = store, version, ref, row
        self._storage = store.storage.holder(ref)

    def open(self, start: int, length: int, data_key: bytes | None, is_copy: bool) -> OpenBody:
        """Open a range, as `read.open_content` describes. Raises: BlobMissing, DamagedData."""
        try:
            return self._open(start, length, data_key, is_copy)
        except BlobMissing:
            if damage.is_still_needed(self._store.metadata, self._version, self._ref, self._row):
                damage.report(self._store.metadata, damage.Finding.of(self._version, self._ref, damage.MISSING))
            raise
        except DamagedData as error:
            if not self._repair_or_report(error):
                raise
        return self._open(start, length, data_key, is_copy)

    def verify(self) -> None:
        """Read and verify the whole blob. Concurrent callers share one successful read. Raises: as `open`."""
        ref, verified = self._ref, self._store.verified
        while ref in verified.in_progress:
            runtime.sleep(WAIT_POLL_S)
            if verified.is_recent(ref):
                return
        verified.in_progress.add(ref)
        verified.forget(ref)
        try:
            offload, expected = self._storage.threads_for(ref).offload, expected_of(self._row)
            with closing(VerifyingReader(offload(self._storage.read, ref, 0, expected.size_bytes), expected)) as reader:
                while not reader.is_verified:
                    offload(reader.advance)
            verified.add(ref)
        finally:
            verified.in_progress.discard(ref)

    def _open(self, start: int, length: int, data_key: bytes | None, is_copy: bool) -> OpenBody:
        storage, ref, size_bytes, seal = self._storage, self._ref, self._row.size_bytes, seal_of(self._row)
        is_whole = length == size_bytes
        is_due = is_whole and (is_copy or self._is_due())
        if is_due and size_bytes > (STEP_BYTES if seal is None else CHUNK_MAX_BYTES) and self._is_hot():
            self.verify()  # the cold copy can take its place only until the first byte is sent
            is_due = False
        if seal is not None:  # decryption verifies every frame
            if data_key is None:
                raise InternalError
            reader = cipher.DecryptingReader(data_key, seal, size_bytes, start, length)
            plain = reader.open_at_once(storage, ref)
            threads = storage.threads_for(ref) if plain is None else storage.threads
            if plain is None or (plain is reader and length <= CHUNK_MAX_BYTES):
                plain = threads.offload(reader.open, storage, ref)
            extra_bytes = STRIPES_BYTES if storage.reads_ahead else 0
            return OpenBody(plain, threads, True, self._repair_or_report, reader.next_at_once, extra_bytes)
        if not is_whole and (self._is_due_for_copied_range() if is_copy else self._may_resume_damage(start + length)):
            self.verify()
        body = None if storage.verifies_reads else storage.read_at_once(ref, start, length)
        threads = storage.threads_for(ref) if body is None else storage.threads
        if is_due:
            if body is not None and is_quick(self._row) and is_intact_at_once(body, self._row):
                self._remember()
            else:
                body = threads.offload(self._verifying, body)
        elif body is None:
            body = threads.offload(storage.read, ref, start, length)
        next_at_once = getattr(body, "next_at_once", _needs_thread)
        return OpenBody(body, threads, storage.reads_ahead, self._repair_or_report, next_at_once)

    def _verifying(self, opened: Body | None) -> Body:
        body = self._storage.read(self._ref, 0, self._row.size_bytes) if opened is None else opened
        return verifying(body, expected_of(self._row), self._remember)

    def _remember(self) -> None:
        self._store.verified.add(self._ref)

    def _is_due(self) -> bool:
        if self._storage.verifies_reads:  # any download may be damaged on its way
            return self._store.verified.is_enabled
        return self._store.needs_scrub(self._storage) and self._store.verified.is_due(self._ref)

    def _is_due_for_copied_range(self) -> bool:
        if self._storage.needs_scrub and self._row.size_bytes <= EVERY_COPY_MAX_BYTES:
            return True
        return self._is_unprotected() and not self._store.verified.is_recent(self._ref)

    def _may_resume_damage(self, end: int) -> bool:
        """Return whether a range may complete a download, resumed or in ranges, of a blob that is known to be damaged."""
        return (
            end == self._row.size_bytes
            and self._store.verified.is_enabled
            and self._is_unprotected()
            and damage.is_listed(self._store.metadata, self._ref)
        )

    def _is_unprotected(self) -> bool:
        return self._store.needs_scrub(self._storage) or self._storage.verifies_reads

    def _is_hot(self) -> bool:
        tiered = self._store.tiered
        return tiered is not None and runtime.offload(tiered.is_hot, self._ref)

    def _repair_or_report(self, error: DamagedData) -> bool:
        """Return whether the blob has been repaired."""
        store = self._store
        store.verified.forget(self._ref)
        if store.tiered is not None and store.tiered.repair(self._ref):
            return True
        damage.report(store.metadata, damage.Finding.of(self._version, self._ref, error.message))
        return False
