"""The status of a pool: its disks, the work that waits, and how many more failures the blobs survive."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final, Literal

from bleepstore.domain.dates import iso_date
from bleepstore.domain.types import BlobRef
from bleepstore.healing import lost, scrub_state, survey_state
from bleepstore.healing.layout_changes import ANSWER_MAX_S
from bleepstore.healing.scrub_state import ScrubState
from bleepstore.healing.survey_state import SurveyState
from bleepstore.healing.tolerance import BY_DISK, Domain, tolerance
from bleepstore.metadata.base import MetadataStore
from bleepstore.runtime.may_hang import in_parallel
from bleepstore.storage.erasure.disk import DiskState, DiskUnavailable
from bleepstore.storage.erasure.layout import SETS, Layout, Member
from bleepstore.storage.erasure.pool import Pool

Condition = Literal["up", "missing", "full", "draining", "rebuilding"]
CONDITIONS: Final[tuple[Condition, ...]] = ("up", "missing", "full", "draining", "rebuilding")


@dataclass(frozen=True, slots=True)
class DiskStatus:
    """One disk. A draining disk that does not answer has the condition `draining` and no `state`.

    If the disk is mounted on this machine, `member.path` is where it is mounted now.
    """

    member: Member
    condition: Condition
    reason: str = ""  # why the disk does not answer
    state: DiskState | None = None
    scrub: ScrubState | None = None
    pending: Sequence[BlobRef] = ()  # the first page of the disk's pending list

    @property
    def is_draining_and_missing(self) -> bool:
        return self.condition == "draining" and self.state is None

    def to_json(self) -> dict[str, Any]:
        member, state, scrub = self.member, self.state, self.scrub or ScrubState(0)
        return {
            "id": member.id,
            "node": member.node,
            "path": member.path,
            "state": self.condition,
            "reason": self.reason or None,
            "size_bytes": state and state.size_bytes,
            "free_bytes": state and state.free_bytes,
            "scrub_share": scrub.share,
            "last_scrub": None if scrub.finished_ms is None else iso_date(scrub.finished_ms),
        }


@dataclass(frozen=True, slots=True)
class PoolStatus:
    """The fields that can be None are unknown without the metadata. The tolerances are lower bounds."""

    layout: Layout
    disks: tuple[DiskStatus, ...]
    waiting: int  # blobs that wait for healing, except the lost ones; a lower bound if there are very many
    has_unreadable: bool  # so many disks are missing that some blobs cannot be read
    lost: tuple[BlobRef, ...] | None = None
    survey: SurveyState | None = None
    tolerated: int | None = None  # how many more failures of `tolerated_unit` every blob survives
    tolerated_disks: int | None = None
    tolerated_zones: int = 0

    @property
    def tolerated_unit(self) -> str:
        return "node" if len(self.layout.nodes) > 1 else "disk"

    @property
    def survey_sets_left(self) -> int | None:
        """How many of the 256 sets the survey still has to compare."""
        return None if self.survey is None else self.survey.cursor.sets_left

    @property
    def awaited(self) -> list[Member]:
        """The missing, draining disks that may hold all copies of a blob. They stay until the operator decides.

        A write needs only two failure domains, and only their disks record that the blob needs healing. A survey
        that has ended without accounting for all blobs cannot rule out any missing disk.
        """
        missing = [each.member for each in self.disks if each.is_draining_and_missing]
        is_inconclusive = self.survey is not None and not self.survey_sets_left and not self.survey.is_settled
        if is_inconclusive or len(set(map(self.layout.domain, missing))) > 1:
            return missing
        return [each for each in missing if self.survey is not None and each.id in self.survey.awaited]

    @property
    def doubt(self) -> str:
        """Why the layout does not tell how much redundancy the blobs have, or "" if it does."""
        if self.survey is not None and self.survey.is_from_older_release:
            return "the fragments have not been checked since the upgrade"
        if self.waiting:
            return "blobs that wait for healing may have no fragment to spare"
        # A write needs only two failure domains, and only their disks record that the blob needs healing.
        if self.awaited or len({self.layout.domain(each.member) for each in self.disks if each.state is None}) > 1:
            return "some blobs may have reached only the missing disks"
        return ""

    @property
    def is_healthy(self) -> bool:
        """Whether every blob has its full redundancy, and every disk is in normal use."""
        is_known = self.survey is not None and self.survey.is_known and not self.survey.is_from_older_release
        return is_known and not self.waiting and not self.lost and all(each.condition == "up" for each in self.disks)

    def to_json(self) -> dict[str, Any]:
        return {
            "pool": self.layout.pool,
            "layout_version": self.layout.version,
            "code": str(self.layout.target),
            "healthy": self.is_healthy,
            "tolerated_disks": self.tolerated_disks,
            "tolerated_nodes": self.tolerated if self.tolerated_unit == "node" else None,
            "has_unreadable_blobs": self.has_unreadable,
            "blobs_waiting": self.waiting,
            "lost_blobs": None if self.lost is None else list(self.lost),
            "survey_sets_left": self.survey_sets_left,
            "disks": [each.to_json() for each in self.disks],
        }


def pool_status(pool: Pool, metadata: MetadataStore | None) -> PoolStatus:
    """Ask every disk, and the metadata if it is given. Changes nothing. Never call this in the gevent hub's thread."""
    layout = pool.refresh()
    # The survey is read first, because it moves blobs to the pending lists before it advances.
    survey = None if metadata is None else survey_state.read(metadata, layout)
    answers = in_parallel(partial(_ask, pool, layout), layout.disks, timeout_s=ANSWER_MAX_S)
    silent = f"It did not answer within {ANSWER_MAX_S:g} seconds."
    leaving, rebuilding = layout.draining, set() if survey is None else _rebuilding(survey)
    disks = tuple(
        _classified(answers.get(each) or DiskStatus(each, "missing", silent), each in leaving, each.id in rebuilding)
        for each in layout.disks
    )
    up = {each.member.id for each in disks if each.state is not None}
    if metadata is None or survey is None:
        has_unreadable = any(tolerance([layout], number, up) < 0 for number in range(SETS))
        return PoolStatus(layout, disks, _waiting(disks, ()), has_unreadable)
    gone = lost.read(metadata, layout.pool)
    waiting = _waiting(disks, gone)
    has_unreadable = any(tolerance(_layouts(survey, number), number, up) < 0 for number in range(SETS))
    status = PoolStatus(
        layout=layout, disks=disks, waiting=waiting, has_unreadable=has_unreadable, lost=gone, survey=survey,
        tolerated=0, tolerated_disks=0,
    )  # fmt: skip
    if status.doubt:
        return status
    tolerated = partial(_tolerated, survey, up)
    if layout.has_zones:
        zones = layout.zones  # they also apply to the blobs that an earlier layout has placed
        status = replace(status, tolerated_zones=tolerated(lambda disk: zones.get(disk.node, "")))
    return replace(status, tolerated=tolerated(layout.domain), tolerated_disks=tolerated(BY_DISK))


