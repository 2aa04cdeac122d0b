"""The writer: one thread per process that commits the queued requests in groups.

It waits for the write turn (write_lock.py), executes the queued requests in one transaction, and answers them only after
COMMIT (I9). The changes of a group become visible together. A refused request undoes only its own changes, because each
request runs in its own savepoint, or by the short way (simple_writes.py), which refuses before it changes anything.

There are three kinds of failure. If a request fails and SQLite is still in the transaction, only this request fails. If
SQLite has left the transaction, or BEGIN failed, nothing of the group happened, and all of it is refused. If COMMIT
failed, the outcome is unknown, unless the disk was full: that is a refusal.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, Final, Protocol

import apsw

from bleepstore import runtime
from bleepstore.domain.errors import S3Error, ServiceUnavailable, SlowDown
from bleepstore.domain.types import Health
from bleepstore.metadata.sql import changes
from bleepstore.metadata.sql.execution import Request, execute
from bleepstore.metadata.sql.generations import IDENTITIES_SLOT, Slots
from bleepstore.metadata.sql.mutation import Outcome
from bleepstore.metadata.sqlite.checkpoint import WalKeeper
from bleepstore.metadata.sqlite.connections import sync_log
from bleepstore.metadata.sqlite.failures import Lost, Ticket, error_of, fail, refusal_of, unknown
from bleepstore.metadata.sqlite.housekeeping import Upkeep
from bleepstore.metadata.sqlite.open_files import OpenFiles, Replaced
from bleepstore.metadata.sqlite.simple_writes import Lane
from bleepstore.metadata.sqlite.space import DiskSpace
from bleepstore.metadata.sqlite.write_lock import Turnstile

# A write turn takes at most GROUP_ROWS_MAX requests. When one of the other two limits is reached, the transaction is
# committed, and the next one begins in the same turn.
GROUP_ROWS_MAX: Final = 256
GROUP_BYTES_MAX: Final = 4 << 20
GROUP_MS_MAX: Final = 20
BEGIN_NAP_S: Final = 0.002


class Watch(Protocol):
    """Receives the writer's measurements, in the writer's thread."""

    def committed(self, writes: int, seconds: float) -> None:
        """Count a COMMIT of `writes` requests, and how long it took."""

    def busy(self) -> None:
        """Count an attempt that found SQLite busy."""

    def checkpointed(self, seconds: float) -> None:
        """Count a step of a checkpoint, and how long it took."""


class Writer:
    """Runs the writer's thread. Create it after fork.

    `connect` opens the write connection. It is called again after an error that may have left the connection unusable.
    """

    def __init__(
        self,
        connect: Callable[[], apsw.Connection],
        turnstile: Turnstile,
        space: DiskSpace,
        keeper: WalKeeper,
        slots: Slots,
        now_ms: Callable[[], int] = runtime.now_ms,
        wait_max_s: float = runtime.QUEUE_WAIT_MAX_S,
        watch: Watch | None = None,
        *,
        files: OpenFiles | None = None,
        is_lazy: bool = False,
    ) -> None:
        """`files` are checked before and after each transaction. `is_lazy`: the connections do not sync each commit."""
        self._watch = watch
        self._files = files
        self._is_lazy = is_lazy
        self._connect = connect
        self._turnstile = turnstile
        self._space = space
        self._keeper = keeper
        self._slots = slots
        self._upkeep = Upkeep(space)
        self._now_ms = now_ms
        self._wait_max_s = wait_max_s
        self._connection: apsw.Connection | None = None
        self._refused: Exception | None = None  # why this turn refuses every request
        self._shortage: str | None = None  # why this turn refuses requests that need disk space
        self._is_logging = False
        self._sequence = 0  # the last sequence number assigned before this transaction
        self._busy_since_s: float | None = None
        self._trouble = ""  # the last failure; empty again after a successful commit
        self._are_replaced = False  # files of the database were replaced: write nothing, not even a checkpoint
        self._thread: runtime.SerialThread[Request, Any] = runtime.SerialThread(
            "metadata-writer", self._perform, group_max=GROUP_ROWS_MAX, prepare=self._prepare, settle=self._settle
        )

    def start(self) -> None:
        """Raises: whatever `connect` raises."""
        self._open()
        self._thread.start()

    def stop(self) -> None:
        self._thread.stop()
        self._keeper.close()
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def submit(self, request: Request) -> Any:
        """Return the result of a request after its commit.

        Raises: the refusal; SlowDown if the request did not begin in time; ServiceUnavailable; OutcomeUnknown.
        """
        return self._thread.submit(request, self._wait_max_s)

    def submit_all(self, requests: Sequence[Request]) -> list[Ticket]:
        """Submit many requests, which share commits. Return their tickets, each with a result or an error."""
        return self._thread.submit_all(requests, self._wait_max_s)

    def probe(self, request: Request, wait_max_s: float) -> Health:
        """Submit a request and report whether writes work now. Takes at most `wait_max_s`."""
        try:
            is_done = self._thread.probe(request, wait_max_s)
        except S3Error as error:
            return Health(False, self._trouble or error.message)
        health = self.health()
        return Health(False, "the metadata writer is busy") if health.ok and not is_done else health

    def depth(self) -> int:
        """Return about how many requests are waiting."""
        return self._thread.depth()

    def health(self) -> Health:
        """Report what is known from the last turn. Only `probe` finds out whether the next one would work."""
        since_s = self._busy_since_s
        if since_s is not None and time.monotonic() - since_s > 1:
            holder = self._turnstile.holder()
            waited = f"the metadata writer has waited {time.monotonic() - since_s:.0f} s for its turn"
            return Health(False, waited if holder is None else f"{waited}, held by {holder}")
        if self._trouble:
            return Health(False, self._trouble)
        if self._shortage is not None:
            return Health(False, self._shortage)
        return self._keeper.health()

    # -- in the thread -------------------------------------------------------------------------------------------

    def _prepare(self) -> None:
        """Wait for the write turn and begin a transaction. Submitters can still withdraw their requests meanwhile."""
        self._busy_since_s = time.monotonic()
        try:
            self._turnstile.enter()
            self._keeper.look()
            self._shortage = self._upkeep.shortage()
            self._refused = self._begin()
        except BaseException as error:
            self._trouble = f"could not get the turn to write: {error}"
            self._refused = refusal_of(error)

    def _begin(self) -> Exception | None:
        """Begin a transaction. Return None, or the error with which to refuse the requests: none of them has begun."""
        self._are_replaced = False
        try:
            if self._files is not None:
                self._files.look()
        except Replaced as error:
            self._save_log(error)
            return error
        if self._keeper.is_over_limit:
            return SlowDown(
                "The metadata log is too long, because a long read keeps it from being emptied. Please reduce your request rate."
            )
        try:
            return self._begin_in(self._connection or self._open())
        except (apsw.Error, ServiceUnavailable, OSError) as error:
            self._trouble = f"a transaction could not begin: {error}"
            self._reopen()
            return refusal_of(error)

    def _begin_in(self, connection: apsw.Connection) -> Exception | None:
        until_s = time.monotonic() + self._wait_max_s
        while True:
            try:
                connection.execute("BEGIN IMMEDIATE")
                break
            except apsw.BusyError:
                # This process holds the write turn, so no other server process is writing. It must be another program,
                # for example a tool with which an operator has opened the file.
                if self._watch is not None:
                    self._watch.busy()
                if time.monotonic() > until_s:
                    return SlowDown("Another program has locked the metadata database.")
            runtime.sleep(BEGIN_NAP_S)
        has_consumers, has_changes, self._sequence = connection.execute(changes.HAS_CONSUMERS).get
        self._is_logging = bool(has_consumers)
        if has_changes:
            connection.execute(changes.TRIM, {"limit": changes.TRIM_ROWS_MAX})
        return None

    def _save_log(self, error: Replaced) -> None:
        """Stop writing, because files of the database were replaced.

        If only SQLite's log was deleted, this process still has it open. The acknowledged writes in it are then copied
        into the database file.
        """
        self._are_replaced, self._trouble = True, error.detail
        if self._connection is not None and self._files is not None and self._files.lost_log():
            with suppress(apsw.Error):
                self._connection.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_PASSIVE)

    def _perform(self, tickets: list[Ticket]) -> None:
        left = tickets
        try:
            while left:
                if self._refused is not None:
                    fail(left, self._refused)
                    break
                left = self._transaction(left)
                if left:
                    self._refused = self._begin()
        except BaseException as error:
            # Every ticket needs an answer, or its submitter would wait forever. These may have been committed or not.
            fail([ticket for ticket in tickets if ticket.result is None and ticket.error is None], unknown(error))
            self._reopen()
        self._rest()

    def _transaction(
        self, tickets: list[Ticket], *, has_savepoints: bool = False, may_retry: bool = True
    ) -> list[Ticket]:
        """Execute as many requests as fit into the transaction that has begun, and commit. Return the other tickets."""
        connection = self._connection
        assert connection is not None
        now_ms, until_s, size_bytes = self._now_ms(), time.monotonic() + GROUP_MS_MAX / 1000, 0
        lane = None if has_savepoints else Lane(connection, self._sequence, now_ms, is_logging=self._is_logging)
        outcomes: list[object] = []
        try:
            for ticket in tickets:
                request = ticket.item
                outcomes.append(self._do(connection, lane, request, now_ms))
                size_bytes += request.size_bytes
                if size_bytes > GROUP_BYTES_MAX or time.monotonic() > until_s:
                    break
            if lane is not None:
                lane.settle()
        except Lost as lost:
            return self._start_over(tickets, lost.error, may_retry)
        except Exception as error:
            if isinstance(error, apsw.FullError) or not connection.in_transaction:
                return self._start_over(tickets, error, may_retry)
            # A request failed on the short way, which has no savepoints: repeat the whole group with them.
            connection.execute("ROLLBACK")
            self._refused = self._begin()
            if self._refused is None:
                return self._transaction(tickets, has_savepoints=True, may_retry=may_retry)
            fail(tickets, self._refused)
            return []
        return self._commit(connection, tickets, outcomes, may_retry=may_retry)

    def _do(self, connection: apsw.Connection, lane: Lane | None, request: Request, now_ms: int) -> object:
        """Execute a request and return its result or its error. Raises: Lost; whatever the short way raises."""
        if self._shortage is not None and request.mutation.grows:
            return SlowDown(self._shortage)
        if lane is not None:
            outcome = request.on(lane)
            if outcome is not None:
                return outcome
            lane.settle()
        outcome = execute(connection, request, self._is_logging, now_ms)
        if isinstance(outcome, apsw.FullError) or not connection.in_transaction:
            raise Lost(error_of(outcome))
        if request.mutation is changes.REGISTER:
            self._is_logging = True
        if lane is not None:
            found = outcome.found if isinstance(outcome, Outcome) else None
            lane.resume(None if found is None else found.sequence, is_logging=self._is_logging)
        return outcome

    def _commit(
        self, connection: apsw.Connection, tickets: list[Ticket], outcomes: list[object], *, may_retry: bool
    ) -> list[Ticket]:
        """Commit, and answer the requests that were executed. Return the other tickets, which have no answer yet."""
        done, rest = tickets[: len(outcomes)], tickets[len(outcomes) :]
        slots = _slots_of(done, outcomes)
        if self._slots.values[IDENTITIES_SLOT] & 1:
            # A writer has died in its commit. Users change so seldom that the slot could stay odd for long.
            slots.append(IDENTITIES_SLOT)
        self._slots.begin(slots)
        began_s = time.perf_counter()
        try:
            connection.execute("COMMIT")
        except apsw.FullError as error:
            # A commit takes effect with its last page, and that did not fit: this is a refusal, not an unknown outcome.
            self._slots.end(slots)
            return self._start_over(tickets, error, may_retry)
        except apsw.Error as error:
            self._trouble = f"a commit failed: {error}"
            self._reopen()
            return _in_doubt(done, rest, error)
        try:
            self._make_sure(connection, done)
        except Replaced as error:
            self._save_log(error)
            return _in_doubt(done, rest, error)
        except apsw.Error as error:
            self._trouble = f"a sync failed: {error}"
            return _in_doubt(done, rest, error)
        self._slots.end(slots)
        if self._watch is not None:
            self._watch.committed(len(done), time.perf_counter() - began_s)
        self._trouble = ""
        for ticket, outcome in zip(done, outcomes, strict=True):
            if isinstance(outcome, Exception):
                ticket.error = outcome
            else:
                ticket.result = outcome
        return rest

    def _make_sure(self, connection: apsw.Connection, done: list[Ticket]) -> None:
        """Sync a lazy commit if blobs may be deleted because of it. Then check that its files are still in place.

        Raises: Replaced, apsw.Error.
        """
        if self._is_lazy and any(ticket.item.mutation.frees for ticket in done):
            sync_log(connection)
        if self._files is not None:
            self._files.look()

    def _start_over(self, tickets: list[Ticket], error: Exception, may_retry: bool) -> list[Ticket]:
        """Handle a transaction that was lost and changed nothing. Return the tickets that are still without an answer.

        On a full disk, drop the ballast and try once more, so that deletes succeed. Otherwise refuse all tickets.
        """
        self._trouble = f"a transaction failed: {error}"
        self._reopen()
        refusal = refusal_of(error)
        if isinstance(error, apsw.FullError) and may_retry and self._space.drop_ballast():
            self._shortage = refusal.message
            if self._begin() is None:
                return self._transaction(tickets, may_retry=False)
        fail(tickets, refusal)
        return []

    def _rest(self) -> None:
        """End a transaction that is still open, and give up the write turn unless housekeeping is due."""
        connection = self._connection
        try:
            if connection is not None and connection.in_transaction:
                connection.execute("ROLLBACK")
        except apsw.Error:
            self._reopen()
        if self._are_replaced or not (self._keeper.is_due() or self._upkeep.is_due()):
            self._leave()

    def _settle(self) -> None:
        """Do the housekeeping that is due, after the requests were answered and before the write turn ends."""
        connection = self._connection
        try:
            if self._turnstile.is_held and connection is not None:
                if self._keeper.is_due():
                    self._keeper.checkpoint(connection)
                    self._note_checkpoint(self._keeper)
                if self._shortage is not None:
                    self._keeper.wait()  # a background checkpoint would keep the log from being truncated
                self._upkeep.work(connection, is_idle=self._thread.depth() == 0)
        except BaseException as error:
            self._trouble = f"housekeeping failed: {error}"  # keep the thread alive: writes matter more
        finally:
            self._leave()

    def _note_checkpoint(self, keeper: WalKeeper) -> None:
        steps_s, was_busy = keeper.told()
        if self._watch is not None:
            for seconds in steps_s:
                self._watch.checkpointed(seconds)
            if was_busy:
                self._watch.busy()

    def _leave(self) -> None:
        self._turnstile.leave()
        self._busy_since_s = None

    def _open(self) -> apsw.Connection:
        self._connection = self._connect()
        self._keeper.watch(self._connection)
        return self._connection

    def _reopen(self) -> None:
        """Roll back and close the connection. The next transaction opens another one."""
        connection, self._connection = self._connection, None
        if connection is not None:
            try:
                if connection.in_transaction:
                    connection.execute("ROLLBACK")
            except apsw.Error:
                pass  # closing rolls back too
            connection.close(force=True)


def _in_doubt(done: list[Ticket], rest: list[Ticket], error: Exception) -> list[Ticket]:
    """Answer `done` with an unknown outcome and refuse `rest`, which did not happen. Return no tickets: none is left.

    The slots stay odd, so that all processes read these keys and buckets from the database and not from their caches.
    """
    fail(done, unknown(error))
    fail(rest, refusal_of(error))
    return []


def _slots_of(tickets: list[Ticket], outcomes: list[object]) -> list[int]:
    """Return the slots of everything that the successful requests change (metadata/sql/generations.py)."""
    found = [
        ticket.item.slot()
        for ticket, outcome in zip(tickets, outcomes, strict=True)
        if not isinstance(outcome, Exception)
    ]
    for ticket in tickets:
        if ticket.item.members:
            found += [member.slot() for member in ticket.item.members]
    return [slot for slot in found if slot is not None]
