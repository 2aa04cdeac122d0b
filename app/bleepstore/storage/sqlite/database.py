"""The database file of `storage.backend: sqlite`: its tables, its connections and its write lock.

The main tables are:

* `blobs` has one row per blob. Its column `owner` names the process that is still writing the blob, and `deleted_ms`
  is the time at which the blob was deleted.
* `chunks` holds each blob's data in rows of CHUNK_BYTES, of which the last may be shorter. A row's id combines the blob
  id and the chunk number.
* `identity` has one row, which names the store that owns the blobs (the ownership marker). Older releases ignore it.

Blobs and metadata are in separate database files. If they shared a write-ahead log, the commit of a small object's
metadata would have to wait for the pages of a large blob.
"""

from __future__ import annotations

import fcntl
import os
import threading
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from typing import Any, Final
from urllib.parse import quote

import apsw

from bleepstore.domain.errors import DamagedData, ServiceUnavailable, SlowDown
from bleepstore.storage.base import PlaceGone
from bleepstore.storage.local.files import as_s3_errors as file_errors_as_s3, exists
from bleepstore.storage.sqlite.open_files import OpenFiles
from bleepstore.storage.sqlite.wal_check import WalGuard
from bleepstore.util import file_modes, spare_space, sqlite_files

CHUNK_BYTES: Final = 1 << 20
CHUNKS_MAX: Final = 1 << 22  # per blob: 4 TiB
PAGE_SIZE_BYTES: Final = 16_384
PAGES_PER_CHUNK: Final = CHUNK_BYTES // PAGE_SIZE_BYTES + 1
CACHE_KIB: Final = 1_024
IDLE_READERS_MAX: Final = 8
BUSY_WAIT_MS: Final = 5_000  # locks are held only briefly, but recovering the write-ahead log takes longer
CHECKPOINT_PAGES: Final = 1_024
SCHEMA_VERSION: Final = 1
APPLICATION_ID: Final = 0x42_4C_42_53  # "BLBS"
_GONE: Final = "The storage's database file is gone, or was replaced while it was in use. Is its disk mounted?"
_WITHOUT_LOG: Final = (
    "The storage database's -wal or -shm file was deleted or replaced while the server was running. Writes fail until "
    "the server is restarted."
)

_SCHEMA = (
    """CREATE TABLE IF NOT EXISTS blobs (
        id INTEGER PRIMARY KEY AUTOINCREMENT,
        ref TEXT NOT NULL UNIQUE,
        size_bytes INTEGER NOT NULL,
        modified_ms INTEGER NOT NULL,
        owner TEXT,
        deleted_ms INTEGER
    )""",
    "CREATE INDEX IF NOT EXISTS blobs_unfinished ON blobs (owner) WHERE owner IS NOT NULL",
    "CREATE INDEX IF NOT EXISTS blobs_deleted ON blobs (deleted_ms) WHERE deleted_ms IS NOT NULL",
    "CREATE TABLE IF NOT EXISTS chunks (id INTEGER PRIMARY KEY, data BLOB NOT NULL)",
    "CREATE TABLE IF NOT EXISTS probe (id INTEGER PRIMARY KEY, modified_ms INTEGER NOT NULL)",
    f"PRAGMA application_id = {APPLICATION_ID}",
    f"PRAGMA user_version = {SCHEMA_VERSION}",
)


