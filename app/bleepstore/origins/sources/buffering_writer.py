"""The part of a writer that brings an object's bytes from the hub to an SDK, which needs a thread."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, closing, nullcontext
from functools import cache, partial
from typing import Any, Final

from bleepstore import runtime
from bleepstore.origins.sources import remote
from bleepstore.origins.sources.remote_writer import RemoteWriter
from bleepstore.origins.sources.writing import Outgoing

PIECE_BYTES: Final = 8 << 20  # Google requires a multiple of 256 KiB
BUFFERS_MAX: Final = 8  # in a process, for all origins
UNCOUNTED_MAX_BYTES: Final = 256 << 10  # so small an object never waits behind large ones


class BufferingWriter[S: remote.RemoteSource](RemoteWriter[S]):
    def _fits_request(self, new: Outgoing) -> bool:
        return new.size_bytes <= PIECE_BYTES

    def _in_thread[T](self, request: Callable[[], T], *, is_final: bool) -> T:
        return self._source.threads.offload(partial(self._run, request, is_final=is_final))

    def _send[T](
        self, request: Callable[[memoryview], T], new: Outgoing, start: int, length: int, *, is_final: bool
    ) -> T:
        """Read up to `length` bytes into a buffer, and pass that to `request` in a thread."""
        length = min(length, new.size_bytes - start)
        with _buffer_slot(length):
            buffer, end = bytearray(length), 0
            if length:
                with closing(new.chunks(start, length)) as chunks:
                    for chunk in runtime.paced(chunks):
                        buffer[end : end + len(chunk)] = chunk
                        end += len(chunk)
            assert end == length, "the chunks are the range"
            return self._in_thread(partial(request, memoryview(buffer)), is_final=is_final)


def _buffer_slot(size_bytes: int) -> AbstractContextManager[object]:
    hub = runtime.own_hub()
    return nullcontext() if hub is None or size_bytes <= UNCOUNTED_MAX_BYTES else _slots(hub)


@cache
def _slots(hub: Any) -> AbstractContextManager[object]:
    slots: AbstractContextManager[object] = hub.Semaphore(BUFFERS_MAX)
    return slots
