"""An HTTP proxy that injects network and service faults between a backend and its service.

    with FaultProxy("http://127.0.0.1:4566") as proxy:
        proxy.add(Fault(cut_upload(1_000), method="PUT"))          # once
        proxy.add(Fault(answer(503, b"…"), times=ALWAYS))

Each connection carries one request. A request that matches a fault uses up one of the fault's `times`. `proxy.seen`
lists the requests received.
"""

from __future__ import annotations

import contextlib
import random
import re
import socket
import struct
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Self
from urllib.parse import urlsplit

from tests.support.waiting import PATIENCE_S

ALWAYS = 1 << 30
RECEIVE_BYTES = 1 << 16
_RESET = struct.pack("ii", 1, 0)  # SO_LINGER with a timeout of 0, so that closing sends a reset


@dataclass
class Exchange:
    """One request in transit. `head` includes the blank line, and `rest` holds the bytes received after it."""

    client: socket.socket
    proxy: FaultProxy
    head: bytes
    rest: bytes

    @property
    def method(self) -> str:
        return self.head.split(b" ", 1)[0].decode()

    @property
    def target(self) -> str:
        return self.head.split(b" ", 2)[1].decode()

    def header(self, name: str) -> str:
        for line in self.head.split(b"\r\n")[1:]:
            key, _, value = line.partition(b":")
            if key.strip().lower() == name.encode().lower():
                return value.strip().decode("latin-1")
        return ""

    def body(self, limit: int | None = None) -> bytes:
        """Return the body with its framing, or stop after about `limit` bytes. Send 100 Continue if it is expected."""
        if "100-continue" in self.header("expect").lower():
            self.client.sendall(b"HTTP/1.1 100 Continue\r\n\r\n")
        is_chunked = "chunked" in self.header("transfer-encoding").lower()
        length = int(self.header("content-length") or 0)
        pieces, size_bytes = [self.rest], len(self.rest)
        while size_bytes < (length if limit is None else min(length, limit)) or (
            is_chunked and not pieces[-1].endswith(b"0\r\n\r\n") and (limit is None or size_bytes < limit)
        ):
            piece = self.client.recv(RECEIVE_BYTES)
            if not piece:
                raise ConnectionError("the client went away")
            pieces.append(piece)
            size_bytes += len(piece)
        return b"".join(pieces)

    def forward(self, body: bytes) -> socket.socket:
        """Forward the request to the service. The returned socket delivers the response, followed by EOF."""
        lines = [
            line
            for line in self.head.rstrip(b"\r\n").split(b"\r\n")
            if line.partition(b":")[0].lower() not in (b"expect", b"connection")
        ]
        upstream = socket.create_connection(self.proxy.upstream, PATIENCE_S)
        upstream.sendall(b"\r\n".join([*lines, b"Connection: close", b"", b""]))
        upstream.sendall(body)
        return upstream

    def answer_head(self, upstream: socket.socket) -> tuple[bytes, bytes]:
        """Return the response head, with the service's address replaced by the proxy's, and the bytes after it.

        The head gets `Connection: close`. Otherwise the client might send its next request before it notices that the
        connection is closed, and lose that request.
        """
        head, rest = receive_head(upstream)
        head = re.sub(rb"\r\nconnection:[^\r]*", b"", head, flags=re.IGNORECASE)
        head = head.replace(b"\r\n", b"\r\nConnection: close\r\n", 1)
        return head.replace(b"127.0.0.1:%d" % self.proxy.upstream[1], b"127.0.0.1:%d" % self.proxy.port), rest

    def reset(self) -> None:
        self.client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET)


Action = Callable[[Exchange], None]


