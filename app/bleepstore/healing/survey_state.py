"""The durable state of the survey, which all nodes share in the system property `survey`.

The property is a record (records.py) with the fields of `SurveyState`. Each layout is a string from `Layout.dump`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, fields, replace
from typing import Final, NamedTuple

from bleepstore.healing import records
from bleepstore.healing.tolerance import tolerance
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.erasure.layout import SETS, Layout

LAYOUTS_MAX: Final = 8


class Cursor(NamedTuple):
    """The survey continues in the set `set_number`, after the reference `after`, and has `sets_left` sets to go."""

    set_number: int = 0
    after: str = ""
    sets_left: int = SETS


@dataclass(frozen=True, slots=True)
class SurveyState:
    """The survey's progress, and what is known about the sets that it has not reached. Fields are stored by name."""

    layouts: tuple[Layout, ...]  # those by which blobs may still be stored; the survey moves them to the last one
    is_known: bool = False  # False if blobs may also be stored in ways that `layouts` does not describe
    cursor: Cursor = Cursor()
    round: int = 0  # grows with each restart, so that a batch from before the restart cannot advance the cursor
    absent: tuple[str, ...] = ()  # ids of the disks that did not answer; their return restarts the survey
    doubted: tuple[str, ...] = ()  # ids of the disks that may lack fragments, for example after an absence
    ticks: Mapping[str, int] = field(default_factory=dict)  # by disk id: the counter that was last written to the disk
    awaited: tuple[str, ...] = ()  # ids of the disks that were missing when the operator gave up another failure domain
    # The ids of the disks that are known to have no fragment at a wrong position. Releases before 0.12 drop this field.
    checked: tuple[str, ...] | None = ()
    beats: int = 0  # grows while the rate limit holds any task back. Releases up to 0.18 drop this field.

    @property
    def is_from_older_release(self) -> bool:
        """Whether the last survey only counted fragments, so that any blob may have a position twice."""
        return self.checked is None and any(each.target.data > 1 for each in self.layouts)

    @property
    def is_settled(self) -> bool:
        """Whether the survey has finished and has accounted for the blobs of all earlier layouts."""
        return not self.cursor.sets_left and self.is_known and len(self.layouts) == 1

    def is_surveyed(self, set_number: int) -> bool:
        """Return whether each blob of a set is either stored as the last layout says, or waits in a pending list."""
        if not self.cursor.sets_left:
            return self.is_settled
        return (set_number - self.cursor.set_number) % SETS >= self.cursor.sets_left

    def restarted(self) -> SurveyState:
        """Schedule all sets again. The survey continues with its current set, so that restarts cannot starve any."""
        return replace(self, cursor=Cursor(self.cursor.set_number), round=self.round + 1)

    def missing_from(self, ids: Collection[str]) -> SurveyState:
        """Survey these disks again, and do not count their fragments until then."""
        return replace(self, doubted=tuple(sorted({*self.doubted, *ids}))).restarted()

    def doubting(self, ids: Collection[str]) -> SurveyState:
        """Like `missing_from`, but also read the positions of their fragments."""
        return self.missing_from(ids)._unchecking(ids) if ids else self

    def upgraded(self) -> SurveyState:
        """Take the survey over from an older release. Only a process that goes on to survey may call this."""
        state = self.doubting(_ids(self.layouts[-1])) if self.is_from_older_release else self
        return replace(state, checked=state.checked or ())

    def following(self, layout: Layout) -> SurveyState:
        """Take a newer layout into account, and restart the survey if that layout moves fragments or adds disks."""
        last = self.layouts[-1]
        if layout.version <= last.version:
            return self
        if _placement(layout) == _placement(last) and _ids(layout) <= _ids(last):
            state = replace(self, layouts=(*self.layouts[:-1], layout))
            # A survey that ended without a result may have lacked only a disk that the operator has now given up.
            return state if self.cursor.sets_left or self.is_settled else state.restarted()
        is_known = self.is_known and len(self.layouts) < LAYOUTS_MAX
        state = replace(self, layouts=(*self.layouts, layout)[-LAYOUTS_MAX:], is_known=is_known)
        # A disk that gets a position may still have the fragments of one that it had in an earlier layout.
        return state._unchecking({disk for _, _, disk in _placement(layout) - _placement(last)}).restarted()

    def including(self, rivals: Collection[Layout]) -> SurveyState:
        """Record that blobs may also be stored by `rivals`: other layouts with the newest layout's version number."""
        state = self._unchecking(self.checked or ()).restarted()
        if any(each.version != self.layouts[-1].version for each in rivals):
            return replace(state, is_known=False)
        layouts = (*self.layouts, *(each for each in rivals if each not in self.layouts))
        is_known = self.is_known and len(layouts) <= LAYOUTS_MAX
        return replace(state, layouts=layouts[-LAYOUTS_MAX:], is_known=is_known)

    def awaiting(self, ids: Collection[str]) -> SurveyState:
        """Record that these disks must not leave the layout by themselves while they are missing."""
        return replace(self, awaited=tuple(sorted({*self.awaited, *ids})))

    def advanced(self, cursor: Cursor, absent: Collection[str]) -> SurveyState:
        """Record a finished batch, during which the disks with the ids `absent` did not answer."""
        state = replace(self, cursor=cursor, absent=tuple(sorted({*self.absent, *absent})))
        if cursor.sets_left:
            return state
        if self.checked is not None:
            unchecked = {*state.absent} - {*self.checked}
            state = replace(state, checked=tuple(sorted(_ids(self.layouts[-1]) - unchecked)))
        if state._may_have_missed_blobs():
            return replace(state, doubted=())
        return replace(state, doubted=(), layouts=self.layouts[-1:], is_known=True)

    def _unchecking(self, ids: Collection[str]) -> SurveyState:
        return replace(self, checked=self.checked and tuple(each for each in self.checked if each not in ids))

    def _may_have_missed_blobs(self) -> bool:
        if not self.absent:
            return False
        others = _ids(self.layouts[-1]) - {*self.absent}
        return not self.is_known or any(tolerance(self.layouts, number, others) < 0 for number in range(SETS))


