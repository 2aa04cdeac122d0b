"""Starts a survey when a disk returns or was rolled back, and removes drained disks from the layout.

A disk that was restored from a snapshot looks intact. To reveal it, a counter is regularly written to each disk, as the
field `tick` of the record (records.py) in the document `tick`, and then to the survey's state. The two differ by at
most one, unless the disk or the metadata was rolled back.

With rqlite, the counter rests while nothing is committed, because whatever stores a fragment also makes a commit.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Final

from bleepstore.core.clock.moment import Moment
from bleepstore.domain.types import BlobRef
from bleepstore.healing import layout_changes, records, survey_state
from bleepstore.healing.fenced_disks import FencedDisks
from bleepstore.healing.repairs import BATCH_BLOBS_MAX, Repairs
from bleepstore.healing.status import pool_status
from bleepstore.healing.survey_state import SurveyState
from bleepstore.storage.erasure.disk import Disk, is_full
from bleepstore.storage.erasure.layout import SETS, Member

DOCUMENT: Final = "tick"
TICK_EVERY_MS: Final = 60_000
IDLE_TICK_EVERY_MS: Final = 3_600_000  # for a healer that was killed between its writes and its commit

_log = logging.getLogger("bleepstore.survey")


class DiskWatch:
    def __init__(self, repairs: Repairs) -> None:
        self._repairs = repairs
        self._ticked_ms: int | None = None
        self._ticked_at: int | None = None  # the number that the last tick's commit had, unless another came first
        self._texts: Mapping[Member, bytes | None] | None = None  # the disks' documents at the last look

    def has_news(self) -> bool:
        """Return whether a disk has come, gone or changed its counter. This does not read the metadata."""
        return self._repairs.glance(self._repairs.pool.layout.disks, _read_document) != self._texts

    def run(self, now: Moment) -> bool:
        """Look at every disk once. Always return False, because no work remains."""
        disks = self._repairs.disks()
        state = self._notice_returns(disks, now)
        is_current = state.layouts[-1].version == disks.layout.version
        if is_current and state.is_settled and disks.layout.draining:
            self._remove_drained(disks, state)
        return False

    def _notice_returns(self, disks: FencedDisks, now: Moment) -> SurveyState:
        pool_id, metadata = disks.layout.pool, self._repairs.metadata
        before = survey_state.read(metadata, disks.layout)
        texts = self._texts = disks.ask(disks.ready, _read_document)
        found: dict[str, int] = {each.id: records.load(pool_id, text).get("tick", 0) for each, text in texts.items()}
        changed = {disk for disk, tick in found.items() if not 0 <= tick - before.ticks.get(disk, tick) <= 1}
        # The survey is restarted before the counters are overwritten, so that a crash cannot hide a rollback.
        state = survey_state.update(metadata, disks.layout, lambda state: _observed(state, found, changed))
        for member in disks.layout.disks:
            fields = {"node": member.node, "path": self._repairs.pool.path_of(member)}
            if member.id in state.absent and member.id not in before.absent:
                _log.warning("survey.disk_missing", extra=fields)
            elif member.id in found and member.id in {*before.absent, *changed}:
                _log.warning("survey.disk_returned", extra=fields | {"rolled_back": member.id in changed})
        if found.keys() <= state.ticks.keys() and not self._is_due(now):
            return state
        position = self._repairs.position()
        written = disks.ask(
            texts,
            lambda disk: disk.write_document(DOCUMENT, records.dump(pool_id, {"tick": found[disk.id] + 1}).encode()),
        )
        ticks = {each.id: found[each.id] + 1 for each in written}
        self._ticked_ms, self._ticked_at = now.steady_ms, None
        state = survey_state.update(metadata, disks.layout, lambda old: replace(old, ticks={**old.ticks, **ticks}))
        if position is not None and written and len(written) == len(texts):
            self._ticked_at = position.number + 1
        return state

    def _is_due(self, now: Moment) -> bool:
        if self._ticked_ms is None or not 0 <= now.steady_ms - self._ticked_ms < IDLE_TICK_EVERY_MS:
            return True
        if now.steady_ms - self._ticked_ms < TICK_EVERY_MS:
            return False
        position = self._repairs.position()
        return position is None or position.last_change != self._ticked_at

    def _remove_drained(self, disks: FencedDisks, state: SurveyState) -> None:
        """Remove the draining disks that no blob needs. The caller has checked that the survey is settled."""
        layout, leaving = disks.layout, disks.layout.draining
        if not {*state.absent} <= {each.id for each in leaving}:
            return  # the survey could not fill every disk that replaces them
        status = pool_status(self._repairs.pool, self._repairs.metadata)
        if status.waiting or any(each.state is None and each.member.id not in state.absent for each in status.disks):
            return
        awaited = {each.id for each in status.awaited}  # the status may show another path than the layout
        gone = [
            each
            for each in leaving
            if each.id not in awaited and (each.id in state.absent or self._is_unneeded(disks, each, status.lost or ()))
        ]
        if gone:
            paths = {each: self._repairs.pool.path_of(each) for each in gone}  # the pool forgets a removed disk
            changed = layout_changes.change(
                self._repairs.metadata,
                self._repairs.pool,
                lambda newest: layout_changes.without(layout, gone) if newest == layout else newest,
            )
            for member in {*gone} - {*changed.disks}:
                _log.info("survey.disk_removed", extra={"node": member.node, "path": paths[member]})

    def _is_unneeded(self, disks: FencedDisks, member: Member, lost: Collection[BlobRef]) -> bool:
        """Return whether a drained disk has only orphans. The survey has moved those that can be read."""
        for number in range(SETS):
            after: str | None = ""
            while after is not None:
                page = disks.listing(member, number, after)
                if page is None:
                    return False
                refs = {each.ref for each in page}
                if needed := refs - (self._repairs.orphans(refs) or set()):
                    # A healer with an older layout may have crashed after it wrote a fragment here.
                    for ref in sorted(needed.difference(lost))[:BATCH_BLOBS_MAX]:
                        disks.add_pending(ref)
                    return False
                after = page[-1].ref if is_full(page) else None
        return True


def _read_document(disk: Disk) -> bytes | None:
    return disk.read_document(DOCUMENT)


def _observed(state: SurveyState, found: Mapping[str, int], changed: set[str]) -> SurveyState:
    """Record which disks answered with which counters. The disks with the ids `changed` had unexpected counters."""
    ids = {each.id for each in state.layouts[-1].disks}
    returned = changed | (found.keys() & state.absent)
    state = replace(
        state,
        absent=tuple(sorted(ids - found.keys())),
        doubted=tuple(sorted(ids & {*state.doubted, *returned})),
        awaited=tuple(each for each in state.awaited if each in ids),
        ticks={disk: tick for disk, tick in state.ticks.items() if disk in ids - changed},
    )
    return state.restarted().doubting(changed) if returned else state
