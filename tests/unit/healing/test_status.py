"""How many more failures the status promises."""

from __future__ import annotations

from itertools import combinations

import pytest

from bleepstore.healing.status import pool_status
from bleepstore.healing.survey_state import LAYOUTS_MAX, Cursor, SurveyState
from bleepstore.healing.tolerance import tolerance
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.layout import SETS, Layout, Member, Node
from tests.unit.healing.rig import Process


def layout_of(code: Code, nodes: str, version: int = 1, order: tuple[int, ...] = ()) -> Layout:
    disks = tuple(Member(str(index), node, f"/{index}") for index, node in enumerate(nodes))
    members = tuple(Node(each, f"{each}:1", each) for each in sorted({*nodes}))
    return Layout("pool", version, code, disks, (order or tuple(range(code.width)),) * SETS, members)


@pytest.mark.parametrize(("code", "nodes"), [(Code(1, 2), "abc"), (Code(4, 2), "aabbcc"), (Code(3, 3), "aabcde")])
def test_the_tolerance_is_that_of_the_worst_combination_of_failures(code, nodes) -> None:
    layout = layout_of(code, nodes)
    for up in (each for size in range(code.width + 1) for each in combinations(layout.disks, size)):
        survived = [
            count
            for count in range(len(layout.nodes) + 1)
            if all(sum(each.node not in gone for each in up) >= code.data for gone in combinations({*nodes}, count))
        ]
        assert tolerance([layout], 0, {each.id for each in up}, layout.domain) == max(survived, default=-1)


def test_a_restart_continues_with_the_current_set_and_covers_all_others() -> None:
    state = SurveyState((layout_of(Code(1, 1), "ab"),), cursor=Cursor(200, "c8ff", 10))
    assert [number for number in range(SETS) if not state.is_surveyed(number)] == list(range(200, 210))
    assert state.restarted().cursor == Cursor(200, "", SETS)


def test_too_many_layouts_since_the_last_survey_make_the_redundancy_unknown() -> None:
    state = SurveyState((layout_of(Code(1, 1), "abc"),), is_known=True)
    for version in range(2, LAYOUTS_MAX + 2):
        assert state.is_known
        state = state.following(layout_of(Code(1, 1), "abc", version, (0, 1 if version % 2 else 2)))
    assert (state.is_known, len(state.layouts)) == (False, LAYOUTS_MAX)


@pytest.mark.ci
def test_waiting_blobs_lower_the_tolerance(new_rig) -> None:
    rig = new_rig(1, 2)
    Process(rig).finish()
    rig.unplug(0)
    ref = rig.put()
    rig.plug(0)
    status = rig.status()
    assert (status.tolerated, rig.spare(ref), status.waiting, status.is_healthy) == (0, 1, 1, False)
    rig.unplug(1)  # two of three disks are up, but only one has the blob
    assert (rig.status().tolerated, rig.spare(ref)) == (0, 0)


@pytest.mark.ci
def test_a_layout_that_no_surveyor_has_seen_still_counts(new_rig) -> None:
    rig = new_rig(1, 1, 3)
    rig.arrange(0, 1)
    healer = Process(rig)
    healer.finish(healer.survey)
    rig.arrange(0, 2)
    ref = rig.put()
    rig.arrange(0, 1)
    rig.wipe(2)
    assert (rig.status().tolerated, rig.spare(ref)) == (0, 0)


def test_without_the_metadata_the_status_shows_the_disks_and_promises_nothing(new_rig) -> None:
    rig = new_rig(2, 1)
    rig.unplug(0)
    rig.unplug(1)
    status = pool_status(rig.pool, None).to_json()
    assert [each["state"] for each in status["disks"]] == ["missing", "missing", "up"]
    assert (status["tolerated_disks"], status["has_unreadable_blobs"], status["healthy"]) == (None, True, False)
