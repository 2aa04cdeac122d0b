"""The metadata engine on embedded SQLite: one database file, and one writer thread in each process."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any, Final, Self

import apsw

from bleepstore import runtime
from bleepstore.config import Config
from bleepstore.domain.errors import S3Error, ServiceUnavailable
from bleepstore.domain.types import Health, Lookup, Part
from bleepstore.metadata.base import EditNotes
from bleepstore.metadata.sql import properties, scans, verify
from bleepstore.metadata.sql.execution import Request
from bleepstore.metadata.sql.generations import SUFFIX, GenerationCounters
from bleepstore.metadata.sql.mutation import Params, Read, unplanned
from bleepstore.metadata.sql.store import SqlStore
from bleepstore.metadata.sqlite.cache import PointCache
from bleepstore.metadata.sqlite.checkpoint import WalKeeper
from bleepstore.metadata.sqlite.checkpoint_thread import CheckpointThread
from bleepstore.metadata.sqlite.connections import open_writer
from bleepstore.metadata.sqlite.create import UNUSABLE, create_or_migrate, unusable
from bleepstore.metadata.sqlite.final_checkpoint import settle
from bleepstore.metadata.sqlite.housekeeping import SIZES
from bleepstore.metadata.sqlite.migrate import Prepare, end_leases
from bleepstore.metadata.sqlite.observer import WriterObserver
from bleepstore.metadata.sqlite.open_files import OpenFiles
from bleepstore.metadata.sqlite.readers import Reader
from bleepstore.metadata.sqlite.space import DiskSpace, ballast_of
from bleepstore.metadata.sqlite.state import StateRecord
from bleepstore.metadata.sqlite.version_check import check_library, is_safe_for_multiple_writers
from bleepstore.metadata.sqlite.wal_check import record_content
from bleepstore.metadata.sqlite.write_lock import FairWriteLock
from bleepstore.metadata.sqlite.writer import Writer
from bleepstore.util import spare_space
from bleepstore.util.sqlite_files import has_bytes

if TYPE_CHECKING:
    from bleepstore.metadata.sqlite.snapshot import SqliteCopy

INLINE_MAX_BYTES: Final = 131_072  # above this a file is cheaper than a row
POINT_PARTS_MAX: Final = 32  # so many neighbouring rows cost less than the switch to a thread
CHECK_WAIT_MAX_S: Final = 0.9


class SqliteStore(SqlStore):
    name = "sqlite"

    def __init__(
        self,
        path: str,
        *,
        synchronous: str = "full",
        reserve_bytes: int | str = "auto",
        now_ms: Callable[[], int] = runtime.now_ms,
        wait_max_s: float = runtime.QUEUE_WAIT_MAX_S,
        cache_max_bytes: int = 0,
    ) -> None:
        """Configure the engine. No file is opened until `open` is called.

        `reserve_bytes` is the disk space to keep free, as a number or "auto" (space.py). `wait_max_s` is how long a
        write may wait in the queue. `cache_max_bytes` limits the cache of small objects, and 0 disables it. The cache
        is not thread-safe: if it is enabled, only one thread may call `look_up` and `bucket`.
        """
        self.path = path
        self.shared = is_safe_for_multiple_writers(apsw.sqlite_lib_version())
        self.inline_max_bytes = INLINE_MAX_BYTES
        self._synchronous = synchronous
        self._is_synced = synchronous == "full"
        self._reserve_bytes = reserve_bytes
        self._now_ms = now_ms
        self._wait_max_s = wait_max_s
        self._cache_max_bytes = cache_max_bytes
        self.watch: WriterObserver | None = None  # receives the writer's measurements; set it before `open`
        self.prepare: Prepare | None = None  # runs at the end of `migrate`
        self._files: OpenFiles | None = None
        self._generations: GenerationCounters | None = None
        self._reader: Reader | None = None
        self._writer: Writer | None = None
        self._write_lock: FairWriteLock | None = None
        self._background: CheckpointThread | None = None

    @classmethod
    def from_config(cls, config: Config) -> Self:
        """Create the engine.

        Raises: ConfigError if the installed SQLite version is too old. Running several workers requires a newer version
        than running one, because older versions can corrupt a database that several processes write to.
        """
        workers = config.server.workers
        check_library(apsw.sqlite_lib_version(), workers if isinstance(workers, int) else 1)
        sqlite, storage = config.metadata.sqlite, config.storage
        return cls(
            sqlite.path,
            synchronous=sqlite.synchronous,
            reserve_bytes=storage.reserve_bytes,
            cache_max_bytes=storage.cache_max_bytes,
        )

    @classmethod
    def from_path(cls, path: str | os.PathLike[str], *, cache_max_bytes: int = 0) -> Self:
        return cls(os.fspath(path), cache_max_bytes=cache_max_bytes)

    # -- opening and closing -------------------------------------------------------------------------------------

    def migrate(self) -> None:
        """Create the database file, or migrate it to the current schema.

        The caller must hold the exclusive lock that keeps other processes from using the stored data.

        Raises: SchemaMismatch, ServiceUnavailable.
        """
        create_or_migrate(self.path, ballast_of(self.path), self.prepare, is_synced=self._is_synced)
        end_leases(self.path)

    def settle(self, max_s: float) -> None:
        if os.path.exists(self.path):
            spare_space.release(self.path)
            try:
                settle(self.path, max_s, is_synced=self._is_synced)
            except apsw.Error as error:
                raise ServiceUnavailable(f"{self.path}: {error}") from error
            finally:
                self._keep_room()

    def open(self) -> None:
        spare_space.release(self.path, ballast_of(self.path))
        files = _enter(self.path, is_synced=self._is_synced)
        try:
            self._open(files)
            files.record_files()
        except BaseException as error:
            files.close()
            if isinstance(error, UNUSABLE):
                raise unusable(self.path, error) from error
            raise
        self._files = files

    def _open(self, files: OpenFiles) -> None:
        space = DiskSpace(self.path, self._reserve_bytes)
        with ExitStack() as undo:
            generations = undo.enter_context(closing(_open_generations(self.path, space)))
            write_lock = undo.enter_context(closing(FairWriteLock(self.path)))
            cache = PointCache(generations.values, self._cache_max_bytes) if self._cache_max_bytes else None
            reader = undo.enter_context(closing(Reader(self.path, cache, generations.values, is_first=files.is_first)))
            writer = self._new_writer(files, space, generations, write_lock, reader)
            writer.start()
            undo.pop_all()
        self._reader, self._writer, self._write_lock, self._generations = reader, writer, write_lock, generations

    def _new_writer(
        self,
        files: OpenFiles,
        space: DiskSpace,
        generations: GenerationCounters,
        write_lock: FairWriteLock,
        reader: Reader,
    ) -> Writer:
        connect = partial(open_writer, self.path, self._synchronous)
        # With an older SQLite, no connection may checkpoint while another one writes, not even in the same process
        # (version_check.py).
        background = self._background = CheckpointThread(connect, reader.guard) if self.shared else None
        keeper = WalKeeper(
            self.path,
            space.bounds,
            reader.guard,
            reader.scans.interrupt,
            background=background,
            record_content=partial(record_content, files.state),
        )
        return Writer(
            connect,
            write_lock,
            space,
            keeper,
            generations,
            self._now_ms,
            self._wait_max_s,
            self.watch,
            files=files,
            is_lazy=not self._is_synced,
        )

    def close(self) -> None:
        files, self._files = self._files, None
        if files is not None:
            files.leave()
        if self._writer is not None:
            self._writer.stop()
        for each in (self._reader, self._write_lock, self._generations, files):
            if each is not None:
                each.close()
        self._reader = self._writer = self._write_lock = self._generations = None
        if files is not None:
            self._keep_room()

    def _keep_room(self) -> None:
        if not has_bytes(ballast_of(self.path)):
            spare_space.keep(self.path)

    @contextmanager
    def standing_aside(self) -> Iterator[None]:
        with ExitStack() as gates:
            for each in (self._write_lock, self._background):
                if each is not None:
                    gates.enter_context(each.gate)
            yield

    def check(self) -> Health:
        """Report whether writes currently work, by sending the writer a test request that changes no stored data."""
        writer = self._opened_writer
        # After a failure, only a write that changes a page shows whether the problem is over.
        mutation = _PROBE if writer.health().ok else _TOUCH
        return writer.probe(Request(mutation, {}), CHECK_WAIT_MAX_S)

    def trouble(self) -> str:
        health = None if self._writer is None else self._writer.health()
        return "" if health is None or health.ok else health.detail

    def queue_depth(self) -> int:
        """Return the approximate number of writes queued for this process's writer."""
        return 0 if self._writer is None else self._writer.depth()

    # -- access to the writer and the readers --------------------------------------------------------------------

    @property
    def _opened_writer(self) -> Writer:
        if self._writer is None:
            raise ServiceUnavailable("The metadata engine is not open.")
        return self._writer

    @property
    def _opened(self) -> Reader:
        if self._reader is None:
            raise ServiceUnavailable("The metadata engine is not open.")
        return self._reader

    @property
    def is_tiered(self) -> bool:
        return self._opened_writer.connection.recorder is not None

    def rows(self, sql: str, named: Params) -> list[Any]:
        """Run a query in the calling thread."""
        return self._opened.rows(sql, named)

    def submit(self, request: Request) -> Any:
        return self._opened_writer.submit(request)

    def submit_all(self, requests: Sequence[Request]) -> Sequence[Any]:
        outcomes = [ticket.error or ticket.result for ticket in self._opened_writer.submit_all(requests)]
        for outcome in outcomes:
            if isinstance(outcome, BaseException) and not isinstance(outcome, S3Error):
                raise outcome
        return outcomes

    def look_up_many(self, bucket: str, keys: Sequence[str], *, inline: bool = False) -> Sequence[Lookup]:
        return self._opened.look_up_many(bucket, keys, inline)

    def look_up_at_once(self, bucket: str, key: str, *, inline: bool) -> Lookup | None:
        return None if self._reader is None else self._reader.look_up_at_once(bucket, key, inline)

    def known(self, bucket: str, key: str, *, inline: bool) -> Lookup | None:
        return None if self._reader is None else self._reader.known(bucket, key, inline)

    def parts(self, upload_id: str, first: int, last: int, limit: int) -> Sequence[Part]:
        if min(limit, last - first + 1) > POINT_PARTS_MAX:
            return super().parts(upload_id, first, last, limit)
        return scans.parts(self.rows, upload_id, first, last, limit)

    def progress(self) -> int:
        found = int(self._read(properties.READ_PROGRESS, {})[0][0])
        if not self._is_synced:
            self.write(properties.SYNC, {})  # callers record the counter elsewhere, so it must survive a power cut
        return found

    # -- the files -----------------------------------------------------------------------------------------------

    def verify(self) -> Sequence[str]:
        return self._opened.verify(self._sparing_writers(verify.all_problems))

    def recheck(self) -> Sequence[str]:
        files = self._files
        if files is None or not files.state.read(StateRecord.CHECK):
            return ()
        found = self._opened.check(self._sparing_writers(verify.recheck))
        if not found:
            files.state.write(StateRecord.CHECK, None)
        return found

    def _sparing_writers(self, check: Callable[[Read], list[str]]) -> Callable[[Read], list[str]]:
        from bleepstore.metadata.sqlite.long_reads import sparing_writers

        return sparing_writers(check, self.path, self._reserve_bytes)

    def file_bytes(self) -> Mapping[str, int]:
        paths = {"database": self.path, "wal": f"{self.path}-wal"}
        return {name: os.stat(path).st_size if os.path.exists(path) else 0 for name, path in paths.items()}

    def release_space(self) -> bool:
        size_bytes, used_bytes = self.rows(SIZES, {})[0]
        size_bytes = max(size_bytes, self.file_bytes()["database"])  # the file lags behind until a checkpoint
        return self._opened_writer.release_space(size_bytes, used_bytes, Request(_PROBE, {}))

    def copy(self, path: str, progress: Callable[[float], object], *, keeps_commit_log: bool = False) -> SqliteCopy:
        """Write a consistent snapshot of the database to the new file `path`, as `MetadataStore.copy` specifies.

        This works even if the engine is not open. A backup leaves out the commit log of a tiered store, so that it can
        be restored to any backend.
        """
        from bleepstore.metadata.sqlite import snapshot  # only backups need it

        if self._files is None:
            _enter(self.path, is_synced=self._is_synced).close()
        bounds = DiskSpace(self.path, self._reserve_bytes).bounds
        return snapshot.copy(self.path, path, bounds.wal_limit_bytes, progress, keeps_commit_log=keeps_commit_log)

    def restore(self, pieces: Iterable[bytes], edit_notes: EditNotes = dict) -> None:
        from bleepstore.metadata.sqlite import snapshot

        snapshot.restore(self.path, pieces, edit_notes)


