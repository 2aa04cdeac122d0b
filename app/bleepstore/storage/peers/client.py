"""Calls to one other node, over connections that are kept for reuse."""

from __future__ import annotations

import math
import os
import select
import socket
import ssl
import time
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from bleepstore import runtime
from bleepstore.config.kinds import host_and_port
from bleepstore.config.model import Config
from bleepstore.storage.peers import credentials, handshake, wire
from bleepstore.storage.peers.errors import ErrorClasses, PeerRejected, PeerUnavailable, rebuild
from bleepstore.storage.peers.handshake import Identity
from bleepstore.storage.peers.wire import BadMessage, Chunk, Fields, Wire

SILENCE_MAX_S: Final = 2.0  # a node that works on a request sends heartbeats more often than this
CALL_MAX_S: Final = 30.0
IDLE_MAX_S: Final = 60.0  # shorter than the server's limit, so that the server rarely closes a connection first
IDLE_CONNECTIONS_MAX: Final = 64

_CLOSED: Final = (ConnectionResetError, BrokenPipeError, ssl.SSLEOFError, ssl.SSLZeroReturnError)
_ANY_NODE: Final = Identity()


class Peer:
    """Another node. Thread-safe and fork-safe. Connecting blocks, so calls belong in native threads.

    `identity` returns this node's identity, and must be cheap. The other node must match `expected`.
    """

    def __init__(
        self, config: Config, address: str, identity: Callable[[], Identity], expected: Identity = _ANY_NODE
    ) -> None:
        self.address = address
        self.expected = expected
        self._config = config
        self._identity = identity
        # The most recently used connection is on the right. There is no lock, which a fork could leave locked.
        self._idle: deque[_Connection] = deque()
        self._is_closed = False
        self._tls: ssl.SSLContext | None = None

    def __str__(self) -> str:
        return f"node {self.expected.node} at {self.address}" if self.expected.node else f"the node at {self.address}"

    def call(
        self,
        name: str,
        payload: Fields,
        timeout_s: float = CALL_MAX_S,
        *,
        errors: ErrorClasses = (),
        is_repeatable: bool = False,
    ) -> Fields:
        """Call a route, and return its result. `timeout_s` limits how long a responsive node may work on it.

        Set `is_repeatable` if the handler may safely run twice: see `Channel`.
        Raises: PeerUnavailable, PeerRejected, UnknownRoute, or the handler's exception. That exception keeps its class
        if it is an S3 error, a ValueError or one of `errors`, and is otherwise a RemoteError.
        """
        channel = Channel(self, errors, is_repeatable=is_repeatable)
        try:
            channel.send(name, payload)
            return channel.receive(timeout_s)[0]
        finally:
            channel.release()

    def close(self) -> None:
        """Close the idle connections, and each of the others when its call ends."""
        self._is_closed = True
        self._close_idle(keep=0)

    def _take(self) -> _Connection | None:
        """Return an idle connection that seems usable, or None."""
        with suppress(IndexError):
            while not (connection := self._idle.pop()).is_usable(self._identity()):
                connection.close()
            return connection
        return None

    def _give_back(self, connection: _Connection) -> None:
        connection.idle_since_s = time.monotonic()
        self._idle.append(connection)
        self._close_idle(keep=0 if self._is_closed else IDLE_CONNECTIONS_MAX)

    def _close_idle(self, keep: int) -> None:
        """Close the connections that have been idle for too long, and the oldest beyond `keep`."""
        with suppress(IndexError):
            while len(self._idle) > keep or time.monotonic() - self._idle[0].idle_since_s > IDLE_MAX_S:
                self._idle.popleft().close()

    def _connect(self) -> _Connection:
        """Return a new, authenticated connection. Raises: PeerRejected, OSError."""
        if self._config.cluster.tls and self._tls is None:
            self._tls = credentials.tls_context(self._config, is_server=False)
        with socket.create_connection(host_and_port(self.address), SILENCE_MAX_S) as plain:
            wire.tune(plain)
            connected = _start_tls(self._tls, plain) if self._tls else plain.dup()
        connection = _Connection(connected, self._identity())
        try:
            found = handshake.introduce(connection, self._config.cluster.secret, connection.own)
            handshake.check_expected(self.expected, found)
        except BaseException:
            connection.close()
            raise
        return connection


