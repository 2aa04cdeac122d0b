"""The interface that a key-value engine implements: reads, scans and atomic commits of ordered keys.

Keys are grouped into *scopes*. A commit is atomic within one scope and never spans two. An engine can therefore map a
scope to whatever unit its database changes atomically: a DynamoDB or Cosmos DB partition, a Redis hash slot, the
children of a Firestore document, or a RocksDB key range. layout.py describes which rows share a scope and how changes
across scopes stay safe.

If the database's reply to a commit can be lost, the engine adds a *commit token* to each batch. The token is an
expiring record with a random id, and the batch is applied only if that id is still unused. When no reply arrives, the
engine looks up the token:

* If the token exists, the batch was applied.
* If not, the engine uses up the id by writing a record under it. The batch then fails if it arrives late.
* If the engine cannot establish either outcome, it raises OutcomeUnknown.

A commit can be applied even though the database driver raises an error (invariant I9 in app/DESIGN.md). An engine
therefore handles an error like a lost reply, unless both of these conditions hold:

* The error is on the engine's list of errors that prove that nothing was written.
* Every earlier attempt is also known to have written nothing. The driver's own retries count as attempts.

Only then does the engine report the commit as rejected.
"""

from __future__ import annotations

import json
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from operator import add
from typing import Any

from bleepstore.domain.types import Health

BATCH_MAX = 100  # keys that every engine accepts in one commit: the limit of DynamoDB's TransactWriteItems


class Conflict(Exception):
    """A commit wrote nothing, because a key that it depends on has changed. The caller should read again and retry."""


@dataclass(frozen=True, slots=True)
class Entry:
    """A stored value and its `token`, which works like an ETag: no two writes of a key produce the same token."""

    value: bytes
    token: int | str


@dataclass(slots=True)
class Batch:
    """The checks and writes of one atomic commit.

    The field `checks` holds the commit's preconditions. It maps each key to the version token (`Entry.token`) that the
    key must still have, or to None if the key must not exist. The field `writes` maps each key to its new value, or to
    None to delete the key.

    The field `additions` is empty unless the engine sets `Keyspace.adds`. It maps the key of a *counter* to the amounts
    that the commit adds to it, as the function `added` does. Such a key is neither in `checks` nor in `writes`. An
    addition has no precondition, so commits that add to the same counter do not conflict. Like a write, it gives the
    key a new token.
    """

    checks: dict[bytes, int | str | None] = field(default_factory=dict)
    writes: dict[bytes, bytes | None] = field(default_factory=dict)
    additions: dict[bytes, Sequence[int]] = field(default_factory=dict)

    @property
    def all_keys(self) -> set[bytes]:
        return {*self.checks, *self.writes, *self.additions}


def added(value: bytes | None, amounts: Sequence[int]) -> bytes | None:
    """Return a counter's value after an addition.

    The value is a JSON array of integers, such as `[2048,2,2]`. A counter that consists of zeros is not stored.
    """
    sums = list(amounts) if value is None else list(map(add, json.loads(value), amounts))
    return json.dumps(sums, separators=(",", ":")).encode() if any(sums) else None


class Keyspace(ABC):
    """The operations that a key-value engine implements. Implementations must be thread-safe.

    Every read sees all commits that were acknowledged before the read began.

    An engine describes itself with these attributes:

        shared            true if several processes may use the same data
        value_max_bytes   the maximum size of a value
        is_remote         true if the data is on a database server, as in `MetadataStore`
        reads_many        true if the engine implements `get_many`, which saves round trips
        batch_max         the most keys that one commit may have; at least BATCH_MAX
        adds              true if `commit` applies `Batch.additions`
    """

    name: str
    shared: bool
    value_max_bytes: int
    is_remote = False
    reads_many = False
    batch_max = BATCH_MAX
    adds = False

    def prepare(self) -> None:  # noqa: B027 - most engines have nothing to do
        """Check the database server and create any tables or other shared resources.

        Called once per server start, before `open`.
        """

    def open(self) -> None:  # noqa: B027 - a database server's connections are opened on demand
        """Make the engine ready for use. Called after the fork, once per process."""

    @abstractmethod
    def close(self) -> None:
        """Release what `open` acquired."""

    @abstractmethod
    def get(self, scope: bytes, key: bytes) -> Entry | None: ...

    def get_many(self, scope: bytes, keys: Sequence[bytes]) -> Sequence[Entry | None]:
        """Return the entries of several keys from one consistent snapshot."""
        raise NotImplementedError

    @abstractmethod
    def scan(self, scope: bytes, start: bytes, end: bytes, limit: int) -> Sequence[tuple[bytes, Entry]]:
        """Return at most `limit` entries with start <= key < end, in ascending byte order.

        Object listings depend on this order (invariant I6 in app/DESIGN.md).
        """

    @abstractmethod
    def commit(self, scope: bytes, batch: Batch) -> None:
        """Apply all of the batch's writes if all of its preconditions (`batch.checks`) hold, and none otherwise.

        The preconditions must hold at the moment of the commit, including those on keys that the batch does not write.
        Snapshot isolation alone does not guarantee this.

        The writes are durable on return (invariant I9 in app/DESIGN.md). A batch has at most `batch_max` keys.

        Raises: Conflict; OutcomeUnknown (metadata/base.py); MetadataTooLarge if the database has a size limit.
        """

    def check(self) -> Health:
        """Report whether the database would accept a commit now.

        An implementation must return within a few seconds, even if the database hangs.
        """
        return Health(ok=True)

    def trouble(self) -> str:
        """Return the reason why commits are currently failing, or an empty string. Never blocks."""
        return ""

    def file_bytes(self) -> Mapping[str, int]:
        """Return the sizes of the engine's files in bytes, if it has any. The keys are "database" and "wal"."""
        return {}

    def release_space(self) -> None:  # noqa: B027 - a database server does this itself
        """Return the space of deleted keys to the file system, if there are many. Called every few seconds."""


