"""Group commit for SQL engines that run as a separate server.

The writes that wait in a process become one transaction:

 1. Insert the group's row into the table `operations`. This fails if the group has already been committed.
 2. Insert the writes into the views of triggers.py, with one statement for each view.
 3. Return the rows of `operations` that the triggers have added, one for each write.

A rejected write is a result like any other, and the group commits without it. Sending a group again therefore never
applies a write twice, and never applies a write that was reported as rejected.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple, Protocol

from bleepstore import runtime
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import Versioning
from bleepstore.metadata.base import OutcomeUnknown, after_commit
from bleepstore.metadata.batching import Batcher, copy_of
from bleepstore.metadata.sql import triggers
from bleepstore.metadata.sql.execution import PublishRequest, Request
from bleepstore.metadata.sql.mutation import Outcome, Params
from bleepstore.metadata.sql.operations import MARK, Done, Invalid, Statement, housekeeping, plan_rows
from bleepstore.metadata.sql.triggers import View

# A group ends once it has this many bytes. The leader replicates a commit as one message, and nothing else commits
# until every byte has been written to a majority of the nodes.
GROUP_MAX_BYTES: Final = 256 * 1_024
HOUSEKEEPING_EVERY: Final = 64  # rows of `operations`
BUCKETS_MAX: Final = 1_024  # buckets remembered as having versioning or a quota

_SHARED_CHARACTERS: Final = 12
_OF_GROUP: Final = "(SELECT number FROM operations WHERE op_id = :op_id)"
_MEMBERS: Final = f"number BETWEEN {_OF_GROUP} + 1 AND {_OF_GROUP} + :count"
# The results are read with UPDATE ... RETURNING, because rqlite returns rows only for simple statements.
_TELL: Final = f"UPDATE operations SET answer = answer WHERE {_MEMBERS} RETURNING number, found, answer"  # noqa: S608
_DONE: Final = f"SELECT number, found, answer FROM operations WHERE {_MEMBERS}"  # noqa: S608 - constants

_dump = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode


class Server(Protocol):
    """What group commit needs from a `RemoteSqlStore`."""

    def query(self, sql: str, named: Params) -> list[Any]: ...

    def transact(self, statements: Sequence[Statement]) -> Sequence[Any]: ...

    def commit_alone(self, request: Request) -> Outcome: ...

    def note_commit(self, number: int) -> None: ...

    def note_changes(self, numbers: range, requests: Sequence[Request]) -> None: ...


class _Write(NamedTuple):
    request: Request
    view: View


class GroupWriter:
    """Commits the concurrent writes of one process in groups. Any greenlet or thread may use it.

    If a write is rejected, its `Outcome` has the reason and no rows.
    """

    def __init__(self, server: Server, *, cooperates: bool = False) -> None:
        self._server = server
        self._batcher: Batcher[_Write, Outcome] = Batcher(
            "metadata-writer", self._perform, lingers=True, cooperates=cooperates
        )
        self._best_views: dict[object, View] = {}  # for plain puts, by the name of the bucket
        self._untidied = 0  # rows added since the last housekeeping

    @staticmethod
    def view_of(request: Request) -> View | None:
        """Return the view that runs the request, or None if the request cannot join a group."""
        return None if request.members else triggers.VIEWS.get(id(request.mutation))

    def commit(self, request: Request, view: View) -> Outcome:
        """Commit a write with the next group. Raises: SlowDown, MetadataUnavailable, OutcomeUnknown."""
        if not (isinstance(request, PublishRequest) and request.is_plain):
            return self._batcher.call(_Write(request, view))
        bucket = request.params["bucket"]
        known = self._best_views.get(bucket)
        outcome = self._batcher.call(
            _Write(request, known or (triggers.SIMPLE_PUBLISH if request.is_by_root else view))
        )
        if known is None and outcome.found is not None and outcome.found.versioning == Versioning.ENABLED.value:
            self._remember(bucket, triggers.VERSIONED_PUBLISH)
        elif outcome.rejection == triggers.BUCKET_NOT_SIMPLE:
            self._remember(bucket, view)
        if outcome.rejection in (triggers.BUCKET_NOT_SIMPLE, triggers.NOT_SIMPLE):
            return self._batcher.call(_Write(request, view))
        return outcome

    def commit_all(self, requests: Sequence[Request], view: View) -> list[Outcome | BaseException]:
        """Commit writes in order. Return the outcome or the error of each."""
        return self._batcher.call_all([_Write(request, view) for request in requests])

    def create_views(self) -> None:
        """Create this release's views, or replace them. Raises: the errors of `transact`."""
        self._server.transact([Statement(sql, {}) for view in triggers.ALL_VIEWS for sql in view.create])

    def stop(self) -> None:
        self._batcher.stop()

    def _remember(self, bucket: object, view: View) -> None:
        if len(self._best_views) >= BUCKETS_MAX:
            self._best_views.clear()
        self._best_views[bucket] = view

    def _perform(self, writes: list[_Write]) -> list[Outcome | Exception]:
        if any(write.view is triggers.PUBLISH for write in writes):  # a stock rqlite would compile both triggers
            writes = [
                write._replace(view=triggers.PUBLISH) if write.view in triggers.SHORT_VIEWS else write
                for write in writes
            ]
        results: list[Outcome | Exception] = []
        for group in _groups(writes):
            try:
                results += self._commit(group) or self._commit_separately(group)
            except S3Error as error:
                results += [copy_of(error) for _ in group]
        return results

    def _commit(self, group: Sequence[_Write]) -> list[Outcome] | None:
        """Commit a group. Return None if it has failed as a whole, and its writes must be sent separately."""
        by_view: dict[View, list[int]] = {}
        for position, write in enumerate(group):
            by_view.setdefault(write.view, []).append(position)
        # With this prefix, the group's id goes to a page of the index that the commit changes anyway.
        now_ms, group_id = runtime.now_ms(), group[0].request.op_id[:_SHARED_CHARACTERS] + secrets.token_hex(12)
        named: Params = {"op_id": group_id, "group_id": group_id, "committed_ms": now_ms, "count": len(group)}
        statements = [*self._housekeeping(len(group) + 1, now_ms), Statement(MARK, named)]
        for view, positions in by_view.items():
            statements.append(_insert(view, [group[position].request for position in positions], named))
        rows = self._transact([*statements, Statement(_TELL, named)], named)
        if rows is None:
            return None
        if len(rows) != len(group):
            raise OutcomeUnknown
        outcomes: dict[int, Outcome] = {}
        in_order = (position for positions in by_view.values() for position in positions)
        for position, (_, found, answer) in zip(in_order, sorted(rows), strict=True):
            outcomes[position] = _outcome(found, answer)
        last = max(rows)[0]
        self._server.note_commit(last)
        self._server.note_changes(range(last - len(group), last + 1), [write.request for write in group])
        return [outcomes[position] for position in range(len(group))]

    def _commit_separately(self, group: Sequence[_Write]) -> Sequence[Outcome | S3Error]:
        return [attempt(self._server.commit_alone, write.request) for write in group]

    def _housekeeping(self, added: int, now_ms: int) -> list[Statement]:
        """Count the rows that a group adds to `operations`. Return statements that trim the table if that is due."""
        self._untidied += added
        if self._untidied < HOUSEKEEPING_EVERY:
            return []
        limit, self._untidied = 2 * self._untidied, 0
        return housekeeping(now_ms, limit)

    def _transact(self, statements: Sequence[Statement], named: Params) -> Sequence[Any] | None:
        """Return the rows of the group's writes in `operations`, or None if no attempt can commit the group."""
        try:
            return self._server.transact(statements)
        except Done:
            # If the group is unknown, then the id of one of its writes was a repeat.
            with after_commit():
                return self._server.query(_DONE, named) or None
        except Invalid as error:
            if "no such table" in error.message:  # such as after a backup of an earlier release was restored
                with suppress(S3Error):
                    self.create_views()
            return None


