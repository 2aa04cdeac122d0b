"""A raw HTTP client. It can send what a well-behaved library never would, and shows exactly what came back."""

from __future__ import annotations

import contextlib
import fcntl
import json
import select
import socket
import ssl
import termios
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Self

from tests.support.waiting import PATIENCE_S, wait_until

TIMEOUT_S = PATIENCE_S


@dataclass
class Answer:
    """One response. `headers` are in order, with lower-case names. `body` has any chunked coding removed."""

    status: int
    headers: list[tuple[str, str]]
    body: bytes

    def header(self, name: str) -> str | None:
        """Return the header's value, or None if it is absent. The header must not be repeated."""
        values = [value for each, value in self.headers if each == name]
        assert len(values) <= 1, f"{name} came {len(values)} times"
        return values[0] if values else None

    @property
    def json(self) -> Any:
        return json.loads(self.body)

    @property
    def code(self) -> str:
        """The S3 error code."""
        return self.body.partition(b"<Code>")[2].partition(b"</Code>")[0].decode()


class Truncated(AssertionError):
    """The connection closed in the middle of a response."""


class Wire:
    """A client connection that reads one response at a time. `rest` has the bytes received after the last one."""

    def __init__(self, port: int, tls: ssl.SSLContext | None = None, receive_buffer: int = 0) -> None:
        plain = socket.socket()
        if receive_buffer:
            plain.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        plain.settimeout(TIMEOUT_S)
        try:
            plain.connect(("127.0.0.1", port))
        except OSError:
            plain.close()
            raise
        self.sock = tls.wrap_socket(plain, server_hostname="localhost") if tls else plain
        self.rest = b""

    def send(self, data: bytes) -> None:
        self.sock.sendall(data)

    def half_close(self) -> None:
        """Shut down the sending side, without a word to TLS. The method of `SSLSocket` would also stop decrypting."""
        socket.socket.shutdown(self.sock, socket.SHUT_WR)

    def answer(self, method: str = "GET") -> Answer:
        """Read the next response to a request with this method. A 100 Continue is returned like any other response."""
        while b"\r\n\r\n" not in self.rest:
            self._more()
        head, _, self.rest = self.rest.partition(b"\r\n\r\n")
        lines = head.decode("latin-1").split("\r\n")
        pairs = [line.split(": ", 1) for line in lines[1:]]
        answer = Answer(int(lines[0].split(" ")[1]), [(name.lower(), value) for name, value in pairs], b"")
        if method != "HEAD" and answer.status >= 200 and answer.status not in (204, 304):
            answer.body = self._body(answer)
        return answer

    def wait_until_delivered(self) -> None:
        """Wait until the server's kernel has acknowledged everything sent. The server need not have read it."""
        none = bytes(4)
        wait_until(lambda: fcntl.ioctl(self.sock, termios.TIOCOUTQ, none) == none, "the bytes to be delivered")

    def has_input(self) -> bool:
        """Return whether a response or the end of the connection has arrived, without waiting."""
        poll = select.poll()
        poll.register(self.sock, select.POLLIN)
        return bool(self.rest or poll.poll(0))

    def is_closed(self) -> bool:
        """Return whether the server closes the connection without sending another byte."""
        with contextlib.suppress(ConnectionResetError):
            return not self.rest and self.sock.recv(1) == b""
        return True

    def close(self) -> None:
        self.sock.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _body(self, answer: Answer) -> bytes:
        if answer.header("transfer-encoding") == "chunked":
            return b"".join(self._chunks())
        length = answer.header("content-length")
        if length is None:
            with contextlib.suppress(Truncated):
                while True:
                    self._more()
            body, self.rest = self.rest, b""
            return body
        return self._exactly(int(length))

    def _chunks(self) -> Iterator[bytes]:
        while True:
            while b"\r\n" not in self.rest:
                self._more()
            line, _, self.rest = self.rest.partition(b"\r\n")
            piece = self._exactly(int(line, 16))
            assert self._exactly(2) == b"\r\n"
            if not piece:
                return
            yield piece

    def _exactly(self, count: int) -> bytes:
        pieces, have = [self.rest], len(self.rest)
        while have < count:
            pieces.append(self._received())
            have += len(pieces[-1])
        data = b"".join(pieces)
        self.rest = data[count:]
        return data[:count]

    def _more(self) -> None:
        self.rest += self._received()

    def _received(self) -> bytes:
        received = self.sock.recv(1 << 20)
        if not received:
            raise Truncated(self.rest[:200])
        return received


def ask(port: int, data: bytes, method: str = "GET", tls: ssl.SSLContext | None = None) -> Answer:
    """Send bytes on a new connection, and return the first response."""
    with Wire(port, tls) as wire:
        wire.send(data)
        return wire.answer(method)


def get(path: str, *headers: str, method: str = "GET", body: bytes = b"") -> bytes:
    """Return the bytes of a well-formed request."""
    lines = [f"{method} {path} HTTP/1.1", "Host: localhost", *headers]
    if body and not any(line.lower().startswith(("content-length", "transfer-encoding")) for line in headers):
        lines.append(f"Content-Length: {len(body)}")
    return "\r\n".join([*lines, "", ""]).encode("latin-1") + body
