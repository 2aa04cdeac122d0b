"""The writer: one thread in each process that commits queued write requests in groups (group commit).

The writer waits for the write lock (write_lock.py) and executes the queued requests in one transaction, so the changes
of a group become visible together. It reports the results only after COMMIT (invariant I9 in DESIGN.md).

A rejected request does not affect the others in its group. Normally each request runs in its own savepoint, which is
rolled back if the request is rejected. The most common unconditional writes need no savepoint
(simple_writes.py), because they run all their checks before they change anything.

There are three kinds of failure:

 * A request fails and SQLite is still in the transaction. Only that request fails.
 * SQLite aborted the transaction, or BEGIN failed. Nothing took effect, and the whole group is rejected.
 * COMMIT failed. If the disk was full, the group is rejected. Otherwise the outcome is unknown.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, Final

import apsw

from bleepstore import runtime
from bleepstore.domain.errors import S3Error, ServiceUnavailable, SlowDown
from bleepstore.domain.types import Health
from bleepstore.metadata.sql.execution import Request
from bleepstore.metadata.sql.generations import IDENTITIES_COUNTER, GenerationCounters
from bleepstore.metadata.sqlite.checkpoint import WalKeeper
from bleepstore.metadata.sqlite.connections import sync_log
from bleepstore.metadata.sqlite.failures import (
    Ticket,
    TransactionLost,
    fail,
    fail_as_unknown,
    outcome_unknown,
    rejection_for,
)
from bleepstore.metadata.sqlite.housekeeping import Housekeeping
from bleepstore.metadata.sqlite.observer import WriterObserver
from bleepstore.metadata.sqlite.open_files import FilesReplaced, OpenFiles
from bleepstore.metadata.sqlite.simple_writes import SimpleWriter
from bleepstore.metadata.sqlite.space import DiskSpace
from bleepstore.metadata.sqlite.write_connection import WriteConnection
from bleepstore.metadata.sqlite.write_lock import FairWriteLock

# A group has at most GROUP_ROWS_MAX requests. When a transaction exceeds GROUP_BYTES_MAX or GROUP_MS_MAX, the writer
# commits it, and continues the group in a new transaction without releasing the write lock.
GROUP_ROWS_MAX: Final = 256
GROUP_BYTES_MAX: Final = 4 << 20
GROUP_MS_MAX: Final = 50  # enough for a full group of simple writes, whose callers would only wait for a second sync


class Writer:
    """Runs the writer's thread. Create it after the fork.

    `connect` opens the write connection. It is called again after an error that may have left the connection unusable.
    """

    def __init__(
        self,
        connect: Callable[[], apsw.Connection],
        write_lock: FairWriteLock,
        space: DiskSpace,
        keeper: WalKeeper,
        generations: GenerationCounters,
        now_ms: Callable[[], int] = runtime.now_ms,
        wait_max_s: float = runtime.QUEUE_WAIT_MAX_S,
        watch: WriterObserver | None = None,
        *,
        files: OpenFiles | None = None,
        is_lazy: bool = False,
    ) -> None:
        """Set up the writer without starting its thread.

        The writer uses `files` before and after each transaction to check that the database files have not been deleted
        or replaced. Set `is_lazy` if the connection does not sync every commit to disk (`synchronous = NORMAL`).
        """
        self._watch = watch
        self._files = files
        self._is_lazy = is_lazy
        self._write_lock = write_lock
        self._space = space
        self._keeper = keeper
        self._generations = generations
        self._housekeeping = Housekeeping(space, keeper)
        self._now_ms = now_ms
        self._wait_max_s = wait_max_s
        self.connection = WriteConnection(connect, keeper, watch)
        self._rejection: Exception | None = None  # if set, every request of this group fails with it
        self._shortage: str | None = None  # if set, why requests that need disk space are rejected
        self._busy_since_s: float | None = None
        self._last_failure = ""  # the last failure; empty again after a successful commit
        self._are_replaced = False  # files of the database were replaced: write nothing, not even a checkpoint
        self._thread: runtime.SerialThread[Request, Any] = runtime.SerialThread(
            "metadata-writer",
            self._perform,
            group_max=GROUP_ROWS_MAX,
            prepare=self._prepare,
            settle=self._run_housekeeping,
        )

    def start(self) -> None:
        """Open the write connection and start the thread. Raises: any error of `connect`."""
        self.connection.open()
        self._thread.start()

    def stop(self) -> None:
        self._thread.stop()
        self._keeper.close()
        self.connection.close()

    def submit(self, request: Request) -> Any:
        """Queue a request, and return its result after the commit.

        Raises: the request's own S3 error; SlowDown if it did not start in time; ServiceUnavailable; OutcomeUnknown.
        """
        return self._thread.submit(request, self._wait_max_s)

    def submit_all(self, requests: Sequence[Request]) -> list[Ticket]:
        """Submit several write requests, which may be committed together, and wait for all of them.

        Return one ticket per request. Each ticket holds its request's result or error.
        """
        return self._thread.submit_all(requests, self._wait_max_s)

    def probe(self, request: Request, wait_max_s: float) -> Health:
        """Test whether writes work at the moment, by submitting `request`. Waits at most `wait_max_s` seconds."""
        try:
            is_done = self._thread.probe(request, wait_max_s)
        except S3Error as error:
            return Health(False, self._last_failure or error.message)
        health = self.health()
        return Health(False, "the metadata writer is busy") if health.ok and not is_done else health

    def release_space(self, size_bytes: int, used_bytes: int, probe: Request) -> bool:
        """Shrink the database file by one step, if that is worthwhile. Return whether more steps remain."""
        if not self._housekeeping.is_worthwhile(size_bytes, used_bytes):
            return False
        self._housekeeping.is_wanted = True
        for _ in range(2):  # housekeeping follows the first request, and the second one waits for it
            self.submit(probe)
        return self._housekeeping.has_more

    def depth(self) -> int:
        """Return the approximate number of queued requests."""
        return self._thread.depth()

    def health(self) -> Health:
        """Report the writer's health, based on its most recent transaction.

        This does not attempt a write. Use `probe` to test whether a new transaction would succeed.
        """
        since_s = self._busy_since_s
        if since_s is not None and time.monotonic() - since_s > 1:
            holder = self._write_lock.holder()
            waited = f"the metadata writer has waited {time.monotonic() - since_s:.0f} s for the write lock"
            return Health(False, waited if holder is None else f"{waited}, held by {holder}")
        if self._last_failure:
            return Health(False, self._last_failure)
        if self._shortage is not None:
            return Health(False, self._shortage)
        return self._keeper.health()

    # -- in the thread -------------------------------------------------------------------------------------------

    def _prepare(self) -> None:
        """Acquire the write lock and begin a transaction for the next group of requests.

        The requests stay in the queue during this call, so a caller that has waited too long can still withdraw its
        request.
        """
        self._busy_since_s = time.monotonic()
        try:
            self._write_lock.enter()
            self._keeper.check_size()
            self._shortage = self._housekeeping.shortage()
            self._rejection = self._begin()
        except BaseException as error:
            self._last_failure = f"could not acquire the write lock: {error}"
            self._rejection = rejection_for(error)

    def _begin(self) -> Exception | None:
        """Begin a transaction. Return None on success, or the error with which to reject the waiting requests."""
        self._are_replaced = False
        try:
            if self._files is not None:
                self._files.check()
        except FilesReplaced as error:
            self._save_log(error)
            return error
        if self._keeper.is_over_limit:
            return SlowDown(
                "The metadata log is too long, because a long read prevents its truncation. "
                "Please reduce your request rate."
            )
        try:
            return self.connection.begin(self._wait_max_s)
        except (apsw.Error, ServiceUnavailable, OSError) as error:
            cause = self.connection.discard_after(error)
            self._last_failure = f"a transaction could not begin: {cause}"
            return rejection_for(cause)

    def _save_log(self, error: FilesReplaced) -> None:
        """Stop writing because database files were deleted or replaced, and rescue the write-ahead log if possible.

        A deleted log is still readable through this process's open connection. If the log is the only file that was
        deleted, a checkpoint copies its committed writes into the database file, so that they are not lost.
        """
        self._are_replaced, self._last_failure = True, error.detail
        if self.connection.current is not None and self._files is not None and self._files.can_save_deleted_log():
            with suppress(apsw.Error):
                self._keeper.guard.before_checkpoint(self.connection.current)
                self.connection.current.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_PASSIVE)

    def _perform(self, tickets: list[Ticket]) -> None:
        left = tickets
        try:
            while left:
                if self._rejection is not None:
                    fail(left, self._rejection)
                    break
                left = self._transaction(left)
                if left:
                    self._rejection = self._begin()
        except BaseException as error:
            # Every ticket needs an outcome, or its submitter would wait forever. It is unknown whether the remaining
            # requests were committed.
            fail(
                [ticket for ticket in tickets if ticket.result is None and ticket.error is None], outcome_unknown(error)
            )
            self.connection.discard()
        self._end_group()

    def _transaction(
        self, tickets: list[Ticket], *, has_savepoints: bool = False, may_retry: bool = True
    ) -> list[Ticket]:
        """Execute queued requests in the open transaction until it reaches its size or time limit, and commit.

        Return the tickets of the requests that have not been executed yet.
        """
        own = self.connection
        connection = own.current
        assert connection is not None
        now_ms, until_s, size_bytes = self._now_ms(), time.monotonic() + GROUP_MS_MAX / 1000, 0
        simple_writer = (
            None if has_savepoints else SimpleWriter(connection, own.sequence, now_ms, is_logging=own.is_logging)
        )
        outcomes: list[object] = []
        try:
            for ticket in tickets:
                request = ticket.item
                if self._shortage is not None and request.mutation.grows:
                    outcomes.append(SlowDown(self._shortage))
                else:
                    outcomes.append(own.execute(connection, simple_writer, request, now_ms))
                size_bytes += request.size_bytes
                if size_bytes > GROUP_BYTES_MAX or time.monotonic() > until_s:
                    break
            if simple_writer is not None:
                simple_writer.settle()
            if own.recorder is not None:
                own.recorder.finish(now_ms)
        except TransactionLost as lost:
            return self._start_over(tickets, lost.error, may_retry)
        except Exception as error:
            if isinstance(error, apsw.FullError) or not connection.in_transaction:
                return self._start_over(tickets, error, may_retry)
            # A simple write failed, and it has no savepoint to roll back to. Repeat the whole group with savepoints.
            connection.execute("ROLLBACK")
            self._rejection = self._begin()
            if self._rejection is None:
                return self._transaction(tickets, has_savepoints=True, may_retry=may_retry)
            fail(tickets, self._rejection)
            return []
        return self._commit(connection, tickets, outcomes, may_retry=may_retry)

    def _commit(
        self, connection: apsw.Connection, tickets: list[Ticket], outcomes: list[object], *, may_retry: bool
    ) -> list[Ticket]:
        """Commit the open transaction, and store each executed request's result or error in its ticket.

        Return the tickets of the requests that have not been executed yet.
        """
        done, rest = tickets[: len(outcomes)], tickets[len(outcomes) :]
        counters = _counters_of(done, outcomes)
        if self._generations.values[IDENTITIES_COUNTER] & 1:
            # The identities counter is odd, so a writer died during its commit. Make the counter even with this commit.
            # Identities change so rarely that it could otherwise stay odd, and disable caching, for a long time.
            counters.append(IDENTITIES_COUNTER)
        self._generations.begin(counters)
        began_s = time.perf_counter()
        try:
            connection.execute("COMMIT")
        except apsw.FullError as error:
            # A commit takes effect with its last page, which did not fit on the disk. So the commit certainly failed.
            self._generations.end(counters)
            return self._start_over(tickets, error, may_retry)
        except apsw.Error as error:
            self._last_failure = f"a commit failed: {self.connection.discard_after(error)}"
            return fail_as_unknown(done, rest, error)
        try:
            self._sync_and_check(connection, done)
        except FilesReplaced as error:
            self._save_log(error)
            return fail_as_unknown(done, rest, error)
        except apsw.Error as error:
            self._last_failure = f"a sync failed: {error}"
            return fail_as_unknown(done, rest, error)
        self._generations.end(counters)
        if self._watch is not None:
            self._watch.committed(len(done), time.perf_counter() - began_s)
        self._last_failure = ""
        for ticket, outcome in zip(done, outcomes, strict=True):
            if isinstance(outcome, Exception):
                ticket.error = outcome
            else:
                ticket.result = outcome
        return rest

    def _sync_and_check(self, connection: apsw.Connection, done: list[Ticket]) -> None:
        """Sync a commit to disk if necessary, and check that the database files have not been deleted or replaced.

        This runs before the commit is acknowledged.

        Raises: FilesReplaced, apsw.Error.
        """
        # With `synchronous = NORMAL`, SQLite does not sync commits, so a power failure can undo them. `mutation.frees`
        # means that the caller will go on to delete blobs. Undoing that commit would bring back rows without data.
        if self._is_lazy and any(ticket.item.mutation.frees for ticket in done):
            sync_log(connection)
        if self._files is not None:
            self._files.check()

    def _start_over(self, tickets: list[Ticket], error: Exception, may_retry: bool) -> list[Ticket]:
        """Handle a transaction that failed without changing anything, by retrying or rejecting its requests.

        If the disk is full, delete the ballast, a file that exists only to reserve disk space. Then retry all the
        requests once. The freed space lets clients delete objects even on a full disk. After any other error, reject
        all the requests.

        Return the tickets of the requests that still have no outcome.
        """
        error = self.connection.discard_after(error)
        self._last_failure = f"a transaction failed: {error}"
        rejection = rejection_for(error)
        if isinstance(error, apsw.FullError) and may_retry and self._space.drop_ballast():
            self._shortage = rejection.message
            if self._begin() is None:
                return self._transaction(tickets, may_retry=False)
        fail(tickets, rejection)
        return []

    def _end_group(self) -> None:
        """Finish a group of requests: roll back any transaction that is still open, and release the write lock.

        If a checkpoint or other maintenance is due, keep the lock instead, for `_run_housekeeping` to release.
        """
        connection = self.connection.current
        try:
            if connection is not None and connection.in_transaction:
                connection.execute("ROLLBACK")
        except apsw.Error:
            self.connection.discard()
        if self._are_replaced or not (self._keeper.is_due() or self._housekeeping.is_due()):
            self._release_lock()

    def _run_housekeeping(self) -> None:
        """Run any database maintenance that is due after a group of requests, then release the write lock.

        The tasks are to checkpoint the log, to recreate the file that reserves disk space, and to return free pages to
        the file system.
        """
        connection = self.connection.current
        try:
            if self._write_lock.is_held and connection is not None:
                if self._keeper.is_due():
                    self._report_checkpoint(*self._keeper.checkpoint(connection))
                self._housekeeping.work(connection)
        except BaseException as error:
            self._last_failure = f"housekeeping failed: {error}"  # keep the thread alive: writes matter more
        finally:
            self._release_lock()

    def _report_checkpoint(self, steps_s: list[float], was_busy: bool) -> None:
        if self._watch is not None:
            for seconds in steps_s:
                self._watch.checkpointed(seconds)
            if was_busy:
                self._watch.busy()

    def _release_lock(self) -> None:
        self._write_lock.leave()
        self._busy_since_s = None


def _counters_of(tickets: list[Ticket], outcomes: list[object]) -> list[int]:
    """Return the indexes of the generation counters to advance when these requests commit.

    Each successful request reports the counter of the data that it changed (metadata/sql/generations.py). Advancing
    that counter makes all processes discard their cached reads of the data.
    """
    found = []
    for ticket, outcome in zip(tickets, outcomes, strict=True):
        if not isinstance(outcome, Exception):
            found.append(ticket.item.counter())
        if ticket.item.members:
            found += [member.counter() for member in ticket.item.members]
    return [counter for counter in found if counter is not None]
