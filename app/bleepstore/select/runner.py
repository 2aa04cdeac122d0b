"""The worker's side of a query: starts the query process, feeds it the object, and receives the result."""

from __future__ import annotations

import pickle
import socket
import subprocess
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from importlib.util import find_spec
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

from bleepstore import runtime
from bleepstore.core.objects.read import chunks
from bleepstore.core.store import Store
from bleepstore.domain import errors
from bleepstore.domain.types import Body
from bleepstore.select.protocol import HEADER, PAYLOAD_MAX_BYTES, RANGE, Frame
from bleepstore.select.query import Query
from bleepstore.storage.base import CHUNK_MAX_BYTES
from bleepstore.util import syscalls
from bleepstore.util.child_python import bare_environ, start_module

SLOT_WAIT_MAX_S: Final = 10.0
STATUS_WAIT_MAX_S: Final = 15.0  # the response begins after the first batch, or after this time
KEEP_ALIVE_S: Final = 1.0
CHECK_EVERY_S: Final = 0.1  # for a free slot, a client that has left, and the time limit

_ENGINE: Final = "bleepstore.select.engine"
# Keeps glibc from returning the memory of each batch to the kernel, only to fault it in again.
_MALLOC: Final = {"MALLOC_MMAP_THRESHOLD_": str(16 << 20), "MALLOC_TRIM_THRESHOLD_": str(64 << 20)}
_DIED: Final = "The query's process ended unexpectedly. It may have run out of memory (select.memory_bytes)."

OpenRange = Callable[[int, int], Body]  # takes a start and a length


class Progress(NamedTuple):
    scanned_bytes: int
    processed_bytes: int
    returned_bytes: int
    is_final: bool = False


def run(
    store: Store, query: Query, size_bytes: int, open_range: OpenRange, require_client: Callable[[], None]
) -> Generator[bytes | Progress]:
    """Yield the result in pieces, and the progress every KEEP_ALIVE_S and at the end. Closing this ends the query.

    Raises: S3NotImplemented, SlowDown, the errors of S3 Select, and those of the two callbacks.
    """
    if not (find_spec("duckdb") and find_spec("sqlglot")):
        from bleepstore.util import extras

        raise errors.S3NotImplemented(extras.report_to_client("S3 Select", "select"))
    with _slot(store), closing(_Object(open_range)) as content:
        deadline_s = store.monotonic() + store.select.timeout_s

        def check() -> None:
            require_client()
            if store.monotonic() >= deadline_s:
                raise errors.QueryLimitExceeded(f"The query exceeded {store.select.timeout_s} s (select.timeout_s).")

        with _process() as connection:
            channel = _Channel(connection, check)
            # Plain numbers spare the process the import of `config`, which would be a third of its start.
            task = query, size_bytes, store.select.memory_bytes, store.select.timeout_s
            channel.send(memoryview(pickle.dumps(task)))
            yield from _converse(channel, content, store.monotonic)


def _converse(channel: _Channel, content: _Object, monotonic: Callable[[], float]) -> Iterator[bytes | Progress]:
    scanned = processed = returned = 0
    due_s = monotonic() + STATUS_WAIT_MAX_S
    unsent: Iterator[memoryview] = iter(())
    while True:
        if monotonic() >= due_s:
            yield Progress(scanned, processed, returned)
            due_s = monotonic() + KEEP_ALIVE_S
        if piece := next(unsent, None):
            channel.send(piece)
        elif channel.wait(is_write=False):
            kind, length, scanned, processed = HEADER.unpack(channel.receive(HEADER.size))
            payload = channel.receive(length)
            if kind == Frame.READ:
                unsent = content.read(*RANGE.unpack(payload))
            elif kind == Frame.RECORDS:
                returned, due_s = returned + length, min(due_s, monotonic() + KEEP_ALIVE_S)
                if payload:
                    yield payload
            elif kind == Frame.END:
                yield Progress(scanned, processed, returned, is_final=True)
                return
            else:
                code, _, message = payload.decode().partition(" ")
                raise getattr(errors, code)(message)


@contextmanager
def _slot(store: Store) -> Iterator[None]:
    deadline_s, token = store.monotonic() + SLOT_WAIT_MAX_S, object()
    while len(store.running_queries) >= store.select.queries_max:
        if store.monotonic() >= deadline_s:
            raise errors.SlowDown("Too many queries are running (select.queries_max).")
        runtime.sleep(CHECK_EVERY_S)
    store.running_queries.add(token)
    try:
        yield
    finally:
        store.running_queries.remove(token)


@contextmanager
def _process() -> Iterator[socket.socket]:
    """Run a query process for the duration of the block, and yield the connection to it."""
    environ, arguments = _MALLOC | bare_environ(), list[str]()
    ours, theirs = socket.socketpair()
    with ours, ExitStack() as stack:
        with theirs:
            if not syscalls.HAS_PROC:  # the process's files then have names, and would outlive it
                scratch = runtime.offload(lambda: TemporaryDirectory(prefix="bleepstore-select-"))
                stack.callback(runtime.offload, scratch.cleanup)
                environ["TMPDIR"], arguments = scratch.name, [scratch.name]
            process = runtime.offload(
                lambda: start_module(
                    _ENGINE,
                    *arguments,
                    environ=environ,
                    stdin=theirs.fileno(),
                    stdout=subprocess.DEVNULL,
                    process_group=0,
                )
            )
        try:
            ours.setblocking(False)
            ours.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, CHUNK_MAX_BYTES)
            yield ours
        finally:
            process.kill()
            runtime.offload(process.wait)


class _Channel:
    """The connection to a query process. It calls `check` whenever it waits, and never blocks the hub."""

    def __init__(self, connection: socket.socket, check: Callable[[], None]) -> None:
        self._connection, self._check = connection, check

    def wait(self, *, is_write: bool) -> bool:
        """Return whether the connection has become ready within CHECK_EVERY_S."""
        is_ready = False
        with suppress(TimeoutError):
            runtime.wait_for_socket(self._connection.fileno(), CHECK_EVERY_S, is_write=is_write)
            is_ready = True
        self._check()
        return is_ready

    def send(self, data: memoryview) -> None:
        # If the process has ended, the next call of `receive` finds out why.
        with suppress(ConnectionError):
            while data:
                if self.wait(is_write=True):
                    data = data[self._connection.send(data) :]

    def receive(self, count: int) -> bytes:
        assert count <= PAYLOAD_MAX_BYTES
        data = b""
        while len(data) < count:
            try:
                piece = self._connection.recv(count - len(data))
            except BlockingIOError:
                self.wait(is_write=False)
                continue
            except ConnectionError:
                piece = b""
            if not piece:
                raise errors.InternalError(_DIED)
            data += piece
        return data


class _Object:
    """Reads ranges of the object. Consecutive reads share one body, so a scan costs the backend as much as a GET."""

    def __init__(self, open_range: OpenRange) -> None:
        self._open_range = open_range
        self._chunks, self._rest = chunks(b""), memoryview(b"")
        self._offset = self._stop = 0

    def read(self, start: int, length: int, stop: int) -> Iterator[memoryview]:
        if (start, stop) != (self._offset, self._stop):
            self.close()
            self._chunks, self._rest = chunks(self._open_range(start, stop - start)), memoryview(b"")
            self._offset, self._stop = start, stop
        while wanted := start + length - self._offset:
            chunk = self._rest or memoryview(next(self._chunks))
            piece, self._rest = chunk[:wanted], chunk[wanted:]
            self._offset += len(piece)
            yield piece

    def close(self) -> None:
        self._chunks.close()
