"""Messages between nodes. They are a small subset of HTTP/1.1, and requests and responses have the same form:

    POST /disk.write HTTP/1.1       or HTTP/1.1 200 OK, or HTTP/1.1 500 Error
    Host: bleepstore-node           only in requests
    Content-Length: 1048650         the size of the fields and the data together
    Fields-Length: 74
    Checksum: 2871190433            only without TLS: the CRC32C of the first line, the fields and the data

    {"disk":"9c…","offset":0,…}     the fields, a JSON object
    ................                the data

A server that is still working on a request sends HEARTBEAT ahead of the response. Unknown headers are ignored.
"""

from __future__ import annotations

import io
import json
import math
import re
import socket
import ssl
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple

from awscrt.checksums import crc32c

from bleepstore import runtime
from bleepstore.util import syscalls

HEAD_MAX_BYTES: Final = 1 << 10
FIELDS_MAX_BYTES: Final = 4 << 20
DATA_MAX_BYTES: Final = 1 << 20
HANDSHAKE_MAX_BYTES: Final = 4 << 10  # the fields of a message before authentication, which has no data

OK: Final = b"HTTP/1.1 200 OK"
ERROR: Final = b"HTTP/1.1 500 Error"
HEARTBEAT: Final = b"HTTP/1.1 102 Processing"
CONTINUES: Final = "continues"  # a field of each response that is not the last one to its request

_JOIN_MAX_BYTES: Final = 1 << 17  # copying this much is cheaper than another system call and hand-over of the GIL
_RECORD_BYTES: Final = 1 << 14  # of TLS
_CORKED_ABOVE_BYTES: Final = 1 << 15
_CHUNKS_MAX: Final = 64  # more chunks than this are joined too
_NOT_READY: Final = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)
_REQUEST: Final = re.compile(rb"POST /([!-~]{1,100}) HTTP/1\.1")
_encode: Final = json.JSONEncoder(separators=(",", ":")).encode

Fields = dict[str, Any]
Chunk = bytes | memoryview


class BadMessage(ConnectionError):
    """The bytes that arrived are not a valid message. The connection cannot be used any further."""


class Head(NamedTuple):
    first_line: bytes
    fields_bytes: int
    data_bytes: int
    checksum: int | None


def request_line(route: str) -> bytes:
    return b"POST /%b HTTP/1.1" % route.encode()


def route_of(head: Head) -> str:
    """Return the route that a request names. Raises: BadMessage."""
    if (found := _REQUEST.fullmatch(head.first_line)) is None:
        raise BadMessage("the message is not a request of a BleepStore node")
    return found[1].decode()


class _Stream(io.RawIOBase):
    """A socket's bytes. If `silence_max_s` is given, the socket must not block, and this class does the waiting."""

    def __init__(self, connected: socket.socket, silence_max_s: float | None) -> None:
        self.silence_max_s = silence_max_s
        self.deadline_s = math.inf  # on the monotonic clock
        self._socket = connected
        self._is_tls = isinstance(connected, ssl.SSLSocket)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        connected: Any = self._socket
        while True:
            try:
                # With TLS this runs for each record, and `recv_into` would add a call.
                count: int = connected.read(len(buffer), buffer) if self._is_tls else connected.recv_into(buffer)
            except _NOT_READY as error:
                self._wait(error, is_write=isinstance(error, ssl.SSLWantWriteError))
            else:
                return count

    def send_some(self, chunks: Sequence[Chunk]) -> int:
        while True:
            try:
                return self._socket.send(chunks[0]) if self._is_tls else self._socket.sendmsg(chunks)
            except _NOT_READY as error:
                self._wait(error, is_write=not isinstance(error, ssl.SSLWantReadError))

    def _wait(self, error: OSError, *, is_write: bool) -> None:
        if self.silence_max_s is None:
            raise error
        wait_max_s = max(0.0, min(self.silence_max_s, self.deadline_s - time.monotonic()))
        runtime.wait_for_socket(self._socket.fileno(), wait_max_s, is_write=is_write)


