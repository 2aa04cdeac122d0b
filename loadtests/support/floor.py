"""The floor: a bare Python server that shows what a transfer costs without S3.

    python loadtests/support/floor.py PORT DIRECTORY [CERTIFICATE KEY]

It uses only the standard library, and has two processes with an epoll loop each. It has no signatures, metadata,
encryption at rest, checksums on reads, limits or logs, so it listens only on loopback. A GET sends a file. A PUT
computes the MD5, checks a CRC32 trailer, and syncs the data before it answers. As in BleepStore, small PUTs share the
sync of a journal, and large ones bypass the page cache. It answers other requests just enough for the benchmark to run.
"""

from __future__ import annotations

import base64
import contextlib
import fcntl
import hashlib
import mmap
import os
import queue
import re
import select
import socket
import ssl
import sys
import threading
import zlib
from collections import deque
from collections.abc import Callable, Generator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any
from urllib.parse import parse_qs

BLOCK_BYTES = 256 << 10
JOURNALED_BYTES_MAX = 64 << 10
BODY_BYTES_MAX = 257 << 20  # only the pages that a body touches take memory
DISK_THREADS = 8

type Steps[T] = Generator[
    int | Future[Any], None, T
]  # yields what it waits for: an epoll event, or the work of a thread

_RANGE = re.compile(rb"\r\nrange: bytes=(\d+)-(\d+)")
_LENGTH = re.compile(rb"\r\nContent-Length: (\d+)")


class Stream:
    """A non-blocking connection. TLS uses memory BIOs, so that one system call transfers many records."""

    def __init__(self, sock: socket.socket, context: ssl.SSLContext | None, scratch: memoryview) -> None:
        self._sock, self._scratch, self._unread = sock, scratch, b""
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls: Any = context and context.wrap_bio(self._incoming, self._outgoing, server_side=True)

    def read_until(self, end: bytes) -> Steps[bytes]:
        while end not in self._unread:
            count = yield from self._receive(self._scratch[: 16 << 10])
            self._unread += self._scratch[:count]
        line, _, self._unread = self._unread.partition(end)
        return line

    def fill(self, view: memoryview) -> Steps[None]:
        at = min(len(view), len(self._unread))
        view[:at], self._unread = self._unread[:at], self._unread[at:]
        while at < len(view):
            at += yield from self._receive(view[at:])

    def send(self, data: bytes | memoryview) -> Steps[None]:
        if self._tls:
            while data:
                data = data[self._tls.write(data) :]
            data = self._outgoing.read()
        view = memoryview(data)
        while view:
            try:
                view = view[self._sock.send(view) :]
            except BlockingIOError:
                yield select.EPOLLOUT

    def send_file(self, head: bytes, fd: int, at: int, end: int) -> Steps[None]:
        if end - at <= JOURNALED_BYTES_MAX:
            yield from self.send(head + os.pread(fd, end - at, at))
            return
        if self._tls:
            self._tls.write(head)
        else:
            yield from self.send(head)
        while at < end:
            if self._tls:
                count = os.preadv(fd, [self._scratch[: end - at]], at)
                yield from self.send(self._scratch[:count])
                at += count
            else:
                with contextlib.suppress(BlockingIOError):
                    at += os.sendfile(self._sock.fileno(), fd, at, end - at)
            if at < end:
                yield select.EPOLLOUT  # this also gives other connections their turn

    def _receive(self, view: memoryview) -> Steps[int]:
        while True:
            if self._tls and (self._incoming.pending or self._tls.pending()):
                try:
                    return _unless_closed(self._tls.read(len(view), view))
                except ssl.SSLWantReadError:
                    yield from self.send(b"")  # our part of the handshake
            yield select.EPOLLIN
            if not self._tls:
                return _unless_closed(self._sock.recv_into(view))
            self._incoming.write(self._scratch[: _unless_closed(self._sock.recv_into(self._scratch))])


