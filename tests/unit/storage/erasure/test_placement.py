"""Which disks form each set."""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

import pytest
from hypothesis import given, settings, strategies as st

from bleepstore.storage.erasure import placement
from bleepstore.storage.erasure.code import COPY, Code
from bleepstore.storage.erasure.disk import PoolRefused
from bleepstore.storage.erasure.layout import SETS, Layout, Member, Node
from bleepstore.storage.erasure.writer import plan_for

SHAPES = st.lists(st.lists(st.sampled_from([1, 2, 3, 10, 1_000]), min_size=1, max_size=4), min_size=1, max_size=4)
CODES = st.builds(Code, st.integers(1, 4), st.integers(1, 3))


def hardware(shape: Sequence[Sequence[int]]) -> tuple[list[Member], list[Node]]:
    """Return the disks and nodes of a pool. `shape` has the sizes of each node's disks."""
    disks = [
        Member(f"{n}.{d}", f"n{n}", f"/{d}", size) for n, sizes in enumerate(shape) for d, size in enumerate(sizes)
    ]
    return disks, [Node(f"n{n}", f"n{n}:1", "i") for n in range(len(shape))]


def first(code: Code, shape: Sequence[Sequence[int]]) -> Layout:
    return placement.first_layout("pool", code, *hardware(shape))


def loads(layout: Layout) -> list[int]:
    counts = Counter(itertools.chain(*layout.sets))
    return [counts[index] for index in range(len(layout.disks))]


def moved(before: Layout, after: Layout) -> int:
    return sum(old != new for n in range(SETS) for old, new in zip(before.disks_of(n), after.disks_of(n), strict=True))


def assert_sound(layout: Layout) -> None:
    """Assert that every set survives the loss of a node, and that no single move would improve the balance."""
    assert Layout.load(layout.dump()) == layout
    load = {disk: count for disk, count in zip(layout.disks, loads(layout), strict=True) if count}
    sets = {frozenset(layout.disks_of(number)) for number in range(SETS)}

    def crowding(disks: frozenset[Member]) -> int:
        return max(Counter(disk.node for disk in disks).values())

    share = max(map(crowding, sets))
    per_node = Counter(disk.node for disk in load).values()
    assert sum(min(share - 1, count) for count in per_node) < layout.target.width
    assert len(per_node) == 1 or share <= layout.target.parity
    for giver, taker in itertools.permutations(load, 2):
        if load[taker] * giver.size_bytes < (load[giver] - 1) * taker.size_bytes:
            candidates = (each - {giver} | {taker} for each in sets if giver in each and taker not in each)
            assert all(crowding(each) > share for each in candidates)


