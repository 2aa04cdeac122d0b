"""The metadata engine for RocksDB: a database in a local directory, used by a single process.

Keys and values have the following format. A scope is a group of rows that one commit can change atomically, such as the
rows of one bucket.

    <length of the scope, 1 byte> <scope> <key>  ->  <number of the commit, 8 bytes> <value>
    0xff "newest"                                ->  the number of the last commit

The Python binding, rocksdict, holds the GIL during a write, so a write that waited for the disk would block gevent's
event loop. The engine therefore writes without syncing, and then syncs the log with `flush_wal`, which releases the
GIL. Between the two steps, the new data is readable but a power cut would lose it. Reads of the written keys therefore
wait for the sync. See the invariants I8 and I9 in app/DESIGN.md.
"""

from __future__ import annotations

import errno
import logging
import os
import shutil
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from threading import Event
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Self

from rocksdict import AccessType, DBRecoveryMode, Options, Rdict, ReadOptions, WriteBatch, WriteOptions

from bleepstore.domain.errors import SlowDown
from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.metadata.engines.group_commit import Commit, FileStore, GroupedKeyspace
from bleepstore.metadata.engines.rocksdb_log import is_last_commit_torn, keep_logs
from bleepstore.metadata.kv.grouping import GROUPED_METHODS, GroupingStore
from bleepstore.metadata.kv.keyspace import Entry
from bleepstore.metadata.threads import in_threads
from bleepstore.util import file_modes, spare_space

if TYPE_CHECKING:
    from bleepstore.config import Config

INLINE_MAX_BYTES: Final = 131_072
COMPACT_MIN_BYTES: Final = 2 << 20  # in bytes, because even a few keys can hold megabytes of inline objects
TOKEN_BYTES: Final = 8
WAIT_MAX_S: Final = 10.0  # how long a read waits for a sync, or a write for RocksDB's compaction to catch up
STALL_PAUSE_S: Final = 0.001
_NEWEST: Final = b"\xffnewest"  # the first key of every write, by which rocksdb_log.py finds the commits
_TORN: Final = (
    "The last commit in RocksDB's log lacks a page, and was dropped. After a power cut, no client had been told of it. "
    "Otherwise the disk has lost acknowledged writes: check the disk, and compare with a backup"
)

_log = logging.getLogger("bleepstore.metadata")


class _Unsynced(NamedTuple):
    """The keys of a write that is not yet synced to disk. The event `ended` is set when the sync finishes or fails."""

    keys: frozenset[bytes]
    ended: Event


