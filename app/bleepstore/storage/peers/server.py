"""A node's listener for other nodes.

Each connection has a thread, which blocks on its socket and runs the handlers. One more thread, the watchdog, ends the
connections that have passed their deadline, and sends heartbeats on those whose handler is running.
"""

from __future__ import annotations

import math
import socket
import ssl
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from logging import getLogger
from typing import Final, Protocol

from bleepstore.config.kinds import host_and_port
from bleepstore.config.model import Config
from bleepstore.domain.errors import S3Error
from bleepstore.storage.buffers import Buffers
from bleepstore.storage.peers import credentials, handshake, wire
from bleepstore.storage.peers.errors import ErrorClasses, PeerRejected, UnknownRoute, describe
from bleepstore.storage.peers.handshake import Identity
from bleepstore.storage.peers.wire import BadMessage, Chunk, Fields, Wire

CONNECTIONS_MAX: Final = 2_048
HANDSHAKES_MAX: Final = 256  # connections that have not authenticated yet; a further one displaces the oldest
HANDSHAKE_MAX_S: Final = 5.0
TRANSFER_MAX_S: Final = 60.0  # to receive a request's body, or to send a response
STALL_MAX_S: Final = 1.0  # to send a response that another follows, so that a slow reader cannot keep the thread
IDLE_MAX_S: Final = 120.0
UPLOAD_IDLE_MAX_S: Final = 6 * 3_600.0  # an upload advances at the pace of its S3 client
HEARTBEAT_EVERY_S: Final = 0.4
STOP_MAX_S: Final = 5.0
LOG_EVERY_S: Final = 60.0  # for each event and reason

_TLS_HANDSHAKE: Final = b"\x16"  # the first byte that a TLS client sends
_NO_DATA: Final = memoryview(b"")

_log = getLogger("bleepstore.peers")


class Upload(Protocol):
    def discard(self) -> None: ...


class Session:
    """What a connection keeps between requests. The server discards `upload` when the connection ends."""

    def __init__(self) -> None:
        self.upload: Upload | None = None

    def discard_upload(self) -> None:
        upload, self.upload = self.upload, None
        if upload is not None:
            upload.discard()


DataHandler = Callable[[Fields, memoryview, Session], tuple[Fields, Sequence[Chunk]]]
StreamHandler = Callable[[Fields, memoryview, Session], Iterator[tuple[Fields, Sequence[Chunk]]]]


