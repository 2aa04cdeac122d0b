"""Writes a blob to a storage service, through memory that others may need (see remote_memory).

    | PART_BYTES | 64 KiB |             the buffer. When it is full there is more than one part, and a separate thread
                                        sends the first one while the next buffer fills
    a file | a file | … | 256 KiB |     the same if there was no memory, or another writer needed it: one part per file.
                                        Each is sent from memory when there is some

A blob that ends within the buffer is sent in one request. So a small blob costs one request, and so does a blob of
exactly one part.
"""

from __future__ import annotations

import threading

from bleepstore.domain.types import BlobRef
from bleepstore.storage.base import ROOM_BYTES, RoomWriter
from bleepstore.storage.remote.part_memory import CAPACITY_BYTES, PART_BYTES, PartMemory, mapped
from bleepstore.storage.remote.retry import Calls
from bleepstore.storage.remote.spill import SpilledParts, answering
from bleepstore.storage.remote.upload import Sender
from bleepstore.storage.remote.upstream import Upstream

GROWTH = 4
HINT_SLACK_BYTES = 4_096  # a caller asks for room once more before it learns that the body has ended
SPILLED_MAX = 4  # with more parts in files than this, the client waits until one has been sent


class RemoteWriter(RoomWriter):
    """Only one thread at a time may use it, not always the same one. `spill` alone may be called from any thread."""

    def __init__(
        self, calls: Calls, upstream: Upstream, memory: PartMemory, ref: BlobRef, name: str, size_hint: int | None
    ) -> None:
        """Raises: EntityTooLarge."""
        self._sender = Sender(calls, upstream, name)
        self._memory = memory
        self._ref = ref
        self._size_hint = size_hint
        self._is_open = True
        self._buffer: memoryview | None = None
        self._is_lent = False  # whether `memory` has lent the buffer
        self._held = 0  # bytes in the buffer
        self._spilled: SpilledParts | None = None  # the bytes before them, if these were moved to files
        self._lock = threading.Lock()  # held while another thread moves the bytes out of memory
        self._rests = False
        self._sender.require_size(size_hint or 0)

    # -- taking bytes --------------------------------------------------------------------------------------------

    def room(self) -> memoryview:
        """Return memory for the next bytes. Earlier memory stays unchanged unless it was filled to its end.

        Raises: SlowDown, ServiceUnavailable, InternalError, EntityTooLarge.
        """
        self._require_open()
        self._wake()
        if self._buffer is None:
            self._take_first_buffer()
        elif self._held == len(self._buffer):
            self._make_room(self._buffer)
        buffer = self._buffer
        assert buffer is not None, "there is one now"
        return buffer[self._held :]

    def wrote(self, count: int) -> None:
        self._require_open()
        # A full buffer is handled when more bytes follow, because other threads may still be reading it.
        self._held += count

    def pause(self) -> None:
        """Raises: SlowDown."""
        if self._buffer is None or not self._is_open:
            return
        if self._spilled is not None:
            self._to_file(self._spilled)
            self._drop_buffer()
        elif not self._held:
            self._drop_buffer()
        else:
            self._rests = True
            self._memory.rest(self)

    # -- the end -------------------------------------------------------------------------------------------------

    def commit(self) -> BlobRef:
        """Send what is left. Raises: the same as `room`.

        After an error the outcome may be unknown. If the blob was stored nevertheless, the sweep finds it.
        """
        self._require_open()
        self._wake()
        self._is_open = False
        if self._spilled is not None:
            self._commit_files(self._spilled)
        elif self._sender.has_begun:
            self._commit_parts()
        else:
            self._sender.put(memoryview(b"") if self._buffer is None else self._buffer[: self._held])
        self._drop_buffer()
        return self._ref

    def discard(self) -> None:
        """Drop the blob. Waits for parts that are being sent."""
        self._wake()
        self._is_open = False
        self._sender.discard()
        buffer, self._buffer = self._buffer, None
        if buffer is not None and self._is_lent:
            self._memory.lose(buffer)  # not reused: the thread that was filling it may not have noticed yet
        spilled, self._spilled = self._spilled, None
        if spilled is not None:
            spilled.close()

    def _commit_parts(self) -> None:
        """Send the bytes that follow the parts already sent, at least 64 KiB, and complete the upload."""
        buffer, at = self._buffer, 0
        assert buffer is not None, "the rest of the last full one"
        while at < self._held:
            count = min(PART_BYTES, self._held - at)
            self._sender.wait_for_a_turn()
            self._sender.send(buffer[at : at + count], is_last=at + count == self._held)
            at += count
        self._sender.complete()

    def _commit_files(self, spilled: SpilledParts) -> None:
        self._to_file(spilled)
        self._drop_buffer()
        if not spilled:
            self._sender.put(memoryview(b""))
            return
        while spilled:
            is_last = len(spilled) == 1
            buffer = self._buffer = self._memory.take(spilled.first_bytes)
            self._is_lent = True
            with answering():
                part = spilled.take_first(buffer)
            if is_last and not self._sender.has_begun:
                self._sender.put(part)
                return
            self._sender.begin()
            self._sender.wait_for_a_turn()
            self._sender.send(part, is_last=is_last)
            self._drop_buffer()
        self._sender.complete()

    # -- memory --------------------------------------------------------------------------------------------------

    def _take_first_buffer(self) -> None:
        """Take a buffer for the expected size. Waits only for a small one.

        If there is no memory for a large one, the blob begins in a file.
        """
        if self._spilled is not None:
            self._take_small_buffer()
            return
        wanted = ROOM_BYTES if self._size_hint is None else self._size_hint + HINT_SLACK_BYTES
        size_bytes = min(wanted, CAPACITY_BYTES)
        buffer = self._memory.take_at_once(size_bytes)
        if buffer is None and size_bytes > ROOM_BYTES + HINT_SLACK_BYTES:
            self._spilled = SpilledParts()
            self._take_small_buffer()
        else:
            self._buffer, self._is_lent = buffer or self._memory.take(size_bytes), True

    def _make_room(self, buffer: memoryview) -> None:
        """Provide room for more bytes after the buffer was filled to its end."""
        if self._spilled is not None:
            self._to_file(self._spilled)
            self._send_from_files(self._spilled)
        elif len(buffer) == CAPACITY_BYTES:
            self._send_first(buffer)
        else:
            self._grow(buffer)

    def _send_first(self, buffer: memoryview) -> None:
        """Send the first part of a full buffer.

        The bytes behind it move to the front of this buffer or of a new one.
        """
        self._sender.begin()
        self._sender.wait_for_a_turn()
        rest = self._held - PART_BYTES
        following = self._memory.take_at_once(CAPACITY_BYTES)
        if following is None:
            self._sender.send(buffer[:PART_BYTES])
            buffer[:rest] = buffer[PART_BYTES : self._held]
        else:
            following[:rest] = buffer[PART_BYTES : self._held]
            self._buffer = following
            self._sender.send_beside(buffer[:PART_BYTES], lambda: self._memory.give_back(buffer))
        self._held = rest

    def _grow(self, buffer: memoryview) -> None:
        """Replace the buffer with a larger one. If there is no memory, move the bytes to a file.

        This never waits, because writers that hold memory and wait for more could wait for each other.
        """
        larger = self._memory.take_at_once(min(max(len(buffer) * GROWTH, ROOM_BYTES), CAPACITY_BYTES))
        if larger is None:
            with answering():
                self._move_out(buffer)
            self._take_small_buffer()
        else:
            larger[: self._held] = buffer[: self._held]
            self._buffer = larger
            self._memory.give_back(buffer)

    def _drop_buffer(self) -> None:
        """Give up the buffer, whose bytes are no longer needed in it."""
        buffer, self._buffer, self._held = self._buffer, None, 0
        if buffer is not None and self._is_lent:
            self._memory.give_back(buffer)

    # -- files ---------------------------------------------------------------------------------------------------

    def spill(self) -> None:
        """Move the held bytes to files and give the memory back, unless this writer is working again.

        Raises: OSError.
        """
        with self._lock:
            if self._rests and self._buffer is not None:
                self._rests = False
                self._move_out(self._buffer)

    def _move_out(self, buffer: memoryview) -> None:
        spilled = SpilledParts()
        try:
            spilled.append(buffer[: self._held])
        except BaseException:
            spilled.close()
            raise
        self._drop_buffer()
        self._spilled = spilled

    def _take_small_buffer(self) -> None:
        """Take a buffer that does not count towards the limit, because it is given up at the next pause."""
        self._buffer, self._is_lent, self._held = mapped(ROOM_BYTES), False, 0

    def _to_file(self, spilled: SpilledParts) -> None:
        """Raises: SlowDown."""
        if self._buffer is not None:
            with answering():
                spilled.append(self._buffer[: self._held])
            self._held = 0

    def _send_from_files(self, spilled: SpilledParts) -> None:
        """Send parts from files, except the last one, as long as there is memory for them.

        Waits for memory only if more than SPILLED_MAX parts are in files.
        """
        while len(spilled) > 1:
            must_wait = len(spilled) > SPILLED_MAX
            if must_wait:
                self._sender.wait_for_a_turn()
            elif not self._sender.has_a_turn:
                return
            buffer = self._memory.take(CAPACITY_BYTES) if must_wait else self._memory.take_at_once(CAPACITY_BYTES)
            if buffer is None:
                return
            self._send_beside(spilled, buffer)

    def _send_beside(self, spilled: SpilledParts, buffer: memoryview) -> None:
        try:
            self._sender.begin()
            self._sender.wait_for_a_turn()
            with answering():
                part = spilled.take_first(buffer)
        except BaseException:
            self._memory.give_back(buffer)
            raise
        self._sender.send_beside(part, lambda: self._memory.give_back(buffer))

    # -- state ---------------------------------------------------------------------------------------------------

    def _wake(self) -> None:
        with self._lock:  # a thread that is moving the bytes out finishes first
            if self._rests:
                self._rests = False
                self._memory.wake(self)

    def _require_open(self) -> None:
        if not self._is_open:
            raise ValueError("this writer is closed")