@pytest.mark.hypothesis
@pytest.mark.parametrize("examples", [settings().max_examples // 5, pytest.param(400, marks=pytest.mark.full)])
def test_every_change_gives_sound_sets_in_which_disks_keep_their_positions(examples: int) -> None:
    @settings(max_examples=examples)
    @given(CODES, SHAPES, SHAPES, st.integers(0, 15))
    def check(code: Code, old_shape: list[list[int]], new_shape: list[list[int]], drained: int) -> None:
        disks, nodes = hardware(new_shape)
        draining = disks[drained : drained + 1]
        try:
            before = first(code, old_shape)
            after = placement.rebalanced(before, disks, nodes, [disk.id for disk in draining])
        except PoolRefused:
            return
        assert (before.draining, list(after.draining), after.version) == ((), draining, 2)
        assert_sound(before)
        assert_sound(after)
        for number in range(SETS):
            old, new = ([disk.id for disk in each.disks_of(number)] for each in (before, after))
            assert all(new[position] == disk for position, disk in enumerate(old[: len(new)]) if disk in new)
        assert placement.rebalanced(after, disks, nodes, [disk.id for disk in draining]).sets == after.sets

    check()


def zoned(layout: Layout, zones: str) -> Layout:
    nodes = [replace(node, zone=zone) for node, zone in zip(layout.nodes, zones, strict=False)]
    return placement.rebalanced(layout, layout.disks, nodes)


@pytest.mark.hypothesis
@pytest.mark.parametrize("examples", [settings().max_examples // 5, pytest.param(150, marks=pytest.mark.full)])
def test_no_choice_of_disks_is_spread_better_over_zones_and_then_over_nodes(examples: int) -> None:
    shapes = st.lists(st.lists(st.sampled_from([1, 3, 1_000]), min_size=1, max_size=3), min_size=3, max_size=6)

    @settings(max_examples=examples)
    @given(CODES, shapes, st.text("abcd", min_size=6, max_size=6))
    def check(code: Code, shape: list[list[int]], zones: str) -> None:
        before = first(code, shape)
        after = zoned(before, zones)
        zone_of, code = after.zones, after.target

        def crowding(disks: Sequence[Member]) -> tuple[bool, int, int]:
            on_node = max(Counter(each.node for each in disks).values())
            return on_node > code.parity, max(Counter(zone_of[each.node] for each in disks).values()), on_node

        best = min(map(crowding, itertools.combinations(after.disks, code.width)))
        assert {crowding(after.disks_of(number)) for number in range(SETS)} == {best}
        assert (Layout.load(after.dump()), code, after.draining) == (after, before.target, ())
        assert zoned(after, zones).sets == after.sets
        for old, new in zip(before.sets, after.sets, strict=True):
            assert all(new[position] == disk for position, disk in enumerate(old) if disk in new)
        rests = [{each for each in after.disks if zone_of[each.node] != zone} for zone in set(zones)]
        is_writable = all(plan_for(after, number, rest) for rest in rests for number in range(SETS))
        assert (placement.zone_shortfall(after) is None) == (best[1] <= code.parity and is_writable)

    check()


def test_a_small_zone_is_not_left_out_and_does_not_crowd_the_nodes_of_others() -> None:
    assert loads(zoned(first(Code(2, 2), [[9]] * 4 + [[1]]), "aabbc"))[-1] == SETS
    layout = zoned(first(Code(4, 2), [[1, 1]] * 5), "aabbc")
    assert all(len({disk.node for disk in layout.disks_of(number)}) == 5 for number in range(SETS))


def test_load_is_proportional_to_capacity_as_far_as_the_rules_allow() -> None:
    assert loads(first(Code(1, 1), [[1, 1, 2, 4]])) == [64, 64, 128, 256]
    assert loads(first(Code(1, 1), [[1, 1, 1_000]])) == [128, 128, 256]
    assert loads(first(Code(1, 2), [[1, 3], [1], [9]])) == [64, 192, 256, 256]
    assert loads(first(Code(1, 1), [[0, 5, 9, 1]])) == [128] * 4  # one size is unknown


def test_parity_is_spread_over_all_disks() -> None:
    assert min(Counter(each[-1] for each in first(Code(4, 2), [[1] * 6]).sets)[disk] for disk in range(6)) > 20


@pytest.mark.parametrize(
    ("code", "old", "new"),
    [(Code(4, 2), [[1] * 6], [[1] * 8]), (Code(1, 2), [[1]] * 3, [[1]] * 4), (Code(4, 2), [[1, 1]] * 3, [[1, 1]] * 4)],
)
def test_growing_and_shrinking_move_only_the_positions_of_the_disks_concerned(
    code: Code, old: list[list[int]], new: list[list[int]]
) -> None:
    before = first(code, old)
    grown = placement.rebalanced(before, *hardware(new))
    added = [count for disk, count in zip(grown.disks, loads(grown), strict=True) if disk not in before.disks]
    assert max(loads(grown)) == min(loads(grown))
    assert moved(before, grown) == moved(grown, placement.rebalanced(grown, *hardware(old))) == sum(added)


def test_a_pool_stores_copies_until_it_has_grown_enough_for_its_code() -> None:
    layout, targets = first(Code(4, 2), [[1, 1]]), []
    assert placement.shortfall(layout) == "the code 4+2 needs 6 disks, but the pool has 2"
    for shape in ([[1, 1]], [[1, 1]] * 2, [[1, 1, 1]] * 2, [[1, 1, 1]] * 3):
        layout = placement.rebalanced(layout, *hardware(shape))
        targets.append((str(layout.target), (placement.shortfall(layout) or "")[:21]))
    assert targets[1:] == [("1+2", "the code 4+2 needs 6 "), ("1+2", "one node would hold 3"), ("4+2", "")]


def test_a_cluster_with_the_default_code_can_start_with_one_disk() -> None:
    assert first(Code(1, 2), [[1]]).target == COPY


def test_impossible_layouts_are_refused_by_name() -> None:
    layout = first(Code(4, 2), [[1, 1]] * 3)
    disks, nodes = layout.disks, layout.nodes
    long_paths = [replace(disk, path="x" * 11_000) for disk in disks]
    for attempt, message in (
        (lambda: first(Code(2, 4), [[1] * 3]), "more parity than disks"),
        (lambda: placement.rebalanced(layout, disks, nodes, ["0.0"]), "needs 6 disks, but the pool has 5"),
        (lambda: placement.rebalanced(layout, *hardware([[1] * 3] * 2)), "one node would hold 3 fragments"),
        (lambda: placement.rebalanced(layout, disks, nodes, [disk.id for disk in disks]), "no disk left"),
        (lambda: placement.rebalanced(layout, (*disks, disks[0]), nodes), "2 disks have the id 0.0"),
        (lambda: placement.rebalanced(layout, disks, nodes[1:]), "not listed"),
        (lambda: placement.rebalanced(layout, long_paths, nodes), "shorter paths"),
    ):
        with pytest.raises(PoolRefused, match=message):
            attempt()


@pytest.mark.parametrize(
    ("shape", "code", "positions", "survives"),
    [
        ([[1]] * 3, COPY, [0, 0], True),
        ([[1]] * 3, COPY, [0], False),
        ([[1, 1]] * 3, COPY, [0, 0], False),  # both copies are on one node
        ([[1] * 3], COPY, [0, 0], True),
        ([[1] * 3], COPY, [0], False),
        ([[1]], COPY, [0], True),
        ([[1]], COPY, [], False),
        ([[1] * 6], Code(4, 2), [0, 1, 2, 3, 4], True),
        ([[1] * 6], Code(4, 2), [0, 1, 2, 3, 3], False),
        ([[1, 1]] * 3, Code(4, 2), [0, 1, 2, 3, 4], False),
        ([[1, 1]] * 3, Code(4, 2), [0, 1, 2, 3, 4, 5], True),
    ],
)
def test_survives_loss(shape: list[list[int]], code: Code, positions: list[int], survives: bool) -> None:
    layout = first(Code(1, 2) if code == COPY else code, shape)
    assert placement.survives_loss(layout, code, dict(zip(layout.disks, positions, strict=False))) is survives


def test_default_codes() -> None:
    default = placement.default_code
    assert [str(default(n)) for n in (2, 3, 4, 5, 6, 10, 16)] == ["1+1", "1+2", "2+2", "3+2", "4+2", "8+2", "8+2"]
    assert [default(n, is_cluster=True) for n in (1, 2, 12)] == [Code(1, 2)] * 3
    assert (default(6, parity=3), default(6, data=5), default(3, is_cluster=True, data=2)) == ((3, 3), (5, 1), (2, 1))