class Channel:
    """A series of requests on one connection, for one thread at a time. End it with `release` or `abort`.

    Responses arrive in the order of the requests. A reused connection may turn out to be closed, for example because
    the other machine has restarted. If `is_repeatable`, the first request is then sent once more on a new connection,
    so its data must stay unchanged until its response has been received.
    """

    def __init__(self, peer: Peer, errors: ErrorClasses = (), *, is_repeatable: bool = False) -> None:
        self.unanswered = 0
        self._peer = peer
        self._errors = errors
        self._is_repeatable = is_repeatable
        self._connection: _Connection | None = None
        self._repeat: tuple[bytes, Fields, Sequence[Chunk]] | None = None
        self._has_ended = False

    def take_idle(self) -> bool:
        """Use an open connection, and return whether there is one. Unless repeatable, the channel then suits the hub."""
        self._connection = self._peer._take()
        return self._connection is not None

    def is_readable(self, wait_max_s: float) -> bool:
        """Wait until the response to the only request begins, or the connection ends. Return False on timeout."""
        try:
            if self._connection is not None:
                runtime.wait_for_socket(self._connection.socket.fileno(), wait_max_s, is_write=False)
        except TimeoutError:
            return False
        return True

    def send(self, name: str, fields: Fields, data: Sequence[Chunk] = ()) -> None:
        """Send a request without waiting for its response. Raises: PeerUnavailable, PeerRejected."""
        if self._has_ended:
            raise PeerUnavailable(f"The connection to {self._peer} has ended.")
        request = (wire.request_line(name), fields, data)
        try:
            self._repeat = None
            if self._connection is None:
                reused = self._peer._take()
                self._repeat = request if reused and self._is_repeatable else None
                self._connection = reused or self._peer._connect()
            self.unanswered += 1
            try:
                self._connection.send(*request)
            except _CLOSED as error:
                self._send_again(error)
        except (OSError, PeerRejected) as error:
            raise self._failure(error) from error

    def receive(self, timeout_s: float, *, is_strict: bool = False) -> tuple[Fields, bytes]:
        """Return the fields and data of the next response. Raises: as `Peer.call`.

        If `is_strict`, `timeout_s` also limits the transfer of the response.
        """
        if self._connection is None:
            raise PeerUnavailable(f"The connection to {self._peer} has ended.")
        deadline_s = time.monotonic() + timeout_s
        self._connection.stream.deadline_s = deadline_s if is_strict else math.inf
        try:
            try:
                head = self._connection.read_head()
            except _CLOSED as error:
                head = self._send_again(error).read_head()
            self._repeat = None
            while head.first_line == wire.HEARTBEAT:
                if time.monotonic() > deadline_s:
                    raise ConnectionAbortedError(f"it did not complete the request within {timeout_s:g} s")
                head = self._connection.read_head()
            fields, data = self._connection.read_body(head)
            self._connection.stream.deadline_s = math.inf
            error_received = None if head.first_line == wire.OK else rebuild(fields, self._errors)
            if "closing" in fields and error_received:
                raise error_received if isinstance(error_received, PeerRejected) else BadMessage(str(error_received))
        except (OSError, PeerRejected) as error:
            raise self._failure(error) from error
        self.unanswered -= wire.CONTINUES not in fields
        if error_received:
            raise error_received
        return fields, data

    def release(self) -> None:
        """Keep the connection for reuse, unless a response is outstanding."""
        if self._connection is not None and not self.unanswered:
            self._peer._give_back(self._connection)
            self._connection = None
        self.abort()

    def abort(self) -> None:
        """Close the connection, which makes the other node discard whatever it keeps for it."""
        if self._connection is not None:
            self._connection.close()
        self._connection, self._repeat, self._has_ended = None, None, True

    def _send_again(self, error: OSError) -> _Connection:
        request, self._repeat = self._repeat, None
        if request is None or self._connection is None:
            raise error
        self._connection.close()
        self._connection = self._peer._connect()
        self._connection.send(*request)
        return self._connection

    def _failure(self, error: OSError | PeerRejected) -> PeerUnavailable:
        self.abort()
        if isinstance(error, PeerRejected):
            return PeerRejected(f"Cannot use {self._peer}: {error}.", error.reason)
        silence = f"it did not respond for {SILENCE_MAX_S:g} s"
        cause = silence if isinstance(error, TimeoutError) else error.strerror or str(error)
        return PeerUnavailable(f"Cannot reach {self._peer}: {cause}.")


class _Connection(Wire):
    def __init__(self, connected: socket.socket, own: Identity) -> None:
        super().__init__(connected, SILENCE_MAX_S)
        self.own = own  # what this node said about itself in the handshake
        self.idle_since_s = 0.0
        self._pid = os.getpid()
        self._poll = select.poll()
        self._poll.register(connected, select.POLLIN)

    def close(self) -> None:
        """Close the connection, even if a forked child has a copy. In the child, close only the descriptor."""
        if self._pid == os.getpid():
            wire.shut_down(self.socket)
        super().close()

    def is_usable(self, own: Identity) -> bool:
        """Return whether an idle connection can be reused. A readable socket means that the server has closed it."""
        is_recent = time.monotonic() - self.idle_since_s <= IDLE_MAX_S
        return is_recent and self._pid == os.getpid() and self.own == own and not self._poll.poll(0)


def _start_tls(context: ssl.SSLContext, plain: socket.socket) -> ssl.SSLSocket:
    try:
        return context.wrap_socket(plain, server_hostname=credentials.SERVER_NAME)
    except ssl.SSLCertVerificationError as error:
        raise PeerRejected(handshake.WRONG_SECRET, "secret") from error
    except ssl.SSLError as error:
        # These are the reasons that versions of OpenSSL give for an answer in plain text.
        if error.reason in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE"):
            raise PeerRejected(handshake.TLS_ON_ONE_SIDE, "tls") from error
        raise
