"""What the connections of one worker share: the application, the limits, and the state that all of them affect."""

from __future__ import annotations

import heapq
import ssl
from collections.abc import Callable, Iterable
from time import monotonic
from typing import TYPE_CHECKING, Any, Protocol

import gevent
from gevent.event import Event

from bleepstore.server.http.greenlet_pool import Runners
from bleepstore.server.http.head_cache import RememberedHeads
from bleepstore.server.http.limits import WireLimits
from bleepstore.server.http.next_tick import Turns

if TYPE_CHECKING:
    from bleepstore.s3.fast_path import ShortWay

Application = Callable[[dict[str, Any], Callable[..., Any]], Iterable[bytes]]

IDLE_LOOK_MAX_S = 0.25  # the longest delay until a connection whose time is up is closed
EVICTED_AT_ONCE = 32  # several, because finding those idle for longest takes a walk over all connections


class Connected(Protocol):
    """A connection, as `Service` sees it.

    `idle_since` is the monotonic time since which no request has been in progress, or None during a request.
    """

    idle_since: float | None
    requests_served: int

    def give_up(self) -> None: ...


class Service:
    """The connections of one listener in one worker, and what they share. Connections enter and leave by themselves.

    `short_way` answers some requests without WSGI, if the application has one. `note_connections` is called with the
    number of connections whenever it changes, `note_rejected` with a short reason when the server refuses a request.
    """

    def __init__(
        self,
        application: Application,
        limits: WireLimits,
        tls: ssl.SSLContext | None = None,
        short_way: ShortWay | None = None,
        note_connections: Callable[[int], None] | None = None,
        note_rejected: Callable[[str], None] | None = None,
    ) -> None:
        self.application = application
        self.limits = limits
        self.tls = tls
        self.short_way = short_way
        self._note_connections = note_connections or _nothing
        self.note_rejected: Callable[[str], None] = note_rejected or _nothing
        self.is_stopping = False
        self.requests_served = 0
        self.loop = gevent.get_hub().loop
        self.runners = Runners(gevent.get_hub())
        self.remembered = RememberedHeads()
        self.turns = Turns(gevent.get_hub())
        self._connections: set[Connected] = set()
        self.is_empty = Event()
        self.is_empty.set()
        look_s = min(IDLE_LOOK_MAX_S, limits.head_timeout_ms / 4_000, limits.idle_timeout_ms / 4_000)
        self._idle_watch = self.loop.timer(look_s, look_s)
        self._idle_watch.start(self._end_overdue)

    @property
    def connections(self) -> int:
        return len(self._connections)

    def enter(self, connection: Connected) -> None:
        self._connections.add(connection)
        self.is_empty.clear()
        self._note_connections(len(self._connections))

    def leave(self, connection: Connected) -> None:
        self._connections.discard(connection)
        self._note_connections(len(self._connections))
        if not self._connections:
            self.is_empty.set()

    def make_room(self) -> bool:
        """Return whether one more connection may be accepted. If full, first close those that are idle for longest."""
        if len(self._connections) < self.limits.connections_max:
            return True
        since_max_s = monotonic() - self.limits.evictable_after_ms / 1_000
        idle = [each for each in self._connections if each.idle_since is not None and each.idle_since <= since_max_s]
        for connection in heapq.nsmallest(EVICTED_AT_ONCE, idle, key=_idle_since):
            connection.give_up()
        return len(self._connections) < self.limits.connections_max

    def stop(self) -> None:
        """Stop serving, after answering the requests that have already arrived.

        Idle connections are closed at once. New ones still have `fresh_grace_ms` for a first request (`end_idle`).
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
        """Close connections that have been idle for too long. The first request has less time than later ones."""
        now = monotonic()
        further_s, first_s = self.limits.idle_timeout_ms / 1_000, self.limits.head_timeout_ms / 1_000
        for connection in list(self._connections):
            since = connection.idle_since
            if since is not None and now - since >= (further_s if connection.requests_served else first_s):
                connection.give_up()


def _nothing(told: object) -> None:
    """Do nothing: the default of both callbacks."""


def _idle_since(connection: Connected) -> float:
    return connection.idle_since or 0.0
