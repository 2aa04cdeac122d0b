"""A small HTTP/1.1 client for all calls to rqlite. The caller can do other work while the server is silent.

`http.client` cannot continue to send or receive after a timeout. A client that uses it must therefore choose between
waiting long for a frozen node and abandoning every slow request. It also loads the `email` package, which
would cost a node's supervisor a megabyte.
"""

from __future__ import annotations

import base64
import os
import socket
import struct
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import TYPE_CHECKING, BinaryIO, Final, NamedTuple, TypeVar
from urllib.parse import urlsplit

if TYPE_CHECKING:
    import ssl

SILENCE_S: Final = 0.25  # how often a connection reports that the server is still silent
HEAD_MAX_BYTES: Final = 65_536
_PIECE_BYTES: Final = 65_536
_MALFORMED: Final = "the response is not valid HTTP"
_RESET_ON_CLOSE: Final = struct.pack("ii", 1, 0)

A = TypeVar("A")
R = TypeVar("R")


class Response(NamedTuple):
    status: int
    location: str
    body: bytes


class NotSent(OSError):
    """The connection could not be opened, so the server has not received the request."""


class Dialer:
    """Opens connections that use Basic authentication, if `username` is set. Any thread may use it.

    If `ca_file` is set, it opens only HTTPS connections, and only to servers with a certificate from that authority. If
    `server_name` is set, a certificate must have that name instead of the host in the URL.

    Raises: OSError if `ca_file` cannot be read or has no certificate.
    """

    def __init__(self, username: str, password: str, ca_file: str, server_name: str) -> None:
        token = base64.b64encode(f"{username}:{password}".encode()).decode()
        self._headers = f"Authorization: Basic {token}\r\n" if username else ""
        self._needs_tls = bool(ca_file)
        self._server_name = server_name
        self._context = _tls_context(ca_file) if ca_file else None

    def connect(self, url: str, wait_max_s: float) -> Connection:
        """Connect to a server. `wait_max_s` applies to TCP, and again to the TLS handshake. Raises: NotSent."""
        parts = urlsplit(url)
        host, is_secure = parts.hostname or "", parts.scheme == "https"
        if self._needs_tls and not is_secure:
            raise NotSent(f"{url} does not use HTTPS, which metadata.raft.ca_file requires")
        try:
            opened = socket.create_connection((host, parts.port or (443 if is_secure else 80)), wait_max_s)
            opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if is_secure:
                self._context = self._context or _tls_context(None)
                opened = self._context.wrap_socket(opened, server_hostname=self._server_name or host)
        except (OSError, ValueError) as error:
            raise NotSent(f"{url}: {error}") from error
        return Connection(opened, f"Host: {parts.netloc.rpartition('@')[2]}\r\n{self._headers}")


