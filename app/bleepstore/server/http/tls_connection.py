"""A client connection over TLS.

Unlike a plain connection, it keeps its greenlet while it is idle. The TLS library may have buffered input that the
kernel knows nothing about, so watching the socket is not enough to detect the next request.
"""

from __future__ import annotations

from time import monotonic
from typing import Any

from gevent import Timeout
from gevent.socket import MSG_PEEK
from greenlet import getcurrent, greenlet

from bleepstore.domain.errors import BadRequest
from bleepstore.s3.outcome import over_tls
from bleepstore.server.http.connection import Connection
from bleepstore.server.http.min_rate import TooSlow
from bleepstore.server.http.receiver import Disconnected, TimedOut
from bleepstore.server.http.transport import Transport
from bleepstore.server.http.worker_state import Service

_HANDSHAKE = b"\x16"  # the first byte of a TLS client's first record


class SecureConnection(Connection):
    """A connection that begins with a TLS handshake."""

    __slots__ = ("_waiting",)

    def __init__(self, sock: Any, address: Any, base_environ: dict[str, Any], service: Service) -> None:
        super().__init__(sock, address, base_environ, service)
        self._waiting: greenlet | None = None  # the connection's greenlet, while it waits for a request to start

    def start(self) -> None:
        self._service.enter(self)
        self._service.greenlets.run(self._serve_tls)

    def _leave_idle(self) -> None:
        if self._waiting is not None:
            self.idle_since = None  # so that it is not closed twice
            self._service.loop.run_callback(self._interrupt)

    def _interrupt(self) -> None:
        """Interrupt the greenlet that is waiting for this connection's next request.

        If the wait has already ended, do nothing, because the pooled greenlet may be serving another client by now.
        """
        waiting, self._waiting = self._waiting, None
        if waiting is not None:
            waiting.throw(Disconnected())

    # -- in a pooled greenlet ------------------------------------------------------------------------------------

    def _serve_tls(self) -> None:
        try:
            self._begin_tls()
            while self._serve_one():
                if self._transport.buffered or self._transport.has_arrived():
                    self._service.next_tick.wait_for_next()  # otherwise a fast client would monopolise the hub
        except (Disconnected, TooSlow) as error:
            self._log_lost(error)
        finally:
            self._end()

    def _await_request(self) -> bool:
        """Wait for the next request. Return False if the client disconnects or sends nothing in time."""
        service = self._service
        limits = service.limits
        if self.requests_served and service.is_stopping and not self._transport.has_arrived():
            return False
        timeout_ms = limits.idle_timeout_ms if self.requests_served else limits.head_timeout_ms
        self.idle_since = monotonic()
        self._waiting = getcurrent()
        try:
            return self._transport.fill(timeout_ms / 1_000)
        except TimedOut:
            return False
        finally:
            self.idle_since = self._waiting = None

    def _begin_tls(self) -> None:
        """Perform the TLS handshake, with the same timeout as for reading a request's headers.

        A client that sends plain HTTP gets an error response that explains the problem. Raises: Disconnected.
        """
        context = self._service.tls
        assert context is not None
        timeout_s = self._service.limits.head_timeout_ms / 1_000
        if not self._speaks_tls(timeout_s):
            return
        try:
            secure = context.wrap_socket(self._sock, server_side=True, do_handshake_on_connect=False)
            self._transport = Transport(secure, self._service.next_tick, is_secure=True)
            with Timeout(timeout_s, TimeoutError()):  # the socket's own timeout restarts with each byte
                secure.do_handshake()
            self._protocols = over_tls(secure.version(), secure.cipher())
        except OSError as error:  # SSLError and TimeoutError are OSErrors
            raise Disconnected from error

    def _speaks_tls(self, timeout_s: float) -> bool:
        self._sock.settimeout(timeout_s)
        self._waiting = getcurrent()
        try:
            first = self._sock.recv(1, MSG_PEEK)
        except OSError as error:
            raise Disconnected from error
        finally:
            self.idle_since = self._waiting = None
        if first == _HANDSHAKE:
            return True
        if first:
            self._reject(BadRequest("This port speaks HTTPS."), "", "/")
            self._linger()
        raise Disconnected