class Database:
    """The storage database. Any thread may read, and a lock serialises writers across threads and processes.

    Methods raise SlowDown, ServiceUnavailable or InternalError.
    """

    def __init__(self, path: str) -> None:
        self.path = os.path.abspath(path)
        self._readers: list[apsw.Connection] = []
        self._writer: apsw.Connection | None = None
        self._mutex = threading.Lock()
        self._lock_fd = -1
        self._log = WalGuard(self.path)
        self._log_pages = 0  # pages in the log after the last commit
        self._files: OpenFiles | None = None  # set while the database is open
        self.had_marker = False  # once an ownership marker was seen, a missing file is never recreated

    @property
    def is_open(self) -> bool:
        return self._writer is not None

    def open(self) -> None:
        """Open the file, creating it if it is missing.

        Raises: ServiceUnavailable if it is not a usable storage database.
        """
        with self._mutex, as_s3_errors(self.path):
            if self._writer is not None:
                return
            if self.had_marker and not exists(self.path):
                raise PlaceGone(_GONE)
            spare_space.release(self.path)
            self._create_file()
            lock_fd = file_modes.open_file(f"{self.path}.turn", os.O_RDWR)
            try:
                fcntl.flock(lock_fd, fcntl.LOCK_EX)
                self._log.begin()
                writer = self._connect_writer()
                files = OpenFiles(self.path)
                self.had_marker = _has_table(writer, "identity")
                fcntl.flock(lock_fd, fcntl.LOCK_UN)
            except BaseException:
                os.close(lock_fd)
                raise
            self._writer, self._lock_fd, self._files = writer, lock_fd, files

    def close(self) -> None:
        with self._mutex:
            writer = self._writer
            if writer is not None and self._files is not None and not self._files.are_same():
                self._save_log(writer)
                writer.config(
                    apsw.SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1
                )  # otherwise closing would checkpoint, and overwrite other processes' writes
            self._writer = self._files = None
            while self._readers:
                _close(self._readers.pop())
            if writer is not None:
                _close(writer)  # close the writer last, because closing it checkpoints the write-ahead log
                os.close(self._lock_fd)
                spare_space.keep(self.path)

    def settle(self, max_s: float) -> None:
        """Checkpoint the write-ahead log into the database file, and remove the log.

        No other process may have the database open. The checkpoint is interrupted after `max_s`.

        Raises: SlowDown, ServiceUnavailable.
        """
        self.open()
        writer = self._writer
        assert writer is not None, "it was opened"
        timer = threading.Timer(max_s, writer.interrupt)
        timer.daemon = True
        timer.start()
        try:
            with as_s3_errors(self.path):
                writer.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_TRUNCATE)
        except BaseException:
            # `close` would start another checkpoint, which could not be interrupted.
            writer.config(apsw.SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1)
            raise
        finally:
            timer.cancel()
            self.close()

    def has_table(self, name: str) -> bool:
        """Return whether the database file has the table `name`. Return False if the file does not exist.

        If the file has been replaced since `open`, this inspects the new file.

        Raises: ServiceUnavailable, SlowDown.
        """
        with as_s3_errors(self.path):
            if not exists(self.path):
                return False
        with self.reading_current_file() as connection:
            return _has_table(connection, name)

    @contextmanager
    def reading_current_file(self) -> Iterator[apsw.Connection]:
        """Yield a connection that reads whichever database file is currently at the configured path.

        If that file is the one that `open()` opened, this is an ordinary read connection. If the file has been
        replaced, or `open()` has not been called, it is a temporary read-only connection. This method never creates a
        file.
        """
        if self._writer is not None and self.is_current():
            with self.reading() as connection:
                yield connection
            return
        # Without a log, the file is complete by itself. `immutable` then keeps SQLite from creating an empty log.
        is_whole = not os.path.exists(f"{os.path.realpath(self.path)}-wal")
        uri = f"file:{quote(self.path)}?mode=ro{'&immutable=1' if is_whole else ''}"
        with as_s3_errors(self.path):
            self._log.require()
            connection = apsw.Connection(uri, flags=apsw.SQLITE_OPEN_READONLY | apsw.SQLITE_OPEN_URI)
            with closing(connection):
                connection.set_busy_timeout(BUSY_WAIT_MS)
                yield connection

    @contextmanager
    def reading(self) -> Iterator[apsw.Connection]:
        """Yield a connection for a short read. Each statement sees everything that was committed before it.

        If `open` has not been called yet, the connection is a temporary, read-only one from `reading_current_file`.
        """
        writer = self._writer
        if writer is None:
            with self.reading_current_file() as connection:
                yield connection
            return
        with as_s3_errors(self.path):
            try:
                connection = self._readers.pop()
            except IndexError:
                connection = self._connect()
                connection.config(apsw.SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1)
            try:
                yield connection
            finally:
                if self._writer is writer and len(self._readers) < IDLE_READERS_MAX:
                    self._readers.append(connection)
                else:
                    _close(connection)

    @contextmanager
    def writing(self, *, durable: bool, checkpoints: bool = False) -> Iterator[apsw.Connection]:
        """Yield a connection inside a write transaction, and commit the transaction when the `with` block ends.

        If `durable` is False, the commit is not fsynced. It becomes safe from a power cut once a later transaction
        commits with `durable=True`. Commits are never lost out of order: if one is lost, so are all later ones.
        """
        with self._mutex, as_s3_errors(self.path):
            writer = self._writer
            if writer is None:
                raise ServiceUnavailable("The storage is closed.")
            fcntl.flock(self._lock_fd, fcntl.LOCK_EX)
            try:
                self._require_files(writer)
                writer.execute(f"PRAGMA synchronous = {'FULL' if durable else 'NORMAL'}")
                writer.execute("BEGIN IMMEDIATE")
                try:
                    yield writer
                    writer.execute("COMMIT")
                    self._require_files(writer)  # the files may have been replaced meanwhile
                    if checkpoints or self._log_pages >= CHECKPOINT_PAGES:
                        # The commit has succeeded, and the next commit retries the checkpoint.
                        with suppress(apsw.Error, OSError):
                            self._log.checkpoint(writer)
                finally:
                    if writer.in_transaction:
                        # If even this fails, SQLite rolls back when the file is next read.
                        with suppress(apsw.Error):
                            writer.execute("ROLLBACK")
            finally:
                fcntl.flock(self._lock_fd, fcntl.LOCK_UN)

    def is_current(self) -> bool:
        """Return whether the open database file is still at its path.

        If the file has been deleted or replaced, further writes to it would be lost.
        """
        files = self._files
        return files is None or files.has_database()

    def require(self) -> None:
        """Check that none of the open database files has been deleted or replaced.

        Raises: PlaceGone if the main file was deleted or replaced; ServiceUnavailable if only the -wal or -shm file
        was.
        """
        if not self.is_current():
            raise PlaceGone(_GONE)
        if self._files is not None and not self._files.are_same():
            raise ServiceUnavailable(_WITHOUT_LOG)

    def _require_files(self, writer: apsw.Connection) -> None:
        """Check that the database file and its -wal and -shm files have not been deleted or replaced.

        The caller must hold the write lock. The errors are the same as those of `require()`.

        A deleted write-ahead log is still readable through the open connection. Its commits are therefore copied into
        the database file before the error is raised, so that they are not lost.
        """
        try:
            self.require()
        except ServiceUnavailable:
            self._save_log(writer)
            raise

    def _save_log(self, writer: apsw.Connection) -> None:
        """Rescue the commits in a deleted write-ahead log by checkpointing them into the database file.

        This works because the open connection can still read the deleted log. Do nothing if another process has already
        started a new log.
        """
        files = self._files
        if files is not None and files.can_save_log():
            with suppress(apsw.Error):
                writer.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_FULL)

    # -- opening -------------------------------------------------------------------------------------------------

    def _create_file(self) -> None:
        """Create the database file if it is missing, and restrict its permissions.

        SQLite gives the -wal and -shm files the same permissions.
        """
        file_modes.make_directories(os.path.dirname(self.path))
        real = os.path.realpath(self.path)
        with suppress(FileExistsError):
            os.close(file_modes.open_file(real, os.O_RDWR | os.O_EXCL))
            sqlite_files.unmark_damaged(real)
        for path in (real, f"{real}-wal", f"{real}-shm", f"{self.path}.turn"):
            file_modes.restrict(path)

    def _connect_writer(self) -> apsw.Connection:
        connection = self._connect()
        version = connection.execute("PRAGMA user_version").get
        if version not in (0, SCHEMA_VERSION) or connection.execute("PRAGMA application_id").get not in (
            0,
            APPLICATION_ID,
        ):
            connection.close()
            raise ServiceUnavailable(f"{self.path} is not a storage database that this version can read.")
        if version == 0:
            # These only have an effect before the first table exists.
            for pragma in (f"page_size = {PAGE_SIZE_BYTES}", "auto_vacuum = INCREMENTAL", "journal_mode = WAL"):
                connection.execute(f"PRAGMA {pragma}")
            connection.execute("BEGIN IMMEDIATE")
            for statement in _SCHEMA:
                connection.execute(statement)
            connection.execute("COMMIT")
        connection.set_wal_hook(self._on_commit)
        return connection

    def _on_commit(self, connection: apsw.Connection, name: str, pages: int) -> int:
        """Record the size of the write-ahead log, in pages.

        SQLite calls this hook after each commit. Installing the hook disables SQLite's automatic checkpoints.
        """
        self._log_pages = pages
        return apsw.SQLITE_OK

    def _connect(self) -> apsw.Connection:
        # Never create the file here: if it is missing, it has disappeared since `open`.
        connection = apsw.Connection(self.path, flags=apsw.SQLITE_OPEN_READWRITE)
        connection.set_busy_timeout(BUSY_WAIT_MS)
        for pragma in (f"cache_size = -{CACHE_KIB}", "fullfsync = ON", "mmap_size = 0", "trusted_schema = OFF"):
            connection.execute(f"PRAGMA {pragma}")
        return connection


