"""Write requests for the SQL engines, and the code that executes a request in an SQLite savepoint."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Protocol

import apsw

from bleepstore.domain import quotas
from bleepstore.domain.errors import InternalError, ServiceUnavailable
from bleepstore.domain.types import Condition, NewVersion, Published, Removal, Removed, Version, VersionChange
from bleepstore.domain.types.objects import ReplicationChange
from bleepstore.metadata.sql import objects, params as values
from bleepstore.metadata.sql.constraint_errors import NOTHING_TO_DO, REPEATED, rejection_in, s3_error
from bleepstore.metadata.sql.generations import counter_of, counter_of_key
from bleepstore.metadata.sql.mutation import LOG_CHANGE, Mutation, Outcome, PlanRow


class SimpleWrites(Protocol):
    """An optional, faster way for an engine to execute *simple writes*, the most common unconditional writes.

    The embedded SQLite engine implements this interface (`SimpleWriter`).

    Each method returns the write's result or its S3 error. If the write is not simple, the method returns None, and the
    engine must fall back to the general SQL statements in the request's `Mutation`.
    """

    def publish(self, new: NewVersion, columns: tuple[Any, ...], op_id: str) -> Published | Exception | None: ...

    def remove(self, removal: Removal, op_id: str) -> Removed | Exception | None: ...

    def set_replication(
        self, bucket_name: str, key: str, version_id: str, change: ReplicationChange
    ) -> Version | None: ...


class Request:
    """A request to change the database atomically.

    It consists of a `Mutation`, which holds the SQL statements, and the parameters for those statements. `size_bytes`
    is the amount of object data that the request stores in the database itself.
    """

    __slots__ = ("_params", "mutation", "op_id", "size_bytes")
    members: Sequence[Request] = ()  # empty unless the request is a Batch

    def __init__(self, mutation: Mutation, named: values.Named | None, op_id: str = "", size_bytes: int = 0) -> None:
        self.mutation = mutation
        self.op_id = op_id
        self.size_bytes = size_bytes
        self._params = named

    @property
    def params(self) -> values.Named:
        if self._params is None:
            self._params = self._named()
        return self._params

    def execute_simple(self, writer: SimpleWrites) -> object | None:
        """Try to execute the request with `writer`, which handles only simple writes.

        Return the write's result, or None if `writer` cannot handle the request. An S3 error is returned, not raised.
        If this method does raise, the caller must not commit the transaction.
        """
        return None

    def counter(self) -> int | None:
        """Return the index of the counter to increment when this request commits, so that cached reads are invalidated.

        Return None if the request affects no cache. The counters are described in generations.py.
        """
        return counter_of(self.mutation, self.params)

    def _named(self) -> values.Named:
        return {}


class Batch(Request):
    """Several write requests, the batch's *members*, that are applied atomically. Batches may be nested.

    A batch produces a single `Outcome`. On success, its `rows` describe the changes, with one `PlanRow` per member.

    If any member would change nothing, or repeats a request that has already committed, the whole batch is rolled back
    and the `Outcome` gives the reason.
    """

    __slots__ = ("members",)

    def __init__(self, members: Sequence[Request]) -> None:
        # The batch takes its mutation and parameters from the first member. After a rollback, the outcome's rows
        # therefore come from that member's `recall` query, even if a later member caused the rollback.
        first = members[0]
        super().__init__(first.mutation, None, first.op_id, sum(member.size_bytes for member in members))
        self.members = [each for member in members for each in member.members or (member,)]

    def counter(self) -> None:
        return None  # the writer uses the generation counters of the members instead

    def _named(self) -> values.Named:
        return self.members[0].params


class PublishRequest(Request):
    """A request to commit a new version of an object.

    Executing the request normally produces an `Outcome`. It produces a `Published` instead if the engine uses its
    faster `SimpleWrites` interface.
    """

    __slots__ = ("_columns", "_condition", "_new")

    def __init__(self, new: NewVersion, condition: Condition | None, op_id: str) -> None:
        content = new.content
        inline = content.inline
        if new.is_replica:
            from bleepstore.metadata.sql import replicas  # imported lazily: most servers receive no replicas

            mutation = replicas.mutation_of(new)
        else:
            mutation = objects.publish_of(new)
        super().__init__(mutation, None, op_id, 0 if inline is None else len(inline))
        self._new = new
        self._condition = condition
        # Compute the columns in the caller's thread, so that the writer holds the write lock only briefly.
        is_simple = condition is None and (content.is_inline or content.blob is not None)
        self._columns = values.columns_of(new) if is_simple else None

    @property
    def is_plain(self) -> bool:
        """Whether this writes inline bytes or one blob, without a condition, guard or lock, and not as a replica."""
        new = self._new
        return self._columns is not None and new.lock is None and new.guard is None and not new.is_replica

    @property
    def is_by_root(self) -> bool:
        return quotas.counted(self._new.writer, self._new.owner_id) is None

    def execute_simple(self, writer: SimpleWrites) -> object | None:
        return None if self._columns is None else writer.publish(self._new, self._columns, self.op_id)

    def counter(self) -> int:
        return counter_of_key(self._new.bucket, self._new.key)

    def _named(self) -> values.Named:
        return values.of_version(self._new, self._condition)


class RemoveRequest(Request):
    """A request to remove an object or a version.

    Executing the request normally produces an `Outcome`. It produces a `Removed` instead if the engine uses its faster
    `SimpleWrites` interface.
    """

    __slots__ = ("_condition", "_removal")

    def __init__(self, removal: Removal, condition: Condition | None, op_id: str) -> None:
        super().__init__(objects.remove_of(removal, condition), None, op_id)
        self._removal = removal
        self._condition = condition

    def execute_simple(self, writer: SimpleWrites) -> object | None:
        is_simple = self._condition is None and self._removal.version_id is None and self._removal.premise is None
        return writer.remove(self._removal, self.op_id) if is_simple else None

    def counter(self) -> int:
        return counter_of_key(self._removal.bucket, self._removal.key)

    def _named(self) -> values.Named:
        return values.of_removal(self._removal, self._condition)


class UpdateRequest(Request):
    """A request to change a version's metadata. It produces an `Outcome`, or a `Version` if it is a simple write."""

    __slots__ = ("_bucket", "_change", "_key", "_version_id")

    def __init__(self, bucket: str, key: str, version_id: str | None, change: VersionChange, op_id: str) -> None:
        mutation = objects.UPDATE_REPLICATION if change.is_bookkeeping else objects.UPDATE_VERSION
        super().__init__(mutation, None, op_id)
        self._bucket = bucket
        self._key = key
        self._version_id = version_id
        self._change = change

    def execute_simple(self, writer: SimpleWrites) -> object | None:
        change = self._change
        is_simple = self.mutation is objects.UPDATE_REPLICATION and change.sequence is None
        if not is_simple or change.replication is None or self._version_id is None:
            return None
        return writer.set_replication(self._bucket, self._key, self._version_id, change.replication)

    def counter(self) -> int:
        return counter_of_key(self._bucket, self._key)

    def _named(self) -> values.Named:
        return values.of_change(self._bucket, self._key, self._version_id, self._change)


