"""Brings the layout up to date with the nodes' zones and the disks' sizes. The survey then moves the blobs.

A rebalance is one change of the layout, so it can be interrupted and repeated like any other.
"""

from __future__ import annotations

import functools
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import chain
from typing import Final

from bleepstore.cluster.membership import zones
from bleepstore.cluster.node.state import Refusal
from bleepstore.cluster.status.cluster_view import Nodes
from bleepstore.healing import layout_changes, survey_state
from bleepstore.healing.status import DiskStatus, PoolStatus
from bleepstore.healing.tolerance import tolerance
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.erasure import placement
from bleepstore.storage.erasure.disk import PoolRefused, is_full
from bleepstore.storage.erasure.layout import SETS, Layout, Member, Node
from bleepstore.storage.erasure.pool import Pool
from bleepstore.util.sizes import binary_size

SIZE_CHANGE_MIN: Final = 0.05  # ZFS and Btrfs report a capacity that varies a little
SAMPLE_FRAGMENTS: Final = 20_000  # the estimate stops listing sets after this many fragments

_SURVIVES: Final = "This layout survives the loss of any one zone, once all blobs are in place."


@dataclass(frozen=True, slots=True)
class Rebalance:
    """The layouts before and after a rebalance. Both list the same disks and nodes, in the same order."""

    before: Layout
    after: Layout

    @property
    def moved(self) -> int:
        """How many disks the rebalance replaces in the layout's sets, summed over all sets."""
        return sum(len({*new} - {*old}) for old, new in zip(self.before.sets, self.after.sets, strict=True))

    def changes(self, *, has_raft: bool) -> Iterator[str]:
        """Yield a sentence for each difference, and one on whether the new layout survives the loss of a zone."""
        before, after = self.before, self.after
        for old, new in zip(before.nodes, after.nodes, strict=True):
            if old != new:
                yield f"The zone of {new.id} changes from {old.zone or '(none)'} to {new.zone or '(none)'}."
        for zone in sorted({*after.zones.values()} - {*before.zones.values(), ""}):
            yield f"The zone {zone} is new."
        for was, disk, old_sets, sets in zip(before.disks, after.disks, _loads(before), _loads(after), strict=True):
            if was != disk:
                yield f"{disk.name} has {binary_size(disk.size_bytes)} instead of {binary_size(was.size_bytes)}."
            if old_sets != sets:
                yield f"{disk.name} goes from {old_sets} to {sets} of the {SETS} sets."
        voters = zones.voters_of(after.nodes) if has_raft else []
        if voters and (ids := {each.id for each in voters}) != {each.id for each in zones.voters_of(before.nodes)}:
            yield f"The voters become {', '.join(sorted(ids))}."
        if (spare := _spare(after)) < _spare(before):
            yield f"The number of nodes whose loss every blob survives falls from {_spare(before)} to {spare}."
        if after.has_zones:
            reason = placement.zone_shortfall(after) or zones.quorum_shortfall(voters)
            yield f"This layout does not survive the loss of a zone: {reason}." if reason else _SURVIVES


def propose(nodes: Nodes, status: PoolStatus) -> Rebalance:
    """Plan a rebalance from the zones and disk sizes that the nodes report. Raises: Refusal, PoolRefused."""
    layout = status.layout
    greetings = {each.node: each.greeting for each in nodes.reports if each.greeting and each.has_data}
    absent = [each.id for each in layout.nodes if each not in greetings]
    if absent := absent or [each.member.name for each in status.disks if each.condition == "missing"]:
        raise Refusal(f"a rebalance needs all nodes and disks. First bring back, replace or remove {', '.join(absent)}")
    zones.require_all_or_none(greetings.values(), layout.zones.values())
    disks = tuple(map(_resized, layout.disks, status.disks))
    return _planned(layout, disks, tuple(replace(each, zone=greetings[each].zone) for each in layout.nodes))


def reason_for(nodes: Nodes, status: PoolStatus) -> str:
    """Return why a rebalance is due, or "" if none is due or possible now."""
    try:
        found = propose(nodes, status)
    except Refusal, PoolRefused:
        return ""
    if found.before.nodes != found.after.nodes:
        return "the zones have changed"
    return "the disks' shares do not match their sizes" if found.moved else ""


def estimate_bytes(rebalance: Rebalance, pool: Pool, status: PoolStatus) -> int:
    """Return about how many bytes would move. Raises: Refusal if a disk lacks free space; DiskUnavailable."""
    each_bytes = _position_bytes(pool, rebalance.before) if rebalance.moved else 0
    for disk, old, new in zip(status.disks, _loads(rebalance.before), _loads(rebalance.after), strict=True):
        if disk.state is not None and (needed_bytes := int((new - old) * each_bytes)) > disk.state.free_bytes:
            raise Refusal(
                f"{disk.member.name} would receive about {binary_size(needed_bytes)}, but has only "
                f"{binary_size(disk.state.free_bytes)} free. Free some space, or add a disk beside it"
            )
    return int(rebalance.moved * each_bytes)


def carry_out(rebalance: Rebalance, pool: Pool, metadata: MetadataStore) -> None:
    """Store the new layout. Raises: Refusal if the layout has changed since the plan."""

    def edit(layout: Layout) -> Layout:
        if layout not in (rebalance.before, rebalance.after):
            raise Refusal("the layout has just changed. Run this command again")
        return rebalance.after

    # The survey's state includes a copy of the layout. Older releases cannot read it while it still has zones.
    survey_state.update(metadata, layout_changes.change(metadata, pool, edit))


def _resized(member: Member, disk: DiskStatus) -> Member:
    size_bytes = disk.state.size_bytes if disk.state and disk.condition != "draining" else 0
    has_changed = size_bytes and abs(size_bytes - member.size_bytes) > SIZE_CHANGE_MIN * member.size_bytes
    return replace(member, size_bytes=size_bytes) if has_changed else member


@functools.lru_cache(maxsize=1)  # every status asks whether a rebalance is due
def _planned(layout: Layout, disks: tuple[Member, ...], nodes: tuple[Node, ...]) -> Rebalance:
    after = placement.rebalanced(layout, disks, nodes, {each.id for each in layout.draining})
    return Rebalance(layout, layout if replace(after, version=layout.version) == layout else after)


def _loads(layout: Layout) -> list[int]:
    counts = Counter(chain(*layout.sets))
    return [counts[index] for index in range(len(layout.disks))]


def _spare(layout: Layout) -> int:
    ids = {each.id for each in layout.disks}
    return min(tolerance([layout], number, ids, layout.domain) for number in range(SETS))


def _position_bytes(pool: Pool, layout: Layout) -> float:
    """Estimate how much one disk stores for one set. References are random, so any range of them is a fair sample."""
    sets, count, size_bytes = 0.0, 0, 0
    for number in range(SETS):
        page = pool.disk(layout.disks_of(number)[0]).fragments(number)
        sets += float.fromhex(f"0.{page[-1].ref[2:]}") if is_full(page) else 1
        count, size_bytes = count + len(page), size_bytes + sum(each.size_bytes for each in page)
        if count >= SAMPLE_FRAGMENTS:
            break
    return size_bytes / sets
