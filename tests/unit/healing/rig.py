"""A store on a pool of real disks, and healing processes whose every change can be intercepted."""

from __future__ import annotations

import random
import shutil
import threading
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

from bleepstore.core.clock.moment import Moment
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.gc.sweep import Sweeper
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import BlobRef, Content
from bleepstore.healing import disk_changes, layout_changes
from bleepstore.healing.blob import Outcome
from bleepstore.healing.disk_watch import DiskWatch
from bleepstore.healing.pace import Pace
from bleepstore.healing.pending import PendingBlobs
from bleepstore.healing.repairs import Repairs
from bleepstore.healing.status import PoolStatus, pool_status
from bleepstore.healing.survey import Survey
from bleepstore.storage.erasure import codec
from bleepstore.storage.erasure.calls import DiskCalls
from bleepstore.storage.erasure.code import BLOCK_BYTES, Code
from bleepstore.storage.erasure.disk import Disk, FragmentDamaged, FragmentWriter
from bleepstore.storage.erasure.layout import SETS, Layout, Member
from bleepstore.storage.erasure.pool import Pool
from tests.contract.storage_contract import read_all
from tests.support.damage import lose
from tests.support.erasure import Array
from tests.support.pools import put_fragment
from tests.unit.core.world import World, md5

BATCHES_MAX = 1_000
CHANGES = ("delete", "add_pending", "remove_pending", "write_document", "put_note", "commit")


class Rig(Array):
    def __init__(self, root: Path, code: Code, count: int = 0) -> None:
        super().__init__(root, code, count)
        self.world = World(storage=self.storage)
        self.metadata = self.world.metadata
        self.contents: dict[BlobRef, bytes] = {}
        self._random = random.Random(0)

    def now(self) -> Moment:
        return StoreClock(self.world.store).read()

    def put(self, size_bytes: int = 1_000, *, set_number: int | None = None, is_published: bool = True) -> BlobRef:
        """Store a blob through the backend. Its key is its reference."""
        content, ref = self._random.randbytes(size_bytes), self._random.randbytes(16).hex()
        ref = BlobRef(ref if set_number is None else f"{set_number:02x}{ref[2:]}")
        with self.storage.restore(ref, size_bytes) as writer:
            writer.write(memoryview(content))
            writer.commit()
        self.contents[ref] = content
        if is_published:
            self.world.publish(ref, Content(blob=ref), size_bytes, md5(content))
        return ref

    def sweep_away(self, ref: BlobRef) -> None:
        """Delete a blob's object, and let the sweep delete the blob."""
        self.world.delete(ref)
        self.world.later(self.storage.garbage_grace_s + 1)
        (step,) = (each for each in Sweeper(self.world.store, "test").steps if each.name == "garbage")
        assert not all(step.run(self.now()) for _ in range(BATCHES_MAX))
        assert not self.codes(ref)
        del self.contents[ref]

    def lose(self, disk: int | Member, ref: BlobRef) -> None:
        for file in self.files(disk, ref):
            lose(file)

    def as_legacy(self, member: Member, ref: BlobRef, content: bytes | None = None) -> Path:
        """Replace a disk's fragment by a file of the `local` backend."""
        self.lose(member, ref)
        file = self.path(member) / "blobs" / ref[0] / ref[1] / ref
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(self.contents[ref] if content is None else content)
        return file

    def put_position(self, member: Member, ref: BlobRef, position: int) -> None:
        code, content = self.pool.layout.code, self.contents[ref]
        piece = codec.encode(code, content)[position]
        put_fragment(self.pool.disk(member), ref, piece, code.stored, position % code.stored.width, len(content))

    def new_path(self) -> str:
        self.paths.append(self.root / f"disk{len(self.paths)}")
        self.paths[-1].mkdir()
        return str(self.paths[-1])

    def replace_disk(self, number: int) -> None:
        disk_changes.replace(self.metadata, self.pool, str(self.paths[number]))

    def arrange(self, *numbers: int) -> Layout:
        """Change the layout, so that every set consists of these disks, in this order."""
        sets = (tuple(self.pool.layout.disks.index(self.member(each)) for each in numbers),) * SETS
        return layout_changes.change(self.metadata, self.pool, lambda layout: replace(layout, sets=sets))

    def status(self) -> PoolStatus:
        return pool_status(self.pool, self.metadata)

    def conditions(self) -> list[str]:
        return [each.condition for each in self.status().disks]

    def intact(self, ref: BlobRef) -> list[tuple[Member, Code, int]]:
        """Return the disk, code and position of each fragment whose bytes are right."""
        found = []
        for member in filter(self.pool.probe, self.pool.refresh().disks):
            disk = self.pool.disk(member)
            for listed in disk.fragments(int(ref[:2], 16), f"{int(ref, 16) - 1:032x}"):
                if listed.ref == ref and (position := self._position(disk, ref, listed.code)) is not None:
                    found.append((member, listed.code, position))
        return found

    def spare(self, ref: BlobRef) -> int:
        """Return a lower bound for the number of disks whose loss a blob survives; negative if it is unreadable."""
        found = self.intact(ref)
        copies = sum(code.data == 1 for _, code, _ in found)
        positions = {position for _, code, position in found if code.data > 1}
        return max(copies - 1, len(positions) - self.pool.layout.code.data)

    def is_in_place(self, ref: BlobRef) -> bool:
        """Return whether each disk of the set has its fragment, intact, and no other fragment exists."""
        code = self.pool.refresh().target.stored
        wanted = {(each, code, index % code.width) for index, each in enumerate(self.holders(ref))}
        return {*self.intact(ref)} == wanted and len(self.codes(ref)) == len(wanted)

    def reads_everything(self) -> bool:
        return all(read_all(self.storage.read(ref)) == content for ref, content in self.contents.items())

    def snapshot(self, number: int) -> Callable[[], None]:
        """Copy a disk, and return a function that rolls the disk back to that copy."""
        path = self.paths[number]
        copy = shutil.copytree(path, path.with_suffix(".snapshot"), symlinks=True)

        def roll_back() -> None:
            shutil.rmtree(path)
            copy.rename(path)
            self._notice(is_noticed=True)

        return roll_back

    def _position(self, disk: Disk, ref: BlobRef, code: Code) -> int | None:
        content = self.contents[ref]
        try:
            reads = [disk.read(ref, code, first, 1) for first in range(code.blocks(len(content)) or 1)]
        except FragmentDamaged:
            return None
        position = reads[0][0].position
        return position if b"".join(each for _, each in reads) == codec.encode(code, content)[position] else None


