"""Accepts connections from a listening socket, up to the worker's connection limit."""

from __future__ import annotations

import errno
import logging
import resource
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from bleepstore.server.http.congestion import disable_pacing_if_local, is_paced
from bleepstore.server.http.connection import READABLE, Connection
from bleepstore.server.http.environ import base_environ
from bleepstore.server.http.limits import WireLimits
from bleepstore.server.http.worker_state import Service
from bleepstore.server.listeners import S3
from bleepstore.server.open_files import connections_within

ACCEPT_BATCH_MAX = 16
FULL_PAUSE_S = 0.1  # a worker at its connection limit waits this long before it tries to accept again
YIELD_PAUSE_S = 0.001  # a worker with more connections than another worker waits this long to let that worker accept
YIELDS_MAX = 5  # the maximum number of consecutive waits, because the other worker may be stuck
BACKLOG_DRAIN_MAX = 256  # connections that a stopping worker still accepts from the backlog

_EXHAUSTED = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM})

_log = logging.getLogger("bleepstore.server")


class Acceptor:
    """Accepts connections from one listening socket whenever the event loop reports it readable.

    `listener` is the listener's name (see server/listeners.py).

    The callback `is_ahead` returns whether this worker has more connections than another worker. If so, this worker
    pauses briefly, so that the less busy worker can accept the connection.
    """

    def __init__(
        self,
        sock: Any,
        service: Service,
        is_ahead: Callable[[], bool] | None,
        *,
        is_multiprocess: bool,
        listener: str = S3,
    ) -> None:
        self._sock = sock
        self._service = service
        self._connection_class = Connection
        if service.tls is not None:
            from bleepstore.server.http.tls_connection import SecureConnection

            self._connection_class = SecureConnection
        self._is_ahead = is_ahead
        self._is_paced = is_paced(sock)
        self._yields = 0
        self._is_exhausted = False  # the last accept failed for lack of descriptors or memory
        name, port = _server_name(sock)
        self._base_environ = base_environ(
            name, port, is_secure=service.tls is not None, is_multiprocess=is_multiprocess, listener=listener
        )
        self._watcher = service.loop.io(sock.fileno(), READABLE)
        self._pause = service.loop.timer(YIELD_PAUSE_S)

    def start(self) -> None:
        self._sock.settimeout(0.0)
        self._watcher.start(self._on_readable)

    def stop(self) -> None:
        """Accept the connections in the backlog, then close the listener.

        Closing the listener first would reset those connections. After a reload, the new workers accept them.
        """
        for watcher in (self._watcher, self._pause):
            watcher.stop()
            watcher.close()
        for _ in range(0 if self._service.is_retired else BACKLOG_DRAIN_MAX):
            if not self._accept_one():
                break
        self._sock.close()

    def _on_readable(self) -> None:
        """Accept up to ACCEPT_BATCH_MAX connections, then let existing connections and other workers run.

        Accepting only one connection per event loop iteration would be too slow, because each iteration takes
        milliseconds in a busy worker.
        """
        for taken in range(ACCEPT_BATCH_MAX):
            if not self._service.make_room():
                if not taken:
                    self._service.note_rejected("connection_limit")  # the listener is readable, so a client is waiting
                self._retry_after(FULL_PAUSE_S)
                return
            if self._should_yield():
                if not taken:  # otherwise no further client may be waiting, and the next iteration will tell
                    self._yields += 1
                    self._retry_after(YIELD_PAUSE_S)
                return
            self._yields = 0
            if not self._accept_one():
                if self._is_exhausted:
                    self._retry_after(FULL_PAUSE_S)
                return

    def _should_yield(self) -> bool:
        """Connections for a single request need no balancing, because each goes to a worker that has time for it."""
        return (
            not self._service.vacancies
            and self._yields < YIELDS_MAX
            and self._is_ahead is not None
            and self._is_ahead()
        )

    def _retry_after(self, after_s: float) -> None:
        self._watcher.stop()
        self._pause.close()
        self._pause = self._service.loop.timer(after_s)
        self._pause.start(self._resume)

    def _resume(self) -> None:
        """Resume watching the listener after a pause.

        This does not accept a connection directly, because another worker may have accepted all waiting connections
        during the pause. The event loop calls `_on_readable` only if a client is still waiting.
        """
        self._watcher.start(self._on_readable)

    def _accept_one(self) -> bool:
        """Accept one connection. Return False if none is waiting, or if the process is out of descriptors or memory.

        If the client disconnected while it was in the backlog, return True, so that the caller goes on to accept any
        clients queued after it.
        """
        self._is_exhausted = False
        try:
            sock, address = self._sock.accept()
        except OSError as error:
            if error.errno in _EXHAUSTED:
                self._is_exhausted = True
                self._service.note_rejected("descriptors")
                _log.warning("accept.exhausted", extra={"error": errno.errorcode.get(error.errno or 0, "?")})
            return error.errno == errno.ECONNABORTED
        if self._is_paced:
            disable_pacing_if_local(sock, address)
        self._connection_class(sock, address, self._base_environ, self._service).start()
        return True


def fitting_limits(limits: WireLimits, listeners: float = 1) -> WireLimits:
    """Return `limits`, with `connections_max` reduced if necessary to fit the process's file descriptor limit.

    `listeners` is the number of listeners that may each have `connections_max` connections. A listener with fewer
    connections counts as a fraction.
    """
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft == resource.RLIM_INFINITY:
        return limits
    return replace(limits, connections_max=min(limits.connections_max, connections_within(soft, listeners)))


def _server_name(sock: Any) -> tuple[str, str]:
    name = sock.getsockname()
    return (str(name[0]), str(name[1])) if isinstance(name, tuple) else (str(name), "")
