"""Answers on the server's ports while a supervised server is waiting, or a take-over runs: alive, but not ready."""

from __future__ import annotations

import select
import socket
import threading
from contextlib import ExitStack, suppress
from typing import Final

from bleepstore.config import Config
from bleepstore.config.kinds import host_and_port
from bleepstore.observe.health import ALIVE, PROBES, HealthChecks
from bleepstore.s3.routing.service_paths import ADMIN
from bleepstore.server.certificate import check_certificate
from bleepstore.server.listeners import listeners
from bleepstore.server.local_probe import probed_path

CONNECTIONS_MAX: Final = 64  # a further connection displaces the oldest
SILENCE_MAX_S: Final = 5.0
REQUEST_MAX_BYTES: Final = 16_384

# The caller is not authenticated, so the responses do not say what the node is waiting for.
_NOT_READY: Final = b'{"status": "error", "failed": ["%b"]}'
_UNAVAILABLE: Final = (
    b'<?xml version="1.0" encoding="UTF-8"?>\n<Error><Code>ServiceUnavailable</Code>'
    b"<Message>This node is not ready. Its log says why.</Message></Error>"
)


class Placeholder:
    """Listens between `open` and `close`, both of which may be repeated. Each connection gets one response."""

    def __init__(self, config: Config, check: str = "cluster") -> None:
        self._not_ready = _NOT_READY % check.encode()
        self._addresses = {each.name: host_and_port(each.bind) for each in listeners(config) if each.name != ADMIN}
        self._listeners: dict[socket.socket, str] = {}  # with their names
        self._thread: threading.Thread | None = None
        self._connections: dict[socket.socket, None] = {}  # oldest first
        self._lock = threading.Lock()
        self._certificate = check_certificate(config)

    def open(self) -> None:
        """Raises: OSError, for example if a port is in use."""
        if self._thread is not None:
            return
        with ExitStack() as opened:
            self._listeners = {opened.enter_context(_listen(*at)): name for name, at in self._addresses.items()}
            opened.pop_all()
        self._thread = threading.Thread(target=self._accept, name="placeholder", daemon=True)
        self._thread.start()

    def close(self) -> None:
        if self._thread is None:
            return
        for listener in self._listeners:
            listener.shutdown(socket.SHUT_RDWR)  # this makes `accept` fail, which ends the thread
        self._thread.join()
        self._thread = None
        for listener in self._listeners:
            listener.close()

    def _accept(self) -> None:
        poll = select.poll()  # `select` would fail on the high descriptors of a node with many connections
        for listener in self._listeners:
            poll.register(listener, select.POLLIN)
        while poll.poll():
            for listener, name in self._listeners.items():
                try:
                    connection = listener.accept()[0]
                except BlockingIOError, ConnectionError:
                    continue
                except OSError:
                    return
                with self._lock:
                    if len(self._connections) >= CONNECTIONS_MAX:
                        del self._connections[oldest := next(iter(self._connections))]
                        with suppress(OSError):
                            oldest.shutdown(socket.SHUT_RDWR)
                    self._connections[connection] = None
                threading.Thread(target=self._respond, args=(connection, name), name="probe", daemon=True).start()

    def _respond(self, accepted: socket.socket, listener: str) -> None:
        with suppress(OSError), accepted.dup() as plain:
            plain.settimeout(SILENCE_MAX_S)
            with self._secured(plain, listener) as connection:
                request = b""
                while b"\r\n\r\n" not in request and len(request) < REQUEST_MAX_BYTES:
                    if not (received := connection.recv(REQUEST_MAX_BYTES)):
                        break
                    request += received
                connection.sendall(_response(request, self._not_ready))
        with self._lock:
            self._connections.pop(accepted, None)
            accepted.close()

    def _secured(self, plain: socket.socket, listener: str) -> socket.socket:
        if self._certificate is None or probed_path(plain):
            return plain
        with self._lock:
            self._certificate.renew()
        return self._certificate.context_for(listener).wrap_socket(plain, server_side=True)


def _listen(host: str, port: int) -> socket.socket:
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    listener = socket.create_server((host, port), family=family, dualstack_ipv6=host == "::")
    listener.setblocking(False)
    return listener


def _response(request: bytes, not_ready: bytes) -> bytes:
    method, _, rest = request.partition(b" ")
    probe = PROBES.get(rest.partition(b" ")[0].partition(b"?")[0].decode("latin-1"))
    if probe is HealthChecks.liveness:
        status, kind, body = "200 OK", "json", ALIVE
    else:
        status, kind, body = "503 Service Unavailable", *(("json", not_ready) if probe else ("xml", _UNAVAILABLE))
    head = (
        f"HTTP/1.1 {status}\r\nContent-Type: application/{kind}\r\nContent-Length: {len(body)}\r\n"
        "Cache-Control: no-store\r\nConnection: close\r\n\r\n"
    )
    return head.encode() + (b"" if method == b"HEAD" else body)
