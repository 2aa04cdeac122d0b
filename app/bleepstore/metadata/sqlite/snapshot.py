"""Copies the database file while writers are running, and restores such a copy.

The copy is made page by page in one read transaction, so it is a consistent snapshot. Unchanged pages have the same
offsets in every copy, so a backup can reuse the unchanged chunks of an earlier backup.

While that read transaction is open, SQLite cannot restart its write-ahead log, so every write makes the log longer. If
the log reached its size limit, the server would reject write requests. To prevent this, the copying code pauses the
writers whenever the log grows too fast for the copy to finish in time. It does so by holding the write lock, for at
most LOCK_MAX_S seconds at a time. Writes are delayed, but none is rejected.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from typing import Final

import apsw

from bleepstore.domain.encryption import CRC, FRAME_BYTES, TAG_BYTES
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import BlobRef, Version
from bleepstore.metadata.base import EditNotes
from bleepstore.metadata.features.snapshot import CopiedBlob, MetadataCopy
from bleepstore.metadata.sql import move, scans
from bleepstore.metadata.sql.properties import named_blobs
from bleepstore.metadata.sql.verify import REMEDY, problems
from bleepstore.metadata.sqlite import checksums, commit_log
from bleepstore.metadata.sqlite.connections import has_commit_log, open_reader, retry_while_busy
from bleepstore.metadata.sqlite.failures import record_damage
from bleepstore.metadata.sqlite.log_frames import Log
from bleepstore.metadata.sqlite.log_guard import require_intact
from bleepstore.metadata.sqlite.migrate import migrate
from bleepstore.metadata.sqlite.open_files import OWN_SUFFIXES
from bleepstore.metadata.sqlite.wal_check import open_without_log
from bleepstore.metadata.sqlite.write_lock import FairWriteLock
from bleepstore.util import durable_files, file_modes, safety_copies
from bleepstore.util.sqlite_files import file_size, mark_damaged

STEP_PAGES: Final = 1_024
STEP_INSTRUCTIONS: Final = 1_000_000  # SQLite virtual machine steps: a few milliseconds
CHECK_STEPS: Final = 1_000  # in an integrity check, one step can read a page and all the values that it refers to
TRIES_MAX: Final = 3
LOCK_MAX_S: Final = 0.25
# Writers are slowed down once the log has used this share of the space that it may grow by. The share rises from
# FIRST_SHARE at the start of the copy to LAST_SHARE at its end.
FIRST_SHARE: Final = 0.25
LAST_SHARE: Final = 0.75
CACHE_KIB: Final = 2_048

# The parts of aborted uploads and condemned blobs are left out, because their bytes may already be deleted.
_IN_BACKEND: Final = "{0}.blob >= :first AND {0}.blob < :end AND instr({0}.blob, ':') = :colon"
_ENCRYPTED: Final = f"size_bytes + {TAG_BYTES} * ((size_bytes + {FRAME_BYTES - 1}) / {FRAME_BYTES}), '{CRC}:' ||"
_DIGEST: Final = (
    "iif(instr(etag, '-') AND checksum_type = 'FULL_OBJECT', checksum_algorithm || ':' || checksum_value, etag)"
)
_BLOBS: Final = f"""
SELECT blob, size_bytes, {_DIGEST} FROM versions WHERE {_IN_BACKEND.format("versions")} AND encryption IS NULL
UNION ALL
SELECT blob, {_ENCRYPTED} (encryption ->> '$[4][1]') FROM versions
WHERE {_IN_BACKEND.format("versions")} AND encryption IS NOT NULL
UNION ALL
SELECT parts.blob, parts.size_bytes, parts.etag FROM parts JOIN uploads USING (upload_id)
WHERE {_IN_BACKEND.format("parts")} AND uploads.state IN ('open', 'completed')
    AND NOT EXISTS (SELECT 1 FROM condemned WHERE condemned.blob = parts.blob) AND seal IS NULL
