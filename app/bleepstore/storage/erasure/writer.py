"""Writes a new blob to a pool, so that it survives the loss of one more disk, node or zone when it is acknowledged."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Collection
from functools import partial
from typing import Final, NamedTuple

from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.storage.base import RoomWriter
from bleepstore.storage.buffers import BUFFER_BYTES
from bleepstore.storage.erasure.calls import DiskCalls, successes
from bleepstore.storage.erasure.code import BLOCK_BYTES, COPY, Code
from bleepstore.storage.erasure.fan_out import FanOut, Targets, too_few_disks
from bleepstore.storage.erasure.layout import Layout, Member, set_of
from bleepstore.storage.erasure.placement import survives_loss, survives_zone_loss
from bleepstore.storage.erasure.write_buffers import WriteBuffers

ATTEMPTS_MAX: Final = 3  # each attempt to begin a blob leaves out the disks that failed in the earlier ones
PENDING_COPIES_MIN: Final = 2
SET_CHOICES_MAX: Final = 32  # random sets that are tried for one whose disks all work


class Plan(NamedTuple):
    """How to store a blob with the disks that work."""

    code: Code
    targets: Targets


def plan_for(layout: Layout, set_number: int, usable: Collection[Member]) -> Plan | None:
    """Return the plan for a blob of a set, or None if the `usable` disks cannot store it safely.

    The plan has the layout's code if the blob then survives one more loss. Otherwise it has copies. That loss is a
    whole zone if the complete set survives one, unless only one zone is left.
    """
    disks, code = layout.disks_of(set_number), Code(1, layout.target.parity)
    targets = {member: position for position, member in enumerate(disks) if member in usable}
    needs_zones = survives_zone_loss(layout, layout.target, disks) and survives_zone_loss(layout, code, targets)
    if (survives_zone_loss if needs_zones else survives_loss)(layout, layout.target, targets):
        return Plan(layout.target, targets)
    copies = dict.fromkeys(layout.spread(targets)[: code.width], 0)
    return Plan(code, copies) if survives_loss(layout, code, copies) else None


def new_reference(layout: Layout, writable: set[Member]) -> BlobRef:
    """Return a random reference, in a set that has as many `writable` disks as a few tries can find."""
    random = secrets.token_bytes(15 + SET_CHOICES_MAX)  # in one call, because each releases the GIL
    best, best_count = 0, -1
    for number in random[15:]:  # there is a set for each value of a byte
        count = len(writable.intersection(layout.disks_of(number)))
        if count > best_count:
            best, best_count = number, count
        if count == min(layout.target.width, len(writable)):
            break
    return BlobRef(f"{best:02x}{random[:15].hex()}")


class ErasureWriter(RoomWriter):
    """Writes one blob, under the reference `ref` or under a new one. Only one thread at a time may use it.

    The writer chooses the disks when it first needs them. As long as no byte has left its buffer, it can start again
    with other disks or with copies. A blob that fits in the buffer therefore never fails because of one disk.
    """

    def __init__(self, calls: DiskCalls, buffers: WriteBuffers, ref: BlobRef | None, size_hint: int | None) -> None:
        """Raises: SlowDown or ServiceUnavailable if the blob cannot be stored safely."""
        self._calls = calls
        self._buffers = buffers
        self._ref = ref
        self._size_hint = size_hint
        self._layout = calls.pool.layout
        self._stripe_bytes = self._layout.target.data * BLOCK_BYTES
        self._capacity_bytes = BUFFER_BYTES - BUFFER_BYTES % self._stripe_bytes
        self._buffer: memoryview | None = None
        self._buffered_bytes = 0
        self._remainder = b""  # less than a stripe, kept here while the writer has no buffer
        self._held = b""  # a full buffer that `size_hint` says is the whole blob, kept so that `commit` can send it
        self._fan_out: FanOut | None = None
        self._failures: dict[Member, Exception] = {}
        self._is_closed = False
        if size_hint is not None and size_hint > self._capacity_bytes:
            self._begin(self._open)  # a pool that is full then refuses the blob before the client sends it

    def room(self) -> memoryview:
        if self._is_closed:
            raise ValueError("this writer is closed")
        if self._buffer is None:
            self._buffer = self._buffers.take(self._size_hint)
            self._capacity_bytes = len(self._buffer) - len(self._buffer) % self._stripe_bytes
            self._buffered_bytes = len(self._remainder)
            self._buffer[: self._buffered_bytes], self._remainder = self._remainder, b""
        return self._buffer[self._buffered_bytes : self._capacity_bytes]

    def wrote(self, count: int) -> None:
        self._buffered_bytes += count
        if self._buffer is None or self._buffered_bytes < self._capacity_bytes:
            return
        if self._size_hint == self._capacity_bytes and self._fan_out is None and not self._held:
            self._held, self._buffered_bytes = bytes(self._buffer[: self._capacity_bytes]), 0
        else:
            self._flush()

    def pause(self) -> None:
        """Release the buffer if it is empty or if buffers are scarce."""
        if self._buffer is not None and (not self._buffered_bytes or self._buffers.ordinary.are_scarce):
            self._flush()
            self._remainder = bytes(self._buffer[: self._buffered_bytes])
            self._give_back()

    def commit(self) -> BlobRef:
        if self._is_closed:
            raise ValueError("this writer is closed")
        rest = self._remainder if self._buffer is None else self._buffer[: self._buffered_bytes]
        if self._fan_out is None:
            rest = self._held + rest if self._held else rest
            self._size_hint = len(rest)
            ref = self._begin(partial(self._commit, rest))
        else:
            ref = self._commit(rest, self._fan_out)
        self._give_back()
        self.discard()
        return ref

    def discard(self) -> None:
        self._is_closed = True
        buffer, self._buffer = self._buffer, None
        if buffer is not None:
            self._buffers.lose(buffer)  # another thread may still be filling it
        if self._fan_out is not None:
            self._fan_out.discard()

    def _flush(self) -> None:
        """Write the whole stripes in the buffer, and move the rest to the buffer's start."""
        buffer, rest = self._buffer, self._buffered_bytes % self._stripe_bytes
        whole = self._buffered_bytes - rest
        if buffer is not None and whole:
            fan_out = self._fan_out or self._begin(self._open)
            if self._held:
                fan_out.write(self._held)
                self._held = b""
            fan_out.write(buffer[:whole])
            buffer[:rest] = buffer[whole : whole + rest]
            self._buffered_bytes = rest

    def _give_back(self) -> None:
        buffer, self._buffer, self._buffered_bytes = self._buffer, None, 0
        if buffer is not None:
            self._buffers.give_back(buffer)

    def _begin[T](self, step: Callable[[FanOut], T]) -> T:
        """Choose the disks and call `step` for them. If too many of them fail, choose again."""
        for _ in range(ATTEMPTS_MAX):
            ref, plan = self._choose()
            if plan is None:
                self._calls.probe_down_disks()
                ref, plan = self._choose()
            if plan is None:
                break
            survives = survives_zone_loss if survives_zone_loss(self._layout, *plan) else survives_loss
            is_enough = partial(survives, self._layout, plan.code)
            fan_out = self._fan_out = FanOut(self._calls, ref, *plan, self._size_hint, is_enough)
            try:
                return step(fan_out)
            except SlowDown, ServiceUnavailable:
                self._fan_out = None
                self._failures |= fan_out.failures
                fan_out.discard()
        raise too_few_disks(self._failures.values())

    def _choose(self) -> tuple[BlobRef, Plan | None]:
        layout = self._layout = self._calls.pool.layout
        if self._stripe_bytes % (layout.target.data * BLOCK_BYTES):
            raise ServiceUnavailable("The code of the storage pool changed during the upload.")
        pool, members = self._calls.pool, [member for member in layout.disks if member not in self._failures]
        writable = set(filter(pool.is_writable, members))
        ref = self._ref or new_reference(layout, writable)
        plan = plan_for(layout, set_of(ref), writable)
        # A disk that was too full for another blob may have room for this one, and otherwise gives the right error.
        return ref, plan or plan_for(layout, set_of(ref), set(filter(pool.is_up, members)))

    def _open(self, fan_out: FanOut) -> FanOut:
        fan_out.write(b"")
        fan_out.wait()
        return fan_out

    def _commit(self, rest: bytes | memoryview, fan_out: FanOut) -> BlobRef:
        ref = fan_out.ref
        try:
            versions = fan_out.commit(rest)
            is_outdated = max(versions.values()) > self._layout.version
            if is_outdated:
                self._require_current(fan_out)
            if is_outdated or fan_out.code != self._layout.target or len(versions) < fan_out.code.width:
                self._add_pending(ref, versions)
        except SlowDown, ServiceUnavailable:
            self._calls.each(fan_out.targets, lambda disk: disk.delete(ref, fan_out.code.stored))
            raise
        return ref

    def _add_pending(self, ref: BlobRef, holders: Collection[Member]) -> None:
        """Record that the blob needs healing: on two disks at least, and in two zones if it has reached two."""
        noted = successes(self._calls.each(holders, lambda disk: disk.add_pending(ref)))
        spans_zones = partial(survives_zone_loss, self._layout, COPY)
        if len(noted) < min(PENDING_COPIES_MIN, len(holders)) or spans_zones(noted) != spans_zones(holders):
            raise too_few_disks()

    def _require_current(self, fan_out: FanOut) -> None:
        """Check that the fragments are safe in the newest layout, which may have lost a disk during the upload."""
        layout = self._calls.pool.refresh()
        members = {member.id: member for member in layout.disks}
        targets = {members[old.id]: position for old, position in fan_out.targets.items() if old.id in members}
        if not survives_loss(layout, fan_out.code, targets):
            raise too_few_disks()