def attempt(commit: Callable[..., Outcome], *args: object) -> Outcome | S3Error:
    """Return the result of `commit(*args)`, or the S3 error that it raises."""
    try:
        return commit(*args)
    except S3Error as error:
        return error


def _outcome(found: str, answer: str | None) -> Outcome:
    if answer is not None and answer.startswith(triggers.REJECTED):
        return Outcome(plan_rows(found)[0], (), answer.removeprefix(triggers.REJECTED))
    return Outcome(plan_rows(found)[0], () if answer is None else json.loads(answer))


def _groups(writes: Sequence[_Write]) -> Iterator[Sequence[_Write]]:
    first, size_bytes = 0, 0
    for position, write in enumerate(writes):
        if size_bytes >= GROUP_MAX_BYTES:
            yield writes[first:position]
            first, size_bytes = position, 0
        size_bytes += sum([len(value) for value in write.request.params.values() if isinstance(value, str | bytes)])
    yield writes[first:]


def _insert(view: View, requests: Sequence[Request], of_group: Params) -> Statement:
    rows = []
    packed = bytearray(1)  # SQLite takes the substring of an empty value to be NULL
    for request in requests:
        named = {"key": "", **request.params, "op_id": request.op_id}
        row = [named[name] for name in view.parameters]
        inline = named.get("inline")
        if isinstance(inline, bytes):
            row += (len(packed) + 1, len(inline))
            packed += inline
        rows.append(row)
    return Statement(view.insert, {**of_group, "rows": _dump(rows), "packed": bytes(packed)})
