"""The base class for SQL engines that run as a separate server, such as rqlite.

Each write request becomes a list of statements, which the server runs in one transaction:

 1. Insert a row with the request's operation id into the `operations` table. This fails if the request has already run.
 2. Check the request's preconditions and change the data (see mutation.py).
 3. Append to the change log, if that log has any consumers.
 4. Run the query that produces the request's result (`Mutation.result`).
 5. Save the result in the request's row of `operations`.

A request whose reply was lost can therefore be retried safely. The retry returns the result of the first attempt.
"""

from __future__ import annotations

import json
import secrets
from abc import abstractmethod
from collections.abc import Callable, Iterator, Sequence
from functools import cache
from typing import Any, Final, NamedTuple, TypeVar

from bleepstore import runtime
from bleepstore.domain.errors import ConditionalRequestConflict, NoSuchBucket, S3Error
from bleepstore.domain.types import Bucket, Lookup
from bleepstore.metadata.base import after_commit
from bleepstore.metadata.features.identities import IdentityEdit
from bleepstore.metadata.polled_generation import PolledGeneration
from bleepstore.metadata.sql import rows
from bleepstore.metadata.sql.changes import TRIM
from bleepstore.metadata.sql.constraint_errors import NOTHING_TO_DO, REPEATED, s3_error
from bleepstore.metadata.sql.execution import Batch, Request
from bleepstore.metadata.sql.identities import EditIdentity
from bleepstore.metadata.sql.mutation import COLUMNS, LOG_CHANGE, Mutation, Outcome, Params, PlanRow, Step
from bleepstore.metadata.sql.params import Named
from bleepstore.metadata.sql.rows import BUCKET_COLUMNS, VERSION_COLUMNS, VERSION_WIDTH, newest_of
from bleepstore.metadata.sql.store import SqlStore

CONCURRENT_MAX: Final = 16  # requests that one `submit_all` call runs concurrently
OPERATIONS_KEPT_MS: Final = 24 * 3_600_000  # how long a retried request is recognised
_FORGOTTEN_MAX: Final = 20  # each request deletes up to this many expired operations, and as many change log rows

R = TypeVar("R")

SCHEMA: Final = (
    """
    CREATE TABLE operations (
        number INTEGER PRIMARY KEY AUTOINCREMENT,
        op_id TEXT NOT NULL UNIQUE,
        found TEXT,
        answer TEXT,
        committed_ms INTEGER NOT NULL
    )
    """,
    "CREATE INDEX operations_by_age ON operations (committed_ms)",
    "INSERT INTO notes (name, body) VALUES ('identities', '0')",
)

_MARK: Final = "INSERT INTO operations (op_id, committed_ms) VALUES (:op_id, :committed_ms)"
_PLAN_ROW: Final = f"(SELECT json_array({', '.join(COLUMNS)}) FROM plan)"  # noqa: S608 - constants
_KEEP_FOUND: Final = f"""
UPDATE operations SET found = json_insert(COALESCE(found, '[]'), '$[#]', json({_PLAN_ROW})) WHERE op_id = :op_id
"""  # noqa: S608 - constants
# The result is read with UPDATE ... RETURNING, because rqlite returns rows only for simple statements.
_TELL: Final = "UPDATE operations SET committed_ms = :committed_ms WHERE op_id = :op_id RETURNING found, answer, number"
_FORGET: Final = f"""
DELETE FROM operations WHERE op_id IN (SELECT op_id FROM operations
    WHERE committed_ms < :committed_ms - {OPERATIONS_KEPT_MS} ORDER BY committed_ms LIMIT {_FORGOTTEN_MAX})
"""  # noqa: S608 - constants
_DONE: Final = "SELECT found, answer, number FROM operations WHERE op_id = :op_id"
_LOG: Final = f"{LOG_CHANGE} WHERE EXISTS (SELECT 1 FROM consumers)"  # noqa: S608 - constants
_READ_IDENTITIES: Final = "SELECT body FROM notes WHERE name = 'identities'"
_COUNT_IDENTITIES: Final = Mutation(
    "", None, (Step("UPDATE notes SET body = CAST(body AS INTEGER) + 1 WHERE name = 'identities'"),)
)