class Transaction:
    """An optimistic transaction on one scope, a group of keys that the database can change atomically.

    The commit fails if a key was read with `get()` and has changed since. `get()` sees the transaction's own writes.
    """

    def __init__(self, keyspace: Keyspace, scope: bytes) -> None:
        self.scope = scope
        self._keyspace = keyspace
        self._batch = Batch()
        self._read: dict[bytes, bytes | None] = {}
        self._ahead: dict[bytes, Entry | None] = {}
        self._beside: dict[bytes, Transaction] = {}
        self._results: dict[str, Any] = {}

    def read_ahead(self, *keys: bytes) -> None:
        """Prefetch several keys in one round trip. Do nothing if the engine does not support that.

        The prefetched values come from one snapshot. Prefetching alone does not protect against concurrent changes: the
        commit checks a key for conflicts only if the caller also reads that key with `get`.
        """
        if self._keyspace.reads_many:
            self._ahead.update(zip(keys, self._keyspace.get_many(self.scope, keys), strict=True))

    def get(self, key: bytes) -> bytes | None:
        if key in self._batch.writes:
            return self._batch.writes[key]
        if key not in self._read:
            entry = self._ahead[key] if key in self._ahead else self._keyspace.get(self.scope, key)
            self._read[key] = entry.value if entry else None
            self._batch.checks[key] = entry.token if entry else None
            if key in self._batch.additions:
                self._batch.writes[key] = added(self._read[key], self._batch.additions.pop(key))
                return self._batch.writes[key]
        return self._read[key]

    def put(self, key: bytes, value: bytes | None) -> None:
        """Write a row, or delete it if `value` is None."""
        self._batch.writes[key] = value

    def delete(self, key: bytes) -> None:
        self._batch.writes[key] = None

    def add(self, key: bytes, amounts: Sequence[int]) -> None:
        """Add to a counter (see `added`). If the engine can add by itself, the counter is not read.

        A transaction must not also `put` or `delete` the counter.
        """
        batch = self._batch
        if self._keyspace.adds and key not in self._read:
            batch.additions[key] = tuple(map(add, batch.additions[key], amounts)) if key in batch.additions else amounts
        else:
            batch.writes[key] = added(self.get(key), amounts)

    def beside(self, scope: bytes) -> Transaction:
        """Return a transaction that reads another scope on behalf of this one. The commit does not check its reads."""
        if scope not in self._beside:
            self._beside[scope] = Transaction(self._keyspace, scope)
        return self._beside[scope]

    def once[T](self, name: str, read: Callable[[], T]) -> T:
        """Return the result of `read`, which is called only once for all the changes that share this commit."""
        results = self.beside(self.scope)._results
        if name not in results:
            results[name] = read()
        result: T = results[name]
        return result

    def require_own_commit(self) -> None:
        """Declare that the change cannot share a commit. An `Overlay` raises Ungrouped; this class does nothing."""

    def discard_writes(self) -> None:
        """Discard the pending writes, but remember the reads.

        If the caller then makes new writes, their commit still checks every key that this transaction has read.
        """
        self._batch.writes.clear()
        self._batch.additions.clear()

    def scan(self, start: bytes, end: bytes, limit: int) -> Sequence[tuple[bytes, Entry]]:
        """Return up to `limit` committed entries with start <= key < end, without this transaction's pending writes.

        A scan is not checked for conflicts: the commit succeeds even if another transaction has changed the range. To
        detect such changes, choose one guard key that every writer to the range also updates, and read that key with
        `get`. The commit then fails if the range has changed. layout.py has examples.
        """
        return self._keyspace.scan(self.scope, start, end, limit)

    @property
    def reads(self) -> Mapping[bytes, bytes | None]:
        return self._read

    @property
    def fits(self) -> bool:
        """Whether the engine accepts this many keys in one commit."""
        return len(self._batch.all_keys) <= self._keyspace.batch_max

    def still_has(self, key: bytes) -> bool:
        """Return whether a key that this transaction has read is still unchanged."""
        entry = self._keyspace.get(self.scope, key)
        return (entry.token if entry else None) == self._batch.checks[key]

    def confirm(self) -> None:
        """Check that every key read so far is still unchanged. Raises: Conflict.

        A transaction's reads are not a snapshot. If another commit happens between two reads, their results may be
        inconsistent with each other.
        """
        if not all(map(self.still_has, self._batch.checks)):
            raise Conflict

    def commit(self) -> None:
        """Commit the pending writes, if there are any. Raises: Conflict."""
        if self._batch.writes or self._batch.additions:
            self._keyspace.commit(self.scope, self._batch)
