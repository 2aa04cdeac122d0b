"""Decides which disks form each set. The functions are deterministic and do no I/O.

In order of priority:

1. The disks of a set differ, and are spread as evenly as possible over the zones, and then over the nodes. The zones
   never give a node more fragments than a blob can spare.
2. Each disk is in a number of sets that is proportional to its capacity.
3. A new version moves few positions, and a disk that stays in a set keeps its position.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disk import DOCUMENT_MAX_BYTES, PoolRefused
from bleepstore.storage.erasure.layout import SETS, Layout, Member, Node

THREE_COPIES: Final = Code(1, 2)
_DEFAULT_DATA_MAX: Final = 8
_DEFAULT_PARITY: Final = 2


def default_code(disks: int, *, is_cluster: bool = False, data: int | None = None, parity: int | None = None) -> Code:
    """Return the code for a new pool of `disks` disks. `data` and `parity` are the settings, or None for `auto`."""
    if parity is None:
        is_copies_on_nodes = is_cluster and data in (None, 1)
        parity = _DEFAULT_PARITY if is_copies_on_nodes else max(1, min(_DEFAULT_PARITY, disks - (data or 1)))
    if data is None:
        data = 1 if is_cluster else max(1, min(_DEFAULT_DATA_MAX, disks - parity))
    return Code(data, parity)


def first_parity(disks: int, parity: int | None, minio_parity: int | None) -> int | None:
    """Return a new pool's parity: the setting, or else that of MinIO's storage class. Raises: PoolRefused."""
    if parity is not None or minio_parity is None:
        return parity
    if minio_parity >= disks:
        raise PoolRefused(
            f"there is more parity than disks: MINIO_STORAGE_CLASS_STANDARD is EC:{minio_parity}, but the pool has only "
            f"{disks} disks; add disks or lower the parity"
        )
    return max(1, minio_parity)  # a pool always has some redundancy


def first_layout(pool_id: str, code: Code, disks: Sequence[Member], nodes: Sequence[Node] = ()) -> Layout:
    """Return version 1 of a pool's layout. Raises: PoolRefused."""
    require_enough_disks(code, len(disks), is_cluster=bool(nodes))
    return _arranged(
        Layout(pool=pool_id, version=1, code=code, disks=tuple(disks), sets=(), nodes=tuple(nodes)),
        range(len(disks)),
        [()] * SETS,
    )


def require_enough_disks(code: Code, disks: int, *, is_cluster: bool = False) -> None:
    """Raise PoolRefused if a new pool has more parity than disks. A cluster with the default code may start smaller."""
    if code.parity > disks and not (is_cluster and code == THREE_COPIES):
        raise PoolRefused(
            f"there is more parity than disks: storage.erasure.parity is {code.parity}, but the pool has only {disks} "
            f"of the {code.width} disks that the code {code} needs; add disks or lower the parity"
        )


def rebalanced(
    layout: Layout, disks: Sequence[Member], nodes: Sequence[Node], draining: Collection[str] = ()
) -> Layout:
    """Return the next version of a layout, with the given disks and nodes.

    `draining` are the ids of those `disks` that must be in no set. It must include the earlier drains that continue.

    Raises: PoolRefused, also if the removal of a disk would force an erasure-coded pool to store copies.
    """
    index_of = {disk.id: index for index, disk in enumerate(disks) if disk.id not in draining}
    before = [[index_of.get(disk.id) for disk in layout.disks_of(number)] for number in range(SETS)]
    draft = replace(layout, version=layout.version + 1, disks=tuple(disks), nodes=tuple(nodes))
    result = _arranged(draft, index_of.values(), before)
    if result.target.data < layout.target.data and any(None in each for each in before):
        raise PoolRefused(f"the remaining disks are not enough: {shortfall(result)}; add a disk or a node first")
    return result


def survives_loss(layout: Layout, code: Code, positions: Mapping[Member, int]) -> bool:
    """Return whether a blob with these fragments can still be read after the loss of any one failure domain.

    If the sets lie on one node, the disks are the failure domains. If they have one disk, no loss can be survived, and
    it is enough that the blob can be read.
    """
    sample = layout.disks_of(0)  # if any set spans several nodes, all do
    are_nodes = len({disk.node for disk in sample}) > 1
    only_in: dict[int, str | None] = {}  # the domain that has each position, or None if several have it
    for disk, position in positions.items():
        domain = disk.node if are_nodes else disk.id
        only_in[position] = domain if only_in.get(position, domain) == domain else None
    exposed = [domain for domain in only_in.values() if domain is not None and len(sample) > 1]
    return len(only_in) - max(map(exposed.count, exposed), default=0) >= code.data


