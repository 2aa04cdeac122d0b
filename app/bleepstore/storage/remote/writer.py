"""Writes a blob to a storage service, buffering it in a memory pool that all writers share (part_memory.py).

Normally, a writer keeps its unsent bytes in one buffer of up to PART_BYTES plus 64 KiB. A blob that fits in the buffer
is sent in one request. That covers small blobs and blobs of exactly one part. A larger blob is sent as a multipart
upload: a background thread sends each part while the next buffer fills.

When memory is short, the writer passes its bytes through a 256 KiB buffer into temporary files, one file per part. Each
part is read back and sent when memory becomes available.
"""

from __future__ import annotations

import threading

from bleepstore.domain.types import BlobRef
from bleepstore.storage.base import ROOM_BYTES, RoomWriter
from bleepstore.storage.remote.part_memory import CAPACITY_BYTES, PART_BYTES, PartMemory, mapped
from bleepstore.storage.remote.retry import Calls
from bleepstore.storage.remote.spill import SpilledParts, as_slow_down
from bleepstore.storage.remote.upload import Sender
from bleepstore.storage.remote.upstream import Upstream

GROWTH = 4
# Added to the size hint, because the caller calls `room` once more before it sees the end of the body.
HINT_SLACK_BYTES = 4_096
SPILLED_MAX = 4  # if more parts than this are in temporary files, the client waits until one has been sent