class Wire:
    """Sends and receives messages on a connected socket, for one thread at a time. Methods raise OSError.

    With `silence_max_s`, the wire waits for the socket in a way that does not block the hub, and at most that long.
    """

    def __init__(self, connected: socket.socket, silence_max_s: float | None = None) -> None:
        self.socket = connected
        self.is_tls = isinstance(connected, ssl.SSLSocket)
        if silence_max_s is not None:
            connected.setblocking(False)
        self.stream = _Stream(connected, silence_max_s)
        self._reader = io.BufferedReader(self.stream, _RECORD_BYTES)  # longer reads bypass the buffer

    def close(self) -> None:
        with suppress(OSError):
            self._reader.close()
            self.socket.close()

    def send(self, first_line: bytes, fields: Fields, data: Sequence[Chunk] = ()) -> None:
        """Send a message. Raises: ValueError or TypeError, before sending anything, if it cannot be encoded."""
        text, data_bytes = _encode(fields).encode(), sum(map(len, data))
        if len(text) > FIELDS_MAX_BYTES or data_bytes > DATA_MAX_BYTES:
            raise ValueError(f"a message of {len(text) + data_bytes} bytes is too large to send to another node")
        head = b"%b\r\nContent-Length: %d\r\nFields-Length: %d\r\n" % (first_line, len(text) + data_bytes, len(text))
        if first_line.startswith(b"POST"):
            head += b"Host: bleepstore-node\r\n"
        if not self.is_tls:
            head += b"Checksum: %d\r\n" % _checksum(first_line, text, *data)
        chunks = [b"".join((head, b"\r\n", text)), *filter(len, data)]
        if data_bytes <= _JOIN_MAX_BYTES or len(data) > _CHUNKS_MAX:
            chunks = [b"".join(chunks)]
        # OpenSSL makes a system call for each record. Without the cork, each would wake the other node.
        if is_corked := self.is_tls and data_bytes > _CORKED_ABOVE_BYTES:
            syscalls.set_cork(self.socket, True)
        self._send(*chunks)
        if is_corked:
            syscalls.set_cork(self.socket, False)

    def send_heartbeat(self) -> None:
        self._send(HEARTBEAT + b"\r\n\r\n")

    def read_head(self, *, is_trusted: bool = True) -> Head:
        """Read a message's first line and headers. Raises: ConnectionResetError if the connection has ended."""
        lines, left_bytes = [], HEAD_MAX_BYTES
        while (line := self._reader.readline(left_bytes)) != b"\r\n":
            left_bytes -= len(line)
            if not left_bytes:
                raise BadMessage(f"the message's headers are longer than {HEAD_MAX_BYTES} bytes")
            if not line.endswith(b"\n"):
                raise ConnectionResetError("the connection was closed")
            lines.append(line.rstrip())
        if lines == [HEARTBEAT]:
            return Head(HEARTBEAT, 0, 0, None)
        headers = {name.lower(): value.strip() for name, _, value in (line.partition(b":") for line in lines[1:])}
        fields_bytes = _number(headers, b"fields-length")
        data_bytes = _number(headers, b"content-length") - fields_bytes
        fields_max, data_max = (FIELDS_MAX_BYTES, DATA_MAX_BYTES) if is_trusted else (HANDSHAKE_MAX_BYTES, 0)
        if fields_bytes > fields_max or not 0 <= data_bytes <= data_max:
            raise BadMessage("the message is too large, or its lengths contradict each other")
        return Head(lines[0], fields_bytes, data_bytes, None if self.is_tls else _number(headers, b"checksum"))

    def read_body(self, head: Head) -> tuple[Fields, bytes]:
        """Read and verify the fields and the data that follow `head`."""
        text, data = self._read(head.fields_bytes), self._read(head.data_bytes)
        return _verified(head, text, data), data

    def read_body_into(self, head: Head, data: memoryview, on_progress: Callable[[], None]) -> Fields:
        """Like `read_body`, but fill `data`, which must have the right size. Call `on_progress` as it arrives."""
        text, filled = self._read(head.fields_bytes), 0
        while filled < len(data):
            count = self._reader.readinto1(data[filled:])
            if not count:
                raise ConnectionAbortedError("the connection was closed in the middle of a message")
            filled += count
            on_progress()
        return _verified(head, text, data)

    def _send(self, *chunks: Chunk) -> None:
        # `sendall` would apply the socket's timeout to a whole chunk, and so fail on a slow network that works.
        unsent = list(chunks)
        while unsent:
            sent_bytes = self.stream.send_some(unsent)
            while unsent and sent_bytes >= len(unsent[0]):
                sent_bytes -= len(unsent.pop(0))
            if sent_bytes:
                unsent[0] = memoryview(unsent[0])[sent_bytes:]

    def _read(self, size_bytes: int) -> bytes:
        content = self._reader.read(size_bytes)
        if len(content) < size_bytes:
            raise ConnectionAbortedError("the connection was closed in the middle of a message")
        return content


def tune(connected: socket.socket) -> None:
    """Send small messages at once, and have the kernel end the connection a minute after the other host vanished."""
    connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    for option in syscalls.keepalive_options(idle_s=30, interval_s=10, probes=3):
        connected.setsockopt(*option)


def shut_down(connected: socket.socket, how: int = socket.SHUT_RDWR) -> None:
    """End a connection without closing its descriptor. This wakes a thread that is blocked on the socket."""
    with suppress(OSError):
        socket.socket.shutdown(connected, how)  # after SSLSocket's own method, the socket would send plain text


def _number(headers: dict[bytes, bytes], name: bytes) -> int:
    value = headers.get(name, b"")
    if not value.isdigit():
        raise BadMessage(f"the message is not from a BleepStore node: it has no valid {name.decode()} header")
    return int(value)


def _checksum(*chunks: Chunk) -> int:
    checksum = 0
    for chunk in chunks:
        checksum = crc32c(chunk, checksum)
    return checksum


def _verified(head: Head, text: bytes, data: Chunk) -> Fields:
    if head.checksum is not None and head.checksum != _checksum(head.first_line, text, data):
        raise BadMessage("the message does not match its checksum: the network has damaged it")
    try:
        fields = json.loads(text.decode())
    except (ValueError, RecursionError) as error:
        raise BadMessage("the message's fields are not valid JSON") from error
    if not isinstance(fields, dict):
        raise BadMessage("the message's fields are not a JSON object")
    return fields