_DOCUMENTS: Final = "(SELECT json_group_object(kind, body) FROM bucket_documents WHERE bucket_id = bucket.id)"
_READ_BUCKET: Final = f"SELECT {BUCKET_COLUMNS}, {_DOCUMENTS} FROM buckets AS bucket WHERE bucket.name = :bucket"  # noqa: S608
_NAMED: Final = """
COALESCE((SELECT sequence FROM versions WHERE bucket_id = bucket.id AND key = :key AND version_id = :version_id
          AND NOT is_current),
    (SELECT sequence FROM versions WHERE bucket_id = bucket.id AND key = :key AND version_id = :version_id AND is_current))
"""


def _look_up_sql(sequence: str, *, inline: bool) -> str:
    data = "(SELECT bytes FROM inline_data WHERE inline_data.sequence = version.sequence)" if inline else "NULL"
    return (
        f"SELECT {BUCKET_COLUMNS}, {_DOCUMENTS}, {VERSION_COLUMNS}, {data} FROM buckets AS bucket "  # noqa: S608 - constants
        f"LEFT JOIN versions AS version ON version.sequence = {sequence} WHERE bucket.name = :bucket"
    )


_LOOK_UP: Final = {
    (is_named, inline): _look_up_sql(_NAMED if is_named else newest_of("bucket.id", ":key"), inline=inline)
    for is_named in (False, True)
    for inline in (False, True)
}


class Statement(NamedTuple):
    sql: str
    named: Params


class Refused(Exception):
    """Raised when a write's precondition fails. The transaction is rejected, and nothing changes.

    Each precondition is enforced by a named CHECK constraint (see mutation.py). The attribute `name` is the name of the
    violated constraint.
    """

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.name = name


class Done(Exception):
    """Raised when a write request is a retry, and an earlier attempt with the same operation id has committed."""


Query = Callable[[str, Params], list[Any]]


class RemoteReader:
    """Reads metadata from a remote SQL server. It implements the `Reads` protocol.

    The constructor takes two functions that run SQL: the methods `query` and `read` of a `RemoteSqlStore`.
    """

    def __init__(self, query: Query, read: Query) -> None:
        self.rows = query
        self.scan_rows = self.listed_rows = read

    def scan(self, function: Callable[..., R], *args: Any) -> R:
        return function(self.rows, *args)

    def bucket(self, name: str) -> Bucket:
        found = self.scan_rows(_READ_BUCKET, {"bucket": name})
        if not found:
            raise NoSuchBucket(BucketName=name)
        return _bucket(found[0])

    def look_up(self, bucket: str, key: str, version_id: str | None, inline: bool) -> Lookup:
        named = {"bucket": bucket, "key": key} | ({} if version_id is None else {"version_id": version_id})
        found = self.scan_rows(_LOOK_UP[version_id is not None, inline], named)
        if not found:
            raise NoSuchBucket(BucketName=bucket)
        row = found[0]
        version = row[_BUCKET_WIDTH + 1 : _BUCKET_WIDTH + 1 + VERSION_WIDTH]
        return Lookup(_bucket(row), None if version[0] is None else rows.version(bucket, key, version, row[-1]))


_BUCKET_WIDTH: Final = BUCKET_COLUMNS.count(",") + 1


def _bucket(row: Sequence[Any]) -> Bucket:
    documents = {} if row[_BUCKET_WIDTH] is None else json.loads(row[_BUCKET_WIDTH])
    return rows.bucket(row[:_BUCKET_WIDTH], documents)


