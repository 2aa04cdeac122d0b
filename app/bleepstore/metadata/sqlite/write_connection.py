"""The writer's connection: opens it, begins transactions, and executes requests in them.

writer.py decides which requests share a transaction, commits it, and handles failures.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import apsw

from bleepstore import runtime
from bleepstore.domain.errors import SlowDown
from bleepstore.metadata.sql import changes
from bleepstore.metadata.sql.execution import Request, execute
from bleepstore.metadata.sql.mutation import Outcome
from bleepstore.metadata.sqlite.checkpoint import WalKeeper
from bleepstore.metadata.sqlite.connections import has_commit_log
from bleepstore.metadata.sqlite.failures import TransactionLost, error_of, record_damage
from bleepstore.metadata.sqlite.observer import WriterObserver
from bleepstore.metadata.sqlite.simple_writes import SimpleWriter

if TYPE_CHECKING:
    from bleepstore.metadata.sqlite.commit_log import CommitRecorder

BEGIN_NAP_S: Final = 0.002


class WriteConnection:
    """The write connection and the state of its open transaction. Only one thread may use it at a time."""

    def __init__(self, connect: Callable[[], apsw.Connection], keeper: WalKeeper, watch: WriterObserver | None) -> None:
        self._connect = connect
        self._keeper = keeper
        self._watch = watch
        self._path = ""
        self.current: apsw.Connection | None = None
        self.is_logging = False
        self.recorder: CommitRecorder | None = None  # only in a tiered store
        self.sequence = 0  # the last sequence number assigned before this transaction

    def open(self) -> apsw.Connection:
        self.current = self._connect()
        self._path = self.current.filename
        self._keeper.watch(self.current)
        if has_commit_log(self.current):
            from bleepstore.metadata.sqlite.commit_log import CommitRecorder

            self.recorder = CommitRecorder(self.current)
        return self.current

    def begin(self, wait_max_s: float) -> SlowDown | None:
        """Begin a transaction. Return an error if the database stays locked. The caller holds the write lock."""
        connection = self.current or self.open()
        until_s = time.monotonic() + wait_max_s
        while True:
            try:
                self._keeper.guard.before_write(connection)
                connection.execute("BEGIN IMMEDIATE")
                break
            except apsw.BusyError:
                # This process holds the write lock, so no other server process is writing. Another program must have
                # locked the database, for example a tool that an operator has opened it with.
                if self._watch is not None:
                    self._watch.busy()
                if time.monotonic() > until_s:
                    return SlowDown("Another program has locked the metadata database.")
            runtime.sleep(BEGIN_NAP_S)
        if self.recorder is not None:
            self.recorder.begin()
        has_consumers, can_trim, self.sequence = connection.execute(changes.HAS_CONSUMERS).get
        self.is_logging = bool(has_consumers)
        if can_trim:
            connection.execute(changes.TRIM, {"limit": changes.TRIM_ROWS_MAX})
        return None

    def execute(
        self, connection: apsw.Connection, simple_writer: SimpleWriter | None, request: Request, now_ms: int
    ) -> object:
        """Execute one request in the open transaction. Return its result, or the error that rejects it.

        If this method raises an exception, the transaction must not be committed. It raises TransactionLost if the disk
        is full, a page is damaged or SQLite has aborted the transaction. Exceptions from `simple_writer` propagate
        unchanged.
        """
        if self.recorder is not None and (rejection := self.recorder.rejection(request)) is not None:
            return rejection
        if simple_writer is not None:
            # The result is None if the request is not a simple write.
            outcome = request.execute_simple(simple_writer)
            if outcome is not None:
                return outcome
            simple_writer.settle()
        outcome = execute(connection, request, self.is_logging, now_ms)
        if isinstance(outcome, apsw.Error) or not connection.in_transaction:
            raise TransactionLost(error_of(outcome))
        if request.mutation is changes.REGISTER:
            self.is_logging = True
        if simple_writer is not None:
            found = outcome.found if isinstance(outcome, Outcome) else None
            simple_writer.resume(None if found is None else found.sequence, is_logging=self.is_logging)
        return outcome

    def discard_after(self, error: Exception) -> Exception:
        """Discard the connection after an error, and return the error to report. Damage is recorded."""
        self.discard()
        return record_damage(self._path, error)

    def discard(self) -> None:
        """Roll back and close the connection. The next transaction opens another one."""
        connection, self.current = self.current, None
        if connection is not None:
            with suppress(apsw.Error):  # closing rolls back too
                if connection.in_transaction:
                    connection.execute("ROLLBACK")
            connection.close(force=True)

    def close(self) -> None:
        if self.current is not None:
            self.current.close()
            self.current = None
