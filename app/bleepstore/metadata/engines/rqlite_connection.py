"""An HTTP/1.1 connection to one rqlite node, on which the caller can look elsewhere while the node is silent.

`http.client` cannot continue to send or receive after a timeout. A client that uses it must therefore choose between
waiting long for a frozen node and abandoning every slow request.
"""

from __future__ import annotations

import socket
import struct
import time
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple, TypeVar
from urllib.parse import urlsplit

if TYPE_CHECKING:
    import ssl

SILENCE_S: Final = 0.25  # how often a connection reports that the node is still silent
HEAD_MAX_BYTES: Final = 65_536
_RECEIVE_BYTES: Final = 65_536
_RESET_ON_CLOSE: Final = struct.pack("ii", 1, 0)

A = TypeVar("A")
R = TypeVar("R")


class Response(NamedTuple):
    status: int
    location: str
    body: bytes


class Tls(NamedTuple):
    """How to verify a node. If `server_name` is empty, the certificate must name the host in the node's URL."""

    context: ssl.SSLContext
    server_name: str = ""


class NotSent(OSError):
    """The connection could not be opened, so the node has not received the request."""


class Connection:
    """A connection to the node at `url`. One thread at a time may use it. Raises: NotSent."""

    def __init__(self, url: str, tls: Tls | None, wait_max_s: float) -> None:
        parts = urlsplit(url)
        host = parts.hostname or ""
        try:
            self._socket = socket.create_connection((host, parts.port or (443 if tls else 80)), wait_max_s)
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if tls is not None:
                self._socket = tls.context.wrap_socket(self._socket, server_hostname=tls.server_name or host)
        except (OSError, ValueError) as error:
            raise NotSent(f"{url}: {error}") from error
        self._socket.settimeout(SILENCE_S)
        self._host = parts.netloc.rpartition("@")[2]
        self._buffer = bytearray()
        self._until_s = 0.0
        self._on_silence: Callable[[], None] | None = None
        self.is_reusable = True

    def exchange(
        self, start: str, headers: str, body: bytes, wait_max_s: float, on_silence: Callable[[], None] | None = None
    ) -> Response:
        """Send a request and return the response. `start` is the method and the target. Each header ends with CRLF.

        While the node is silent, `on_silence` is called every SILENCE_S. It ends the exchange by raising an exception.
        Raises: TimeoutError after `wait_max_s`, or another OSError. The caller must then call `abort`.
        """
        self._until_s, self._on_silence = time.monotonic() + wait_max_s, on_silence
        head = f"{start} HTTP/1.1\r\nHost: {self._host}\r\n{headers}Content-Length: {len(body)}\r\n\r\n"
        unsent = memoryview(head.encode() + body)
        while unsent:
            unsent = unsent[self._patiently(self._socket.send, unsent) :]
        try:
            return self._response()
        except (ValueError, IndexError):
            raise ConnectionError("the response is not valid HTTP") from None

    def close(self) -> None:
        self._socket.close()

    def abort(self) -> None:
        """Close the connection and discard unsent bytes, which the kernel would otherwise deliver minutes later."""
        with suppress(OSError):
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
        self._socket.close()

    def _response(self) -> Response:
        first, *lines = self._until(b"\r\n\r\n").decode("latin-1").split("\r\n")
        status = int(first.split()[1])
        headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
        self.is_reusable = first.startswith("HTTP/1.1") and headers.get("connection", "").lower() != "close"
        if headers.get("transfer-encoding", "").lower() == "chunked":
            body = self._chunks()
        elif "content-length" in headers or status == 204:
            body = self._take(int(headers.get("content-length", 0)))
        else:
            self.is_reusable = False
            while received := self._patiently(self._socket.recv, _RECEIVE_BYTES):
                self._buffer += received
            body = bytes(self._buffer)
        return Response(status, headers.get("location", ""), body)

    def _chunks(self) -> bytes:
        chunks = []
        while size_bytes := int(self._until(b"\r\n").partition(b";")[0], 16):
            chunks.append(self._take(size_bytes))
            self._take(2)
        while self._until(b"\r\n"):  # trailers
            pass
        return b"".join(chunks)

    def _until(self, end: bytes) -> bytes:
        while (at := self._buffer.find(end)) < 0:
            if len(self._buffer) > HEAD_MAX_BYTES:
                raise ValueError
            self._receive()
        return self._take(at + len(end))[:at]

    def _take(self, size_bytes: int) -> bytes:
        while len(self._buffer) < size_bytes:
            self._receive()
        taken = bytes(self._buffer[:size_bytes])
        del self._buffer[:size_bytes]
        return taken

    def _receive(self) -> None:
        received = self._patiently(self._socket.recv, _RECEIVE_BYTES)
        if not received:
            raise ConnectionError("the node closed the connection")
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


__all__ = ["Connection", "NotSent", "Response", "Tls"]