class RemoteSqlStore(SqlStore):
    """A metadata store on an SQL server. A subclass implements the methods `query` and `transact`.

    All methods may block, so they run in native threads (metadata/threads.py).

    Each committed write gets a sequence number in the `operations` table. The attribute `newest` is the sequence number
    of this process's latest write. A subclass can use `newest` to detect a replica that does not have that write yet.
    """

    def __init__(self) -> None:
        self.newest = 0
        self._reader = RemoteReader(self.query, self.read)
        self._watched = PolledGeneration(lambda: int(self.query(_READ_IDENTITIES, {})[0][0]))

    @property
    def _opened(self) -> RemoteReader:
        return self._reader

    @abstractmethod
    def query(self, sql: str, named: Params) -> list[Any]:
        """Return the rows of a read-only statement. Raises: MetadataUnavailable."""

    def read(self, sql: str, named: Params) -> list[Any]:
        """Run a read-only statement for an S3 client's request, and return its rows.

        Unlike `query`, this may return stale rows if the operator has configured the engine to allow that.
        """
        return self.query(sql, named)

    @abstractmethod
    def transact(self, statements: Sequence[Statement]) -> Sequence[Any]:
        """Run the statements in one transaction, and return the single row that the last statement produces.

        Raises:

        * Refused if a CHECK constraint rejected the transaction.
        * Done if an earlier attempt at the same request has already committed.
        * MetadataUnavailable if the transaction failed and nothing was changed.
        * OutcomeUnknown if the transaction may or may not have committed.
        """

    def submit(self, request: Request) -> Outcome:
        """Run a write request in one transaction, and return its outcome.

        Raises: MetadataUnavailable, OutcomeUnknown, or the S3 error that corresponds to a failed precondition.
        """
        op_id = request.op_id or secrets.token_hex(16)
        try:
            found, result, number = self.transact(list(self._statements(request, op_id)))
        except Refused as refused:
            if refused.name not in (REPEATED, NOTHING_TO_DO):
                raise s3_error(refused.name) from None
            recall = request.mutation.recall
            with after_commit():
                return Outcome(None, [] if recall is None else self.query(recall, request.params), refused.name)
        except Done:
            with after_commit():
                found, result, number = self.query(_DONE, {"op_id": op_id})[0]
        self.newest = max(self.newest, number)
        plans = [PlanRow._make(row) for row in json.loads(found or "[]")]
        return Outcome(plans[-1] if plans else None, plans if request.members else _result_rows(result))

    def submit_all(self, requests: Sequence[Request]) -> Sequence[Any]:
        def attempt(request: Request) -> Outcome | S3Error:
            try:
                return self.submit(request)
            except S3Error as error:
                return error

        return runtime.gather([lambda request=request: attempt(request) for request in requests], CONCURRENT_MAX)  # type: ignore[misc]

    def change_identities(self, edits: Sequence[IdentityEdit]) -> bool:
        requests = [*(EditIdentity(edit) for edit in edits), Request(_COUNT_IDENTITIES, {})]
        return self._watched.change(lambda: self._is_changed(requests))

    def identities_generation(self) -> int:
        return self._watched.value()

    def _is_changed(self, requests: Sequence[Request]) -> bool:
        try:
            self.submit(Batch(requests))
        except ConditionalRequestConflict:
            return False
        return True

    def _statements(self, request: Request, op_id: str) -> Iterator[Statement]:
        of_operation: Named = {"op_id": op_id, "committed_ms": runtime.now_ms()}
        yield Statement(_FORGET, of_operation)
        yield Statement(TRIM, {"limit": _FORGOTTEN_MAX})
        yield Statement(_MARK, of_operation)
        for member in request.members or (request,):
            mutation, named = member.mutation, member.params
            if mutation.plan is not None:
                yield Statement(mutation.plan, named)
            for step in mutation.steps:
                yield Statement(step.sql, named)
            if mutation.kind:
                logged = {"kind": mutation.kind, "bucket": named["bucket"], "key": named.get("key", "")}
                yield Statement(_LOG, {**of_operation, **logged})
            if mutation.plan is not None:
                yield Statement(_KEEP_FOUND, of_operation)
        if not request.members and request.mutation.result is not None:
            yield from _result_statements(request.mutation.result, {**request.params, "op_id": op_id})
        yield Statement(_TELL, of_operation)


def _result_statements(sql: str, named: Params) -> Iterator[Statement]:
    """Yield the statements that run `sql` and save its output as the result of a write request.

    The result is saved in the request's row of the `operations` table, so that a retry of the request gets the same
    result.
    """
    if sql.lstrip().startswith("SELECT"):
        names = ", ".join(f"c{number}" for number in range(_width(sql)))
        yield Statement(
            f"WITH answer ({names}) AS MATERIALIZED ({sql}) UPDATE operations SET answer = "  # noqa: S608 - constants
            f"(SELECT json_group_array(json_array({names})) FROM answer) WHERE op_id = :op_id",
            named,
        )
    else:  # the statement changes rows and returns a 1 for each
        yield Statement(sql, named)
        yield Statement("UPDATE operations SET answer = changes() WHERE op_id = :op_id", named)


def _result_rows(text: str | int | None) -> list[Any]:
    found = json.loads(str(text or "[]"))
    return [[1]] * found if isinstance(found, int) else found


@cache
def _width(sql: str) -> int:
    """Return the number of columns of a query."""
    import apsw
    import apsw.ext

    from bleepstore.metadata.sql.schema import MIGRATIONS

    connection = apsw.Connection(":memory:")
    for migration in MIGRATIONS:
        for statement in migration:
            connection.execute(statement)
    return len(apsw.ext.query_info(connection, sql).description)
