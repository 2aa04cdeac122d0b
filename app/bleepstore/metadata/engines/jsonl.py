"""The `local` metadata engine, for a single process.

It keeps all metadata in memory, and appends every commit to a JSON Lines file (jsonl_files.py).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Final, Self

from bleepstore import runtime
from bleepstore.metadata.engines.group_commit import Commit, FileStore, GroupedKeyspace
from bleepstore.metadata.engines.jsonl_files import CommitFiles
from bleepstore.metadata.engines.memory import MemoryKeyspace
from bleepstore.metadata.kv.keyspace import Batch, Entry
from bleepstore.metadata.threads import in_threads

if TYPE_CHECKING:
    from bleepstore.config import Config

INLINE_MAX_BYTES: Final = 4_096  # small, because all inline data is kept in memory
COMPACT_MIN_BYTES: Final = 64 << 20
COMPACT_GROWTH: Final = 2  # compact when the log files reach this multiple of the compacted file's size
_PAGE: Final = 1_000


class LinesKeyspace(GroupedKeyspace):
    """A key-value store that is kept in memory and persisted to a log of JSON Lines files.

    The log is compacted as it grows, but never while it is smaller than `compact_min_bytes`.
    """

    name = "local"
    value_max_bytes = 1 << 20

    def __init__(
        self, root: str, *, compacts_at_start: bool = True, compact_min_bytes: int = COMPACT_MIN_BYTES
    ) -> None:
        super().__init__(root)
        self._files = CommitFiles(root)
        self._compacts_at_start = compacts_at_start
        self._compact_min_bytes = compact_min_bytes
        self._retry_at_bytes = 0  # the log size at which to retry a failed compaction
        self._rows = _Rows()
        self._is_compacting = False
        self._is_mostly_deleted = False

    def open(self) -> None:
        self._rows = _Rows()
        try:
            for commit in self._files.read():
                self._rows.apply(commit)
            if self._compacts_at_start and self._files.log_bytes > max(
                self._compact_min_bytes, self._files.compacted_bytes
            ):
                first = self._files.newest + 2
                self._files.begin(first)
                self._files.replace(first, self._rows.all())
        except BaseException:
            self._files.close()
            raise
        self.start(self._files.newest)

    def close(self) -> None:
        self.stop()
        self._files.close()

    def get(self, scope: bytes, key: bytes) -> Entry | None:
        return self._rows.get(scope, key)

    def scan(self, scope: bytes, start: bytes, end: bytes, limit: int) -> Sequence[tuple[bytes, Entry]]:
        return self._rows.scan(scope, start, end, limit)

    def write(self, commits: Sequence[Commit]) -> None:
        self._files.append(commits)
        for commit in commits:
            self._rows.apply(commit)
        files = self._files
        due_bytes = max(self._compact_min_bytes, COMPACT_GROWTH * files.compacted_bytes, self._retry_at_bytes)
        if (files.log_bytes > due_bytes or self._is_mostly_deleted) and not self._is_compacting:
            self._begin_compaction()

    def file_bytes(self) -> Mapping[str, int]:
        return {"database": self._files.compacted_bytes, "wal": self._files.log_bytes}

    def release_space(self) -> None:
        """Have the next write start a compaction, if half of the keys have been deleted. Leases are written regularly."""
        is_large = self._files.compacted_bytes + self._files.log_bytes > self._compact_min_bytes
        self._is_mostly_deleted = is_large and self._deletes >= self._rows.count()

    def _begin_compaction(self) -> None:
        self._deletes, self._is_mostly_deleted = 0, False
        first = self._files.newest + 2  # the skipped number is for the compacted file
        try:
            self._files.begin(first)
        except OSError:
            self._retry_at_bytes = 2 * self._files.log_bytes
            return
        self._newest = first
        self._is_compacting = True
        runtime.start_thread(lambda: self._compact(first))

    def _compact(self, first: int) -> None:
        """Write all entries to a compacted file, while new commits are appended to a separate log file.

        The compacted file may pick up some of those new commits. That is harmless: at startup, the log file is replayed
        on top of the compacted file, and applying a commit again gives the same result.
        """
        try:
            self._files.replace(first, self._rows.all())
            self._retry_at_bytes = 0
        except OSError:
            self._retry_at_bytes = 2 * self._files.log_bytes  # the older files are still complete
        finally:
            self._is_compacting = False


class _Rows(MemoryKeyspace):
    def apply(self, commit: Commit) -> None:
        with self._lock:
            self._commits = commit.number
            self._apply(commit.scope, Batch(writes=dict(commit.writes)))

    def count(self) -> int:
        with self._lock:
            return sum(map(len, self._scopes.values()))

    def all(self) -> Iterator[Sequence[Commit]]:
        """Yield all key-value pairs in pages, for compaction.

        Each pair is wrapped in a `Commit` that writes only that key.

        Other threads may write during the iteration.
        """
        with self._lock:
            scopes = list(self._scopes)
        for scope in scopes:
            start = b""
            while page := self.scan(scope, start, b"\xff" * 8, _PAGE):
                yield [Commit(int(entry.token), scope, {key: entry.value}) for key, entry in page]
                start = page[-1][0] + b"\x00"


# The excepted methods need no thread: they only read a few rows from memory, or wait cooperatively for a commit.
@in_threads(except_for={"bucket", "look_up", "publish", "put_part", "remove", "update_version", "upload"})
class LocalStore(FileStore):
    @classmethod
    def from_config(cls, config: Config) -> Self:
        settings = config.metadata.local
        return cls.from_path(settings.root_dir, compacts_at_start=settings.compact_on_startup)

    @classmethod
    def from_path(cls, path: object, *, compacts_at_start: bool = True) -> Self:
        return cls(LinesKeyspace(str(path), compacts_at_start=compacts_at_start), inline_max_bytes=INLINE_MAX_BYTES)
