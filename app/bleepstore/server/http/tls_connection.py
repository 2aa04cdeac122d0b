"""The TLS handshake of a client connection.

It runs in event loop callbacks, and the connection counts as idle meanwhile. A slow handshake therefore has no greenlet,
and `Service` ends it like a new connection that sends no request.
"""

from __future__ import annotations

import logging
import socket
import ssl
from collections.abc import Callable
from functools import partial
from time import monotonic

from bleepstore.domain.errors import BadRequest
from bleepstore.s3.outcome import over_tls
from bleepstore.server import local_probe
from bleepstore.server.http.connection import READABLE, WRITABLE, Connection
from bleepstore.server.http.tls_transport import TlsTransport
from bleepstore.server.http.transport import Transport

REFUSAL_LOG_INTERVAL_S = 1.0

_HANDSHAKE = b"\x16"  # the first byte of a TLS client's first record

_log = logging.getLogger("bleepstore.server")


class SecureConnection(Connection):
    """A connection that begins with a TLS handshake, and is then served like any other."""

    __slots__ = ()

    def start(self) -> None:
        self._service.enter(self)
        self._watch(READABLE, self._on_first_byte)

    # -- in event loop callbacks ---------------------------------------------------------------------------------

    def _on_first_byte(self) -> None:
        context = self._service.tls
        assert context is not None
        try:
            first = self._sock.recv(1, socket.MSG_PEEK)
            if first == _HANDSHAKE:
                self._sock = context.wrap_socket(self._sock, server_side=True, do_handshake_on_connect=False)
        except BlockingIOError:
            return
        except OSError:
            first = b""
        if isinstance(self._sock, ssl.SSLSocket):
            self._transport = Transport(self._sock, self._service.next_tick)  # only to linger and close
            self._shake_hands(self._sock)
        elif first:
            self._end_with(self._answer_plain_http)
        else:
            self._end()

    def _shake_hands(self, sock: ssl.SSLSocket) -> None:
        """Take the handshake as far as it goes without waiting."""
        try:
            sock.do_handshake()
        except ssl.SSLWantReadError:
            self._watch(READABLE, partial(self._shake_hands, sock))
        except ssl.SSLWantWriteError:
            self._watch(WRITABLE, partial(self._shake_hands, sock))
        except OSError as error:
            self._note_failure(error)
            self._end_with(self._linger)  # the client may be sending its request, and a reset would hide the alert
        else:
            self._transport = TlsTransport(sock, self._service.next_tick)
            self._protocols = over_tls(sock.version(), sock.cipher(), is_proxy=self._service.is_proxy(self._peer[0]))
            self.idle_since = monotonic()
            self._watch(READABLE, self._on_readable)

    def _note_failure(self, error: OSError) -> None:
        if isinstance(error, ssl.SSLCertVerificationError):
            reason = error.verify_message
        elif getattr(error, "reason", None) == "PEER_DID_NOT_RETURN_A_CERTIFICATE":
            reason = "no certificate"
        else:
            self._log_lost(error)
            return
        service, now = self._service, monotonic()
        service.note_rejected("client_certificate")
        if now >= service.logs_refusal_at:
            service.logs_refusal_at = now + REFUSAL_LOG_INTERVAL_S
            _log.warning("tls.client_refused", extra={"remote_address": self._peer[0], "reason": reason})

    def _end_with(self, last_step: Callable[[], None]) -> None:
        """Run `last_step` in a greenlet, and then close the connection."""
        self._watcher.stop()
        self.idle_since = None
        self._service.greenlets.run(partial(self._serve, last_step))

    # -- in a pooled greenlet ------------------------------------------------------------------------------------

    def _answer_plain_http(self) -> None:
        if not local_probe.answer(self._sock, self._service.application, self._base_environ):
            self._reject(BadRequest("This port speaks HTTPS."), "", "/")
        self._linger()
