"""Opens one blob of a version, and decides how it is verified. docs/operate/integrity.md has the rules as a table."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Final, NamedTuple

from bleepstore import runtime
from bleepstore.core import bodies
from bleepstore.core.hooks import ColdCopies
from bleepstore.core.integrity import coverage, damage
from bleepstore.core.integrity.block_reader import BlockReader
from bleepstore.core.integrity.expected import expected_of, seal_of
from bleepstore.core.integrity.readers import STEP_BYTES, VerifyingReader, is_intact_at_once, is_quick
from bleepstore.core.store import Store
from bleepstore.domain.blocks import BlockChecksums, BlockHasher, blocks_around
from bleepstore.domain.errors import BlobMissing, DamagedData, InternalError
from bleepstore.domain.types import BlobRef, Body, FileSpan, Part, Version
from bleepstore.storage.base import CHUNK_MAX_BYTES
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.encryption import cipher
else:
    cipher = LazyModule("bleepstore.core.encryption.cipher")  # most servers encrypt nothing

STRIPES_BYTES: Final = 512 << 10  # about what waits to be decrypted when a blob is erasure-coded
WAIT_POLL_S: Final = 0.02

Reader = VerifyingReader | BlockReader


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

    def verify(self, *, is_copy: bool = True) -> None:
        """Read and verify the whole blob. Raises: BlobMissing, DamagedData."""
        size_bytes = expected_of(self._row).size_bytes
        _drain(self._open_verified(0, size_bytes, size_bytes, is_copy))

    def _open(self, start: int, length: int, data_key: bytes | None, is_copy: bool) -> OpenBody:
        store, storage, ref = self._store, self._storage, self._ref
        size_bytes, seal = self._row.size_bytes, seal_of(self._row)
        is_due = (is_copy or store.verified.is_enabled) and coverage.lacks_checksums(store, storage)
        if seal is not None:  # decryption verifies every frame
            if data_key is None:
                raise InternalError
            if is_due and length == size_bytes > CHUNK_MAX_BYTES and self._is_repairable():
                self.verify(is_copy=is_copy)
            reader = cipher.DecryptingReader(data_key, seal, size_bytes, start, length)
            plain = reader.open_at_once(storage, ref)
            threads = storage.threads_for(ref) if plain is None else storage.threads
            if plain is None or (plain is reader and length <= CHUNK_MAX_BYTES):
                plain = threads.offload(reader.open, storage, ref)
            extra_bytes = STRIPES_BYTES if storage.reads_ahead else 0
            return OpenBody(plain, threads, True, self._repair_or_report, reader.next_at_once, extra_bytes)
        if is_due or (is_copy and length == size_bytes):
            if length > STEP_BYTES and self._is_repairable():
                _drain(self._open_verified(start, length, size_bytes, is_copy))
            return self._open_verified(start, length, size_bytes, is_copy)
        body, threads = self._read(start, length, self._read_at_once(start, length))
        next_at_once = getattr(body, "next_at_once", _needs_thread)
        return OpenBody(body, threads, storage.reads_ahead, self._repair_or_report, next_at_once)

    def _read_at_once(self, start: int, length: int) -> Body | None:
        return None if self._storage.verifies_reads else self._storage.read_at_once(self._ref, start, length)

    def _read(self, start: int, length: int, opened: Body | None) -> tuple[Body, runtime.Threads]:
        """Return a range with the threads that read it. `opened` is what `_read_at_once` has returned."""
        storage, ref = self._storage, self._ref
        if opened is not None:
            return opened, storage.threads
        threads = storage.threads_for(ref)
        return threads.offload(storage.read, ref, start, length), threads

    def _open_verified(self, start: int, length: int, size_bytes: int, is_copy: bool) -> OpenBody:
        """Open a range of the stored bytes. A short one is verified before this returns, and a long one as it is read."""
        first, end = blocks_around(start, length, size_bytes)
        body = self._read_at_once(first, end - first)
        try:
            # A download from a service must not be open while the checksums are computed, but a file may be.
            checksums = None if length == size_bytes or isinstance(body, FileSpan) else self._checksums(first, end)
            body, threads = self._read(first, end - first, body)
            file = None if is_copy else self._store.verified.file_of(self._ref, body, first)
            is_short = end - first <= (STEP_BYTES if isinstance(body, FileSpan) else CHUNK_MAX_BYTES)
            if is_short and file is not None and file.is_trusted(first, end):
                return OpenBody(file.span(start, length))
            if length < size_bytes:
                checksums = checksums or self._checksums(first, end)
            elif not is_short:
                checksums = self._checksums_for_whole(size_bytes, threads, is_copy)
            if checksums is not None:
                body = BlockReader(body, checksums, (first, end), (start, start + length), None if is_short else file)
                body = _finished(body, threads) if is_short else body
            elif not is_short:
                body = self._recording_reader(body)
            elif not (is_quick(self._row) and is_intact_at_once(body, self._row)):
                body = _finished(VerifyingReader(body, expected_of(self._row)), threads)
        except BaseException:
            bodies.close(body or b"")
            raise
        if is_short and file is not None:
            file.add(first, end)
        return OpenBody(body, threads, self._storage.reads_ahead, self._repair_or_report)

    def _checksums_for_whole(self, size_bytes: int, threads: runtime.Threads, is_copy: bool) -> BlockChecksums | None:
        """Return the checksums for a long read of the whole blob, or None if that read is to compute them.

        A client keeps what it has received before an error, so a local blob is read twice instead. On a service that
        costs money, and is done only if the blob is known to be damaged.
        """
        store, storage = self._store, self._storage
        if not coverage.lacks_checksums(store, storage):
            return None
        found = store.verified.records.load(store.metadata, self._ref, 0, size_bytes)
        if found is not None or is_copy:
            return found
        is_local = coverage.needs_scrub(store, storage) and threads is storage.threads
        return self._checksums(0, size_bytes) if is_local or damage.is_listed(store.metadata, self._ref) else None

    def _checksums(self, start: int, end: int) -> BlockChecksums:
        """Return the block checksums. A blob that has none gets them from one whole read, which other callers await."""
        ref, records = self._ref, self._store.verified.records
        while ref in records.in_progress:
            runtime.sleep(WAIT_POLL_S)
        found = records.load(self._store.metadata, ref, start, end)
        if found is not None:
            return found
        if ref in records.in_progress:  # another caller has begun during the look-up
            return self._checksums(start, end)
        records.in_progress.add(ref)
        try:
            body, threads = self._read(0, expected_of(self._row).size_bytes, None)
            _drain(OpenBody(self._recording_reader(body, blocks := BlockHasher()), threads))
            return blocks.checksums()
        finally:
            records.in_progress.discard(ref)

    def _recording_reader(self, body: Body, blocks: BlockHasher | None = None) -> VerifyingReader:
        """Return a reader that verifies the whole blob against its row, and only then records its block checksums."""
        if not coverage.lacks_checksums(self._store, self._storage):
            return VerifyingReader(body, expected_of(self._row))
        hasher = blocks or BlockHasher()
        return VerifyingReader(
            body, expected_of(self._row), lambda: coverage.record(self._store, self._ref, hasher), hasher
        )

    def _is_repairable(self) -> bool:
        """Return whether the cold tier can replace damage. It can do so only until the first byte has been sent."""
        cold = self._store.features.get(ColdCopies)
        return (
            cold is not None
            and coverage.needs_scrub(self._store, self._storage)
            and runtime.offload(cold.is_hot, self._ref)
        )

    def _repair_or_report(self, error: DamagedData) -> bool:
        """Return whether the blob has been repaired."""
        store = self._store
        if (cold := store.features.get(ColdCopies)) and cold.repair(self._ref):
            return True
        damage.report(store.metadata, damage.Finding.of(self._version, self._ref, error.message))
        return False


def _finished(reader: Reader, threads: runtime.Threads) -> Body:
    """Verify a short range, and return it as a span or as bytes. After an error, the caller closes the reader's body."""
    if reader.span is not None:
        _verify_rest(reader, threads)
        return reader.span
    needs_no_thread = isinstance(reader, BlockReader) and reader.is_in_memory
    data = b"".join(reader) if needs_no_thread else threads.offload(b"".join, reader)
    reader.close()
    return data


def _drain(opened: OpenBody) -> None:
    """Verify the rest of a body without keeping its bytes, and close it."""
    try:
        if isinstance(opened.body, Reader):
            _verify_rest(opened.body, opened.threads)
    finally:
        bodies.close(opened.body)


def _verify_rest(reader: Reader, threads: runtime.Threads) -> None:
    while not reader.is_verified:
        if not reader.advance_at_once():
            threads.offload(reader.advance)
