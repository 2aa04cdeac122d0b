"""The disks that one batch of healing works with."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.healing.rebuild import Window
from bleepstore.storage.erasure.calls import Batch, DiskCalls
from bleepstore.storage.erasure.disk import LAYOUT, Disk, DiskUnavailable, Listed
from bleepstore.storage.erasure.layout import Layout, Member, UnreadableLayout, set_of

SILENCE_MAX_S: Final = 120.0  # longer than a request would wait, because listing a set on a cold disk is slow


class StaleLayout(ServiceUnavailable):
    """The layout has changed since the caller read it. The caller must stop, and start again with the new one."""

    default = "The layout of the disks has changed meanwhile. Try again."


class FencedDisks:
    """A layout, and those of its disks that are known to have it. The other disks count as absent.

    A healer with an older layout checks a disk's layout before it removes a fragment from that disk. The holder of this
    object can therefore rely on the fragments that it finds on the disks in `ready`.

    Raises: StaleLayout if a disk has a newer layout.
    """

    def __init__(self, calls: DiskCalls, layout: Layout) -> None:
        self.calls = calls
        self.layout = layout
        self.window = Window()
        self._text = layout.dump()
        self.ready = self.confirm(layout.disks)

    @property
    def absent(self) -> list[Member]:
        return [each for each in self.layout.disks if each not in self.ready]

    def confirm(self, members: Iterable[Member]) -> list[Member]:
        """Check again that the disks have this layout, and return those that answered. Raises: StaleLayout."""
        answers = self.ask(members, self._fence)
        if not all(answers.values()):
            raise StaleLayout
        return list(answers)

    def ask[R](self, members: Iterable[Member], call: Callable[[Disk], R]) -> dict[Member, R]:
        return ask(self.calls, members, call)

    def listing(self, member: Member, set_number: int, after: str) -> Sequence[Listed] | None:
        """Return the result of `Disk.fragments`, or None if the disk does not answer."""
        return self.ask([member], lambda disk: disk.fragments(set_number, after)).get(member)

    def add_pending(self, ref: BlobRef) -> None:
        """Put a blob on the pending lists of some disks. Raises: ServiceUnavailable if no disk accepts it."""
        places = self.layout.disks_of(set_of(ref))
        added = 0
        for member in self.layout.spread(sorted(self.ready, key=lambda each: each not in places)):
            added += len(self.ask([member], lambda disk: disk.add_pending(ref)))
            if added == self.layout.pending_copies:
                break
        if not added:
            raise ServiceUnavailable(f"No disk can record that the blob {ref} needs healing.")

    def _fence(self, disk: Disk) -> bool:
        """Write the layout to a disk that has an older one. Return False if the disk has a newer one instead."""
        text = disk.read_document(LAYOUT)
        if text == self._text:
            return True
        found = _parsed(text)
        if found is None or found.version < self.layout.version:
            disk.write_document(LAYOUT, self._text)  # the disk refuses to replace a layout of a newer format
            found = _parsed(disk.read_document(LAYOUT))
        return found == self.layout


def ask[R](calls: DiskCalls, members: Iterable[Member], call: Callable[[Disk], R]) -> dict[Member, R]:
    """Call several disks in parallel, and return the results of those that are neither unavailable nor full."""
    answers: dict[Member, R] = {}
    batch = Batch[R](calls)
    for member in members:
        batch.start(member, call)
    while batch.running:
        found = batch.next(SILENCE_MAX_S)
        if found is None:
            batch.give_up(batch.running)
            break
        member, result = found
        if not isinstance(result, Exception):
            answers[member] = result
        elif not isinstance(result, DiskUnavailable | SlowDown):
            raise result
    return answers


def _parsed(text: bytes | None) -> Layout | None:
    try:
        return Layout.load(text or b"")
    except UnreadableLayout:
        return None
