"""The base class for SQL engines that run as a separate server, such as rqlite.

The usual changes to objects, uploads and buckets are committed in groups (group_commit.py), and look-ups are read in
batches (look_ups.py). Any other write request becomes a list of statements, which the server runs in one transaction:

 1. Insert a row with the request's operation id into the `operations` table. This fails if the request has already run.
 2. Check the request's preconditions and change the data (see mutation.py).
 3. Append to the change log, if that log has any consumers.
 4. Run the query that produces the request's result (`Mutation.result`).
 5. Save the result in the request's row of `operations`. In a tiered cluster, this logs the commit (sqlite/row_log.py).

A request whose reply was lost can therefore be retried safely. The retry returns the result of the first attempt.
"""

from __future__ import annotations

import json
import secrets
from abc import abstractmethod
from collections.abc import Callable, Iterator, Sequence
from functools import cache
from itertools import groupby
from threading import Lock
from typing import Any, Final

from bleepstore import runtime
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import Bucket, Lookup
from bleepstore.metadata.base import after_commit
from bleepstore.metadata.batching import Batcher
from bleepstore.metadata.features.identities import IdentityEdit
from bleepstore.metadata.polled_generation import PolledGeneration
from bleepstore.metadata.sql import operations
from bleepstore.metadata.sql.constraint_errors import NOTHING_TO_DO, REPEATED, s3_error
from bleepstore.metadata.sql.execution import RemoveRequest, Request
from bleepstore.metadata.sql.group_commit import GroupWriter, attempt
from bleepstore.metadata.sql.look_ups import LookUps, Wanted
from bleepstore.metadata.sql.mutation import COLUMNS, LOG_CHANGE, Outcome, Params, unplanned
from bleepstore.metadata.sql.operations import Done, Refused, Statement
from bleepstore.metadata.sql.params import Named
from bleepstore.metadata.sql.schema import MIGRATIONS
from bleepstore.metadata.sql.store import SqlStore
from bleepstore.metadata.threads import THREADS_MAX, WAIT_MAX_S

# These methods of `MetadataStore` wait for a batch or for `submit`, and so need no thread of their own.
BATCHED: Final = (
    "abort_upload", "bucket", "change_identities", "create_bucket", "create_upload", "delete_bucket", "look_up",
    "publish", "put_document", "put_part", "remove", "set_versioning", "update_version",
)  # fmt: skip
_FORGOTTEN_MAX: Final = 20  # each request deletes up to this many expired operations, and as many change log rows


SCHEMA: Final = (*operations.CREATE, "INSERT INTO notes (name, body) VALUES ('identities', '0')")

_PLAN_ROW: Final = f"(SELECT json_array({', '.join(COLUMNS)}) FROM plan)"  # noqa: S608 - constants
_KEEP_FOUND: Final = f"""
UPDATE operations SET found = json_insert(COALESCE(found, '[]'), '$[#]', json({_PLAN_ROW})) WHERE op_id = :op_id
"""  # noqa: S608 - constants
# The result is read with UPDATE ... RETURNING, because rqlite returns rows only for simple statements.
_TELL: Final = "UPDATE operations SET committed_ms = :committed_ms WHERE op_id = :op_id RETURNING found, answer, number"
_DONE: Final = "SELECT found, answer, number FROM operations WHERE op_id = :op_id"
_LOG: Final = f"{LOG_CHANGE} WHERE EXISTS (SELECT 1 FROM consumers)"  # noqa: S608 - constants
_READ_IDENTITIES: Final = "SELECT body FROM notes WHERE name = 'identities'"
_COUNT_IDENTITIES: Final = unplanned("UPDATE notes SET body = CAST(body AS INTEGER) + 1 WHERE name = 'identities'")


