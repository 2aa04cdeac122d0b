"""Runs a statement on each batch of an object, and combines the results in the order of the records."""

from __future__ import annotations

import os
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from functools import lru_cache, partial
from itertools import cycle
from typing import Any, Final

from bleepstore.domain.errors import InvalidKeyPath, OverMaxRecordSize, UnsupportedSqlStructure
from bleepstore.select.engine.database import s3_errors
from bleepstore.select.engine.failures import finding_record
from bleepstore.select.formats import csv_reader, json_reader, parquet_reader
from bleepstore.select.formats.base import MEMORY_FILES_SHARE, Batch, Session, Source
from bleepstore.select.formats.text import locating_errors
from bleepstore.select.query import RECORD_MAX_BYTES, CsvInput, JsonInput, ParquetInput, Query
from bleepstore.select.sql.plan import Plan, Planner
from bleepstore.select.sql.statement import CONDITIONS_MAX, JSON_CONDITIONS_MAX, Statement, parse
from bleepstore.select.sql.tables import Table
from bleepstore.util import syscalls

THREADS_MAX: Final = 4
THREAD_MEMORY_BYTES: Final = 384 << 20
THREAD_NICENESS: Final = 10  # a long scan gives way to the workers
FETCH_ROWS: Final = 2_048


def threads_for(memory_bytes: int) -> int:
    return min(THREADS_MAX, syscalls.usable_cpus(), memory_bytes // THREAD_MEMORY_BYTES)


def execute(query: Query, source: Source, sessions: Sequence[Session], memory_bytes: int) -> Iterator[bytes]:
    """Yield the serialised result in pieces, at least one for each batch. Uses up to one thread for each session.

    Raises: the errors of S3 Select.
    """
    try:
        statement = parse(
            query.expression, JSON_CONDITIONS_MAX if isinstance(query.input, JsonInput) else CONDITIONS_MAX
        )
        # With a limit, each batch depends on those before it. A row group and its result may be too large to hold two.
        if statement.limit is not None or isinstance(query.input, ParquetInput):
            sessions = sessions[:1]
        # The batches of a ragged CSV file differ in their columns.
        plan: Planner = lru_cache(8)(lambda table: Plan(statement, table, query.output))
        with locating_errors(source, query), s3_errors():
            batches = _batches(query, statement, plan, source, sessions[0], memory_bytes)
            execution = _Execution(plan, statement.limit, sessions)
            yield from execution.aggregate(batches) if statement.aggregates else execution.filter(batches)
    except RecursionError:
        raise UnsupportedSqlStructure("The SQL expression is nested too deeply.") from None
    finally:
        for session in sessions:
            session.load(b"")


def _batches(
    query: Query, statement: Statement, plan: Planner, source: Source, session: Session, memory_bytes: int
) -> Iterator[Batch]:
    if isinstance(query.input, JsonInput):
        return json_reader.batches(source, query, statement)
    if statement.path:
        raise InvalidKeyPath("A path in the FROM clause works only with JSON.")
    if isinstance(query.input, CsvInput):
        return csv_reader.batches(source, query, query.input)
    return parquet_reader.batches(source, query, plan, session, int(memory_bytes * MEMORY_FILES_SHARE))


class _Execution:
    def __init__(self, plan: Planner, limit: int | None, sessions: Sequence[Session]) -> None:
        self._plan, self._rows_left, self._sessions = plan, limit, sessions

    def filter(self, batches: Iterator[Batch]) -> Iterator[bytes]:
        def scan(session: Session, table: Table, relation: str) -> Iterator[tuple[int, bytes]]:
            plan = self._plan(table)
            with finding_record(session, relation, lambda part: plan.records(part, None)):
                yield from _records(session, plan.records(relation, self._rows_left))

        for pieces in self._map(batches, scan):
            for count, records in pieces:
                if self._rows_left is not None:
                    self._rows_left -= count
                yield records
            if self._rows_left == 0:
                return
            yield b""

    def aggregate(self, batches: Iterator[Batch]) -> Iterator[bytes]:
        def scan(session: Session, table: Table, relation: str) -> Iterator[tuple[Plan, Any]]:
            plan = self._plan(table)
            with finding_record(session, relation, plan.subtotals):
                yield plan, session.cursor.execute(plan.subtotals(relation)).fetchall()[0]

        rows = []
        for ((plan, row),) in self._map(batches, scan):  # noqa: B007 - any batch's plan can add up the subtotals
            rows.append(row)
            yield b""
        for _, records in _records(self._sessions[0], plan.total(rows, self._rows_left)):
            yield records

    def _map(self, batches: Iterator[Batch], scan: Callable[..., Iterator[Any]]) -> Iterator[Iterable[Any]]:
        """Yield the results of each batch, in order. The first batch runs alone, so that mistakes show at once."""
        sessions = self._sessions
        yield next(batches)(sessions[0], scan)
        if len(sessions) == 1:
            yield from (batch(sessions[0], scan) for batch in batches)
            return
        running: deque[Future[list[Any]]] = deque()
        with ThreadPoolExecutor(len(sessions), initializer=_lower_thread_priority) as pool:
            for batch, session in zip(batches, cycle(sessions)):
                if len(running) == len(sessions):
                    yield running.popleft().result()
                running.append(pool.submit(partial(list, batch(session, scan))))
            while running:
                yield running.popleft().result()


def _lower_thread_priority() -> None:
    # On other systems, this would affect the whole process and its later queries, and only root could undo it.
    if syscalls.IS_LINUX:
        os.nice(THREAD_NICENESS)


def _records(session: Session, sql: str) -> Iterator[tuple[int, bytes]]:
    """Run a statement that returns serialised records. Yield them in groups, each with its number of records."""
    session.cursor.execute(sql)
    while records := [record for (record,) in session.cursor.fetchmany(FETCH_ROWS)]:
        joined = b"".join(records)
        if len(joined) > RECORD_MAX_BYTES and max(map(len, records)) > RECORD_MAX_BYTES:
            raise OverMaxRecordSize("A record of the result is longer than 1 MiB.")
        yield len(records), joined