@dataclass
class Fault:
    """Applies `action` to the next `times` matching requests, after skipping `skip` of them.

    A request matches if it has the given method and its target contains every string in `contains`.
    """

    action: Action
    method: str = ""
    contains: tuple[str, ...] = ()
    times: int = 1
    skip: int = 0
    least_bytes: int = 0  # matches only bodies of at least this size
    met: int = field(default=0, init=False)  # the number of requests that the fault was applied to

    def takes(self, exchange: Exchange) -> bool:
        if self.method and exchange.method not in self.method.split("|"):
            return False
        if not all(text in exchange.target for text in self.contains) or self.met >= self.times:
            return False
        if int(exchange.header("content-length") or 0) < self.least_bytes:
            return False
        if self.skip:
            self.skip -= 1
            return False
        self.met += 1
        return True


class FaultProxy:
    def __init__(self, url: str) -> None:
        """Proxy the service at `url`, which must use plain HTTP on 127.0.0.1."""
        parts = urlsplit(url)
        self.upstream = parts.hostname or "127.0.0.1", parts.port or 80
        self._path = parts.path
        self.seen: list[tuple[str, str]] = []  # method and target
        self._faults: list[Fault] = []
        self._lock = threading.Lock()
        self.is_over = threading.Event()  # releases every hanging request
        # This socket is bound but not listening. It keeps other processes from taking the port while the proxy is down.
        self._holder = socket.socket()
        self._holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self._holder.bind(("127.0.0.1", 0))
        self.port: int = self._holder.getsockname()[1]
        self._listener = self._listen(self.port)

    @property
    def url(self) -> str:
        """The URL that the backend should use instead of the service's."""
        return f"http://127.0.0.1:{self.port}{self._path}"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.is_over.set()
        self.go_away()
        self._holder.close()

    def add(self, fault: Fault) -> Fault:
        with self._lock:
            self._faults.append(fault)
        return fault

    def clear(self) -> None:
        """Remove all faults and clear `seen`. Requests that are already hanging keep hanging."""
        with self._lock:
            self._faults.clear()
            self.seen.clear()

    def count(self, method: str = "", contains: str = "") -> int:
        with self._lock:
            return sum(contains in target and seen in (method or seen) for seen, target in self.seen)

    def go_away(self) -> None:
        """Refuse connections until `come_back` is called."""
        with contextlib.suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def come_back(self) -> None:
        self._listener = self._listen(self.port)

    def _listen(self, port: int) -> socket.socket:
        listener = socket.create_server(("127.0.0.1", port), backlog=128)
        threading.Thread(target=self._accept, args=(listener,), daemon=True).start()
        return listener

    def _accept(self, listener: socket.socket) -> None:
        while True:
            try:
                client, _ = listener.accept()
            except OSError:
                return
            threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        with client, contextlib.suppress(OSError):
            client.settimeout(PATIENCE_S)
            head, rest = receive_head(client)
            if head:
                exchange = Exchange(client, self, head, rest)
                self._action(exchange)(exchange)

    def _action(self, exchange: Exchange) -> Action:
        with self._lock:
            self.seen.append((exchange.method, exchange.target))
            return next((fault.action for fault in self._faults if fault.takes(exchange)), passing)


# -- actions -----------------------------------------------------------------------------------------------------


def passing(exchange: Exchange) -> None:
    """Forward the request and its response without a fault."""
    with exchange.forward(exchange.body()) as upstream:
        head, rest = exchange.answer_head(upstream)
        exchange.client.sendall(head + rest)
        for piece in receive_body(upstream, head, rest):
            exchange.client.sendall(piece)


def answer(status: int, body: bytes = b"", content_type: str = "application/xml") -> Action:
    """Return an action that sends this response to any request, without contacting the service."""

    def act(exchange: Exchange) -> None:
        body_given = b"" if exchange.method == "HEAD" else body
        exchange.body()
        exchange.client.sendall(
            b"HTTP/1.1 %d Fault\r\nContent-Type: %s\r\nContent-Length: %d\r\nConnection: close\r\n\r\n"
            % (status, content_type.encode(), len(body_given))
            + body_given
        )

    return act


