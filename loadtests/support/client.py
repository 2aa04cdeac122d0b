"""A low-overhead HTTP client: one process sends prepared requests over keep-alive connections from an epoll loop.

It measures the time from the first byte sent to the last byte received. Each connection has one request in progress at
a time. A cluster gets the same number of connections to each node. If that makes more connections than clients, the
clients use them in turn.
"""

from __future__ import annotations

import contextlib
import functools
import random
import select
import socket
import ssl
import time
from array import array
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace

RECEIVE_BYTES = 1 << 20
SMALL_BYTES = 64 << 10
KEPT_BYTES = 512 << 10
POLL_S = 1.0
SILENCE_MAX_S = 30.0  # a run ends with errors if no response completes for this long
ERRORS_MAX = 1_000
TIMEOUT_S = 60.0  # of a blocking socket
GROUP = "prime256v1"  # about as cheap as X25519, which most clients offer

_LENGTH = b"\r\ncontent-length:"
_CHUNKED = b"\r\ntransfer-encoding: chunked"
_CLOSE = b"\r\nconnection: close"
_LAST_CHUNK = b"0\r\n\r\n"


@dataclass(frozen=True)
class Target:
    """Where the server listens. `pid` is its main process, or None if it runs on another machine."""

    host: str
    port: int
    pid: int | None
    tls: bool = False
    system_group: bool = False  # offer the key exchange that the machine's OpenSSL prefers, which may be a slow one
    other_nodes: tuple[tuple[str, int], ...] = ()  # the address and the main process of each; the port is the same

    @property
    def hosts(self) -> list[str]:
        return [self.host, *(host for host, _ in self.other_nodes)]

    @property
    def pids(self) -> list[int]:
        return [] if self.pid is None else [self.pid, *(pid for _, pid in self.other_nodes)]


@dataclass(frozen=True)
class Expected:
    """A right response has this status, no error document, and `text` in its first KEPT_BYTES, head included."""

    status: int = 0  # 200 or 204, on which servers disagree
    text: bytes = b""

    def fits(self, status: int, response: bytes) -> bool:
        has_status = status == self.status if self.status else status in (200, 204)
        return has_status and self.text in response and (status >= 400 or b"<Error>" not in response)


@dataclass
class Outcome:
    """The result of one client process. `seconds` has the duration of each request that succeeded.

    `began_s` and `ended_s` are read from CLOCK_MONOTONIC, so they can be compared across processes.
    """

    seconds: array[float] = field(default_factory=lambda: array("d"))
    errors: int = 0
    first_error: str = ""
    began_s: float = 0.0
    ended_s: float = 0.0
    cpu_s: float = 0.0
    beside_bytes: int = 0  # transferred by requests that only load the server, and are not in `seconds`
    closed: int = 0  # responses after which the server closed the connection, although it was not asked to
    to_busiest_node: int = 0  # the number of requests that it got


def connect(target: Target, session: ssl.SSLSession | None = None) -> socket.socket:
    """Return a blocking connection. With TLS, the first write performs the handshake."""
    sock = socket.create_connection((target.host, target.port), TIMEOUT_S)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if not target.tls:
        return sock
    return _context(None if target.system_group else GROUP).wrap_socket(
        sock, do_handshake_on_connect=False, session=session
    )


