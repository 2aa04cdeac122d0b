"""The `erasure` backend: the `ObjectStorage` interface on top of a pool of disks. See DESIGN.md."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from typing import Final, Self

from bleepstore.config import Config
from bleepstore.config.kinds import chosen
from bleepstore.domain.errors import BlobMissing, ServiceUnavailable
from bleepstore.domain.types import BlobRef, Body, Health
from bleepstore.storage.base import CHUNK_MAX_BYTES, BlobInfo, ObjectStorage, PlaceGone
from bleepstore.storage.erasure import codec, marker
from bleepstore.storage.erasure.calls import Batch, DiskCalls, successes
from bleepstore.storage.erasure.code import BLOCK_BYTES, COPY, Code
from bleepstore.storage.erasure.disk import DELETES_MAX, LAYOUT, PIECE_MIN_BYTES, REFERENCE, Disk
from bleepstore.storage.erasure.disks.local import LocalDisk
from bleepstore.storage.erasure.layout import SETS, Layout, Member, set_of
from bleepstore.storage.erasure.node_watch import NodeWatch
from bleepstore.storage.erasure.pool import Pool
from bleepstore.storage.erasure.quick_reader import QuickReader
from bleepstore.storage.erasure.reader import BlobReader
from bleepstore.storage.erasure.scan import scan
from bleepstore.storage.erasure.write_buffers import WriteBuffers
from bleepstore.storage.erasure.writer import ErasureWriter, plan_for

GARBAGE_GRACE_S: Final = 3_600  # a download keeps reopening its fragments, so it has this long after a delete
CHECK_EVERY_S: Final = 2.0
CHECK_WAIT_MAX_S: Final = 0.7
NAMED_MAX: Final = 8  # disks that a health report names


class ErasureStorage(ObjectStorage):
    """Stores each blob as fragments or copies on the disks of `pool`.

    On one machine, the first `write_mark` or `open` forms the pool from empty directories. On a node of a cluster, the
    supervisor has formed it.
    """

    name = "erasure"
    has_checksums = True
    heals = True
    shared = True
    reads_ahead = True
    keeps_mark = True
    replicates_mark = True
    deletes_at_once = DELETES_MAX

    def __init__(self, pool: Pool, *, garbage_grace_s: int = GARBAGE_GRACE_S) -> None:
        self.garbage_grace_s = garbage_grace_s
        self.pool = pool
        self.calls = DiskCalls(pool)
        self._nodes = NodeWatch(self.calls)
        self._buffers = WriteBuffers()
        self._code = COPY  # of the latest write, because the hub must not wait for the layout
        self._health = Health(ok=True)
        self._health_until_s = 0.0

    @classmethod
    def from_config(cls, config: Config) -> Self:
        """Raises: ConfigError if the pool's code needs PyECLib, and the package is missing."""
        storage = config.storage
        pool = Pool.from_config(config)
        if isinstance(storage.erasure.data, int):
            codec.require(Code(storage.erasure.data, chosen(storage.erasure.parity, 1)))
        return cls(pool, garbage_grace_s=chosen(storage.garbage_grace_s, GARBAGE_GRACE_S))

    def open(self) -> None:
        """Raises: PoolRefused for a mistake in the disks or settings, PlaceGone if no disk answers, and ConfigError."""
        self.pool.open()
        codec.require(self._formed().code)
        self._require_any_disk()

    def close(self) -> None:
        self._health_until_s = 0.0
        self._nodes.stop()
        self.pool.close()

    def is_current(self) -> bool:
        return any(map(self.pool.is_up, self.pool.layout.disks))

    def check(self) -> Health:
        """Report whether a new blob can be stored safely, and name the disks that are missing or full."""
        if time.monotonic() >= self._health_until_s:
            self._health = self._examine()
            self._health_until_s = time.monotonic() + CHECK_EVERY_S
        return self._health

    def read_mark(self) -> bytes | None:
        layout = self.pool.known_layout()
        if layout is None:
            return None
        codec.require(layout.code)  # the server reads the marker at start-up, so it refuses to start without PyECLib
        return marker.read(self.calls, layout)

    def write_mark(self, mark: bytes) -> None:
        layout = self._formed()
        codec.require(layout.code)
        marker.write(self.calls, layout, mark)

    def create(self, size_hint: int | None = None) -> ErasureWriter:
        writer = ErasureWriter(self.calls, self._buffers, None, size_hint)
        self._code = self.pool.layout.target
        self._nodes.extend()
        return writer

    def writer_bytes(self) -> int:
        """A writer keeps an incomplete stripe. In a cluster, it also collects a piece for each disk of another node."""
        return self._code.data * BLOCK_BYTES + (self._code.width * PIECE_MIN_BYTES if self.pool.node else 0)

    def restore(self, ref: BlobRef, size_hint: int | None = None) -> ErasureWriter:
        return ErasureWriter(self.calls, self._buffers, _checked(ref), size_hint)

    def read(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body:
        if self.pool.known_layout() is None and not self.pool.node:
            raise PlaceGone("No disk of the storage pool is available.")
        is_long = length is None or length > CHUNK_MAX_BYTES  # for a short range, `read_at_once` has just failed
        quick = QuickReader(self.calls, _checked(ref)) if is_long else None
        reader = BlobReader(self.calls, _checked(ref), start, length, quick=quick)
        return next(reader, b"") if reader.has_one_chunk else reader

    def read_at_once(self, ref: BlobRef, start: int = 0, length: int | None = None) -> Body | None:
        """Return a range whose local fragments are in the page cache. This may wait briefly for other nodes."""
        if length is None:
            return None
        quick = QuickReader(self.calls, _checked(ref))
        first = quick.read(start, start + length, may_block=False)
        if first is None or len(first) == length:
            return first
        return BlobReader(self.calls, ref, start, length, quick=quick, first=first)

    def delete(self, ref: BlobRef) -> None:
        self.delete_many([ref])

    def delete_many(self, refs: Sequence[BlobRef]) -> None:
        """Delete blobs from the disks that answer. The sweep later finds what remains on the others as a remnant.

        Raises: ServiceUnavailable if so many disks are missing that the sweep would take the rest for a whole blob.
        """
        layout = self.pool.layout
        sets = [layout.disks_of(set_of(_checked(ref))) for ref in refs]
        # A blob may not have been moved to its set's disks yet, so every disk is asked.
        done, busy = {member.id: 0 for member in layout.disks}, [*layout.disks]
        while busy:
            counts = successes(self.calls.each(busy, lambda disk: disk.delete_some(refs[done[disk.id] :])))
            done.update({member.id: done[member.id] + count for member, count in counts.items()})
            busy = [member for member in counts if done[member.id] < len(refs)]
        for index, members in enumerate(sets):
            if sum(done[member.id] <= index for member in members) > min(layout.target.data, len(members) - 1):
                raise ServiceUnavailable("A blob cannot be deleted, because too many disks are not available.")

    def scan(self, before_ms: int) -> Iterator[BlobInfo]:
        if self.pool.known_layout() is not None:
            self._require_any_disk()
            yield from scan(self.calls, before_ms, needs_sizes=True)

    def scan_roughly(self, before_ms: int) -> Iterator[BlobInfo]:
        return scan(self.calls, before_ms, needs_sizes=False)

    def clean_up(self) -> int:
        """Remove the temporary files of dead processes from this machine's disks. Each node cleans its own."""
        self.pool.log_other_parity()  # here, because a start calls this once, and commands do not
        local = [member for member in self.pool.layout.disks if member.node == self.pool.node]
        counts = self.calls.each(local, lambda disk: disk.clean_up() if isinstance(disk, LocalDisk) else 0)
        return sum(successes(counts).values())

    def _formed(self) -> Layout:
        return self.pool.layout if self.pool.node else self.pool.create()

    def _require_any_disk(self) -> None:
        if not successes(self.calls.each(self.pool.refresh().disks, _responds)):
            raise PlaceGone("No disk of the storage pool is available.")

    def _examine(self) -> Health:
        try:
            layout = self.pool.layout
        except ServiceUnavailable as error:
            return Health(ok=False, detail=error.message)
        draining = layout.draining
        members = [member for member in layout.disks if member not in draining]
        batch = Batch[bool](self.calls)
        for member in members:
            # One oversized blob makes a disk count as full for a while, so the disk itself is asked in that case.
            batch.start(member, _responds if self.pool.is_writable(member) else _has_room)
        has_room = successes(batch.results_within(CHECK_WAIT_MAX_S))
        missing = [member for member in members if member not in has_room]
        full = [member for member in members if has_room.get(member) is False]
        usable = set(filter(has_room.get, members))
        is_ready = any(plan_for(layout, number, usable) for number in range(SETS))
        details = [] if is_ready else ["too few disks can be written"]
        details += [_describe(what, disks) for what, disks in (("missing", missing), ("full", full)) if disks]
        return Health(ok=is_ready, detail="; ".join(details))


def _responds(disk: Disk) -> bool:
    disk.read_document(LAYOUT)
    return True


def _has_room(disk: Disk) -> bool:
    return disk.state().is_writable


def _describe(condition: str, members: Sequence[Member]) -> str:
    names = [member.name for member in members]
    more = f" and {len(names) - NAMED_MAX} more" if len(names) > NAMED_MAX else ""
    return f"{condition}: {', '.join(names[:NAMED_MAX])}{more}"


def _checked(ref: BlobRef) -> BlobRef:
    if not REFERENCE.fullmatch(ref):
        raise BlobMissing("not a reference of this backend")
    return ref
