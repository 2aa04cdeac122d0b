"""Reads the commit log, and keeps the tier's state. The tables are in metadata/sqlite/commit_log.py."""
# ruff: noqa: S608 - the statements are built from constants

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from bleepstore.domain.types import BlobRef
from bleepstore.metadata.sql.mutation import Value, unplanned
from bleepstore.metadata.sqlite.commit_log import LAG_BYTES, LAST_COMMIT, NEXT_POSITION, READ_LIMITS, Fenced, Lagging

if TYPE_CHECKING:
    from bleepstore.metadata.rqlite.store import RqliteStore
    from bleepstore.metadata.sqlite.store import SqliteStore

PAGE_ROWS: Final = 1_000


REFS: Final = "ref IN (SELECT value FROM json_each(:refs))"
_BLOBS: Final = """
SELECT ref, size_bytes, digest, position, dropped IS NOT NULL, is_lost, position <= hwm FROM tier_blobs, tier_state
"""

_READ_LAST: Final = f"SELECT position, committed_ms, sequence, x'' FROM {LAST_COMMIT}"
_LOST_SINCE: Final = """
SELECT 1 FROM tier_blobs INDEXED BY tier_blobs_by_position WHERE position > :position AND is_lost
UNION ALL
SELECT 1 FROM versions LEFT JOIN parts USING (upload_id) CROSS JOIN tier_blobs ON ref = ifnull(versions.blob, parts.blob)
WHERE bucket_id = (SELECT id FROM buckets WHERE name = :bucket) AND key = :key AND sequence > :sequence AND is_lost
LIMIT 1
"""


class State(NamedTuple):
    hwm: int  # the last position that the cold tier has, or 0
    lwm: int  # the position of the last commit
    lag_bytes: int
    lag_max_bytes: int
    timeline: str  # the timeline in which the cold tier has `hwm`
    next_timeline: str  # set while a claim is under way
    is_owner: bool  # whether this database began `timeline`, and is not a rebuilt copy
    fence: str  # why the store must not use the cold tier, or ""
    token: str  # the value of `storage.adopt` that lifts the fence
    approved_token: str  # identifies the state of the cold tier that this store may claim
    shipping_error: str
    compaction_error: str


class Commit(NamedTuple):
    position: int
    committed_ms: int
    sequence: int  # the metadata's last sequence number after this commit
    changes: bytes


class Blob(NamedTuple):
    ref: BlobRef
    size_bytes: int
    digest: str
    position: int
    is_dropped: bool
    is_lost: bool
    is_shipped: bool  # whether the high-water mark has passed it; this can also be true of a lost blob


class Checkpoint(NamedTuple):
    position: int
    name: str
    steady_ms: int


READ_STATE: Final = f"""
SELECT hwm, last.position, {LAG_BYTES}, {", ".join(State._fields[3:])} FROM tier_state, {LAST_COMMIT}
"""