class Files:
    """Answers requests from the files in the current directory. A file's name is the request's path, with + for /."""

    def __init__(self) -> None:
        self._directory = os.open(".", os.O_RDONLY)
        self._buffers: list[mmap.mmap] = []
        self._threads = ThreadPoolExecutor(DISK_THREADS)
        self._entries: queue.SimpleQueue[tuple[bytes, Future[None]]] = queue.SimpleQueue()
        threading.Thread(target=self._write_journal, daemon=True).start()

    def serve(self, stream: Stream) -> Steps[None]:
        closing = b""
        while not closing:
            head = yield from stream.read_until(b"\r\n\r\n")
            method, target, _ = head.split(b" ", 2)
            path, _, query = target.partition(b"?")
            name = path.replace(b"/", b"+")
            closing = b"Connection: close\r\n" if b"\r\nConnection: close" in head else b""
            if method in (b"GET", b"HEAD") and b"list-type" not in query:
                yield from _get(stream, head, name, closing)
            elif method == b"PUT":
                part = parse_qs(query)[b"partNumber"][0] if b"partNumber" in query else b""
                yield from self._put(stream, head, name + part)
            else:
                yield from stream.fill(memoryview(bytearray(_length(head))))
                content = _other(method, name, query)
                yield from stream.send(_head(len(content)) + content)

    def _put(self, stream: Stream, head: bytes, name: bytes) -> Steps[None]:
        if b"\r\nExpect: 100-continue" in head:
            yield from stream.send(b"HTTP/1.1 100 Continue\r\n\r\n")
        buffer = self._buffers.pop() if self._buffers else mmap.mmap(-1, BODY_BYTES_MAX, mmap.MAP_PRIVATE)
        view, size, crc32 = memoryview(buffer), _length(head), b""
        if b"\r\nTransfer-Encoding: chunked" in head:
            size, crc32 = yield from _read_chunks(stream, buffer)
        else:
            yield from stream.fill(view[:size])
        if size > JOURNALED_BYTES_MAX:
            yield (written := self._threads.submit(self._write_large, name, view, size, crc32))
            headers = written.result()
        else:
            headers = _digests(view[:size], crc32)
            with open(name, "wb", buffering=0) as file:
                file.write(view[:size])
            synced: Future[None] = Future()
            self._entries.put((b"%b %d\n%b" % (name, size, buffer[:size]), synced))
            yield synced
        self._buffers.append(buffer)
        yield from stream.send(_head(0, headers))

    def _write_large(self, name: bytes, view: memoryview, size: int, crc32: bytes) -> bytes:
        headers = _digests(view[:size], crc32)
        with open(name, "wb", buffering=0) as file:
            with contextlib.suppress(OSError):  # some file systems have no direct writes
                fcntl.fcntl(file, fcntl.F_SETFL, os.O_DIRECT)
            if file.write(view[: size + -size % mmap.PAGESIZE]) > size:
                file.truncate(size)
            os.fsync(file)
        os.fsync(self._directory)
        return headers

    def _write_journal(self) -> None:
        with open(f"journal-{os.getpid()}", "ab", buffering=0) as journal:
            os.fsync(self._directory)
            while True:
                batch = [self._entries.get()]
                batch += [self._entries.get() for _ in range(self._entries.qsize())]
                journal.write(b"".join(entry for entry, _ in batch))
                os.fdatasync(journal)
                for _, synced in batch:
                    synced.set_result(None)


class Loop:
    """The event loop of one process. The processes accept in turns, so that even four connections are spread evenly."""

    def __init__(self, listener: socket.socket, context: ssl.SSLContext | None, our_turn: int, their_turn: int) -> None:
        self._listener, self._context, self._our_turn, self._their_turn = listener, context, our_turn, their_turn
        self._files, self._scratch = Files(), memoryview(bytearray(BLOCK_BYTES))
        self._epoll, self._wake = select.epoll(), os.eventfd(0)
        self._connections: dict[int, tuple[socket.socket, Steps[None]]] = {}
        self._awaited: dict[int, int] = {}  # the epoll event, by descriptor; missing while a thread is at work
        self._finished: deque[int] = deque()  # the descriptors whose work in a thread is done

    def run(self) -> None:
        self._epoll.register(self._wake, select.EPOLLIN)
        self._epoll.register(self._our_turn, select.EPOLLIN)
        special: dict[int, Callable[[int], None]] = {
            self._wake: self._resume, self._our_turn: self._listen, self._listener.fileno(): self._accept,
        }  # fmt: skip
        while True:
            for fd, _ in self._epoll.poll():
                special.get(fd, self._step)(fd)

    def _listen(self, fd: int) -> None:
        os.eventfd_read(fd)
        self._epoll.register(self._listener, select.EPOLLIN)

    def _accept(self, fd: int) -> None:
        sock, _ = self._listener.accept()
        self._epoll.unregister(fd)
        os.eventfd_write(self._their_turn, 1)
        sock.setblocking(False)
        self._connections[sock.fileno()] = sock, self._files.serve(Stream(sock, self._context, self._scratch))
        self._step(sock.fileno())

    def _step(self, fd: int) -> None:
        try:
            awaited = next(self._connections[fd][1])
        except StopIteration, OSError, ValueError:  # the only way to report an error is to close the connection
            self._awaited.pop(fd, None)
            self._connections.pop(fd)[0].close()
            return
        if isinstance(awaited, Future):
            if self._awaited.pop(fd, None):
                self._epoll.unregister(fd)
            awaited.add_done_callback(lambda _: self._finish(fd))
        elif awaited != self._awaited.get(fd):
            (self._epoll.modify if fd in self._awaited else self._epoll.register)(fd, awaited)
            self._awaited[fd] = awaited

    def _finish(self, fd: int) -> None:
        self._finished.append(fd)
        os.eventfd_write(self._wake, 1)

    def _resume(self, fd: int) -> None:
        os.eventfd_read(fd)
        while self._finished:
            self._step(self._finished.popleft())