class RemoteWriter(RoomWriter):
    """Writes one blob to a storage service.

    Different threads may use the writer, but only one at a time. The exception is `spill`, which another writer's
    thread may call at any time to free memory.
    """

    def __init__(
        self, calls: Calls, upstream: Upstream, memory: PartMemory, ref: BlobRef, name: str, size_hint: int | None
    ) -> None:
        """Create the writer. Raises: EntityTooLarge if `size_hint` exceeds the service's size limit."""
        self._sender = Sender(calls, upstream, name)
        self._memory = memory
        self._ref = ref
        self._size_hint = size_hint
        self._is_open = True
        self._buffer: memoryview | None = None
        self._is_pooled = False  # whether the buffer came from `memory` and counts towards its limit
        self._buffered_bytes = 0  # bytes in the buffer
        self._spilled: SpilledParts | None = None  # earlier bytes that were spilled to files, if any
        self._lock = threading.Lock()  # held while another thread spills the buffer to a file
        self._is_idle = False
        self._sender.require_size(size_hint or 0)

    # -- receiving bytes -----------------------------------------------------------------------------------------

    def room(self) -> memoryview:
        """Return a writable buffer for the blob's next bytes. Call `wrote()` after putting bytes into it.

        The result is the unused end of the writer's own buffer. Earlier bytes are not overwritten until that buffer is
        full, so the caller can hash them in another thread while it receives more.

        Raises: SlowDown, ServiceUnavailable, InternalError, EntityTooLarge.
        """
        self._require_open()
        self._mark_active()
        if self._buffer is None:
            self._take_first_buffer()
        elif self._buffered_bytes == len(self._buffer):
            self._make_room(self._buffer)
        buffer = self._buffer
        assert buffer is not None, "a buffer was allocated above"
        return buffer[self._buffered_bytes :]

    def wrote(self, count: int) -> None:
        self._require_open()
        # Leave a full buffer alone until the next call to `room`, because other threads may still be reading it.
        self._buffered_bytes += count

    def pause(self) -> None:
        """Make this writer's memory available to other writers while its client is idle. Raises: SlowDown.

        * If the blob already uses temporary files, the buffered bytes are appended to them and the buffer is released.
        * If the buffer is empty, it is released.
        * Otherwise the buffer is kept until another writer needs the memory and calls `spill()`.
        """
        if self._buffer is None or not self._is_open:
            return
        if self._spilled is not None:
            self._to_file(self._spilled)
            self._drop_buffer()
        elif not self._buffered_bytes:
            self._drop_buffer()
        else:
            self._is_idle = True
            self._memory.mark_idle(self)

    # -- commit and discard --------------------------------------------------------------------------------------

    def commit(self) -> BlobRef:
        """Send the remaining bytes and return the blob's reference. Raises the same errors as `room()`.

        The service may have stored the blob despite an error. No metadata refers to such a blob, so garbage collection
        removes it later.
        """
        self._require_open()
        self._mark_active()
        self._is_open = False
        if self._spilled is not None:
            self._commit_files(self._spilled)
        elif self._sender.has_begun:
            self._commit_parts()
        else:
            self._sender.put(memoryview(b"") if self._buffer is None else self._buffer[: self._buffered_bytes])
        self._drop_buffer()
        return self._ref

    def discard(self) -> None:
        """Discard the blob, after waiting for parts that are being sent."""
        self._mark_active()
        self._is_open = False
        self._sender.discard()
        buffer, self._buffer = self._buffer, None
        if buffer is not None and self._is_pooled:
            self._memory.lose(buffer)  # not reused: another thread may still be filling it
        spilled, self._spilled = self._spilled, None
        if spilled is not None:
            spilled.close()

    def _commit_parts(self) -> None:
        """Finish a blob that has several parts: send the bytes left in the buffer, and complete the multipart upload.

        The buffer is never empty here, because a part is sent only after 64 KiB of the next part have arrived.
        """
        buffer, at = self._buffer, 0
        assert buffer is not None, "it holds the bytes that followed the last full part"
        while at < self._buffered_bytes:
            count = min(PART_BYTES, self._buffered_bytes - at)
            self._sender.wait_for_slot()
            self._sender.send(buffer[at : at + count], is_last=at + count == self._buffered_bytes)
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
            self._is_pooled = True
            with as_slow_down():
                part = spilled.take_first(buffer)
            if is_last and not self._sender.has_begun:
                self._sender.put(part)
                return
            self._sender.begin()
            self._sender.wait_for_slot()
            self._sender.send(part, is_last=is_last)
            self._drop_buffer()
        self._sender.complete()

    # -- memory --------------------------------------------------------------------------------------------------

    def _take_first_buffer(self) -> None:
        """Get a buffer that fits the blob's expected size, up to CAPACITY_BYTES.

        If no memory is free, the outcome depends on that size. A writer that needs only a small buffer waits for
        memory. A writer that needs a large buffer does not wait, and writes the blob to temporary files instead.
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
            self._buffer, self._is_pooled = buffer or self._memory.take(size_bytes), True

    def _make_room(self, buffer: memoryview) -> None:
        """Make room for more bytes when the buffer is full."""
        if self._spilled is not None:
            self._to_file(self._spilled)
            self._send_from_files(self._spilled)
        elif len(buffer) == CAPACITY_BYTES:
            self._send_first(buffer)
        else:
            self._grow(buffer)

    def _send_first(self, buffer: memoryview) -> None:
        """Send the first PART_BYTES of a full buffer as a part, and keep the remaining bytes for the next part.

        If a second buffer is available, the remaining bytes move there and the part is sent in the background.
        Otherwise the part is sent in this thread, and the same buffer is reused.
        """
        self._sender.begin()
        self._sender.wait_for_slot()
        rest = self._buffered_bytes - PART_BYTES
        following = self._memory.take_at_once(CAPACITY_BYTES)
        if following is None:
            self._sender.send(buffer[:PART_BYTES])
            buffer[:rest] = buffer[PART_BYTES : self._buffered_bytes]
        else:
            following[:rest] = buffer[PART_BYTES : self._buffered_bytes]
            self._buffer = following
            self._sender.send_in_background(buffer[:PART_BYTES], lambda: self._memory.give_back(buffer))
        self._buffered_bytes = rest

    def _grow(self, buffer: memoryview) -> None:
        """Replace the buffer with a larger one. If no memory is available, spill the bytes to a file.

        This never waits, because writers that hold memory while waiting for more could deadlock.
        """
        larger = self._memory.take_at_once(min(max(len(buffer) * GROWTH, ROOM_BYTES), CAPACITY_BYTES))
        if larger is None:
            with as_slow_down():
                self._move_out(buffer)
            self._take_small_buffer()
        else:
            larger[: self._buffered_bytes] = buffer[: self._buffered_bytes]
            self._buffer = larger
            self._memory.give_back(buffer)

    def _drop_buffer(self) -> None:
        """Release the buffer. Its bytes must already have been sent or spilled."""
        buffer, self._buffer, self._buffered_bytes = self._buffer, None, 0
        if buffer is not None and self._is_pooled:
            self._memory.give_back(buffer)

    # -- files ---------------------------------------------------------------------------------------------------

    def spill(self) -> None:
        """Free memory for another writer: move the buffered bytes to temporary files and release the buffer.

        The memory pool calls this on a writer that has marked itself idle. If the writer has resumed since then, the
        call does nothing. Raises: OSError.
        """
        with self._lock:
            if self._is_idle and self._buffer is not None:
                self._is_idle = False
                self._move_out(self._buffer)

    def _move_out(self, buffer: memoryview) -> None:
        spilled = SpilledParts()
        try:
            spilled.append(buffer[: self._buffered_bytes])
        except BaseException:
            spilled.close()
            raise
        self._drop_buffer()
        self._spilled = spilled

    def _take_small_buffer(self) -> None:
        """Allocate a small buffer that collects bytes on their way to a temporary file.

        The buffer does not count towards the memory pool's limit. An idle client cannot tie up this memory, because
        `pause()` releases the buffer.
        """
        self._buffer, self._is_pooled, self._buffered_bytes = mapped(ROOM_BYTES), False, 0

    def _to_file(self, spilled: SpilledParts) -> None:
        """Append the buffered bytes to the blob's temporary files (`spilled`). Raises: SlowDown.

        The writer keeps the emptied buffer for the next bytes.
        """
        if self._buffer is not None:
            with as_slow_down():
                spilled.append(self._buffer[: self._buffered_bytes])
            self._buffered_bytes = 0

    def _send_from_files(self, spilled: SpilledParts) -> None:
        """Send the parts that are waiting in temporary files, except the last part, which may still grow.

        Sending a part needs memory and a free upload slot. If either is unavailable, the remaining parts are left for a
        later call. However, while more than SPILLED_MAX parts are in files, this method waits for memory and a slot.
        """
        while len(spilled) > 1:
            must_wait = len(spilled) > SPILLED_MAX
            if must_wait:
                self._sender.wait_for_slot()
            elif not self._sender.has_free_slot:
                return
            buffer = self._memory.take(CAPACITY_BYTES) if must_wait else self._memory.take_at_once(CAPACITY_BYTES)
            if buffer is None:
                return
            self._send_spilled_part(spilled, buffer)

    def _send_spilled_part(self, spilled: SpilledParts, buffer: memoryview) -> None:
        try:
            self._sender.begin()
            self._sender.wait_for_slot()
            with as_slow_down():
                part = spilled.take_first(buffer)
        except BaseException:
            self._memory.give_back(buffer)
            raise
        self._sender.send_in_background(part, lambda: self._memory.give_back(buffer))

    # -- state ---------------------------------------------------------------------------------------------------

    def _mark_active(self) -> None:
        with self._lock:  # waits for any spill in progress
            if self._is_idle:
                self._is_idle = False
                self._memory.mark_active(self)

    def _require_open(self) -> None:
        if not self._is_open:
            raise ValueError("this writer is closed")