class Process:
    """The healing of one process. `before(n)` is called before its nth change to a disk or the metadata."""

    def __init__(self, rig: Rig, before: Callable[[int], object] = bool, pace: Pace | None = None) -> None:
        self.changes: list[str] = []
        self._rig, self._before, self._lock = rig, before, threading.RLock()
        self.pool: Pool = rig.another_pool()
        disk_of = self.pool._disk
        self.pool._disk = lambda *args: _Watched(disk_of(*args), self._change)
        self.store = replace(rig.world.store, metadata=_Watched(rig.metadata, self._change))
        self.repairs = Repairs(self.store, self.pool, DiskCalls(self.pool), pace)
        self.report = self.repairs.report
        self.pending = PendingBlobs(self.repairs)
        self.survey = Survey(self.repairs, self.store.limits.orphan_grace_s)
        self.watch = DiskWatch(self.repairs)

    def heal(self, ref: BlobRef) -> Outcome:
        return self.repairs.heal(self.repairs.disks(), {ref: None})[ref]

    def finish(self, *steps: Any) -> None:
        """Run the steps, or else one round of all background steps, each to its end."""
        for step in steps or (self.watch, self.survey, self.pending, self.watch):
            assert not all(step.run(self._rig.now()) for _ in range(BATCHES_MAX)), "the step does not end"

    def _change(self, name: str, call: Callable[[], Any]) -> Any:
        with self._lock:
            self.changes.append(name)
            self._before(len(self.changes))
            return call()


class Killed(ServiceUnavailable):
    """Raised by every change of a process that has been killed."""


def killed_at(step: int) -> Callable[[int], None]:
    def before(number: int) -> None:
        if number >= step:
            raise Killed

    return before


def once_at(step: int, action: Callable[[], object]) -> Callable[[int], object]:
    return lambda number: number == step and action()


def stripes(code: Code, count: float) -> int:
    return int(code.data * BLOCK_BYTES * count)


class _Watched:
    def __init__(self, target: Any, change: Callable[[str, Callable[[], Any]], Any]) -> None:
        self._target, self._change = target, change

    def __getattr__(self, name: str) -> Any:
        value = getattr(self._target, name)
        if name == "create":
            return lambda *args: self._writer(value(*args))
        return (lambda *args: self._change(name, lambda: value(*args))) if name in CHANGES else value

    def _writer(self, writer: FragmentWriter) -> _Watched:
        return _Watched(writer, self._change)
