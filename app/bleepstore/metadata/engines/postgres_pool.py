"""Connections to PostgreSQL that the threads of a process share.

A commit waits for a synchronous standby without a time limit, and its backend does not notice that the client has left. To
cancel the wait would show readers a commit that the standby lacks. So the backend stays, and the pool goes on counting it.
"""

from __future__ import annotations

import _queue
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from threading import Lock
from typing import Any, Final, TypeVar

import psycopg
from psycopg.abc import PQGen

from bleepstore.domain.errors import SlowDown

CONNECT_MAX_S: Final = 5
ANSWER_MAX_S: Final = 10
LIFETIME_S: Final = 3_600.0
READERS_SHARE: Final = 5  # one connection in so many, and at least one, is kept free of commits
NO_STANDBY: Final = "commits wait for a synchronous standby that does not answer. See synchronous_standby_names."

T = TypeVar("T")

# Commits are durable when they are acknowledged, and see what was committed while they waited for a lock. All statements go
# by the index: what else the planner thinks of for a small table takes long when the table has grown. A statement
# stops waiting for a lock before its client gives up, so abandoned statements do not use up the server's connections.
_SETTINGS: Final = f"""
SET lock_timeout = '{ANSWER_MAX_S - 2}s';
SET default_transaction_isolation = 'read committed';
SET client_min_messages = warning;
SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') = 'off';
SET enable_seqscan = off; SET enable_bitmapscan = off; SET enable_sort = off; SET jit = off;
"""
# The backends that still wait for a standby after their clients have given up: in this process, or in any other.
_STALLED: Final = b"""
SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = session_user
    AND (pid = ANY (%b::integer[]) OR query_start < now() - make_interval(secs => %b))
"""


class _Bounded(psycopg.Connection[Any]):
    """Gives up on an answer after `answer_max_s`, and closes itself.

    TCP's own timeouts do not notice a server that is suspended or waits for its disk: its kernel still responds.
    """

    answer_max_s: float = ANSWER_MAX_S

    def wait(self, gen: PQGen[T], interval: float = 0.1, timeout: float | None = None) -> T:
        try:
            return super().wait(gen, interval, self.answer_max_s if timeout is None else timeout)
        except psycopg.OperationalError as error:
            if error.sqlstate is None:  # the server's answer may still come, so no other statement can follow
                self.close()
            raise


class Connection:
    """Each statement is a transaction. `writer` is this connection's id in the table, or None before its first commit.

    `counted` is how many commits it has made. `pid` is its backend's, or None until the pool lets it write. Raises:
    psycopg.Error, in all methods.
    """

    def __init__(self, url: str, answer_max_s: int = ANSWER_MAX_S) -> None:
        self.raw = _Bounded.connect(
            url, autocommit=True, connect_timeout=min(CONNECT_MAX_S, answer_max_s), target_session_attrs="read-write",
            keepalives_idle=CONNECT_MAX_S, keepalives_interval=1, keepalives_count=3,
            tcp_user_timeout=CONNECT_MAX_S * 1_000,
            client_encoding="UTF8",  # the default is the database's, and for SQL_ASCII psycopg returns texts as bytes
        )  # fmt: skip
        self.raw.answer_max_s = answer_max_s
        self.raw.execute(_SETTINGS)
        self.pid: int | None = None
        self.writer: int | None = None
        self.counted = 0
        self._cursor = self.raw.cursor(binary=True)
        sources = self._warned_by = set[str | None]()
        self.raw.add_notice_handler(lambda notice: sources.add(notice.source_function))
        self.began_s = time.monotonic()

    @property
    def is_usable(self) -> bool:
        return not self.raw.closed and time.monotonic() - self.began_s < LIFETIME_S

    def rows(self, query: bytes, *values: Any) -> list[Any]:
        self._cursor.execute(query, values)
        if "SyncRepWaitForLSN" in self._warned_by:  # a cancelled wait is a success with a warning, which has no code
            self.close()
            raise psycopg.OperationalError("the wait for a synchronous standby was cancelled.")
        return [] if self._cursor.rownumber is None else self._cursor.fetchall()

    def close(self) -> None:
        self.raw.close()