def read(metadata: MetadataStore, layout: Layout) -> SurveyState:
    """Return the state, with `layout` taken into account."""
    return _loaded(records.load(layout.pool, properties.SURVEY.text(metadata)), layout)


def update(
    metadata: MetadataStore, layout: Layout, edit: Callable[[SurveyState], SurveyState] = lambda state: state
) -> SurveyState:
    """Atomically take `layout` into account and apply `edit`. Return the new state."""
    stored = records.stored_in(properties.SURVEY, layout.pool)
    return _loaded(stored.update(metadata, lambda old: _dumped(edit(_loaded(old, layout)))), layout)


def _loaded(record: records.Record, layout: Layout) -> SurveyState:
    if not record:
        return SurveyState((layout,))
    layouts = tuple(Layout.load(each.encode()) for each in record["layouts"])
    checked = None if record.get("checked") is None else tuple(record["checked"])
    state = SurveyState(
        layouts=layouts, is_known=record["is_known"], cursor=Cursor(*record["cursor"]), round=record["round"],
        absent=tuple(record["absent"]), doubted=tuple(record["doubted"]), ticks=record["ticks"], checked=checked,
        beats=record.get("beats", 0),
    )  # fmt: skip
    return state.awaiting(record.get("awaited", ())).following(layout)


def _dumped(state: SurveyState) -> records.Record:
    record = {each.name: getattr(state, each.name) for each in fields(state)}
    return record | {"layouts": [each.dump().decode() for each in state.layouts]}


def _placement(layout: Layout) -> set[tuple[int, int, str]]:
    """Return (set number, position, disk id) for every position of every set."""
    return {(number, at, disk.id) for number in range(SETS) for at, disk in enumerate(layout.disks_of(number))}


def _ids(layout: Layout) -> set[str]:
    return {each.id for each in layout.disks}
