"""The worker's side of a query: sends it to a query process, feeds that the object, and receives the result."""

from __future__ import annotations

import pickle
import socket
from collections.abc import Callable, Generator, Hashable, Iterator
from contextlib import closing, contextmanager, suppress
from functools import cache
from importlib.util import find_spec
from typing import Final, NamedTuple

from bleepstore import runtime
from bleepstore.core.objects.read import chunks
from bleepstore.core.store import Store
from bleepstore.domain import errors
from bleepstore.domain.types import Body
from bleepstore.select import processes
from bleepstore.select.processes import Queries
from bleepstore.select.protocol import HEADER, PAYLOAD_MAX_BYTES, RANGE, Frame
from bleepstore.select.query import Query
from bleepstore.util import extras

SLOT_WAIT_MAX_S: Final = 10.0
STATUS_WAIT_MAX_S: Final = 15.0  # the response begins after the first batch, or after this time
KEEP_ALIVE_S: Final = 1.0
CHECK_EVERY_S: Final = 0.1  # for a client that has left, and the time limit

_DIED: Final = "The query's process ended unexpectedly. It may have run out of memory (select.memory_bytes)."

OpenRange = Callable[[int, int], Body]  # takes a start and a length


class Progress(NamedTuple):
    scanned_bytes: int
    processed_bytes: int
    returned_bytes: int
    is_final: bool = False


def run(
    store: Store,
    query: Query,
    size_bytes: int,
    open_range: OpenRange,
    require_client: Callable[[], None],
    caller: Hashable = None,
) -> Generator[bytes | Progress]:
    """Yield the result in pieces, and the progress every KEEP_ALIVE_S and at the end. Closing this ends the query.

    Queries with the same `caller` may run in one process, one after the other. None shares a process with no query.

    Raises: S3NotImplemented, SlowDown, the errors of S3 Select, and those of the two callbacks.
    """
    if not _is_installed():
        raise errors.S3NotImplemented(extras.report_to_client("S3 Select", "select"))
    with _slot(store), closing(_Object(open_range)) as content:
        timeout_s = store.features[Queries].limits.timeout_s
        deadline_s = store.monotonic() + timeout_s

        def check() -> None:
            require_client()
            if store.monotonic() >= deadline_s:
                raise errors.QueryLimitExceeded(f"The query exceeded {timeout_s} s (select.timeout_s).")

        process, is_reusable = processes.take(store, caller), False
        try:
            channel = _Channel(process.connection, check)
            channel.send(memoryview(pickle.dumps((query, size_bytes))))
            final, is_reusable = yield from _converse(channel, content, store.monotonic)
        finally:
            if is_reusable and caller is not None:
                processes.keep(store, process)
            else:
                process.close()
    yield final  # only now, so that the client's next query finds the process idle


@cache
def _is_installed() -> bool:
    return bool(find_spec("duckdb") and find_spec("sqlglot"))


def _converse(
    channel: _Channel, content: _Object, monotonic: Callable[[], float]
) -> Generator[bytes | Progress, None, tuple[Progress, bool]]:
    """Yield the results. Return the final progress, and whether the process can run another query."""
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
            elif kind in (Frame.END, Frame.LAST_END):
                return Progress(scanned, processed, returned, is_final=True), kind == Frame.END
            else:
                code, _, message = payload.decode().partition(" ")
                raise getattr(errors, code)(message)


@contextmanager
def _slot(store: Store) -> Iterator[None]:
    queries = store.features[Queries]
    if not queries.slots.acquire(timeout=SLOT_WAIT_MAX_S):
        raise errors.SlowDown("Too many queries are running (select.queries_max).")
    token = object()
    queries.running.add(token)
    try:
        yield
    finally:
        queries.running.remove(token)
        queries.slots.release()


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