UNION ALL
SELECT parts.blob, {_ENCRYPTED} (seal ->> 1) FROM parts JOIN uploads USING (upload_id)
WHERE {_IN_BACKEND.format("parts")} AND uploads.state IN ('open', 'completed')
    AND NOT EXISTS (SELECT 1 FROM condemned WHERE condemned.blob = parts.blob) AND seal IS NOT NULL
ORDER BY blob
"""  # noqa: S608 - constants
# The pattern matches the references to origins.
_TOTAL: Final = """
SELECT sum(blobs), sum(size_bytes) FROM (
    SELECT count(*) AS blobs, ifnull(sum(size_bytes), 0) AS size_bytes FROM versions WHERE blob NOT GLOB '@*:*'
    UNION ALL
    SELECT count(*), ifnull(sum(size_bytes), 0) FROM parts
)
"""
_NAME: Final = """
SELECT buckets.name || '/' || found.key FROM (
    SELECT bucket_id, key FROM versions WHERE blob = :blob
    UNION ALL
    SELECT uploads.bucket_id, uploads.key FROM parts JOIN uploads USING (upload_id) WHERE parts.blob = :blob
) AS found JOIN buckets ON buckets.id = found.bucket_id LIMIT 1
"""


class Damaged(ServiceUnavailable):
    """A copy has failed its check."""


class SqliteCopy(MetadataCopy):
    engine = "sqlite"

    def __init__(self, path: str, progress: Callable[[float], object]) -> None:
        """Open the database copy at `path`. During long statements, `progress` is called periodically."""
        self._path = path
        self.size_bytes = os.stat(path).st_size
        # The copy is never changed again. Without `immutable`, SQLite would create a log next to it.
        self._connection = open_without_log(path)

        def report_progress() -> bool:
            progress(1.0)
            return False

        self._report_progress = report_progress
        self._connection.set_progress_handler(report_progress, STEP_INSTRUCTIONS)

    def blobs(self, backend: str | None) -> Iterator[CopiedBlob]:
        last = None
        for ref, size_bytes, digest in self._connection.execute(_BLOBS, named_blobs(backend, 0)):
            if ref != last:
                yield CopiedBlob(BlobRef(ref), size_bytes, digest)
            last = ref

    def backends(self) -> Sequence[str]:
        return [row[0] for row in self._connection.execute(move.READ_BACKENDS)]

    def total(self) -> tuple[int, int]:
        blobs, size_bytes = next(iter(self._connection.execute(_TOTAL)))
        return blobs, size_bytes

    def name_of(self, ref: BlobRef) -> str:
        found = self._connection.execute(_NAME, {"blob": ref}).fetchall()
        return str(found[0][0]) if found else "an upload whose bucket is gone"

    def scan_versions(self, after_sequence: int, limit: int) -> Sequence[Version]:
        execute = self._connection.execute
        return scans.versions(lambda sql, named: execute(sql, named).fetchall(), after_sequence, limit, inline=True)

    def pieces(self, piece_bytes: int) -> Iterator[bytes]:
        with open(self._path, "rb") as file:
            while chunk := file.read(piece_bytes):
                yield chunk

    def check(self) -> None:
        """Run SQLite's quick integrity check on the copy. Raises: Damaged."""
        self._connection.set_progress_handler(self._report_progress, CHECK_STEPS)
        found = self._connection.execute("PRAGMA quick_check(1)").get
        self._connection.set_progress_handler(self._report_progress, STEP_INSTRUCTIONS)
        if found != "ok":
            raise _damaged(found)

    def verify(self) -> None:
        """Run the checks that a restore of the copy would run. Raises: Damaged, apsw.Error."""
        if found := problems(lambda sql, named: self._connection.execute(sql, named).fetchall()):
            raise _damaged(found[0])

    def close(self) -> None:
        self._connection.close()
        _remove(self._path)


def _damaged(problem: str) -> Damaged:
    return Damaged(f"The metadata is damaged: {problem}. Run `bleepstore fsck` for details. {REMEDY}")