class RemoteReader:
    """Reads metadata from a remote SQL server. It implements the `Reads` protocol.

    Its statements run in the methods of a `RemoteSqlStore`.
    """

    def __init__(self, store: RemoteSqlStore, *, cooperates: bool = False) -> None:
        self._query = store.query
        self.rows = store.read_current
        self.scan_rows = self.listed_rows = store.read
        self.batcher: Batcher[Wanted, Lookup] = Batcher(
            "metadata-reader", store.look_up_all, lingers=True, cooperates=cooperates
        )

    def scan[R](self, function: Callable[..., R], *args: Any) -> R:
        return function(self._query, *args)

    def bucket(self, name: str) -> Bucket:
        return self.batcher.call(Wanted(name)).bucket

    def look_up(self, bucket: str, key: str, version_id: str | None, inline: bool) -> Lookup:
        return self.batcher.call(Wanted(bucket, key, version_id, inline))


class RemoteSqlStore(SqlStore):
    """A metadata store on an SQL server. A subclass implements the methods `query` and `transact`.

    All methods other than those in BATCHED may block, so they must run in native threads (metadata/threads.py).

    Each committed write gets a sequence number in the `operations` table. The attribute `newest` is the sequence number
    of this process's latest write. A subclass can use `newest` to detect a replica that does not have that write yet.
    """

    _cooperates = False  # whether `query`, `read` and `transact` wait on the hub if a greenlet calls them

    def __init__(self) -> None:
        self.newest = 0
        self._newest_lock = Lock()
        self._look_ups = LookUps()
        self._reader = RemoteReader(self, cooperates=self._cooperates)
        self._writer = GroupWriter(self, cooperates=self._cooperates)
        self._threads = runtime.Threads(THREADS_MAX, WAIT_MAX_S)  # for BATCHED methods that cannot join a batch
        self._watched = PolledGeneration(lambda: int(self.query(_READ_IDENTITIES, {})[0][0]))

    @property
    def _opened(self) -> RemoteReader:
        return self._reader

    def close(self) -> None:
        self._watched.stop()
        self._writer.stop()
        self._reader.batcher.stop()

    @abstractmethod
    def query(self, sql: str, named: Params) -> list[Any]:
        """Return the rows of a read-only statement. Raises: MetadataUnavailable."""

    def _read(self, sql: str, named: Params) -> list[Any]:
        return self.query(sql, named)  # the sweep and the system properties take no shortcut

    def read_current(self, sql: str, named: Params) -> list[Any]:
        """Run a request's short query. Like `query`, it sees every commit that has a row in `operations`."""
        return self.query(sql, named)

    def read(self, sql: str, named: Params) -> list[Any]:
        """Run a look-up or a listing, and return its rows.

        Unlike `query`, this may return stale rows to a caller that accepts them (features/consistency.py).
        """
        return self.query(sql, named)

    def look_up_all(self, wanted: list[Wanted]) -> Sequence[Lookup | Exception]:
        return self._look_ups.run(self.read, wanted)

    @abstractmethod
    def transact(self, statements: Sequence[Statement]) -> Sequence[Any]:
        """Run the statements in one transaction, and return the rows that the last statement produces.

        Raises:

        * Refused if a CHECK constraint rejected the transaction.
        * Done if an earlier attempt at the same request has already committed.
        * Invalid if the server rejected a statement for another reason.
        * MetadataUnavailable if the transaction failed and nothing was changed.
        * OutcomeUnknown if the transaction may or may not have committed.
        """

    def submit(self, request: Request) -> Outcome:
        """Commit a write request, and return its outcome.

        Raises: SlowDown, MetadataUnavailable, OutcomeUnknown, or the S3 error for a failed precondition.
        """
        if shortage := self._shortage(request):
            raise shortage
        request.op_id = request.op_id or secrets.token_hex(16)
        view = self._writer.view_of(request)
        try:
            if view is None:
                return self._explained(request, self._threads.offload(self.commit_alone, request))
            return self._explained(request, self._writer.commit(request, view))
        finally:
            self._after_write(request)

    def submit_all(self, requests: Sequence[Request]) -> Sequence[Any]:
        results: list[Outcome | S3Error] = []
        for view, same in groupby(requests, self._writer.view_of):
            run = list(same)
            if view is None or self._shortage(run[0]):
                results += [attempt(self.submit, request) for request in run]
                continue
            for request in run:
                request.op_id = request.op_id or secrets.token_hex(16)
            outcomes = self._writer.commit_all(run, view)
            for request in run:
                self._after_write(request)
            results += [attempt(self._explained, *each) for each in zip(run, outcomes, strict=True)]
        return results

    def commit_alone(self, request: Request) -> Outcome:
        """Run a write request in a transaction of its own. If it is rejected, the outcome has only the reason."""
        try:
            ((found, result, number),) = self.transact(list(self._statements(request)))  # the one row of _TELL
        except Refused as refused:
            return Outcome(None, (), refused.name)
        except Done:
            with after_commit():
                found, result, number = self.query(_DONE, {"op_id": request.op_id})[0]
        self.note_commit(number)
        self.note_changes(range(number, number + 1), request.members or (request,))
        plans = operations.plan_rows(found)
        return Outcome(plans[-1] if plans else None, plans if request.members else _result_rows(result))

    def note_commit(self, number: int) -> None:
        with self._newest_lock:
            self.newest = max(self.newest, number)

    def note_changes(self, numbers: range, requests: Sequence[Request]) -> None:
        """Called after a commit of `requests`, with the numbers of all rows that it has added to `operations`."""

    def _shortage(self, request: Request) -> S3Error | None:
        """Return the error for a request that needs room which the server does not have."""
        return None

    def _after_write(self, request: Request) -> None:
        """Called after every write request, whatever its outcome, before the caller learns the outcome."""

    def _explained(self, request: Request, outcome: Outcome | BaseException) -> Outcome:
        """Return an outcome as `SqlWrites` expects it. Raises: the S3 error for a failed precondition."""
        if isinstance(outcome, BaseException):
            raise outcome
        rejection, recall = outcome.rejection, request.mutation.recall
        if rejection is None:
            return outcome
        if rejection not in (REPEATED, NOTHING_TO_DO):
            raise s3_error(rejection, request.mutation.kind)
        if rejection == NOTHING_TO_DO and outcome.found is not None and isinstance(request, RemoveRequest):
            return Outcome(None, [(outcome.found.versioning, None)], rejection)  # what `recall` would return
        with after_commit():
            rows = [] if recall is None else self._threads.offload(self.query, recall, request.params)
        return Outcome(None, rows, rejection)

    def change_identities(self, edits: Sequence[IdentityEdit]) -> bool:
        if edits and not any(edit.is_cached for edit in edits):
            return self._commit_edits(edits)
        return self._announce_identities(lambda: self._commit_edits(edits, Request(_COUNT_IDENTITIES, {})))

    def _announce_identities(self, commit: Callable[[], bool]) -> bool:
        """Call `commit`. If that succeeds, return only when no process uses the identities that it has cached."""
        return self._watched.change(commit)

    def identities_generation(self) -> int:
        return self._watched.value()

    def _statements(self, request: Request) -> Iterator[Statement]:
        op_id, now_ms = request.op_id, runtime.now_ms()
        of_operation: Named = {"op_id": op_id, "committed_ms": now_ms}
        yield from operations.housekeeping(now_ms, _FORGOTTEN_MAX)
        yield Statement(operations.MARK, of_operation)
        for member in request.members or (request,):
            mutation, named = member.mutation, member.params
            if mutation.plan is not None:
                yield Statement(mutation.plan, named)
                yield Statement(_KEEP_FOUND, of_operation)
            for step in mutation.steps:
                yield Statement(step.sql, named)
            if mutation.kind and mutation.is_logged:
                logged = {"kind": mutation.kind, "bucket": named["bucket"], "key": named.get("key", "")}
                yield Statement(_LOG, {**of_operation, **logged})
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
    import apsw.ext

    connection = apsw.Connection(":memory:")
    for migration in MIGRATIONS:
        for statement in migration:
            connection.execute(statement)
    return len(apsw.ext.query_info(connection, sql).description)


__all__ = ["BATCHED", "SCHEMA", "Done", "Refused", "RemoteReader", "RemoteSqlStore", "Statement"]