def main(port: str, directory: str, certificate: str = "", key: str = "") -> None:
    context = None
    if certificate:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        context.num_tickets = 1
    os.makedirs(directory, exist_ok=True)
    os.chdir(directory)
    listener = socket.create_server(("127.0.0.1", int(port)), backlog=2_048)
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    turns = os.eventfd(1), os.eventfd(0)
    Loop(listener, context, *(turns if os.fork() else turns[::-1])).run()


def _get(stream: Stream, head: bytes, name: bytes, headers: bytes) -> Steps[None]:
    fd = os.open(name, os.O_RDONLY)
    try:
        asked = _RANGE.search(head)
        at, end = (int(asked[1]), int(asked[2]) + 1) if asked else (0, os.lseek(fd, 0, os.SEEK_END))
        yield from stream.send_file(_head(end - at, headers), fd, at, at if head.startswith(b"HEAD") else end)
    finally:
        os.close(fd)


def _read_chunks(stream: Stream, buffer: mmap.mmap) -> Steps[tuple[int, bytes]]:
    """Read an aws-chunked body from HTTP chunks to the start of `buffer`. Return its size and its trailer's value."""
    end, count = 0, -1
    while count:
        count = int((yield from stream.read_until(b"\r\n")), 16)
        yield from stream.fill(memoryview(buffer)[end : end + count + 2])
        end += count
    size = at = 0
    while True:
        start = buffer.find(b"\n", at, end) + 1
        count = int(buffer[at:start], 16)
        if not count:
            return size, buffer[start:end].partition(b":")[2].strip()
        buffer.move(size, start, count)
        size, at = size + count, start + count + 2


def _digests(body: memoryview, crc32: bytes) -> bytes:
    """Return the headers of a PUT's response. Raises: ValueError if `crc32` is given and wrong."""
    if crc32 and base64.b64decode(crc32) != zlib.crc32(body).to_bytes(4):
        raise ValueError("wrong checksum")
    return b'ETag: "%b"\r\n' % hashlib.md5(body, usedforsecurity=False).hexdigest().encode()


def _other(method: bytes, name: bytes, query: bytes) -> bytes:
    """List or delete files for the benchmark's clean-up, or acknowledge the start or the end of a multipart upload."""
    if method == b"GET":
        prefix = name + b"+" + parse_qs(query).get(b"prefix", [b""])[0].replace(b"/", b"+")
        keys = [each[len(name) + 1 :] for each in os.listdir(b".") if each.startswith(prefix)]
        return b"".join(b"<Key>%b</Key>" % key.replace(b"+", b"/") for key in keys)
    if method == b"DELETE":
        os.unlink(name)
    return b"<UploadId>0</UploadId><ETag>0</ETag>" if method == b"POST" else b""


def _length(head: bytes) -> int:
    found = _LENGTH.search(head)
    return int(found[1]) if found else 0


def _head(length: int, headers: bytes = b"") -> bytes:
    return b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n%b\r\n" % (length, headers)


def _unless_closed(count: int) -> int:
    if not count:
        raise ConnectionResetError
    return count


if __name__ == "__main__":
    main(*sys.argv[1:])