class RocksKeyspace(GroupedKeyspace):
    name = "rocksdb"
    reads_many = True
    batch_max = 512
    value_max_bytes = 1 << 20

    def __init__(self, path: str) -> None:
        super().__init__(path)
        self._path = path
        self._current = os.path.join(path, "CURRENT")  # every database has this file
        self._database: Any = None
        self._unsynced: _Unsynced | None = None
        self._no_stall = WriteOptions()
        self._no_stall.no_slowdown = True

    def open(self) -> None:
        file_modes.make_directories(self._path)
        spare_space.release(self._current)
        try:
            self._database = self._recover()
        except Exception as error:  # rocksdict raises plain exceptions with RocksDB's messages
            if "While lock file" in str(error) and os.strerror(errno.EAGAIN) in str(error):
                raise MetadataUnavailable(
                    f"another process uses the metadata in {self._path}. Stop the server first."
                ) from None
            raise MetadataUnavailable(f"the RocksDB database {self._path} cannot be opened: {error}") from None
        self._unsynced = None
        newest = self._database.get(_NEWEST)
        self.start(0 if newest is None else int.from_bytes(newest, "big"))

    def _recover(self) -> Rdict:
        """Open the database. Of the commits in its log, only an incomplete last one is dropped."""
        options = Options(raw_mode=True)
        options.create_if_missing(True)
        options.set_wal_recovery_mode(DBRecoveryMode.tolerate_corrupted_tail_records())
        try:
            return Rdict(self._path, options=options, access_type=AccessType.read_write())
        except Exception as error:
            if "Corruption" not in str(error) or not is_last_commit_torn(self._path, _NEWEST):
                raise
        # A disk that zeroes a page of an acknowledged commit leaves the same log as a power cut, so keep the evidence.
        _log.warning("rocksdb.commit_dropped", extra={"kept": keep_logs(self._path), "advice": _TORN})
        options.set_wal_recovery_mode(DBRecoveryMode.point_in_time())
        return Rdict(self._path, options=options, access_type=AccessType.read_write())

    def close(self) -> None:
        self.stop()
        if self._database is not None:
            with suppress(Exception):  # the log has every commit, and the next start then needs space to flush it
                self._database.flush()
            self._database.close()
            self._database = None
            spare_space.keep(self._current)

    def settle(self) -> None:
        if os.path.exists(self._current):
            self.open()
            self.close()

    def get(self, scope: bytes, key: bytes) -> Entry | None:
        database_key = _database_key(scope, key)
        try:
            found = self._database.get(database_key)
        except Exception as error:
            raise self._unreadable(error) from None
        if (unsynced := self._unsynced) and database_key in unsynced.keys:
            self._wait_for(unsynced)
        return None if found is None else _entry(found)

    def get_many(self, scope: bytes, keys: Sequence[bytes]) -> Sequence[Entry | None]:
        database_keys = [_database_key(scope, key) for key in keys]
        try:
            found = self._database.get(database_keys)  # RocksDB's MultiGet, which reads from one snapshot
        except Exception as error:
            raise self._unreadable(error) from None
        if (unsynced := self._unsynced) and not unsynced.keys.isdisjoint(database_keys):
            self._wait_for(unsynced)
        return [None if each is None else _entry(each) for each in found]

    def scan(self, scope: bytes, start: bytes, end: bytes, limit: int) -> Sequence[tuple[bytes, Entry]]:
        found: list[tuple[bytes, Entry]] = []
        if limit < 1 or end <= start:
            return found
        first, bound = _database_key(scope, start), _database_key(scope, end)
        options = ReadOptions()
        options.set_iterate_upper_bound(bound)
        prefix_bytes = len(_database_key(scope, b""))
        iterator = self._database.iter(options)
        iterator.seek(first)
        while iterator.valid() and len(found) < limit:
            found.append((iterator.key()[prefix_bytes:], _entry(iterator.value())))
            iterator.next()
        try:
            iterator.status()  # without this check, an error would look like the end of the range
        except Exception as error:
            raise self._unreadable(error) from None
        if (unsynced := self._unsynced) and any(first <= key < bound for key in unsynced.keys):
            self._wait_for(unsynced)
        return found

    def write(self, commits: Sequence[Commit]) -> None:
        changes: dict[bytes, bytes | None] = {_NEWEST: commits[-1].number.to_bytes(TOKEN_BYTES, "big")}
        for number, scope, writes in commits:
            token = number.to_bytes(TOKEN_BYTES, "big")
            for key, value in writes.items():
                changes[_database_key(scope, key)] = None if value is None else token + value
        unsynced = self._unsynced = _Unsynced(frozenset(changes), Event())
        try:
            try:
                self._apply(changes)
            except Exception:
                self._unsynced = None  # a failed write is not visible to readers
                raise
            self._database.flush_wal(sync=True)
            self._unsynced = None
        finally:
            unsynced.ended.set()

    def release_space(self) -> None:
        """Compact the database once about half of its keys have been deleted. RocksDB would wait for more writes."""
        number = self._database.property_int_value
        if self._deletes < max(1, number("rocksdb.estimate-num-keys")):
            return
        tables_bytes, memory_bytes = number("rocksdb.total-sst-files-size"), number("rocksdb.size-all-mem-tables")
        if tables_bytes + memory_bytes < COMPACT_MIN_BYTES:
            return
        # A compaction that runs out of space would make RocksDB refuse all writes.
        if shutil.disk_usage(self._path).free > tables_bytes + 2 * memory_bytes:
            self._deletes = 0
            self._database.compact_range(None, None)

    def _apply(self, changes: Mapping[bytes, bytes | None]) -> None:
        """Write the changes without syncing them to disk.

        If RocksDB is stalling writes, retry for up to WAIT_MAX_S seconds, and then raise SlowDown.
        """
        until_s = time.monotonic() + WAIT_MAX_S
        while True:
            batch = WriteBatch(raw_mode=True)  # a write consumes the batch, so each attempt needs a new one
            for key, value in changes.items():
                if value is None:
                    batch.delete(key)
                else:
                    batch.put(key, value)
            try:
                self._database.write(batch, self._no_stall)
                return
            except Exception as error:
                if "Write stall" not in str(error):
                    raise
            if time.monotonic() > until_s:
                raise SlowDown("The metadata disk cannot keep up with the writes. Please reduce your request rate.")
            time.sleep(STALL_PAUSE_S)

    def _wait_for(self, unsynced: _Unsynced) -> None:
        """Wait until the pending write `unsynced` has been synced to disk.

        Call this after reading a key that the write changed, so that the read never returns data that a power cut could
        lose.

        Raises: MetadataUnavailable.
        """
        unsynced.ended.wait(WAIT_MAX_S)
        if self._unsynced is unsynced:
            raise MetadataUnavailable(f"the RocksDB database {self._path} has not synced its last commit to the disk.")

    def _unreadable(self, error: Exception) -> MetadataUnavailable:
        return MetadataUnavailable(f"the RocksDB database {self._path} cannot be read: {error}")


def _database_key(scope: bytes, key: bytes) -> bytes:
    return bytes((len(scope),)) + scope + key


def _entry(found: bytes) -> Entry:
    return Entry(found[TOKEN_BYTES:], int.from_bytes(found[:TOKEN_BYTES], "big"))


@in_threads(except_for=GROUPED_METHODS)
class RocksStore(GroupingStore, FileStore):
    @classmethod
    def from_config(cls, config: Config) -> Self:
        return cls.from_path(config.metadata.rocksdb.path)

    @classmethod
    def from_path(cls, path: object) -> Self:
        return cls(RocksKeyspace(str(path)), inline_max_bytes=INLINE_MAX_BYTES)

    def settle(self, max_s: float) -> None:
        """Flush the log that the worker has left, so that the next start needs little space."""
        assert isinstance(self._keyspace, RocksKeyspace)
        self._keyspace.settle()