class PeerServer:
    """Serves calls from other nodes on `cluster.bind_addr`. `identity` returns this node's, and must be cheap."""

    def __init__(self, config: Config, identity: Callable[[], Identity]) -> None:
        self._config = config
        self._identity = identity
        self._routes: dict[str, tuple[StreamHandler, tuple[type[Exception], ...]]] = {}
        self._tls: ssl.SSLContext | None = None
        self._listener: socket.socket | None = None
        self._threads: list[threading.Thread] = []
        self._stopping = threading.Event()
        self._buffers = Buffers()
        self._changed = threading.Condition()  # guards the three collections below
        self._connections: set[_Connection] = set()
        self._handshakes: dict[_Connection, None] = {}  # oldest first
        self._logged: dict[tuple[str, str], tuple[float, int]] = {}  # when last logged, and occurrences since

    def route(self, name: str, handler: Callable[[Fields], Fields], errors: ErrorClasses = ()) -> None:
        """Serve a JSON call. The handler may block, and may run in several threads at once.

        Every exception goes to the caller. It is also logged as a bug unless it is an S3 error or one of `errors`.
        """
        self.data_route(name, lambda fields, _data, _session: (handler(fields), ()), errors)

    def data_route(self, name: str, handler: DataHandler, errors: ErrorClasses = ()) -> None:
        """Serve a call that carries bytes besides its fields. The request's bytes are valid only during the call."""
        self.stream_route(name, lambda *request: iter([handler(*request)]), errors)

    def stream_route(self, name: str, handler: StreamHandler, errors: ErrorClasses = ()) -> None:
        """Serve a call with several responses. The first without the field CONTINUES is the last, as is an error."""
        self._routes[name] = handler, (S3Error, UnknownRoute, *errors)

    def start(self) -> None:
        """Listen, and serve in background threads. Raises: OSError, for example if the port is in use."""
        if self._config.cluster.tls:
            self._tls = credentials.tls_context(self._config, is_server=True)
        host, port = host_and_port(self._config.cluster.bind_addr)
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        self._listener = socket.create_server(
            (host, port), family=family, backlog=CONNECTIONS_MAX, dualstack_ipv6=host == "::"
        )
        credentials.remove_outdated_files(self._config)
        self._threads = [
            threading.Thread(target=self._accept, args=(self._listener,), name="peer-listener", daemon=True),
            threading.Thread(target=self._watch, name="peer-watchdog", daemon=True),
        ]
        for thread in self._threads:
            thread.start()

    def stop(self) -> None:
        """Close the listener and all connections, and wait up to STOP_MAX_S for running handlers."""
        if self._listener is None:
            return
        self._stopping.set()
        wire.shut_down(self._listener)
        self._listener.close()
        for thread in self._threads:
            thread.join(STOP_MAX_S)
        with self._changed:
            for connection in self._connections:
                connection.interrupt()
            self._changed.wait_for(lambda: not self._connections, STOP_MAX_S)

    def _accept(self, listener: socket.socket) -> None:
        while not self._stopping.is_set():
            try:
                accepted, address = listener.accept()
            except OSError as error:  # such as a lack of file descriptors
                if not self._stopping.wait(HEARTBEAT_EVERY_S):
                    self._warn("peer.rejected", "overload", "", f"cannot accept a connection: {error.strerror}")
                continue
            connection = _Connection(accepted, address[0])
            try:
                self._register(connection)
                threading.Thread(target=self._run, args=(connection,), name="peer", daemon=True).start()
            except RuntimeError as error:  # there are too many connections or threads
                self._warn("peer.rejected", "overload", connection.host, str(error))
                self._forget(connection)

    def _register(self, connection: _Connection) -> None:
        with self._changed:
            if len(self._connections) >= CONNECTIONS_MAX:
                raise RuntimeError(f"the node already has {CONNECTIONS_MAX} connections from other nodes")
            if len(self._handshakes) >= HANDSHAKES_MAX:
                oldest = next(iter(self._handshakes))
                del self._handshakes[oldest]
                oldest.interrupt()
            self._connections.add(connection)
            self._handshakes[connection] = None

    def _forget(self, connection: _Connection) -> None:
        connection.close()
        with self._changed:
            self._connections.discard(connection)
            self._handshakes.pop(connection, None)
            self._changed.notify_all()

    def _watch(self) -> None:
        while not self._stopping.wait(HEARTBEAT_EVERY_S):
            with self._changed:
                connections = list(self._connections)
            for connection in connections:
                connection.watch()

    def _run(self, connection: _Connection) -> None:
        session = Session()
        try:
            messages, caller = self._admit(connection)
            while not self._stopping.is_set():
                connection.allow(IDLE_MAX_S if session.upload is None else UPLOAD_IDLE_MAX_S)
                self._serve(connection, messages, caller, session)
        except (PeerRejected, BadMessage) as error:
            reason = error.reason if isinstance(error, PeerRejected) else "message"
            self._warn("peer.rejected", reason, connection.host, str(error))
            connection.refuse(error)
        except OSError:
            pass  # the connection has ended, and the caller reports that if it matters
        finally:
            try:
                session.discard_upload()
            finally:
                self._forget(connection)

    def _admit(self, connection: _Connection) -> tuple[Wire, Identity]:
        wire.tune(connection.socket)
        first_byte = connection.socket.recv(1, socket.MSG_PEEK)
        if not first_byte:
            raise ConnectionResetError  # for example a health check that only connects
        is_tls = first_byte == _TLS_HANDSHAKE
        messages = connection.open(self._tls if is_tls else None)
        if is_tls != (self._tls is not None):
            raise PeerRejected(handshake.TLS_ON_ONE_SIDE, "tls")
        caller = handshake.admit(messages, self._config.cluster.secret, self._identity())
        with self._changed:
            self._handshakes.pop(connection, None)
        return messages, caller

    def _serve(self, connection: _Connection, messages: Wire, caller: Identity, session: Session) -> None:
        head = messages.read_head()
        name = wire.route_of(head)
        connection.allow(TRANSFER_MAX_S)
        buffer = self._buffers.take() if head.data_bytes else _NO_DATA
        try:
            data = buffer[: head.data_bytes]
            fields = messages.read_body_into(head, data, connection.beat_if_due)
            handshake.check_cluster(self._identity(), caller)  # this node may have joined a cluster meanwhile
            responses, has_more = self._handle(name, fields, data, session, connection.host), True
            while has_more:
                connection.begin_work()
                response = next(responses)
                has_more = wire.CONTINUES in response[1]
                connection.end_work(STALL_MAX_S if has_more else TRANSFER_MAX_S)
                try:
                    messages.send(*response)
                except (ValueError, TypeError) as error:
                    messages.send(wire.ERROR, describe(error))
                    return
        finally:
            if head.data_bytes:
                self._buffers.give_back(buffer)

    def _handle(
        self, name: str, fields: Fields, data: memoryview, session: Session, host: str
    ) -> Iterator[tuple[bytes, Fields, Sequence[Chunk]]]:
        if name not in self._routes:
            message = f"Node {self._identity().node} has no route {name!r}. It may run an older release: upgrade it."
            yield wire.ERROR, describe(UnknownRoute(message)), ()
            return
        handler, expected = self._routes[name]
        try:
            for response in handler(fields, data, session):
                yield wire.OK, *response
        except Exception as error:
            if not isinstance(error, expected):
                self._warn("peer.call_failed", name, host, repr(error), error)
            yield wire.ERROR, describe(error), ()

    def _warn(self, event: str, reason: str, host: str, detail: str, error: Exception | None = None) -> None:
        """Log a warning, at most once every LOG_EVERY_S for each event and reason. Peers cannot choose the reason."""
        now_s = time.monotonic()
        with self._changed:
            logged_s, count = self._logged.get((event, reason), (-math.inf, 0))
            is_due = now_s - logged_s >= LOG_EVERY_S
            self._logged[event, reason] = (now_s, 0) if is_due else (logged_s, count + 1)
        if is_due:
            fields = {"reason": reason, "remote": host, "detail": detail, "count": count + 1}
            _log.warning(event, extra=fields, exc_info=error)