def copy(
    path: str, to: str, wal_limit_bytes: int, progress: Callable[[float], object], *, keeps_commit_log: bool = False
) -> SqliteCopy:
    """Copy the database at `path` to the new file `to`. `progress` is called with the fraction done, up to 1.

    Raises: ServiceUnavailable.
    """
    for _ in range(TRIES_MAX):
        try:
            if copy_pages(path, to, wal_limit_bytes, progress):
                if not keeps_commit_log:
                    _drop_commit_log(to)
                made = SqliteCopy(to, progress)
                made.check()
                return made
        except (apsw.Error, OSError) as error:
            _remove(to)
            reason = record_damage(path, error)
            raise ServiceUnavailable(f"{path} could not be copied to {to}: {reason}") from error
        except BaseException as error:
            _remove(to)
            if isinstance(error, Damaged):
                mark_damaged(path, error)
            raise
        _remove(to)
    raise ServiceUnavailable(
        f"{path} is written faster than it can be copied to {os.path.dirname(to)}. "
        "Try again under a lighter load, or use --scratch to choose a faster disk."
    )


def copy_pages(path: str, to: str, wal_limit_bytes: int, progress: Callable[[float], object]) -> bool:
    """Copy the database at `path` to `to`, page by page, and return whether the copy was completed.

    Concurrent writes make the write-ahead log grow during the copy. If the log gets too close to `wal_limit_bytes`,
    give up and return False.
    """
    os.close(file_modes.open_file(to, os.O_WRONLY | os.O_EXCL))
    source = open_reader(path, CACHE_KIB)
    target = apsw.Connection(to, flags=apsw.SQLITE_OPEN_READWRITE)
    write_lock = FairWriteLock(path)
    try:
        for pragma in ("locking_mode = EXCLUSIVE", "journal_mode = OFF", "synchronous = OFF"):
            target.execute(f"PRAGMA {pragma}").fetchall()
        if checksums.has_checksums(source):
            _begin_with_checksums(target, int(source.execute("PRAGMA page_size").get))
        log = _Log(path, wal_limit_bytes)
        with closing(Log.open(path)) as opened:
            retry_while_busy(lambda: require_intact(source, opened))
        source.execute("BEGIN")
        retry_while_busy(lambda: source.execute("SELECT sequence FROM plan").fetchall())  # starts the snapshot
        with target.backup("main", source, "main") as backup:
            while not backup.done:
                backup.step(STEP_PAGES)
                if log.is_ahead_of(backup):
                    _catch_up(backup, log, write_lock)
                progress(1 - backup.remaining / max(backup.page_count, 1))  # may write, so never under the write lock
                if log.is_too_long():
                    return False
        return True
    finally:
        source.close(force=True)
        target.close(force=True)
        write_lock.close()


def _drop_commit_log(path: str) -> None:
    with closing(apsw.Connection(path, flags=apsw.SQLITE_OPEN_READWRITE)) as connection:
        if has_commit_log(connection):
            commit_log.drop(connection)
            connection.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_TRUNCATE)


def _begin_with_checksums(target: apsw.Connection, page_size: int) -> None:
    """Enable page checksums in the empty target database, before any pages are copied into it.

    Pages that come from the source's write-ahead log do not have correct checksums yet. SQLite's checksum VFS computes
    them as it writes the copy, but only if the target's first page says that checksums are enabled. SQLite's backup API
    may copy the first page last, so this function writes a temporary first page with that setting.
    """
    target.reserve_bytes(reserve=checksums.RESERVED_BYTES)
    target.execute(f"PRAGMA page_size = {page_size}").fetchall()
    target.execute("CREATE TABLE first (page)")


def _catch_up(backup: apsw.Backup, log: _Log, write_lock: FairWriteLock) -> None:
    """Copy pages while holding the write lock, which pauses the writers and keeps the write-ahead log from growing."""
    write_lock.enter()
    try:
        until_s = time.monotonic() + LOCK_MAX_S
        while not backup.done and log.is_ahead_of(backup) and time.monotonic() < until_s:
            backup.step(STEP_PAGES)
    finally:
        write_lock.leave()