def execute(connection: apsw.Connection, request: Request, is_logging: bool, now_ms: int) -> Outcome | Exception:
    """Execute a write request in a savepoint and return its outcome. If it fails, roll it back and return the error.

    Some errors make SQLite roll back the whole transaction, including any other requests in that transaction. To detect
    this, the caller can check `connection.in_transaction`.
    """
    connection.execute("SAVEPOINT request")
    try:
        outcome = _statements(connection, request, is_logging, now_ms)
    except apsw.ConstraintError as error:
        name = rejection_in(str(error))
        _undo(connection)
        if name is None:
            return InternalError(f"The metadata database rejected the change: {error}")
        return _rejected(connection, request, name)
    except Exception as error:
        if connection.in_transaction:
            _undo(connection)
        return _error_for_submitter(error, connection)
    connection.execute("RELEASE request")
    return outcome


def _statements(connection: apsw.Connection, request: Request, is_logging: bool, now_ms: int) -> Outcome:
    if request.members:
        outcomes = [_statements(connection, member, is_logging, now_ms) for member in request.members]
        return Outcome(outcomes[-1].found, [outcome.found or () for outcome in outcomes])
    mutation, named = request.mutation, request.params
    found = None
    if mutation.plan is None:
        for step in mutation.steps:
            connection.execute(step.sql, named)
    else:
        row: Any = connection.execute(mutation.plan, named).get
        for step in mutation.steps:
            if step.index < 0 or row[step.index] is not None:
                connection.execute(step.sql, named)
        found = PlanRow._make(row)
        if is_logging and mutation.kind and mutation.is_logged:
            _log(connection, request, now_ms)
    rows = [] if mutation.result is None else connection.execute(mutation.result, named).fetchall()
    return Outcome(found, rows)


def _log(connection: apsw.Connection, request: Request, now_ms: int) -> None:
    named = request.params
    connection.execute(
        LOG_CHANGE,
        {
            "op_id": request.op_id,
            "kind": request.mutation.kind,
            "bucket": named["bucket"],
            "key": named.get("key", ""),
            "committed_ms": now_ms,
        },
    )


def _rejected(connection: apsw.Connection, request: Request, name: str) -> Outcome | Exception:
    """Return the S3 error or the `Outcome` for a request that violated the CHECK constraint called `name`.

    To abort a request, the SQL deliberately violates a constraint that is named after the reason. Most names map to an
    S3 error. These two produce an `Outcome` instead:

    * REPEATED: an earlier attempt has already committed the request.
    * NOTHING_TO_DO: the request would change nothing.
    """
    if name not in (REPEATED, NOTHING_TO_DO):
        return s3_error(name, request.mutation.kind)
    recall = request.mutation.recall
    try:
        rows = [] if recall is None else connection.execute(recall, request.params).fetchall()
    except Exception as error:
        return _error_for_submitter(error, connection)
    return Outcome(None, rows, name)


def _undo(connection: apsw.Connection) -> None:
    connection.execute("ROLLBACK TO request")
    connection.execute("RELEASE request")


def _error_for_submitter(error: Exception, connection: apsw.Connection) -> Exception:
    """Return the exception to report to the code that submitted a failed write request.

    An SQLite error becomes ServiceUnavailable, unless the disk is full, a page is damaged or the error ended the whole
    transaction. In those cases, and for errors from outside SQLite, the original exception is returned.
    """
    is_fatal = isinstance(error, apsw.FullError | apsw.CorruptError) or not connection.in_transaction
    if is_fatal or not isinstance(error, apsw.Error):
        return error
    return ServiceUnavailable(f"The metadata database failed: {error}")