class Connection:
    """A connection from `Dialer.connect`. One thread at a time may use it.

    In the methods, `start` is the HTTP method and the target. A request's body is JSON, or else a file. After any
    exception, the caller must call `abort` or `close`.
    """

    def __init__(self, opened: socket.socket, headers: str) -> None:
        opened.settimeout(SILENCE_S)
        self._socket = opened
        self._headers = headers
        self._buffer = bytearray()
        self._until_s = 0.0
        self._on_silence: Callable[[], None] | None = None
        self.is_reusable = True

    def exchange(
        self, start: str, body: bytes, wait_max_s: float, on_silence: Callable[[], None] | None = None
    ) -> Response:
        """Send a request and return the response. Raises: TimeoutError after `wait_max_s`, or another OSError.

        While the server is silent, `on_silence` is called every SILENCE_S. It can raise an exception to end the wait.
        """
        self._until_s, self._on_silence = time.monotonic() + wait_max_s, on_silence
        self._send(self._head(start, "json", len(body)) + body)
        status, headers = self._response_head()
        return Response(status, headers.get("location", ""), b"".join(self._body(status, headers)))

    def stream(self, start: str, body: bytes | BinaryIO, silence_max_s: float) -> tuple[int, Iterator[bytes]]:
        """Send a request, and return the status and the pieces of the response. Both bodies may have any size.

        Raises: TimeoutError after `silence_max_s` without progress, or another OSError. So does the iterator.
        """

        def renewing(pieces: Iterator[bytes]) -> Iterator[bytes]:
            for piece in pieces:
                yield piece
                self._until_s = time.monotonic() + silence_max_s

        self._until_s, self._on_silence = time.monotonic() + silence_max_s, None
        if isinstance(body, bytes):
            self._send(self._head(start, "json", len(body)) + body)
        else:
            self._send(self._head(start, "octet-stream", os.fstat(body.fileno()).st_size))
            for piece in renewing(iter(lambda: body.read(_PIECE_BYTES), b"")):
                self._send(piece)
        status, headers = self._response_head()
        return status, renewing(self._body(status, headers))

    def close(self) -> None:
        self._socket.close()

    def abort(self) -> None:
        """Close the connection and discard unsent bytes, which the kernel would otherwise deliver minutes later."""
        with suppress(OSError):
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
        self._socket.close()

    def _head(self, start: str, kind: str, size_bytes: int) -> bytes:
        content = f"Content-Type: application/{kind}\r\nContent-Length: {size_bytes}\r\n"
        return f"{start} HTTP/1.1\r\n{self._headers}{content}\r\n".encode()

    def _send(self, data: bytes) -> None:
        unsent = memoryview(data)
        while unsent:
            unsent = unsent[self._patiently(self._socket.send, unsent) :]

    def _response_head(self) -> tuple[int, dict[str, str]]:
        first, *lines = self._until(b"\r\n\r\n").decode("latin-1").split("\r\n")
        headers = {name.lower(): value.strip(" \t") for name, _, value in (line.partition(":") for line in lines)}
        self.is_reusable = first.startswith("HTTP/1.1") and headers.get("connection", "").lower() != "close"
        return _number(first.partition(" ")[2][:3]), headers

    def _body(self, status: int, headers: dict[str, str]) -> Iterator[bytes]:
        if headers.get("transfer-encoding", "").lower() == "chunked":
            while size_bytes := _number(self._until(b"\r\n").partition(b";")[0], 16):
                yield from self._pieces(size_bytes)
                self._take(2)
            while self._until(b"\r\n"):  # trailers
                pass
        elif "content-length" in headers or status == 204:
            yield from self._pieces(_number(headers.get("content-length", "0")))
        else:
            self.is_reusable = False
            yield self._take(len(self._buffer))
            yield from iter(lambda: self._patiently(self._socket.recv, _PIECE_BYTES), b"")

    def _pieces(self, size_bytes: int) -> Iterator[bytes]:
        for offset in range(0, size_bytes, _PIECE_BYTES):
            yield self._take(min(_PIECE_BYTES, size_bytes - offset))

    def _until(self, end: bytes) -> bytes:
        while (at := self._buffer.find(end)) < 0:
            if len(self._buffer) > HEAD_MAX_BYTES:
                raise ConnectionError(_MALFORMED)
            self._receive()
        return self._take(at + len(end))[:at]

    def _take(self, size_bytes: int) -> bytes:
        while len(self._buffer) < size_bytes:
            self._receive()
        taken = bytes(self._buffer[:size_bytes])
        del self._buffer[:size_bytes]
        return taken

    def _receive(self) -> None:
        received = self._patiently(self._socket.recv, _PIECE_BYTES)
        if not received:
            raise ConnectionError("the server closed the connection")
        self._buffer += received

    def _patiently(self, call: Callable[[A], R], argument: A) -> R:
        while True:
            try:
                return call(argument)
            except TimeoutError:
                if time.monotonic() > self._until_s:
                    raise
            if self._on_silence is not None:
                self._on_silence()


def _number(text: str | bytes, base: int = 10) -> int:
    try:
        return int(text, base)
    except ValueError:
        raise ConnectionError(_MALFORMED) from None


def _tls_context(ca_file: str | None) -> ssl.SSLContext:
    """Return a context that trusts only the authority in `ca_file`, or the system's authorities if it is None."""
    import ssl

    return ssl.create_default_context(cafile=ca_file)
