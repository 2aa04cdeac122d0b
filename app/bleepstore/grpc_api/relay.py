"""Sends one HTTP request to a worker, and reads the response.

Each request has a socket pair of its own. One end travels to a worker over the relay socket, together with the caller's
address and TLS version (see server/relay.py). Closing the other end aborts the request, as it does for any S3 client. Only our own
workers respond, so this is not a general HTTP client.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator, Iterable
from contextlib import suppress
from typing import Final

from bleepstore.domain.errors import ServiceUnavailable, SlowDown

HOST: Final = "grpc"  # without a dot, so that it can never name a bucket or a website
CHUNK_BYTES: Final = 1 << 20  # of object data in one message
_LINE_RECEIVE_BYTES: Final = 1 << 14

Body = bytes | AsyncIterator[bytes]  # an iterator yields the bytes for the wire, including their framing


class BrokenOff(ServiceUnavailable):
    default = "The server broke off its response. Please try again."
    received = b""  # the part of the body that the failed read did get


class Exchange:
    """One request and its response. Header names are in lower case, and values have one character for each byte."""

    def __init__(self, relay: socket.socket, address: str, tls_version: str = "") -> None:
        """Connect to a worker on behalf of the client at `address`. Raises: SlowDown, ServiceUnavailable."""
        self._sock, theirs = socket.socketpair()
        with theirs:
            for end in (self._sock, theirs):
                end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, CHUNK_BYTES)
            try:
                socket.send_fds(relay, [f"{address} {tls_version}".encode()], [theirs.fileno()])
            except OSError as error:
                self._sock.close()
                is_stopping = isinstance(error, ConnectionError)
                raise (ServiceUnavailable("The server is stopping.") if is_stopping else SlowDown()) from None
        self._sock.setblocking(False)
        self._loop = asyncio.get_running_loop()
        self._data, self._at = b"", 0  # received and not yet read: _data[_at:]
        self._left = 0  # unread bytes of the body, or of its current chunk
        self._has_more_chunks = False
        self.status = 0
        self.headers: dict[str, str] = {}

    def close(self) -> None:
        self._sock.close()

    async def request(self, method: str, target: str, headers: Iterable[tuple[str, str]], body: Body = b"") -> None:
        """Send the request, and wait for the response's headers. Raises: BrokenOff, and any error of `body`."""
        lines = "".join(f"{name}: {value}\r\n" for name, value in headers)
        head = f"{method} {target} HTTP/1.1\r\n{lines}\r\n".encode("latin-1")
        if isinstance(body, bytes):
            with suppress(ConnectionError):  # a worker that rejects a request does not read its body
                await self._loop.sock_sendall(self._sock, head + body)
            await self._read_head()
        else:
            # The response may arrive while the upload waits for the client, for example to reject a stalled body.
            upload = asyncio.create_task(self._upload(head, body))
            try:
                await self._read_head()
            finally:
                upload.cancel()
                await asyncio.wait([upload])
                if not upload.cancelled():
                    upload.result()
        if method != "HEAD":
            self._left = int(self.headers.get("content-length", 0))
            self._has_more_chunks = "transfer-encoding" in self.headers

    async def read(self, count: int) -> bytes:
        """Return the next `count` bytes of the body, or fewer at its end. Raises: BrokenOff."""
        pieces = []
        try:
            while count and (self._left or await self._begin_chunk()):
                if self._at == len(self._data):
                    self._data, self._at = await self._receive(min(self._left, CHUNK_BYTES)), 0
                piece = self._data[self._at : self._at + min(count, self._left)]
                pieces.append(piece)
                self._at += len(piece)
                self._left -= len(piece)
                count -= len(piece)
        except BrokenOff as error:
            error.received = b"".join(pieces)
            raise
        return b"".join(pieces)

    async def _upload(self, head: bytes, body: AsyncIterator[bytes]) -> None:
        try:
            await self._loop.sock_sendall(self._sock, head)
            async for piece in body:
                await self._loop.sock_sendall(self._sock, piece)
        except ConnectionError:
            pass  # the worker's response says why it has stopped reading
        except BaseException:
            self._sock.shutdown(socket.SHUT_WR)  # the worker discards an incomplete body (I10)
            raise

    async def _read_head(self) -> None:
        status_line, *lines = (await self._read_until(b"\r\n\r\n")).decode("latin-1").split("\r\n")
        self.status = int(status_line.split()[1])
        for line in lines:
            name, _, value = line.partition(":")
            self.headers[name.lower()] = value.strip(" ")

    async def _begin_chunk(self) -> bool:
        if self._has_more_chunks:
            # An empty line is the end of the previous chunk.
            self._left = int(await self._read_until(b"\r\n") or await self._read_until(b"\r\n"), 16)
            self._has_more_chunks = self._left > 0
        return self._has_more_chunks

    async def _read_until(self, separator: bytes) -> bytes:
        while (end := self._data.find(separator, self._at)) < 0:
            self._data, self._at = self._data[self._at :] + await self._receive(_LINE_RECEIVE_BYTES), 0
        start, self._at = self._at, end + len(separator)
        return self._data[start:end]

    async def _receive(self, max_bytes: int) -> bytes:
        with suppress(ConnectionError):
            if received := await self._loop.sock_recv(self._sock, max_bytes):
                return received
        raise BrokenOff