class Pool:
    """At most `size` connections, made when they are needed. A thread waits for one for at most `wait_max_s`.

    `is_stalled`: what `find_stalled` found last.
    """

    def __init__(self, url: str, size: int, wait_max_s: float, answer_max_s: int = ANSWER_MAX_S) -> None:
        self._url = url
        self._wait_max_s = wait_max_s
        self._answer_max_s = answer_max_s
        self._lost_s = 0.0  # connections that began before then are not used any more
        self._is_closed = False
        self._idle: list[Connection] = []  # the last one is taken first, so a quiet server opens few
        self._permits = _permits(size)
        self._write_permits = _permits(max(1, size - max(1, size // READERS_SHARE)))
        self._abandoned: set[int] = set()  # backends that may still be in a commit; each keeps its permit
        self._abandoned_max = size - 1  # it takes a connection to find out that they have ended
        self._lock = Lock()
        self.is_stalled = False

    @contextmanager
    def connection(self) -> Iterator[Connection]:
        """Raises: SlowDown if none became free in time; psycopg.Error."""
        _take(self._permits, self._wait_max_s)
        try:
            with self._borrowed() as connection:
                yield connection
        finally:
            self._permits.put(None)

    @contextmanager
    def writing(self) -> Iterator[Connection]:
        """As `connection`, for commits. Close the connection if the answer to one is lost.

        Raises: also psycopg.Error while earlier commits wait for a standby.
        """
        until_s = time.monotonic() + self._wait_max_s
        _take(self._write_permits, self._wait_max_s)
        try:
            _take(self._permits, max(0.0, until_s - time.monotonic()))
            keeps_permit = False
            try:
                with self._borrowed() as connection:
                    if connection.pid is None:  # after a lost answer all connections are new, so each of them asks
                        if self.find_stalled(connection):
                            raise psycopg.OperationalError(NO_STANDBY)
                        connection.pid = connection.rows(b"SELECT pg_backend_pid()")[0][0]
                    try:
                        yield connection
                    finally:
                        keeps_permit = connection.raw.closed and self._abandon(connection.pid)
            finally:
                if not keeps_permit:
                    self._permits.put(None)
        finally:
            self._write_permits.put(None)

    def find_stalled(self, connection: Connection) -> bool:
        """Return whether abandoned commits wait for a standby. Those that have ended no longer count as connections."""
        with self._lock:
            asked = set(self._abandoned)
        try:
            stalled = {pid for (pid,) in connection.rows(_STALLED, list(asked), float(ANSWER_MAX_S))}
        except psycopg.errors.InsufficientPrivilege:
            stalled = set()  # an administrator has revoked the right to read the view
        with self._lock:
            for pid in self._abandoned & (asked - stalled):
                self._abandoned.remove(pid)
                self._permits.put(None)
        self.is_stalled = bool(stalled)
        return bool(stalled)

    def renew(self) -> None:
        """Make all connections anew. Call it when one was lost: the others have probably gone with the server too."""
        self._lost_s = time.monotonic()

    def close(self) -> None:
        """Close the idle connections now, and the others when they are returned."""
        self._is_closed = True
        with suppress(IndexError):
            while True:
                self._idle.pop().close()

    @contextmanager
    def _borrowed(self) -> Iterator[Connection]:
        connection = self._usable() or Connection(self._url, self._answer_max_s)
        try:
            yield connection
        finally:
            self._idle.append(connection)
            if self._is_closed:
                self.close()

    def _abandon(self, pid: int) -> bool:
        """Note that a writer's connection was lost. Return whether its backend keeps the permit."""
        with self._lock:
            self.renew()
            if pid in self._abandoned or len(self._abandoned) >= self._abandoned_max:
                return False
            self._abandoned.add(pid)
            return True

    def _usable(self) -> Connection | None:
        """Take an idle connection. Those that turn out to be old or lost are closed."""
        with suppress(IndexError):
            while True:
                connection = self._idle.pop()
                if connection.is_usable and connection.began_s >= self._lost_s:
                    return connection
                connection.close()
        return None


def _permits(count: int) -> _queue.SimpleQueue[None]:
    permits: _queue.SimpleQueue[None] = _queue.SimpleQueue()
    for _ in range(count):
        permits.put(None)
    return permits


def _take(permits: _queue.SimpleQueue[None], wait_max_s: float) -> None:
    try:
        permits.get(timeout=wait_max_s)
    except _queue.Empty:
        raise SlowDown from None


__all__ = ["NO_STANDBY", "Connection", "Pool"]
