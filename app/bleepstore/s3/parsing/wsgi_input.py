"""Offers a request's body as `wsgi.input`, and reads it from a stream that middleware has put in that place."""

from __future__ import annotations

import io
from collections.abc import Callable
from typing import IO, TYPE_CHECKING, Final

from bleepstore.s3.parsing.body import Wire

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer

READ_BYTES: Final = 1 << 18


class WsgiInput(io.RawIOBase):
    """Adapts a `Wire` to `wsgi.input`, for applications that do not read `environ["bleepstore.body"]`."""

    def __init__(self, wire: Wire) -> None:
        super().__init__()
        self._wire = wire
        self.read_bytes = 0

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: WriteableBuffer) -> int:
        view = memoryview(buffer).cast("B")
        received = self._wire.receive(len(view))
        view[: len(received)] = received
        self.read_bytes += len(received)
        return len(received)


class StreamWire:
    """Implements `Wire`. The stream must yield the bytes that the client sent, and is read only on the gevent hub."""

    def __init__(self, wire: Wire, stream: IO[bytes], taken_bytes: Callable[[], int]) -> None:
        """`taken_bytes` returns how much middleware has read from `wire` so far."""
        self._taken_bytes = taken_bytes
        self.length, self.is_chunked = wire.length, wire.is_chunked
        self._wire = wire
        self._stream = stream
        self._pending = memoryview(b"")
        self._read_bytes = 0
        self._is_ended = False

    def receive(self, max_bytes: int) -> bytes:
        self.wait()
        return bytes(self._take(max_bytes))

    def wait(self) -> bool:
        if not self._pending and not self._is_ended:
            self._pending = memoryview(self._stream.read(READ_BYTES))
            self._read_bytes += len(self._pending)
            is_complete = self.length is not None and self._read_bytes >= self.length
            self._is_ended = is_complete or not self._pending
            if self._is_ended:
                self._require_whole()
        return bool(self._pending)

    def _require_whole(self) -> None:
        """Compare the stream with what the client sent (I10). A chunked body has no length that would reveal a loss."""
        if self._stream.read(1) or self._wire.receive(1) or self._read_bytes != self._taken_bytes():
            raise RuntimeError(
                "middleware has replaced wsgi.input with a stream that is not the request's body. A chunked body has no "
                "CONTENT_LENGTH, and must be read to its end"
            )

    def read_into(self, room: memoryview) -> int | None:
        taken = self._take(len(room))
        room[: len(taken)] = taken
        return len(taken) or None

    def _take(self, max_bytes: int) -> memoryview:
        taken, self._pending = self._pending[:max_bytes], self._pending[max_bytes:]
        return taken

    @property
    def is_consumed(self) -> bool:
        return not self._pending and (self._is_ended or (self.length is None and not self.is_chunked))

    @property
    def awaits_continue(self) -> bool:
        return self._wire.awaits_continue

    @property
    def is_abandoned(self) -> bool:
        return self._wire.is_abandoned