class _Log:
    """Measures how much the write-ahead log has grown since a copy began."""

    def __init__(self, path: str, limit_bytes: int) -> None:
        self._path = f"{path}-wal"
        self._began_bytes = file_size(self._path)
        self._room_bytes = max(limit_bytes - self._began_bytes, 0) * 3 // 4

    def is_ahead_of(self, backup: apsw.Backup) -> bool:
        share = 1 - backup.remaining / max(backup.page_count, 1)
        return self._grown_bytes() > self._room_bytes * (FIRST_SHARE + (LAST_SHARE - FIRST_SHARE) * share)

    def is_too_long(self) -> bool:
        return self._grown_bytes() > self._room_bytes

    def _grown_bytes(self) -> int:
        return file_size(self._path) - self._began_bytes


def restore(
    path: str, chunks: Iterable[bytes], edit_notes: EditNotes, replay: Callable[[str], object] | None = None
) -> None:
    """Restore a snapshot of the database to `path`, atomically and durably. `path` must not exist yet.

    The snapshot's leases are dropped, because the processes that held them are gone.

    The callback `edit_notes` can change the system properties, which are named strings that the store keeps about
    itself, such as its id. It receives the snapshot's properties and returns the ones to store.

    `replay` may change the unfinished file, whose path it gets, before that file is migrated and checked.

    Raises: SchemaMismatch if a newer release made the snapshot; ServiceUnavailable.
    """
    for each in (path, f"{path}-wal", f"{path}-journal"):
        if os.path.lexists(each):
            raise ServiceUnavailable(f"{each} exists already. Move it away, or restore to another directory.")
    unfinished = f"{path}.restoring"
    try:
        file_modes.make_directories(os.path.dirname(path) or ".")
        safety_copies.hold(path)
        # Remove the auxiliary files that an earlier database may have left behind.
        for each in (*_auxiliary_files(path), unfinished, *_auxiliary_files(unfinished)):
            _remove(each)
        with open(file_modes.open_file(unfinished, os.O_WRONLY | os.O_EXCL), "wb") as file:
            file.writelines(chunks)
        if replay is not None:
            replay(unfinished)
        migrate(unfinished)
        _prepare_restored(unfinished, edit_notes)
        durable_files.sync(unfinished)
        os.rename(unfinished, path)
        durable_files.sync_directory(os.path.dirname(path) or ".")
    except (apsw.Error, OSError) as error:
        raise ServiceUnavailable(f"The metadata could not be restored to {path}: {error}") from error
    finally:
        for each in (unfinished, *_auxiliary_files(unfinished)):
            _remove(each)


def _prepare_restored(path: str, edit_notes: EditNotes) -> None:
    checksums.load()
    with closing(apsw.Connection(path, flags=apsw.SQLITE_OPEN_READWRITE)) as connection:
        found = problems(lambda sql, named: connection.execute(sql, named).fetchall())
        if found:
            raise ServiceUnavailable(f"This copy cannot be restored. {found[0].partition(REMEDY)[0].strip()}")
        notes = {str(name): str(body) for name, body in connection.execute("SELECT name, body FROM notes").fetchall()}
        with connection:
            connection.execute("DELETE FROM leases")
            connection.execute("DELETE FROM notes")
            connection.executemany("INSERT INTO notes (name, body) VALUES (?, ?)", edit_notes(notes).items())
        connection.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall()
    if file_size(f"{path}-wal"):
        raise ServiceUnavailable(f"{path}-wal could not be emptied.")


def _auxiliary_files(path: str) -> list[str]:
    """Return the paths of the auxiliary files that exist next to a database while it is in use."""
    ends = ("-wal", "-shm", "-journal", *OWN_SUFFIXES, ".ballast", ".spare", ".damage")
    return [f"{path}{end}" for end in ends]


def _remove(path: str) -> None:
    with suppress(FileNotFoundError):
        os.unlink(path)
