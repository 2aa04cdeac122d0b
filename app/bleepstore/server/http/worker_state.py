"""State shared by all connections of one worker on one listener: the application, limits, caches and greenlets."""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterable
from time import monotonic
from typing import TYPE_CHECKING, Any, Protocol

import gevent
from gevent.event import Event

from bleepstore.runtime.greenlet_pool import GreenletPool
from bleepstore.server.http.head_cache import HeadCache
from bleepstore.server.http.head_template import SharedTemplates
from bleepstore.server.http.limits import WireLimits
from bleepstore.server.http.lockstep import Lockstep
from bleepstore.server.http.next_tick import NextTick
from bleepstore.util.callbacks import do_nothing

if TYPE_CHECKING:
    import ssl

    from bleepstore.s3.fast_path import FastPath

Application = Callable[[dict[str, Any], Callable[..., Any]], Iterable[bytes]]

IDLE_CHECK_MAX_S = 0.25  # the longest delay before a timed-out connection is closed
EVICTED_AT_ONCE = 32  # evict in batches, because finding the longest-idle connections requires a full scan


class ManagedConnection(Protocol):
    """The interface that `Service` needs from a connection.

    `idle_since` is the monotonic time at which the connection became idle, or None during a request.
    """

    idle_since: float | None
    requests_served: int

    def give_up(self) -> None: ...


class Service:
    """Tracks the connections that one worker has on one listener, and holds the state that they share.

    Connections register and deregister themselves.

    `fast_path`, if given, serves frequent requests without going through WSGI. The callback `note_connections` receives
    the connection count whenever it changes. The callback `note_rejected` receives a short reason whenever the HTTP
    layer rejects a request.
    """

    def __init__(
        self,
        application: Application,
        limits: WireLimits,
        tls: ssl.SSLContext | None = None,
        fast_path: FastPath | None = None,
        note_connections: Callable[[int], None] | None = None,
        note_rejected: Callable[[str], None] | None = None,
    ) -> None:
        self.application = application
        self.limits = limits
        self.tls = tls
        self.fast_path = fast_path
        self._note_connections = note_connections or do_nothing
        self.note_rejected: Callable[[str], None] = note_rejected or do_nothing
        self.is_proxy: Callable[[str], bool] = lambda _: False  # whether an address is that of a trusted proxy
        self.is_stopping = False
        self.is_retired = False  # a reload has replaced the worker, so no connection outlives its current request
        self.requests_served = 0
        self.vacancies = 0  # connections that have lately ended after one request, and that no new one has replaced
        self.logs_refusal_at = 0.0  # the monotonic time before which no further refused handshake is logged
        self.loop = gevent.get_hub().loop
        self.greenlets = GreenletPool(gevent.get_hub())
        self.head_cache = HeadCache()
        self.templates = SharedTemplates()
        self.lockstep = Lockstep(gevent.get_hub(), self.greenlets)
        self.next_tick = NextTick(gevent.get_hub())
        self._connections: set[ManagedConnection] = set()
        self.is_empty = Event()
        self.is_empty.set()
        interval_s = min(IDLE_CHECK_MAX_S, limits.head_timeout_ms / 4_000, limits.idle_timeout_ms / 4_000)
        self._idle_watch = self.loop.timer(interval_s, interval_s)
        self._idle_watch.start(self._end_overdue)

    @property
    def connections(self) -> int:
        return len(self._connections)

    def enter(self, connection: ManagedConnection) -> None:
        self._connections.add(connection)
        if self.vacancies:
            self.vacancies -= 1
        self.is_empty.clear()
        self._note_connections(len(self._connections))

    def leave(self, connection: ManagedConnection) -> None:
        self._connections.discard(connection)
        if connection.requests_served == 1:
            self.vacancies += 1
        self._note_connections(len(self._connections))
        if not self._connections:
            self.is_empty.set()

    def make_room(self) -> bool:
        """Try to make room for a new connection, and return whether there is room.

        If the connection limit has been reached, this closes the connections that have been idle longest.
        """
        if len(self._connections) < self.limits.connections_max:
            return True
        since_max_s = monotonic() - self.limits.evictable_after_ms / 1_000
        idle = [each for each in self._connections if each.idle_since is not None and each.idle_since <= since_max_s]
        for connection in heapq.nsmallest(EVICTED_AT_ONCE, idle, key=lambda each: each.idle_since or 0.0):
            connection.give_up()
        return len(self._connections) < self.limits.connections_max

    def stop(self) -> None:
        """Begin shutting down. Requests that have already arrived are still served.

        Idle connections that have served a request are closed immediately. Connections that have not sent a request yet
        stay open for a grace period (`fresh_grace_ms`), after which the worker calls `end_idle` to close them.
        """
        self.is_stopping = True
        for connection in list(self._connections):
            if connection.requests_served and connection.idle_since is not None:
                connection.give_up()

    def end_idle(self) -> None:
        for connection in list(self._connections):
            if connection.idle_since is not None:
                connection.give_up()

    def _end_overdue(self) -> None:
        """Close connections that have been idle for too long.

        A connection that has not sent its first request yet has a shorter timeout.
        """
        now = monotonic()
        further_s, first_s = self.limits.idle_timeout_ms / 1_000, self.limits.head_timeout_ms / 1_000
        for connection in list(self._connections):
            since = connection.idle_since
            if since is not None and now - since >= (further_s if connection.requests_served else first_s):
                connection.give_up()
        self.vacancies = 0
