"""The storage backend that keeps all blobs in one SQLite file, in chunks. It is meant for small sites and tests.

With this backend, all data is in two files: this one and the metadata database.

Each chunk is written in its own short transaction, so that a slow client blocks no other writer. The last transaction
makes the blob visible. Until then, the blob's row names the process that is writing it. Each such process holds a file
lock, so `clean_up` can detect that the process has died and remove its unfinished blobs.

`delete` only marks a blob as deleted, and its chunks are kept for another READERS_MAX_S. This lets downloads in
progress finish. A download fetches the chunks one by one, and cannot keep a transaction open for its whole duration.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any, Final, Self

import apsw

from bleepstore.config import Config
from bleepstore.config.kinds import chosen
from bleepstore.domain.errors import BlobMissing, DamagedData, InternalError
from bleepstore.domain.types import BlobRef, Body, Health
from bleepstore.runtime.transfer_memory import BUDGET
from bleepstore.storage.base import BlobInfo, ObjectStorage
from bleepstore.storage.local import files as local_files
from bleepstore.storage.local.backend import new_reference
from bleepstore.storage.local.temp_dir import ProcessTempDir, remove_dead
from bleepstore.storage.probe import Probe
from bleepstore.storage.sqlite import marker
from bleepstore.storage.sqlite.database import (
    CHUNK_BYTES,
    CHUNKS_MAX,
    PAGES_PER_CHUNK,
    Database,
    as_s3_errors,
    chunk_id,
    rows,
)  # fmt: skip
from bleepstore.storage.sqlite.writer import SqliteWriter
from bleepstore.util import file_modes

GARBAGE_GRACE_S: Final = 60  # after looking up an object, a reader has this long to open the blobs of its later parts
READERS_MAX_S: Final = 900  # how long a download in progress can continue after its blob was deleted
SCAN_PAGE: Final = 1_000
REAPED_CHUNKS_MAX: Final = 64  # chunks deleted in one transaction
REAPED_BLOBS_MAX: Final = 100  # blobs removed in one call of `_reap`
# Older SQLite versions may corrupt a write-ahead log that several processes write to.
SAFE_FOR_MULTIPLE_WRITERS: Final = 3_051_003


class SqliteStorage(ObjectStorage):
    """Stores blobs in one SQLite file.

    Writes are rejected if they would leave less than `reserve_bytes` of free space. If `reserve_bytes` is None, the
    reserve depends on the size of the file system.
    """

    name = "sqlite"
    keeps_mark = True
    needs_scrub = True

    def __init__(
        self,
        path: str,
        *,
        reserve_bytes: int | None = None,
        garbage_grace_s: int = GARBAGE_GRACE_S,
        readers_max_s: float = READERS_MAX_S,
        now_ms: Callable[[], int] = lambda: time.time_ns() // 1_000_000,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self.shared = apsw.SQLITE_VERSION_NUMBER >= SAFE_FOR_MULTIPLE_WRITERS
        self.garbage_grace_s = garbage_grace_s
        self._readers_max_ms = int(readers_max_s * 1_000)
        self._now_ms = now_ms
        self._database = Database(path)
        self._owners = f"{self._database.path}.writers"
        self._own = ProcessTempDir(self._owners)
        self._space = local_files.Space(os.path.dirname(self._database.path), reserve_bytes, monotonic)
        self._probe = Probe(self._try_write, str)

    @classmethod
    def from_config(cls, config: Config) -> Self:
        storage = config.storage
        return cls(
            storage.sqlite.path,
            reserve_bytes=chosen(storage.reserve_bytes, None),
            garbage_grace_s=chosen(storage.garbage_grace_s, GARBAGE_GRACE_S),
        )

    def open(self) -> None:
        self._database.open()

    def close(self) -> None:
        self._own.close()
        self._database.close()

    def settle(self, max_s: float) -> None:
        if self._database.has_table("blobs"):
            self._database.settle(max_s)

    def is_current(self) -> bool:
        return self._database.is_current()

    def check(self) -> Health:
        return self._probe.health()

    def read_mark(self) -> bytes | None:
        return marker.read_mark(self._database)

    def write_mark(self, mark: bytes) -> None:
        marker.write_mark(self._database, mark)

    def create(self, size_hint: int | None = None) -> SqliteWriter:
        self.require_space(size_hint or 0)
        return SqliteWriter(self, new_reference())

    def writer_bytes(self) -> int:
        return CHUNK_BYTES

    def restore(self, ref: BlobRef, size_hint: int | None = None) -> SqliteWriter:
        self.require_space(size_hint or 0)
        for blob_id in self._values("SELECT id FROM blobs WHERE ref = ? AND deleted_ms IS NOT NULL", ref):
            self.remove(blob_id)
        return SqliteWriter(self, ref)

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        with self._database.reading() as connection:
            found = rows(
                connection,
                "SELECT id, size_bytes FROM blobs WHERE ref = ? AND owner IS NULL AND deleted_ms IS NULL",
                (ref,),
            )
        if not found:
            self._database.require()
            raise BlobMissing(f"blob {ref} is missing")
        blob_id, size_bytes = found[0]
        end = size_bytes if length is None else start + length
        if not 0 <= start <= end <= size_bytes:
            raise DamagedData(f"blob {ref} has {size_bytes} bytes, asked for [{start}, {end})")
        if start // CHUNK_BYTES == (end - 1) // CHUNK_BYTES or start == end:
            return self._bytes(blob_id, start, end)
        return self._chunks(blob_id, start, end)

    def delete(self, ref: BlobRef) -> None:
        with self._database.writing(durable=False) as connection:
            connection.execute(
                "UPDATE blobs SET deleted_ms = ? WHERE ref = ? AND owner IS NULL AND deleted_ms IS NULL",
                (self._now_ms(), ref),
            )
        self._reap(1)

    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        self._database.require()
        if not self._database.has_table("blobs"):
            return
        last = 0
        while True:
            with self._database.reading() as connection:
                page = rows(
                    connection,
                    "SELECT id, ref, size_bytes, modified_ms FROM blobs "
                    "WHERE id > ? AND owner IS NULL AND deleted_ms IS NULL ORDER BY id LIMIT ?",
                    (last, SCAN_PAGE),
                )
            for blob_id, ref, size_bytes, modified_ms in page:
                last = blob_id
                if modified_ms < before_ms:
                    yield BlobInfo(BlobRef(ref), size_bytes, modified_ms)
            if len(page) < SCAN_PAGE:
                self._database.require()
                return

    def clean_up(self) -> int:
        owners = self._values("SELECT DISTINCT owner FROM blobs WHERE owner IS NOT NULL")
        with as_s3_errors(self._database.path):
            remove_dead(self._owners)
            dead = [owner for owner in owners if not os.path.isdir(os.path.join(self._owners, owner))]
        unfinished = (row for owner in dead for row in self._values("SELECT id FROM blobs WHERE owner = ?", owner))
        left = [row for row in unfinished if self._abandon(row)]
        for blob_id in left:
            self.remove(blob_id)
        while self._reap(REAPED_BLOBS_MAX):
            pass
        with self._database.writing(durable=False, checkpoints=True):
            pass  # the file shrinks only in a checkpoint, which an idle server would never reach
        return len(left)

    # -- for the writer ------------------------------------------------------------------------------------------

    def require_space(self, size_bytes: int) -> None:
        """Raise SlowDown if writing `size_bytes` would leave less free space than the minimum (`reserve_bytes`)."""
        with as_s3_errors(self._database.path):
            self._space.require(size_bytes)

    def begin(self, ref: BlobRef, chunk: memoryview) -> int:
        """Store the first chunk of a new blob, and return the blob's id.

        Readers cannot see the blob until `finish()`.
        """
        with self._database.writing(durable=False) as connection:
            connection.execute(
                "INSERT INTO blobs (ref, size_bytes, modified_ms, owner) VALUES (?, 0, ?, ?)",
                (ref, self._now_ms(), self._owner()),
            )
            blob_id = connection.last_insert_rowid()
            _insert_chunk(connection, blob_id, 0, chunk)
            return blob_id

    def go_on(self, blob_id: int, number: int, chunk: memoryview) -> None:
        """Store another chunk of an unfinished blob.

        Raises: InternalError if another process has removed the blob because it believed that this process had died.
        """
        with self._database.writing(durable=False) as connection:
            if not rows(connection, "SELECT 1 FROM blobs WHERE id = ? AND owner IS NOT NULL", (blob_id,)):
                raise _abandoned()
            _insert_chunk(connection, blob_id, number, chunk)

    def finish(self, ref: BlobRef, blob_id: int | None, number: int, rest: memoryview, size_bytes: int) -> None:
        """Store a blob's last chunk, make all its chunks durable, and make the blob visible to readers.

        The blob is never visible before it is durable (invariant I2 in DESIGN.md). `blob_id` is None if no chunk has
        been stored yet.

        Raises: InternalError if another process assumed that this process had died, and removed the unfinished blob.
        """
        with self._database.writing(durable=True) as connection:
            now_ms = self._now_ms()
            if blob_id is None:
                connection.execute(
                    "INSERT INTO blobs (ref, size_bytes, modified_ms) VALUES (?, ?, ?)", (ref, size_bytes, now_ms)
                )
                blob_id = connection.last_insert_rowid()
            else:
                connection.execute(
                    "UPDATE blobs SET owner = NULL, size_bytes = ?, modified_ms = ? WHERE id = ? AND owner IS NOT NULL",
                    (size_bytes, now_ms, blob_id),
                )
                if not connection.changes():
                    raise _abandoned()
            if rest:
                _insert_chunk(connection, blob_id, number, rest)

    def remove(self, blob_id: int) -> None:
        """Delete a blob's chunks in batches, and then its row. Safe to repeat."""
        first, end = chunk_id(blob_id, 0), chunk_id(blob_id + 1, 0)
        while True:
            with self._database.writing(durable=False) as connection:
                connection.execute(
                    "DELETE FROM chunks WHERE id IN (SELECT id FROM chunks WHERE id >= ? AND id < ? LIMIT ?)",
                    (first, end, REAPED_CHUNKS_MAX),
                )
                removed = connection.changes()
                rows(connection, f"PRAGMA incremental_vacuum({removed * PAGES_PER_CHUNK})")
                if removed < REAPED_CHUNKS_MAX:
                    connection.execute("DELETE FROM blobs WHERE id = ?", (blob_id,))
                    return

    # -- internals -----------------------------------------------------------------------------------------------

    def _owner(self) -> str:
        """Return the name that identifies this process in the `owner` column of its unfinished blobs.

        Each writing process shows that it is alive by locking its own directory in `<database path>.writers`. The
        result is the name of that directory.
        """
        with suppress(FileExistsError):
            file_modes.make_directory(self._owners)
        path = self._own.path()
        # If the directory has been removed, create a new one. Later blobs then have the new name as their owner.
        return os.path.basename(path if os.path.isdir(path) else self._own.another(path))

    def _abandon(self, blob_id: int) -> bool:
        """Mark an unfinished blob as deleted, so that its writer cannot finish it while its chunks are being removed.

        Returns False if the blob has been finished.
        """
        with self._database.writing(durable=False) as connection:
            connection.execute(
                "UPDATE blobs SET owner = NULL, deleted_ms = ? WHERE id = ? AND owner IS NOT NULL",
                (self._now_ms(), blob_id),
            )
            return bool(connection.changes())

    def _values(self, query: str, *parameters: str | int) -> list[Any]:
        """Return the results of a query that selects one column."""
        with self._database.reading() as connection:
            return [value for (value,) in rows(connection, query, parameters)]

    def _reap(self, limit: int) -> int:
        """Permanently remove up to `limit` blobs that have been marked as deleted for more than READERS_MAX_S seconds.

        Return the number of blobs removed.
        """
        before_ms = self._now_ms() - self._readers_max_ms
        found = self._values("SELECT id FROM blobs WHERE deleted_ms < ? ORDER BY deleted_ms LIMIT ?", before_ms, limit)
        for blob_id in found:
            self.remove(blob_id)
        return len(found)

    def _chunks(self, blob_id: int, start: int, end: int) -> Iterator[bytes]:
        while start < end:
            stop = min(end, start + BUDGET.chunk_bytes(), (start // CHUNK_BYTES + 1) * CHUNK_BYTES)
            yield self._bytes(blob_id, start, stop)
            start = stop

    def _bytes(self, blob_id: int, start: int, end: int) -> bytes:
        """Return a byte range that lies within one chunk of a blob. Raises: InternalError if the chunk is missing."""
        if start == end:
            return b""
        with self._database.reading() as connection:
            try:
                with connection.blob_open(
                    "main", "chunks", "data", chunk_id(blob_id, start // CHUNK_BYTES), False
                ) as blob:
                    blob.seek(start % CHUNK_BYTES)
                    found: bytes = blob.read(end - start)
            except (apsw.SQLError, ValueError) as error:
                raise InternalError("The bytes of a blob are missing.") from error
        if len(found) != end - start:
            raise InternalError("A blob is shorter than its row says.")
        return found

    def _try_write(self) -> None:
        self._space.require(0)
        with self._database.writing(durable=True) as connection:
            connection.execute("INSERT OR REPLACE INTO probe (id, modified_ms) VALUES (1, ?)", (self._now_ms(),))


def _abandoned() -> InternalError:
    return InternalError(
        "The upload was removed, because the server process that wrote it was presumed dead. Please try again."
    )


def _insert_chunk(connection: apsw.Connection, blob_id: int, number: int, chunk: memoryview) -> None:
    if number >= CHUNKS_MAX:
        raise InternalError("A blob has too many chunks.")
    connection.execute("INSERT INTO chunks (id, data) VALUES (?, ?)", (chunk_id(blob_id, number), chunk))