def awaited_advice(missing: Sequence[Member]) -> str:
    """Return what an operator can do about missing disks that cannot leave the layout by themselves."""
    commands = (f"To give up {each.name}, run `bleepstore disk remove --force {each.id[:8]}`." for each in missing)
    return (
        "Missing disks may hold the only copies of blobs that were written while other disks were away. Bring them "
        f"back, unless they are gone for good. {' '.join(commands)}"
    )


def located(pool: Pool, member: Member) -> Member:
    """Return a member with the path at which it is mounted now, if it is mounted on this machine."""
    return replace(member, path=pool.path_of(member))


def _ask(pool: Pool, layout: Layout, member: Member) -> DiskStatus:
    disk, here = pool.disk(member), located(pool, member)
    try:
        state = disk.state()
        pending = disk.pending() if state.pending else ()
        scrub = scrub_state.read(disk, layout.pool)
        return DiskStatus(member=here, condition="up", state=state, scrub=scrub, pending=pending)
    except DiskUnavailable as error:
        moved = {located(pool, each) for each in layout.disks} - {*layout.disks}
        is_taken = any(each.id != here.id and (each.node, each.path) == (here.node, here.path) for each in moved)
        caveat = " The disks have changed places, and another one is mounted at this path." if is_taken else ""
        return DiskStatus(here, "missing", error.message + caveat)


def _classified(disk: DiskStatus, is_draining: bool, is_rebuilding: bool) -> DiskStatus:
    if is_draining:
        return replace(disk, condition="draining")
    if disk.state is None:
        return disk
    if not disk.state.is_writable:
        return replace(disk, condition="full")
    return replace(disk, condition="rebuilding") if is_rebuilding else disk


def _rebuilding(survey: SurveyState) -> set[str]:
    """Return the ids of the disks that may lack fragments until the survey has finished."""
    ids = {*survey.doubted, *survey.absent}
    for number in range(SETS):
        *earlier, layout = _layouts(survey, number)
        for each in earlier:
            ids |= {disk.id for disk in layout.disks_of(number)} - {disk.id for disk in each.disks_of(number)}
    return ids


def _layouts(survey: SurveyState, set_number: int) -> Sequence[Layout]:
    """Return the layouts by which the blobs of a set may be stored."""
    return survey.layouts[-1:] if survey.is_surveyed(set_number) else survey.layouts


def _waiting(disks: Sequence[DiskStatus], gone: Collection[BlobRef]) -> int:
    """Count each blob once, although several disks list it."""
    listed = {ref for each in disks for ref in each.pending} - {*gone}
    return max([len(listed), *(each.state.pending - len(gone) for each in disks if each.state is not None)])


def _tolerated(survey: SurveyState, up: set[str], domain: Domain) -> int:
    holders, bounds = up - {*survey.absent}, []
    for number in range(SETS):
        if survey.is_surveyed(number):
            bounds.append(tolerance(survey.layouts[-1:], number, holders, domain))
        else:
            bounds.append(tolerance(survey.layouts, number, holders - {*survey.doubted}, domain) * survey.is_known)
    return max(min(bounds), 0)