def survives_zone_loss(layout: Layout, code: Code, disks: Collection[Member]) -> bool:
    """Return whether a blob with a different fragment, or a copy, on each of these disks survives any zone's loss."""
    if not layout.has_zones:
        return False
    zones = layout.zones
    return len(disks) - max(Counter(zones[disk.node] for disk in disks).values(), default=0) >= code.data


def zone_shortfall(layout: Layout) -> str | None:
    """Return why the sets could not serve all reads and writes after the loss of a zone, or None if they could."""
    if not layout.has_zones:
        return "the nodes have no zones"
    code, zones, found = layout.target, layout.zones, None
    for number in range(SETS):
        nodes = [disk.node for disk in layout.disks_of(number)]
        for zone, count in Counter(map(zones.get, nodes)).items():
            if count > code.parity:
                return (
                    f"the zone {zone} holds {count} of a blob's {code.width} fragments, but the code {code} survives "
                    f"the loss of only {code.parity}"
                )
            if len({node for node in nodes if zones[node] != zone}) < 2:
                found = f"without the zone {zone}, some new blobs would reach only one node, and a write needs two"
    return found


def lost_zone_tolerance(before: Layout, after: Layout) -> str | None:
    """Return why `after` does not survive the loss of a zone, if `before` does."""
    return None if zone_shortfall(before) else zone_shortfall(after)


def shortfall(layout: Layout) -> str | None:
    """Return why a layout does not store blobs in its code, or None if it does."""
    code, draining = layout.code, layout.draining
    if layout.target == code:
        return None
    active = [disk for disk in layout.disks if disk not in draining]
    if len(active) < code.width:
        return f"the code {code} needs {code.width} disks, but the pool has {len(active)}"
    return (
        f"one node would hold {_node_share(active, code.width)} fragments of a blob, but the code {code} survives the "
        f"loss of only {code.parity}"
    )


def _arranged(draft: Layout, active: Collection[int], before: Sequence[Sequence[int | None]]) -> Layout:
    """Return `draft` with sets of the disks whose indexes are `active`. `before` gives their previous positions."""
    disks, code = {index: draft.disks[index] for index in active}, draft.code
    if not disks:
        raise PoolRefused("the pool would have no disk left for its data")
    members = list(disks.values())
    is_one_node = len({disk.node for disk in members}) == 1
    fits = len(disks) >= code.width and (is_one_node or _node_share(members, code.width) <= code.parity)
    width = code.width if fits else min(code.parity + 1, len(disks))
    chance = random.Random(f"{draft.pool} {draft.version}")
    sets = _Sets(disks, draft.zones, _limits(members, draft.zones, width, code.parity), chance)
    sets.fill(before, width)
    sets.balance()
    ordered = (_positioned(chosen, old, chance) for chosen, old in zip(sets.chosen, before, strict=True))
    return _validated(replace(draft, sets=tuple(ordered)))


def _node_share(disks: Sequence[Member], width: int) -> int:
    """Return the smallest limit on disks per node with which a set of `width` disks can still be filled."""
    return _share(Counter(disk.node for disk in disks).values(), width)


def _share(counts: Collection[int], width: int) -> int:
    """Return the smallest limit per group with which groups of these sizes can supply `width` disks."""
    return next(share for share in range(1, width + 1) if _supply(counts, share) >= width)


def _supply(counts: Collection[int], share: int) -> int:
    return sum(min(share, count) for count in counts)


class _Limits(NamedTuple):
    """How many disks of one set may be in one place. A pool without zones counts as the single zone ""."""

    per_zone: int
    full_zones: int  # how many zones may reach `per_zone`; this makes four disks 2+1+1 rather than 2+2+0
    per_node: Mapping[str, int]  # by the node's zone


def _limits(disks: Sequence[Member], zones: Mapping[str, str], width: int, parity: int) -> _Limits:
    counts: dict[str, list[int]] = {}  # by zone: the number of disks of each node
    for node, count in Counter(disk.node for disk in disks).items():
        counts.setdefault(zones.get(node, ""), []).append(count)

    def supplies(per_node: int) -> list[int]:
        return [_supply(each, per_node) for each in counts.values()]

    per_zone = _share(supplies(max(parity, _node_share(disks, width))), width)
    per_node = next(share for share in range(1, width + 1) if _supply(supplies(share), per_zone) >= width)
    # A zone with many nodes spreads its disks further than the zone that has the fewest.
    by_zone = {zone: _share(each, min(per_zone, _supply(each, per_node))) for zone, each in counts.items()}
    return _Limits(per_zone, width - _supply(supplies(per_node), per_zone - 1), by_zone)


