"""Heals one blob: writes the fragments that the layout wants, and then deletes all others.

Every step may be interrupted, repeated, or run by several healers at once. DESIGN.md explains why that loses nothing.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from functools import partial

from bleepstore.core.mode import Retired
from bleepstore.domain.errors import InternalError, ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.healing.fenced_disks import FencedDisks, StaleLayout
from bleepstore.healing.rebuild import rebuild
from bleepstore.storage.erasure.code import COPY, Code
from bleepstore.storage.erasure.disk import Disk, Fragment
from bleepstore.storage.erasure.fan_out import write_fragments
from bleepstore.storage.erasure.layout import Member, set_of
from bleepstore.storage.erasure.locate import Located, is_intact, locate
from bleepstore.storage.erasure.reader import BlobReader

Files = Collection[tuple[Member, Code]]  # a disk has at most one file for each blob and code

_log = logging.getLogger("bleepstore.heal")


class Outcome(Enum):
    HEALTHY = auto()  # every disk of the set has its fragment
    DEGRADED = auto()  # only disks that were already known to be absent lack their fragments
    FAILED = auto()  # a disk was full, or failed during the attempt
    UNREADABLE = auto()  # too few fragments were found, but disks that were not asked may have more
    LOST = auto()  # all disks together have too few intact fragments


@dataclass(slots=True)
class Result:
    outcome: Outcome = Outcome.FAILED
    written: int = 0  # fragments
    written_bytes: int = 0
    replaced: int = 0  # those of the written fragments that replaced damaged ones
    gaps: Collection[Member] = ()  # the disks that had no file of a blob that was otherwise in its place


def heal(
    disks: FencedDisks, ref: BlobRef, listed: Files | None = None, spend: Callable[[int], object] = bool
) -> Result:
    """Bring a blob's fragments into the state that the layout wants.

    Without `listed`, look on every disk and verify every block. A caller that has just listed the blob's files passes
    them as `listed`. The fragments that are already in place are then verified only if others are to be deleted.

    `spend` is told of the bytes that are read and written, piece by piece, and may block.

    Raises: StaleLayout, after putting the blob on the pending lists; Retired, from `spend`.
    """
    healing = _Healing(disks, ref, listed, spend)
    try:
        healing.result.outcome = healing.run()
    except StaleLayout:
        # The survey of the newer layout may have passed this blob before this attempt wrote or deleted a fragment.
        disks.add_pending(ref)
        raise
    except Retired:
        raise
    except Exception:  # the blob stays pending, and must not keep the survey from reaching the others
        _log.exception("heal.blob_failed", extra={"blob": ref})
    return healing.result


class _Healing:
    def __init__(self, disks: FencedDisks, ref: BlobRef, listed: Files | None, spend: Callable[[int], object]) -> None:
        self.result = Result()
        self._disks, self._ref, self._target = disks, ref, disks.layout.target
        self._spend = spend
        self._is_thorough = listed is None
        self._is_verified = False
        places = disks.layout.disks_of(set_of(ref))
        self._positions = {each: index if self._target.data > 1 else 0 for index, each in enumerate(places)}
        holders = {member for member, _ in listed or ()}
        asked = [each for each in disks.ready if listed is None or each in places or each in holders]
        wanted = {(each, self._target.stored) for each in places}
        # A listing may be out of date, so the disks are searched if something may have to be deleted.
        found = locate(disks.calls, ref, asked, dict(listed) if listed and wanted.issuperset(listed) else None)
        self._answered = {*asked} - {*found.silent}
        self._damaged = {*found.damaged}
        self._sources = list(found.fragments)
        files = {*(listed or ()), *((each.member, each.fragment.code) for each in found.fragments)}
        files |= {(each, code) for each in found.damaged for code in (COPY, disks.layout.code.stored)}
        self._surplus = files - wanted

    def run(self) -> Outcome:
        # Only a file without checksums can be truncated without showing damage.
        sizes = {each.fragment.blob_bytes for each in self._sources if not each.fragment.is_legacy}
        if len(sizes) > 1:
            return Outcome.LOST  # nothing tells which of the fragments are the right ones
        self._sources = [each for each in self._sources if not sizes or each.fragment.blob_bytes in sizes]
        try:
            if self._is_thorough or (self._surplus and self._positions.keys() <= self._answered):
                self._verify()
            in_place = {each.member for each in self._sources if self._is_in_place(each)}
            wanted = self._at(self._answered - (in_place - self._damaged))
            if self._would_displace(wanted) and not self._store_copies():
                return Outcome.FAILED
            written = self._write(self._target, wanted)
            # Reading the sources may have revealed more damage.
            written |= self._write(self._target, self._at(self._damaged - wanted.keys()))
        except StaleLayout:
            raise
        except ServiceUnavailable, SlowDown:
            return Outcome.FAILED
        except InternalError:
            return Outcome.LOST if self._answered == {*self._disks.layout.disks} else Outcome.UNREADABLE
        self.result.gaps = () if self._surplus else written - self._damaged - {each.member for each in self._sources}
        if lacking := self._positions.keys() - (in_place - self._damaged) - written:
            return Outcome.DEGRADED if lacking.isdisjoint(self._disks.ready) else Outcome.FAILED
        return Outcome.HEALTHY if self._delete_surplus() else Outcome.FAILED

    def _at(self, members: Collection[Member]) -> dict[Member, int]:
        """Return each of these disks' positions in the blob's set. Disks outside the set are left out."""
        return {each: position for each, position in self._positions.items() if each in members}

    def _is_in_place(self, source: Located) -> bool:
        fragment, position = source.fragment, self._positions.get(source.member)
        return (fragment.code, fragment.position) == (self._target.stored, position) and not fragment.is_legacy

    def _verify(self) -> None:
        """Read the fragments that are in place, unless that has been done, and record which are damaged."""
        if not self._is_verified:
            in_place, self._is_verified = filter(self._is_in_place, self._sources), True
            self._damaged |= {
                each.member for each in in_place if not is_intact(self._disks.calls, self._ref, each, self._spend)
            }

    def _would_displace(self, wanted: Mapping[Member, int]) -> bool:
        """Return whether a write would replace a fragment of another position, which may be the only one of its kind.

        A disk can have such a fragment if it left a set and came back before the survey had moved the blob.
        """
        return any(
            each.fragment.code == self._target.stored and each.fragment.position != wanted[each.member]
            for each in self._sources
            if each.member in wanted
        )

    def _store_copies(self) -> bool:
        """Protect the blob by whole copies while its fragments change places. Return whether all were written."""
        keepers = self._disks.layout.spread(self._at(self._answered))[: self._target.parity + 1]
        written = self._write(Code(1, self._target.parity), dict.fromkeys(keepers, 0))
        self._surplus |= {(each, COPY) for each in written}
        copy = Fragment(COPY, 0, self._sources[0].fragment.blob_bytes)
        self._sources += [Located(each, copy) for each in written if Located(each, copy) not in self._sources]
        return len(written) > self._target.parity

    def _write(self, code: Code, wanted: Mapping[Member, int]) -> set[Member]:
        """Write fragments, and return the disks that committed theirs. Raises: InternalError if the blob is unreadable."""
        if not wanted:
            return set()
        verified = [each for each in self._sources if not each.fragment.is_legacy]
        try:
            return self._write_from(verified, code, wanted)
        except InternalError:
            if verified == self._sources:
                raise
        return self._write_from(self._sources, code, wanted)

    def _write_from(self, sources: Sequence[Located], code: Code, wanted: Mapping[Member, int]) -> set[Member]:
        if not sources:
            raise InternalError(f"The blob {self._ref} has no fragments.")
        calls, blob_bytes = self._disks.calls, sources[0].fragment.blob_bytes

        def before_commit() -> None:
            # Under a newer layout, the disks may hold fragments of other positions, which the commit would replace.
            if code.data > 1:
                self._disks.confirm(wanted)

        def chunks() -> Iterator[bytes]:
            reader = BlobReader(calls, self._ref, sources=sources)
            for chunk in reader:
                self._spend(len(chunk) + len(wanted) * code.fragment_bytes(len(chunk)))
                yield chunk
            self._damaged |= {each.member for each in reader.damaged if self._is_in_place(each)}
            before_commit()

        versions = None
        if code.data > 1:
            versions = rebuild(calls, self._disks.window, self._ref, code, sources, wanted, before_commit, self._spend)
        if versions is None:
            if code.data > 1:
                self._verify()  # the rebuild may have failed because of damage that the reader will not meet
            versions = write_fragments(calls, self._ref, code, wanted, chunks(), blob_bytes)
        if any(version > self._disks.layout.version for version in versions.values()):
            raise StaleLayout
        self.result.written += len(versions)
        self.result.written_bytes += len(versions) * code.fragment_bytes(blob_bytes)
        self.result.replaced += len(self._damaged & versions.keys())
        return set(versions)

    def _delete_surplus(self) -> bool:
        """Delete the files that the layout does not want, one at a time. Return whether all are gone."""
        for member, code in sorted(self._surplus, key=lambda each: (each[0].id, each[1])):
            # The second check notices a layout that arrived between the first check and the deletion.
            disks, delete = self._disks, partial(_delete, ref=self._ref, code=code)
            if not (disks.confirm([member]) and disks.ask([member], delete) and disks.confirm([member])):
                return False
        return True


def _delete(disk: Disk, ref: BlobRef, code: Code) -> None:
    disk.delete(ref, code)