class _Connection:
    """An accepted socket, which its own thread shares with the watchdog.

    A TLS socket must not be used by two threads at once. The watchdog therefore sends only while a handler is running.
    """

    def __init__(self, accepted: socket.socket, host: str) -> None:
        self.socket = accepted
        self.host = host
        self._wire: Wire | None = None
        self._lock = threading.Lock()  # held to replace or close the socket, and to use it from another thread
        self._is_working = False
        self._deadline_s = self._beat_s = 0.0
        self.allow(HANDSHAKE_MAX_S)

    def open(self, tls: ssl.SSLContext | None) -> Wire:
        """Return the connection's wire, after a TLS handshake if `tls` is given. Raises: PeerRejected, OSError."""
        if tls is not None:
            with self._lock:
                self.socket = secured = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
            try:
                secured.do_handshake()
            except ssl.SSLEOFError, ssl.SSLZeroReturnError, ssl.SSLSyscallError:
                raise
            except ssl.SSLError as error:
                message = f"the TLS handshake failed ({error.reason}), probably because {handshake.WRONG_SECRET}"
                raise PeerRejected(message, "secret") from error
        self._wire = Wire(self.socket)
        return self._wire

    def allow(self, seconds: float) -> None:
        """Give the next step this much time."""
        self._beat_s = time.monotonic()
        self._deadline_s = self._beat_s + seconds

    def begin_work(self) -> None:
        self._is_working = True

    def end_work(self, send_max_s: float) -> None:
        with self._lock:
            self.allow(send_max_s)
            self._is_working = False

    def beat_if_due(self) -> None:
        if self._wire is not None and (now_s := time.monotonic()) - self._beat_s >= HEARTBEAT_EVERY_S:
            self._beat_s = now_s
            self._wire.send_heartbeat()

    def watch(self) -> None:
        """Send a heartbeat if a handler is running, and otherwise enforce the deadline. Never blocks."""
        with self._lock:
            if self._is_working:
                try:
                    self.socket.setblocking(False)
                    self.beat_if_due()
                    self.socket.setblocking(True)
                except OSError:  # the caller has gone, or does not read
                    self._is_working = False
                    wire.shut_down(self.socket)
            elif time.monotonic() > self._deadline_s:
                wire.shut_down(self.socket)

    def refuse(self, error: Exception) -> None:
        """Tell the caller why the connection ends."""
        if self._wire is None:
            return
        self.allow(HANDSHAKE_MAX_S)
        with suppress(OSError):
            self._wire.send(wire.ERROR, describe(error) | {"closing": True})
            # Closing a socket with unread bytes resets the connection, which could destroy the response.
            wire.shut_down(self.socket, socket.SHUT_WR)
            socket.socket.recv(self.socket, 1 << 16, socket.MSG_WAITALL)

    def interrupt(self) -> None:
        """Make the connection's thread fail at its current or next use of the socket."""
        with self._lock:
            wire.shut_down(self.socket)

    def close(self) -> None:
        with self._lock:
            self._is_working = False
            (self._wire or self.socket).close()