class CommitLog:
    """The tier's tables in an open database. Thread-safe. Every method raises the errors of the metadata engine."""

    is_shared = False  # whether several machines use this log

    def __init__(self, metadata: SqliteStore | RqliteStore) -> None:
        self.metadata = metadata

    @property
    def is_active(self) -> bool:
        """Whether the tables exist. Until they do, only `why_unused` and `awaits_first_read` may be called."""
        return self.metadata.is_tiered

    def why_unused(self) -> str:
        """Return why the log is not shipped to the cold tier in this machine's settings, or "" if it is."""
        return ""

    def state(self) -> State:
        return State(*self.read(READ_STATE)[0])

    def recent_state(self) -> State:
        """Return the state, possibly from a short-lived cache. This is for callers that poll."""
        return self.state()

    def database_bytes(self) -> int:
        return sum(self.metadata.file_bytes().values())

    def limits(self) -> tuple[bool, bool]:
        """Return whether the store is fenced, and whether the lag is at its limit."""
        is_fenced, is_lagging = self.read(READ_LIMITS)[0]
        return is_fenced, is_lagging

    def is_fenced(self) -> bool:
        return bool(self.read("SELECT fence FROM tier_state")[0][0])

    def awaits_first_read(self) -> bool:
        """Return whether the store has no objects, and has never learnt what its cold tier holds."""
        if not self.is_active:
            return False
        state = self.recent_state()
        is_known = state.timeline or state.next_timeline or state.fence or state.approved_token
        return not (is_known or self.read("SELECT 1 FROM versions LIMIT 1"))

    def require_capacity(self) -> None:
        """Check that the store may accept more data. Raises: Fenced, Lagging."""
        is_fenced, is_lagging = self.limits()
        if is_fenced or is_lagging:
            raise Fenced if is_fenced else Lagging

    def update(self, **columns: Value) -> None:
        self.write(f"UPDATE tier_state SET {_assigned(columns)}", **columns)

    def swap(self, before: State, **columns: Value) -> bool:
        """Update the state and trim the log, unless HWM or a timeline has changed since `before` (T1, T8).

        Return whether the update took place.
        """
        unchanged = "(hwm, timeline, next_timeline) = (:was_hwm, :was_timeline, :was_next)"
        trim = f"DELETE FROM tier_log WHERE position < (SELECT :hwm FROM tier_state WHERE {unchanged})"
        result = f"UPDATE tier_state SET {_assigned(columns)} WHERE {unchanged} RETURNING 1"
        columns |= {"was_hwm": before.hwm, "was_timeline": before.timeline, "was_next": before.next_timeline}
        return bool(self.metadata.write(unplanned(trim, result=result), {"hwm": 0, **columns}).rows)

    def last_commit(self) -> Commit:
        """Return the last commit, without its changes."""
        return Commit(*self.read(_READ_LAST)[0])

    def committed_ms(self, position: int) -> int | None:
        rows = self.read("SELECT committed_ms FROM tier_log WHERE position = :position", position=position)
        return int(rows[0][0]) if rows else None

    def commits(self, after: int, changes_max_bytes: int, total_max_bytes: int) -> list[Commit]:
        """Return the commits that follow a position, until they reach a limit or a barrier.

        The result is empty if a barrier comes first, or if another shipper has trimmed the log beyond `after`.
        """
        sizes = self.read(
            "SELECT position, octet_length(changes), total_bytes - (SELECT total_bytes FROM tier_log WHERE position = :after) "
            f"FROM tier_log WHERE position > :after ORDER BY position LIMIT {PAGE_ROWS}",
            after=after,
        )
        last = after
        for position, changes_bytes, total_bytes in sizes:
            if changes_bytes is None or total_bytes is None:
                break
            last = position
            changes_max_bytes -= changes_bytes
            if changes_max_bytes <= 0 or total_bytes >= total_max_bytes:
                break
        rows = self.read(
            f"SELECT {', '.join(Commit._fields)} FROM tier_log WHERE position > :after AND position <= :last "
            "ORDER BY position",
            after=after,
            last=last,
        )
        if len(rows) != last - after:
            return []
        return [Commit._make((*row, each.encode() if isinstance(each, str) else each)) for *row, each in rows]

    def blobs(self, refs: Sequence[BlobRef]) -> list[Blob]:
        return self._blobs(REFS, refs=json.dumps(refs))

    def published(self, after: int, last: int, limit: int = -1) -> list[Blob]:
        """Return the blobs that the commits (after, last] have published, except those that are recorded as lost."""
        where = "position > :after AND position <= :last AND NOT is_lost LIMIT :limit"
        return self._blobs(where, after=after, last=last, limit=limit)

    def all_blobs(self) -> Iterator[list[Blob]]:
        """Yield pages of blobs, in the order of their references."""
        after = ""
        while page := self._blobs(f"ref > :after ORDER BY ref LIMIT {PAGE_ROWS}", after=after):
            yield page
            after = page[-1].ref

    def expired(self, position: int) -> list[Blob]:
        """Return a page of the blobs that are not needed to rebuild `position` or any later one."""
        return self._blobs(
            "dropped <= :position AND NOT EXISTS (SELECT 1 FROM versions WHERE blob = ref) "
            f"AND NOT EXISTS (SELECT 1 FROM parts WHERE blob = ref) LIMIT {PAGE_ROWS}",
            position=position,
        )

    def count_lost(self) -> int:
        return int(self.read("SELECT count(*) FROM tier_blobs WHERE is_lost AND dropped IS NULL")[0][0])

    def has_lost_since(self, commit: Commit, bucket: str | None, key: str | None) -> bool:
        """Return whether a commit after `commit` has added a lost blob, or a version of this key with a lost blob."""
        return bool(self.read(_LOST_SINCE, position=commit.position, sequence=commit.sequence, bucket=bucket, key=key))

    def mark(self, blobs: Sequence[Blob], **columns: Value) -> None:
        if blobs:
            self.write(f"UPDATE tier_blobs SET {_assigned(columns)} WHERE {REFS}", refs=_refs(blobs), **columns)

    def forget(self, blobs: Sequence[Blob]) -> None:
        self.write(f"DELETE FROM tier_blobs WHERE {REFS} AND dropped IS NOT NULL", refs=_refs(blobs))

    def add_strays(self, sizes: dict[BlobRef, int]) -> None:
        """Record unknown blobs of the cold tier as dropped now, so that they expire like those of deleted objects."""
        self.write(
            "INSERT OR IGNORE INTO tier_blobs (ref, size_bytes, digest, position, dropped) "
            f"SELECT key, value, '', 0, {NEXT_POSITION} FROM json_each(:sizes)",
            sizes=json.dumps(sizes),
        )

    def checkpoints(self) -> list[Checkpoint]:
        """Return this database's checkpoints, oldest first."""
        rows = self.read("SELECT position, name, steady_ms FROM tier_checkpoints ORDER BY position")
        return [Checkpoint(*row) for row in rows]

    def add_checkpoint(self, checkpoint: Checkpoint) -> None:
        self.write("REPLACE INTO tier_checkpoints VALUES (:position, :name, :steady_ms)", **checkpoint._asdict())

    def forget_checkpoints(self, before: int) -> None:
        self.write("DELETE FROM tier_checkpoints WHERE position < :before", before=before)

    def _blobs(self, where: str, **named: Value) -> list[Blob]:
        return [Blob(*row) for row in self.read(f"{_BLOBS} WHERE {where}", **named)]

    def read(self, sql: str, **named: Value) -> list[Any]:
        return self.metadata.rows(sql, named)

    def write(self, sql: str, **named: Value) -> None:
        self.metadata.write(unplanned(sql), named)


def _assigned(columns: Iterable[str]) -> str:
    return ", ".join(f"{name} = :{name}" for name in columns)


def _refs(blobs: Iterable[Blob]) -> str:
    return json.dumps([blob.ref for blob in blobs])