def _close(connection: apsw.Connection) -> None:
    with suppress(apsw.Error):  # the disk may have become unavailable
        connection.close()


@contextmanager
def as_s3_errors(path: str) -> Iterator[None]:
    """Convert SQLite and operating system errors into S3 errors, and mark the database at `path` if it is damaged.

    The messages contain no paths, because clients see them.
    """
    with file_errors_as_s3():
        try:
            yield
        except (apsw.BusyError, apsw.LockedError, apsw.NoMemError) as error:
            raise SlowDown("The storage is busy. Please reduce your request rate.") from error
        except (apsw.CorruptError, apsw.NotADBError) as error:
            sqlite_files.mark_damaged(path, error)
            raise DamagedData(f"The storage {sqlite_files.DAMAGED}.") from error
        except apsw.Error as error:
            if spare_space.is_lacking(error):
                raise SlowDown("The storage is full. Please free space, or try again later.") from error
            raise ServiceUnavailable(f"The storage is not available: {type(error).__name__}.") from error


def rows(connection: apsw.Connection, statement: str, values: Sequence[Any] = ()) -> list[Any]:
    """Run a query and return all its rows at once.

    A partly read cursor would keep its read transaction open, and so tie the connection to an old snapshot.
    """
    return connection.execute(statement, values).fetchall()


def _has_table(connection: apsw.Connection, name: str) -> bool:
    return bool(rows(connection, "SELECT 1 FROM sqlite_master WHERE type = 'table' AND name = ?", (name,)))


def chunk_id(blob_id: int, number: int) -> int:
    return blob_id * CHUNKS_MAX + number