class _Sets:
    """Chooses the disks of each set, without their positions. Disks are named by their indexes in the layout."""

    def __init__(
        self, disks: Mapping[int, Member], zones: Mapping[str, str], limits: _Limits, chance: random.Random
    ) -> None:
        self.chosen: list[set[int]] = [set() for _ in range(SETS)]
        self._node = {index: disk.node for index, disk in disks.items()}
        self._zone = {index: zones.get(disk.node, "") for index, disk in disks.items()}
        are_sizes_known = all(disk.size_bytes for disk in disks.values())
        self._weight = {index: disk.size_bytes if are_sizes_known else 1 for index, disk in disks.items()}
        self._limits = limits
        self._chance = chance
        self._sets_of: dict[int, set[int]] = {index: set() for index in disks}
        self._on_node: list[Counter[str]] = [Counter() for _ in range(SETS)]
        self._in_zone: list[Counter[str]] = [Counter() for _ in range(SETS)]
        self._before: Sequence[Sequence[int | None]] = ()

    def fill(self, before: Sequence[Sequence[int | None]], width: int) -> None:
        """Keep the previous disks where the rules allow it, and fill each vacancy with the emptiest disk."""
        self._before = before
        for number, old in enumerate(before):
            for disk in sorted((each for each in old if each is not None), key=self._load):
                if len(self.chosen[number]) < width and self._admits(number, disk):
                    self._add(number, disk)
        disks = list(self._node)
        for number, chosen in enumerate(self.chosen):
            self._chance.shuffle(disks)
            while len(chosen) < width:
                self._add(number, min((disk for disk in disks if self._admits(number, disk)), key=self._load))

    def balance(self) -> None:
        """Move positions from full disks to empty ones. This ends, because every move makes the loads more even."""
        while self._move_one():
            pass

    def _move_one(self) -> bool:
        takers = sorted(self._node, key=self._load)
        for giver in sorted(self._node, key=lambda disk: -self._load(disk, less=1)):
            for taker in takers:
                if self._load(taker) >= self._load(giver, less=1):
                    break
                if numbers := [each for each in sorted(self._sets_of[giver]) if self._admits(each, taker, giver)]:
                    self._chance.shuffle(numbers)
                    # A position that has only just been assigned holds no data yet, so it is the cheapest to move.
                    number = min(numbers, key=lambda n: (giver in self._before[n]) - (taker in self._before[n]))
                    self._remove(number, giver)
                    self._add(number, taker)
                    return True
        return False

    def _load(self, disk: int, less: int = 0) -> float:
        return (len(self._sets_of[disk]) - less) / self._weight[disk]

    def _admits(self, number: int, disk: int, instead_of: int | None = None) -> bool:
        node, zone, limits = self._node[disk], self._zone[disk], self._limits
        if disk in self.chosen[number]:
            return False
        if instead_of is not None and self._node[instead_of] == node:
            return True
        if self._on_node[number][node] >= limits.per_node[zone]:
            return False
        in_zone, left = self._in_zone[number], None if instead_of is None else self._zone[instead_of]
        if zone == left or in_zone[zone] < limits.per_zone - 1:
            return True
        return in_zone[zone] < limits.per_zone and limits.full_zones > sum(
            count == limits.per_zone for each, count in in_zone.items() if each != left
        )

    def _add(self, number: int, disk: int) -> None:
        self.chosen[number].add(disk)
        self._sets_of[disk].add(number)
        self._on_node[number][self._node[disk]] += 1
        self._in_zone[number][self._zone[disk]] += 1

    def _remove(self, number: int, disk: int) -> None:
        self.chosen[number].remove(disk)
        self._sets_of[disk].remove(number)
        self._on_node[number][self._node[disk]] -= 1
        self._in_zone[number][self._zone[disk]] -= 1


def _positioned(chosen: set[int], before: Sequence[int | None], chance: random.Random) -> tuple[int, ...]:
    """Order the disks of a set. New disks get the free positions at random, which spreads parity over all disks."""
    kept = {position: disk for position, disk in enumerate(before[: len(chosen)]) if disk in chosen}
    new = sorted(chosen.difference(kept.values()))
    chance.shuffle(new)
    return tuple(kept[position] if position in kept else new.pop() for position in range(len(chosen)))


def _validated(layout: Layout) -> Layout:
    if fault := layout.fault():
        raise PoolRefused(f"the layout would be invalid: {fault}")
    if len(layout.dump()) > DOCUMENT_MAX_BYTES:
        raise PoolRefused(f"the layout would exceed {DOCUMENT_MAX_BYTES} bytes: use shorter paths and node ids")
    return layout
