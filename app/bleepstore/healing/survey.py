"""The survey, which compares the listings of all disks, set by set, and heals every blob that is not where it belongs.

It finds what the pending lists cannot know of: the blobs that a new layout moves, and those that a disk has forgotten.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from bleepstore.core.clock.moment import Moment
from bleepstore.domain.types import BlobRef
from bleepstore.healing import survey_state
from bleepstore.healing.fenced_disks import FencedDisks
from bleepstore.healing.repairs import BATCH_BLOBS_MAX, Repairs
from bleepstore.healing.survey_state import Cursor, SurveyState
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disk import Disk, FragmentDamaged, FragmentMissing, Listed, is_full
from bleepstore.storage.erasure.layout import SETS, Layout, Member, set_of

BATCH_BYTES_MAX: Final = 1 << 30  # the size of one fragment of each blob, added up
BATCH_LISTED_MAX: Final = 100_000
POSITIONS_AT_ONCE: Final = 100  # read in one call, which must end long before its disk counts as hung

Entries = Sequence[tuple[Member, Listed]]  # the files of one blob


class _Page(NamedTuple):
    """Part of a set: the blobs that differ from the layout, in descending order, and the cursor that follows them."""

    differences: list[tuple[BlobRef, Entries]]
    end: Cursor
    listed: int


class Survey:
    """Continues the survey from its durable cursor. Several instances can run at once, but they repeat some work."""

    def __init__(self, repairs: Repairs, orphan_grace_s: float) -> None:
        self._repairs = repairs
        self._orphan_grace_s = orphan_grace_s
        self._rest: tuple[int, Cursor, _Page] | None = None  # what the last batch left of its page, by round and cursor

    def run(self, now: Moment) -> bool:
        """Compare and heal one batch of blobs, and return whether the survey continues."""
        disks = self._repairs.disks()
        state = survey_state.update(self._repairs.metadata, disks.layout, SurveyState.upgraded)
        if state.layouts[-1].version != disks.layout.version:
            return True  # the layout has just changed again
        if not state.cursor.sets_left:
            return False
        absent = {each.id for each in disks.absent}
        rest, self._rest = self._rest, None
        page = rest[2] if rest is not None and rest[:2] == (state.round, state.cursor) else None
        differences, cursor, page = self._next_batch(disks, state, page)
        needed = self._needed(disks, state.layouts, differences, now)
        files = {ref: [(member, each.code) for member, each in differences[ref]] for ref in needed}
        self._repairs.heal_or_queue(disks, files)
        absent |= {each.id for each in disks.absent}

        def advance(current: SurveyState) -> SurveyState:
            is_same = (current.round, current.cursor) == (state.round, state.cursor)
            return current.advanced(cursor, absent) if is_same else current

        saved = survey_state.update(self._repairs.metadata, disks.layout, advance)
        self._rest = None if page is None else (state.round, cursor, page)
        return saved.cursor.sets_left > 0

    def _next_batch(
        self, disks: FencedDisks, state: SurveyState, page: _Page | None
    ) -> tuple[dict[BlobRef, Entries], Cursor, _Page | None]:
        """Return the next blobs that differ from the layout, the cursor after them, and the rest of their page."""
        differences: dict[BlobRef, Entries] = {}
        cursor, size_bytes, listed = state.cursor, 0, 0
        size_max_bytes = min(BATCH_BYTES_MAX, self._repairs.pace.batch_bytes / disks.layout.target.width)
        while cursor.sets_left and listed < BATCH_LISTED_MAX:
            page = page or _compare(disks, cursor, state.checked or ())
            while page.differences:
                if len(differences) >= BATCH_BLOBS_MAX or size_bytes >= size_max_bytes:
                    return differences, cursor, page
                ref, entries = page.differences.pop()
                differences[ref], cursor = entries, cursor._replace(after=ref)
                size_bytes += entries[0][1].size_bytes
            cursor, listed, page = page.end, listed + page.listed, None
        return differences, cursor, None

    def _needed(
        self, disks: FencedDisks, layouts: Sequence[Layout], differences: Mapping[BlobRef, Entries], now: Moment
    ) -> list[BlobRef]:
        """Leave out the remnants of deleted blobs, which the sweep removes. Healing would turn them into orphans.

        An unreferenced blob is still healed if it is young, because its publish may be on its way. It is also healed if
        a draining disk has a fragment of it, because only the sweep may decide to give up an orphan.
        """
        young_ms, leaving = now.before(self._orphan_grace_s), disks.layout.draining
        candidates = [
            ref
            for ref, entries in differences.items()
            if all(each.modified_ms < young_ms and member not in leaving for member, each in entries)
            and _looks_deleted(disks, layouts, ref, entries)
        ]
        # The sweep's guard is not asked, because it refuses for a while after a node has returned.
        remnants = self._repairs.unreferenced(candidates)
        return [ref for ref in differences if ref not in remnants]


def _looks_deleted(disks: FencedDisks, layouts: Sequence[Layout], ref: BlobRef, entries: Entries) -> bool:
    """Return whether a blob has no fragment to spare, and is missing from a disk that stores it in all `layouts`.

    A disk that has only just joined the set is no evidence of a deletion.
    """
    holders = {member.id for member, _ in entries}
    places = ({member.id for member in each.disks_of(set_of(ref))} for each in layouts)
    lacking = {member.id for member in disks.ready}.intersection(*places) - holders
    return bool(lacking) and len(holders) <= min(each.code for _, each in entries).data


def _compare(disks: FencedDisks, cursor: Cursor, checked: Collection[str]) -> _Page:
    """List the next page of a set on every disk. A disk that fails counts as absent for the rest of the batch."""
    pages = disks.ask(disks.ready, lambda disk: disk.fragments(cursor.set_number, cursor.after))
    disks.ready = list(pages)
    # Beyond the end of the shortest full page, a blob that is missing from a listing may still be on that disk.
    last = min((page[-1].ref for page in pages.values() if is_full(page)), default=None)
    blobs: dict[BlobRef, list[tuple[Member, Listed]]] = defaultdict(list)
    for member, page in pages.items():
        for each in page:
            if last is None or each.ref <= last:
                blobs[each.ref].append((member, each))
    refs = {*_differences(disks, cursor.set_number, blobs)}
    refs |= _misplaced(disks, cursor.set_number, sorted(blobs.keys() - refs), checked)
    differences: list[tuple[BlobRef, Entries]] = [(ref, blobs[ref]) for ref in sorted(refs, reverse=True)]
    next_set = Cursor((cursor.set_number + 1) % SETS, "", cursor.sets_left - 1)
    return _Page(differences, next_set if last is None else cursor._replace(after=last), sum(map(len, pages.values())))


def _differences(disks: FencedDisks, set_number: int, blobs: Mapping[BlobRef, Entries]) -> Iterator[BlobRef]:
    places = [each.id for each in disks.layout.disks_of(set_number) if each in disks.ready]
    code = disks.layout.target.stored
    for ref, entries in blobs.items():
        size_bytes = entries[0][1].size_bytes
        if len(entries) != len(places) or any(
            member.id not in places or each.code != code or each.is_legacy or each.size_bytes != size_bytes
            for member, each in entries
        ):
            yield ref


def _misplaced(disks: FencedDisks, set_number: int, refs: Sequence[BlobRef], checked: Collection[str]) -> set[BlobRef]:
    """Return the blobs that have a fragment whose position differs from its disk's position in the layout.

    A listing does not show positions. Reading them costs a seek for each fragment, so `checked` disks are skipped.
    """
    code, places = disks.layout.target, disks.layout.disks_of(set_number)
    positions = {each.id: at for at, each in enumerate(places) if code.data > 1 and each.id not in checked}

    def wrong(some: Sequence[BlobRef], disk: Disk) -> list[BlobRef]:
        return [ref for ref in some if _position(disk, ref, code) != positions[disk.id]]

    found: set[BlobRef] = set()
    for start in range(0, len(refs), POSITIONS_AT_ONCE):
        asked = [each for each in disks.ready if each.id in positions]
        answers = disks.ask(asked, partial(wrong, refs[start : start + POSITIONS_AT_ONCE]))
        disks.ready = [each for each in disks.ready if each in answers or each not in asked]
        found.update(*answers.values())
    return found


def _position(disk: Disk, ref: BlobRef, code: Code) -> int | None:
    try:
        return disk.read(ref, code, 0, 0)[0].position
    except FragmentMissing, FragmentDamaged:
        return None
