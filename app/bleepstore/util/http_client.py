"""A small HTTP/1.1 client for rqlite, webhooks and other S3 services. Each of them supplies its own way to wait.

`http.client` cannot continue to send or receive after a timeout. A client that uses it must therefore choose between
waiting long for a frozen node and abandoning every slow request. It also loads the `email` package, which
would cost a node's supervisor a megabyte.
"""

from __future__ import annotations

import socket
import struct
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING, Final
from urllib.parse import SplitResult

if TYPE_CHECKING:
    import ssl

SILENCE_S: Final = 0.25  # the timeout of a socket from `dial`, after which its `Wait` is called
HEAD_MAX_BYTES: Final = 65_536
PIECE_MAX_BYTES: Final = 1 << 19
_RECEIVE_BYTES: Final = 65_536
_MALFORMED: Final = "the response is not valid HTTP"
_RESET_ON_CLOSE: Final = struct.pack("ii", 1, 0)

Head = tuple[int, dict[str, str]]  # a response's status, and its headers with lower-case names
# Gets the error of a socket call, and whether the call was a write. It raises, or returns to have the call repeated.
Wait = Callable[[OSError, bool], None]


def open_socket(address: tuple[str, int], wait_max_s: float | None) -> socket.socket:
    opened = socket.create_connection(address, wait_max_s)
    opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return opened


def dial(url: SplitResult, wait_max_s: float, tls: Callable[[], ssl.SSLContext], name: str = "") -> socket.socket:
    """Connect to a server. `wait_max_s` applies to TCP, and again to the TLS handshake. Raises: OSError.

    `tls` is called only for HTTPS. If `name` is set, the certificate must have that name instead of the URL's host.
    """
    host, context = url.hostname or "", tls() if url.scheme == "https" else None
    opened = open_socket((host, url.port or (443 if context else 80)), wait_max_s)
    if context:
        opened = context.wrap_socket(opened, server_hostname=name or host)
    opened.settimeout(SILENCE_S)
    return opened


def needs_writing(error: OSError, is_write: bool) -> bool:
    """Return whether a call on a non-blocking socket waits to write, or else to read. Raises: any other `error`."""
    if isinstance(error, BlockingIOError):
        return is_write
    import ssl

    if not isinstance(error, ssl.SSLWantReadError | ssl.SSLWantWriteError):
        raise error
    return isinstance(error, ssl.SSLWantWriteError)


def _ignore_silence(error: OSError, _is_write: bool) -> None:
    if not isinstance(error, TimeoutError | BlockingIOError):
        raise error


class Connection:
    """Sends requests and parses responses. Bound each exchange by calling `limit` or by setting `wait`.

    One thread at a time may use it. The methods raise OSError. After any exception, call `abort` or `close`.
    """

    def __init__(self, opened: socket.socket) -> None:
        self.wait: Wait = _ignore_silence
        self.is_reusable = True
        self._socket = opened
        self._buffer = bytearray()
        self.limit(inf, inf)

    def limit(self, total_s: float, max_bytes: float) -> None:
        """Limit the time and the received bytes from now on, even if the server keeps sending."""
        self._until_s, self._max_bytes, self._received_bytes = time.monotonic() + total_s, max_bytes, 0

    def close(self) -> None:
        self._socket.close()

    def abort(self) -> None:
        """Close the connection and discard unsent bytes, which the kernel would otherwise deliver minutes later."""
        with suppress(OSError):
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
        self._socket.close()

    def send(self, data: bytes) -> None:
        unsent = memoryview(data)
        while unsent:
            unsent = unsent[self._patiently(self._socket.send, unsent) :]

    def read_head(self) -> Head:
        first, *lines = self._until(b"\r\n\r\n").decode("latin-1").split("\r\n")
        headers = {name.lower(): value.strip(" \t") for name, _, value in (line.partition(":") for line in lines)}
        self.is_reusable = first.startswith("HTTP/1.1") and headers.get("connection", "").lower() != "close"
        return _number(first.partition(" ")[2][:3]), headers

    def read_body(self, status: int, headers: dict[str, str]) -> Iterator[bytes]:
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
            yield from iter(lambda: self._receive(_RECEIVE_BYTES), b"")
        if self._buffer:  # surplus bytes would be taken for the next response
            self.is_reusable = False

    def _pieces(self, size_bytes: int) -> Iterator[bytes]:
        """Pass on what arrives, without a copy in the buffer."""
        while size_bytes > 0:
            piece = self._take(min(size_bytes, len(self._buffer))) or self._more(size_bytes)
            self._buffer += piece[size_bytes:]
            yield piece[:size_bytes]
            size_bytes -= len(piece)

    def _until(self, end: bytes) -> bytes:
        while (at := self._buffer.find(end)) < 0:
            if len(self._buffer) > HEAD_MAX_BYTES:
                raise ConnectionError(_MALFORMED)
            self._buffer += self._more()
        return self._take(at + len(end))[:at]

    def _take(self, size_bytes: int) -> bytes:
        while len(self._buffer) < size_bytes:
            self._buffer += self._more()
        taken = bytes(self._buffer[:size_bytes])
        del self._buffer[:size_bytes]
        return taken

    def _more(self, expected_bytes: int = 0) -> bytes:
        if received := self._receive(min(expected_bytes + _RECEIVE_BYTES, PIECE_MAX_BYTES)):
            return received
        raise ConnectionError("the server closed the connection")

    def _receive(self, max_bytes: int) -> bytes:
        if self._received_bytes > self._max_bytes:
            raise OSError(f"the response is longer than {self._max_bytes} bytes")
        received = self._patiently(self._socket.recv, max_bytes)
        self._received_bytes += len(received)
        return received

    def _patiently[A, R](self, call: Callable[[A], R], argument: A) -> R:
        while time.monotonic() < self._until_s:
            try:
                return call(argument)
            except OSError as error:
                self.wait(error, call == self._socket.send)
        raise TimeoutError


def _number(text: str | bytes, base: int = 10) -> int:
    try:
        return int(text, base)
    except ValueError:
        raise ConnectionError(_MALFORMED) from None