@functools.cache
def _context(group: str | None) -> ssl.SSLContext:
    """Return a context that, like wrk, spends no time on verifying the certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if group:
        context.set_ecdh_curve(group)
    return context


class Load:
    """A set of connections to one server, which `run` keeps busy with requests.

    With `reconnects`, each request has a new connection with a full TLS handshake. `chunks` are sent one by one
    whenever the server says 100 Continue. Without `expected`, every response with a status of 2xx is a success.
    """

    def __init__(
        self,
        target: Target,
        connections: int,
        *,
        is_head: bool,
        reconnects: bool,
        chunks: Sequence[bytes],
        expected: Expected | None = None,
    ) -> None:
        self._expected = expected
        self._target, self._is_head, self._reconnects, self._chunks = target, is_head, reconnects, chunks
        self._epoll = select.epoll()
        self._buffer = memoryview(bytearray(RECEIVE_BYTES))
        self._clients, nodes = connections, range(len(target.hosts))
        self._sent = [0 for _ in nodes]
        opened = [
            self._connect(node, shakes_hands=not reconnects)
            for _ in range(0, connections, len(nodes))
            for node in nodes
        ]
        self._connections = {each.sock.fileno(): each for each in opened}
        self._turn_bytes = self._at = 0

    def run(self, requests: Sequence[Iterator[bytes]], body: bytes, duration_s: float, turn_bytes: int = 0) -> Outcome:
        """Send requests for `duration_s`, or until there are no more. Return after the last response.

        `requests` yields the request heads for each node, and may be endless. Each head is followed by `body`. If
        `turn_bytes` is set, the first body is rotated by a random offset, and each later one by `turn_bytes` more. This
        prevents a server from deduplicating blocks.
        """
        self._turn_bytes = turn_bytes
        self._at = random.randrange(len(body)) if turn_bytes else 0
        outcome = Outcome(began_s=time.monotonic())
        cpu_s = time.process_time()
        until_s = heard_s = outcome.began_s
        until_s += duration_s
        idle = deque(self._connections.values())
        under_way = sum(self._begin(idle, requests, body) for _ in range(self._clients))
        while under_way and outcome.errors < ERRORS_MAX:
            for fd, event in self._epoll.poll(POLL_S):
                connection = self._connections[fd]
                try:
                    if event == select.EPOLLOUT or not self._receive(connection, outcome):
                        self._send(connection)
                        continue
                    if self._reconnects or connection.is_closing:
                        outcome.closed += not self._reconnects
                        connection = self._reconnect(connection)
                except (OSError, ValueError) as error:
                    outcome.errors += 1
                    outcome.first_error = outcome.first_error or repr(error)
                    if connection in idle:
                        idle[idle.index(connection)] = self._reconnect(connection)
                        continue
                    connection = self._reconnect(connection)
                idle.append(connection)
                under_way -= 1
                heard_s = time.monotonic()
                if heard_s < until_s:
                    under_way += self._begin(idle, requests, body)
            if time.monotonic() - heard_s > SILENCE_MAX_S:
                outcome.errors += under_way
                outcome.first_error = outcome.first_error or "the server stopped responding"
                break
        outcome.ended_s, outcome.to_busiest_node = time.monotonic(), max(self._sent)
        outcome.cpu_s = time.process_time() - cpu_s
        return outcome

    def close(self) -> None:
        for connection in self._connections.values():
            connection.sock.close()
        self._epoll.close()

    # -- one request ---------------------------------------------------------------------------------------------

    def _begin(self, idle: deque[_Connection], requests: Sequence[Iterator[bytes]], body: bytes) -> int:
        """Start the next request on the connection that has been idle longest. Return 1, or 0 if there are no more."""
        for _ in range(len(idle)):
            connection = idle.popleft()
            if (head := next(requests[connection.node], None)) is not None:
                break
            idle.append(connection)
        else:
            return 0
        self._sent[connection.node] += 1
        connection.begin(head, body, self._at)
        if self._turn_bytes:
            self._at = (self._at + self._turn_bytes) % len(body)
        with contextlib.suppress(OSError):  # the loop will see that the connection is broken
            self._send(connection)
        return 1

    def _send(self, connection: _Connection) -> None:
        is_done = connection.send()
        if is_done == connection.is_watched_for_writing:
            connection.is_watched_for_writing = not is_done
            events = select.EPOLLIN if is_done else select.EPOLLIN | select.EPOLLOUT
            self._epoll.modify(connection.sock.fileno(), events)

    def _receive(self, connection: _Connection, outcome: Outcome) -> bool:
        """Receive part of a response. If the response is complete, count it and return True.

        Raises: OSError, or ValueError if the response is not valid HTTP.
        """
        try:
            count = connection.sock.recv_into(self._buffer)
        except ssl.SSLWantReadError, ssl.SSLWantWriteError:
            return False
        if not count:
            raise ConnectionResetError("the server closed the connection")
        if self._expected and len(connection.kept) < KEPT_BYTES:
            connection.kept += self._buffer[: min(count, KEPT_BYTES)]
        if not connection.take(self._buffer[:count], is_head=self._is_head):
            return False
        took_s = time.perf_counter() - connection.began_s
        status, kept = connection.status, connection.kept
        if self._expected.fits(status, bytes(kept)) if self._expected else 200 <= status < 300:
            outcome.seconds.append(took_s)
        else:
            outcome.errors += 1
            outcome.first_error = outcome.first_error or f"status {status}: {bytes(kept[-500:]) or connection.sample!r}"
        return True

    def _connect(self, node: int, *, shakes_hands: bool = False) -> _Connection:
        sock = connect(replace(self._target, host=self._target.hosts[node]))
        if shakes_hands and isinstance(sock, ssl.SSLSocket):
            sock.do_handshake()
        sock.setblocking(False)
        self._epoll.register(sock.fileno(), select.EPOLLIN)
        return _Connection(sock, node, self._chunks)

    def _reconnect(self, connection: _Connection) -> _Connection:
        del self._connections[connection.sock.fileno()]
        connection.sock.close()
        fresh = self._connect(connection.node)
        self._connections[fresh.sock.fileno()] = fresh
        return fresh


class _Connection:
    def __init__(self, sock: socket.socket, node: int, chunks: Sequence[bytes]) -> None:
        self.sock, self.node = sock, node
        self._chunks = chunks
        self.is_watched_for_writing = self.is_closing = False
        self.began_s = 0.0
        self.status = 0
        self.sample = b""  # the start of the response, for error messages
        self.kept = bytearray()  # more of it, if its content is checked
        self._unsent: list[memoryview] = []
        self._head = b""
        self._left: int | None = None  # body bytes not yet received; None for a chunked body
        self._tail = b""

    def begin(self, head: bytes, body: bytes, at: int = 0) -> None:
        """Prepare a request with `body` rotated to start at offset `at`. A small body is sent with the head."""
        if len(body) <= SMALL_BYTES and not at:
            self._unsent = [memoryview(head + body)]
        else:
            whole = memoryview(body)
            self._unsent = [part for part in (memoryview(head), whole[at:], whole[:at]) if part]
        self.status, self._head = 0, b""
        self.kept.clear()
        self.began_s = time.perf_counter()

    def send(self) -> bool:
        """Send as many bytes as the socket accepts. Return False if the rest must wait until it is writable."""
        while self._unsent:
            try:
                count = self.sock.send(self._unsent[0])
            except BlockingIOError, ssl.SSLWantWriteError:
                return False
            except ssl.SSLWantReadError:
                return True  # the handshake waits for the server
            self._unsent[0] = self._unsent[0][count:]
            if not self._unsent[0]:
                del self._unsent[0]
        return True

    def take(self, received: memoryview, *, is_head: bool) -> bool:
        """Process received bytes. Return whether the response is complete."""
        if self.status:
            return self._take_body(received)
        self._head += bytes(received)
        end = self._head.find(b"\r\n\r\n")
        if end < 0:
            return False
        self.status, self.sample = int(self._head[9:12]), self._head[:300]
        rest = memoryview(self._head)[end + 4 :]
        if self.status == 100:
            self.status, self._head, self._unsent = 0, b"", [memoryview(chunk) for chunk in self._chunks]
            return self.take(rest, is_head=is_head)
        head = self._head[: end + 2].lower()
        self.is_closing = _CLOSE in head
        if is_head or self.status in (204, 304):
            return True
        self._left, self._tail = None, b""
        if _CHUNKED not in head:
            at = head.index(_LENGTH) + len(_LENGTH)
            self._left = int(head[at : head.index(b"\r\n", at)])
        return self._take_body(rest)

    def _take_body(self, received: memoryview) -> bool:
        if self._left is None:
            self._tail = (self._tail + bytes(received[-len(_LAST_CHUNK) :]))[-len(_LAST_CHUNK) :]
            return self._tail == _LAST_CHUNK
        self._left -= len(received)
        if self._left < 0:
            raise ValueError("more bytes than Content-Length")
        return self._left == 0