def _enter(path: str, *, is_synced: bool) -> OpenFiles:
    """Lock the database's `.state` file, to show other processes that this one is using the database.

    Call this before opening the database. Raises: ServiceUnavailable.
    """
    try:
        files = OpenFiles(path)
    except OSError as error:
        raise ServiceUnavailable(f"{path}.state cannot be opened: {error}") from error
    try:
        files.enter(is_synced=is_synced)
    except BaseException as error:
        files.close()
        if isinstance(error, UNUSABLE):
            raise unusable(path, error) from error
        raise
    return files


def _open_generations(path: str, space: DiskSpace) -> GenerationCounters:
    """Open the shared file of generation counters, which processes use to check that cached reads are still valid.

    If the file cannot be created because the disk is full, delete the ballast (a file that reserves disk space) and try
    again. The engine can then still open, so that clients can delete objects.

    Raises: ServiceUnavailable.
    """
    try:
        try:
            return GenerationCounters(path)
        except OSError:
            if not space.drop_ballast():
                raise
            return GenerationCounters(path)
    except OSError as error:
        raise ServiceUnavailable(f"{path}{SUFFIX} cannot be created: {error}") from error


_PROBE: Final = unplanned()
_TOUCH: Final = unplanned("UPDATE plan SET refusal = NULL")
