"""A pool of PostgreSQL connections, shared by the threads of a process.

If a synchronous standby does not respond, a commit waits for it indefinitely. The PostgreSQL server process keeps
waiting even after the client has timed out and disconnected. Cancelling the wait would let readers see a commit that
the standby does not have. The pool therefore leaves that server process running, and continues to count it against the
connection limit.
"""

from __future__ import annotations

import _queue
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from threading import Lock
from typing import Any, Final

import psycopg
from psycopg.abc import PQGen

from bleepstore.domain.errors import SlowDown

CONNECT_MAX_S: Final = 5
REPLY_MAX_S: Final = 10
LIFETIME_S: Final = 3_600.0
READERS_SHARE: Final = 5  # one in this many connections, and at least one, is reserved for reads
NO_STANDBY: Final = "commits wait for a synchronous standby that does not respond. See synchronous_standby_names."


# Session settings. Commits are durable when acknowledged, and see what was committed while they waited for a lock. All
# statements use the index, because other plans chosen for a small table become slow once it has grown. Each statement is
# therefore planned only once. Lock waits time out before the client does, so that abandoned statements do not use up the
# server's connections.
_SETTINGS: Final = f"""
SET lock_timeout = '{REPLY_MAX_S - 2}s';
SET default_transaction_isolation = 'read committed';
SET client_min_messages = warning;
SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') = 'off';
SET enable_seqscan = off; SET enable_bitmapscan = off; SET enable_sort = off; SET jit = off;
SET plan_cache_mode = force_generic_plan;
"""
# Finds the server processes that are still waiting for a standby after their client gave up, whether that client was
# this process or another.
_STALLED: Final = b"""
SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = session_user
    AND (pid = ANY (%b::integer[]) OR query_start < now() - make_interval(secs => %b))
"""


class _Bounded(psycopg.Connection[Any]):
    """A connection that closes itself if the server does not reply within `reply_max_s`.

    TCP timeouts do not detect a server that is suspended or waiting for its disk, because its kernel still responds.
    """

    reply_max_s: float = REPLY_MAX_S

    def wait[T](self, gen: PQGen[T], interval: float = 0.1, timeout: float | None = None) -> T:
        try:
            return super().wait(gen, interval, self.reply_max_s if timeout is None else timeout)
        except psycopg.OperationalError as error:
            if error.sqlstate is None:  # the reply may still arrive, so the connection cannot be reused
                self.close()
            raise


class Connection:
    """A PostgreSQL connection in autocommit mode. All methods may raise psycopg.Error.

    writer    the connection's id in the `writers` table, or None before its first commit
    counted   the number of commits made on this connection
    pid       the id of its PostgreSQL server process, or None until it is first borrowed for a commit
    """

    def __init__(self, url: str, reply_max_s: int = REPLY_MAX_S) -> None:
        self.raw = _Bounded.connect(
            url, autocommit=True, connect_timeout=min(CONNECT_MAX_S, reply_max_s), target_session_attrs="read-write",
            keepalives_idle=CONNECT_MAX_S, keepalives_interval=1, keepalives_count=3,
            tcp_user_timeout=CONNECT_MAX_S * 1_000,
            # The default is the database's encoding, and with SQL_ASCII psycopg would return strings as bytes.
            client_encoding="UTF8",
        )  # fmt: skip
        self.raw.reply_max_s = reply_max_s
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
        # PostgreSQL reports a cancelled wait for a standby as success, with a warning that has no error code.
        if "SyncRepWaitForLSN" in self._warned_by:
            self.close()
            raise psycopg.OperationalError("the wait for a synchronous standby was cancelled.")
        return [] if self._cursor.rownumber is None else self._cursor.fetchall()

    def close(self) -> None:
        self.raw.close()


class Pool:
    """A pool of at most `size` PostgreSQL connections, which are opened on demand.

    A thread waits up to `wait_max_s` seconds for a free connection. The attribute `is_stalled` is true if the last call
    of `find_stalled` found commits stuck waiting for a synchronous standby.
    """

    def __init__(self, url: str, size: int, wait_max_s: float, reply_max_s: int = REPLY_MAX_S) -> None:
        self._url = url
        self._wait_max_s = wait_max_s
        self._reply_max_s = reply_max_s
        self._lost_s = 0.0  # connections opened before this time are discarded
        self._is_closed = False
        self._idle: list[Connection] = []  # last in, first out, so a quiet server uses few connections
        self._permits = _permits(size)
        self._write_permits = _permits(max(1, size - max(1, size // READERS_SHARE)))
        # Server processes whose connection was lost during a commit. Each still counts against `size`.
        self._abandoned: set[int] = set()
        self._abandoned_max = size - 1  # one connection must remain free to check whether those processes have ended
        self._lock = Lock()
        self.is_stalled = False

    @contextmanager
    def connection(self) -> Iterator[Connection]:
        """Borrow a connection. Raises: SlowDown if none becomes free in time; psycopg.Error."""
        _take(self._permits, self._wait_max_s)
        try:
            with self._borrowed() as connection:
                yield connection
        finally:
            self._permits.put(None)

    @contextmanager
    def writing(self) -> Iterator[Connection]:
        """Borrow a connection for a commit. The caller must close it if the reply to the commit is lost.

        Raises: SlowDown if no connection becomes free in time; psycopg.Error if connecting fails or earlier commits are
        stuck waiting for a synchronous standby.
        """
        until_s = time.monotonic() + self._wait_max_s
        _take(self._write_permits, self._wait_max_s)
        try:
            _take(self._permits, max(0.0, until_s - time.monotonic()))
            keeps_permit = False
            try:
                with self._borrowed() as connection:
                    # This check runs once per connection. That is enough, because all connections are replaced after a
                    # lost reply.
                    if connection.pid is None:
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
        """Return whether any commit is still waiting for a synchronous standby after its client gave up.

        As a side effect, free the pool slots of abandoned server processes (see `_abandon`) that are no longer waiting.
        """
        with self._lock:
            asked = set(self._abandoned)
        try:
            stalled = {pid for (pid,) in connection.rows(_STALLED, list(asked), float(REPLY_MAX_S))}
        except psycopg.errors.InsufficientPrivilege:
            stalled = set()  # an administrator has revoked access to pg_stat_activity
        with self._lock:
            for pid in self._abandoned & (asked - stalled):
                self._abandoned.remove(pid)
                self._permits.put(None)
        self.is_stalled = bool(stalled)
        return bool(stalled)

    def renew(self) -> None:
        """Stop reusing the existing connections.

        Call this after losing a connection, as the rest are probably dead too.
        """
        self._lost_s = time.monotonic()

    def close(self) -> None:
        """Close the idle connections now, and the others when they are returned."""
        self._is_closed = True
        with suppress(IndexError):
            while True:
                self._idle.pop().close()

    @contextmanager
    def _borrowed(self) -> Iterator[Connection]:
        connection = self._usable() or Connection(self._url, self._reply_max_s)
        try:
            yield connection
        finally:
            self._idle.append(connection)
            if self._is_closed:
                self.close()

    def _abandon(self, pid: int) -> bool:
        """Record that the connection to the PostgreSQL server process `pid` was lost during a commit.

        The process may still be running, so it continues to count against the pool's size limit.

        Return True if `pid` was added to the set of abandoned processes. Return False if the set already contains `pid`
        or is full.
        """
        with self._lock:
            self.renew()
            if pid in self._abandoned or len(self._abandoned) >= self._abandoned_max:
                return False
            self._abandoned.add(pid)
            return True

    def _usable(self) -> Connection | None:
        """Take a usable idle connection, or return None. Close any expired or lost connections on the way."""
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