def cut_upload(after_bytes: int) -> Action:
    """Return an action that resets the connection in the middle of the request body."""

    def act(exchange: Exchange) -> None:
        exchange.body(after_bytes)
        exchange.reset()

    return act


def cut_download(after_bytes: int, *, is_reset: bool = True) -> Action:
    """Return an action that resets or closes the connection after `after_bytes` of the response body."""

    def act(exchange: Exchange) -> None:
        with exchange.forward(exchange.body()) as upstream:
            head, rest = exchange.answer_head(upstream)
            body = rest + b"".join(receive_all(upstream))
            exchange.client.sendall(head + body[:after_bytes])
        if is_reset:
            exchange.proxy.is_over.wait(0.05)  # a reset discards data that the client has not read yet
            exchange.reset()

    return act


def swallow(exchange: Exchange) -> None:
    """Let the service execute the request, then reset the connection so that the response is lost."""
    _done(exchange)
    exchange.reset()


def swallow_and_hang(exchange: Exchange) -> None:
    """Let the service execute the request, but never send the response."""
    _done(exchange)
    exchange.proxy.is_over.wait()


def hang(exchange: Exchange) -> None:
    """Neither forward the request nor respond to it."""
    exchange.proxy.is_over.wait()


def late(seconds: float) -> Action:
    """Return an action that lets the service execute the request, but delays the response by `seconds`."""

    def act(exchange: Exchange) -> None:
        with exchange.forward(exchange.body()) as upstream:
            answered = b"".join(receive_all(upstream))
        exchange.proxy.is_over.wait(seconds)
        exchange.client.sendall(answered)

    return act


def spoil_upload(exchange: Exchange) -> None:
    """Flip one bit in the request body."""
    body = bytearray(exchange.body())
    body[len(body) // 2] ^= 1
    with exchange.forward(bytes(body)) as upstream:
        for piece in receive_all(upstream):
            exchange.client.sendall(piece)


def spoil_download(exchange: Exchange) -> None:
    """Flip one bit in the response body."""
    with exchange.forward(exchange.body()) as upstream:
        head, rest = exchange.answer_head(upstream)
        body = bytearray(rest + b"".join(receive_all(upstream)))
        body[len(body) // 2] ^= 1
        exchange.client.sendall(head + body)


def sometimes(share: float, actions: Sequence[Action], dice: random.Random) -> Action:
    """Return an action that applies a random one of `actions` to the fraction `share` of requests."""

    def act(exchange: Exchange) -> None:
        action = dice.choice(actions) if dice.random() < share else passing
        action(exchange)

    return act


def _done(exchange: Exchange) -> None:
    with exchange.forward(exchange.body()) as upstream:
        for _ in receive_body(upstream, *exchange.answer_head(upstream)):
            pass


def receive_head(connection: socket.socket) -> tuple[bytes, bytes]:
    """Return an HTTP head, including its blank line, and the bytes after it. Both are empty if no head arrives."""
    received = b""
    while b"\r\n\r\n" not in received:
        piece = connection.recv(RECEIVE_BYTES)
        if not piece:
            return b"", b""
        received += piece
    head, _, rest = received.partition(b"\r\n\r\n")
    return head + b"\r\n\r\n", rest


def receive_body(connection: socket.socket, head: bytes, rest: bytes) -> Iterator[bytes]:
    """Yield the body after `rest`, up to Content-Length. Some services ignore `Connection: close`."""
    told = re.search(rb"\r\ncontent-length: *(\d+)", head, re.IGNORECASE)
    missing = int(told[1]) - len(rest) if told else None
    while missing is None or missing > 0:
        piece = connection.recv(RECEIVE_BYTES)
        if not piece:
            return
        yield piece
        missing = None if missing is None else missing - len(piece)


def receive_all(connection: socket.socket) -> Iterator[bytes]:
    while piece := connection.recv(RECEIVE_BYTES):
        yield piece
