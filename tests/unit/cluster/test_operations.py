"""The decisions behind `bleepstore cluster`: changes of the layout, the quorum, and whether a node can be stopped."""

from __future__ import annotations

from dataclasses import replace

import pytest

from bleepstore.cli.cluster import rendered
from bleepstore.cluster.membership import changes as membership
from bleepstore.cluster.node.state import Refusal
from bleepstore.cluster.status.cluster_view import Nodes
from bleepstore.cluster.status.report import ClusterStatus, without_down_nodes
from bleepstore.healing.status import DiskStatus, PoolStatus
from bleepstore.healing.survey_state import Cursor, SurveyState
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disk import DiskState, PoolRefused
from tests.unit.cluster.layouts import THREE, disk, healed, layout_of, node, nodes_of


@pytest.mark.parametrize(
    ("nodes", "pool", "obstacle"),
    [
        (nodes_of(THREE, applied_index=10), healed(THREE), "The metadata of c is 4990 entries behind."),
        (nodes_of(THREE, leader=""), healed(THREE), "The rqlite of c is not in contact with the leader."),
        (nodes_of(THREE, term=3, leader=""), healed(THREE), "The metadata has no quorum, so requests fail."),
        (nodes_of(THREE, down="bc"), healed(THREE), "The metadata has no quorum, so requests fail."),
        (nodes_of(layout_of("ab")), healed(THREE), "The quorum needs all of the running voters (2 of 2)."),
        (replace(nodes_of(THREE), faults=("b cannot reach c",)), healed(THREE), "b cannot reach c"),
        (nodes_of(THREE), healed(THREE, waiting=7), "Blobs that wait for healing: 7."),
        (nodes_of(THREE), healed(THREE, survey=None), "The metadata does not answer."),
        (nodes_of(THREE), healed(THREE, survey=SurveyState((THREE,))), "has yet to check 256 of the 256 sets"),
        (nodes_of(THREE), healed(THREE, tolerated=0), "Some blobs would not survive the loss of a node."),
        (nodes_of(THREE), healed(THREE, disks=(DiskStatus(disk("b"), "full"),)), "The disk /disk0 of b is full."),
        (nodes_of(THREE), healed(THREE, disks=(DiskStatus(disk("b", 1), "draining"),)), "remove a replaced disk"),
        (nodes_of(THREE), healed(THREE, disks=tuple(DiskStatus(disk(each), "draining") for each in "ab")), "--force"),
        (nodes_of(THREE), healed(THREE, disks=(DiskStatus(disk("b"), "rebuilding"),)), "fill a disk that was away"),
    ],
)
def test_each_obstacle_forbids_stopping_a_node(nodes: Nodes, pool: PoolStatus, obstacle: str) -> None:
    assert obstacle in " ".join(ClusterStatus(nodes, pool).obstacles)


@pytest.mark.parametrize(
    ("nodes", "sentence"),
    [
        (nodes_of(THREE), "1 more node, or 1 more disk can be lost"),
        (nodes_of(THREE, down="c"), "0 more nodes, or 0 more disks can be lost"),
        (nodes_of(THREE, applied_index=10), "0 more nodes, or 0 more disks can be lost"),
        (replace(nodes_of(THREE), has_raft=False, faults=("a link",)), "0 more nodes, or 0 more disks can be lost"),
        (nodes_of(layout_of("abcde")), "2 more nodes, or 2 more disks can be lost"),
        (replace(nodes_of(THREE), has_raft=False), "2 more nodes, or 2 more disks can be lost"),
    ],
)
def test_the_printed_tolerance_is_limited_by_the_quorum(nodes: Nodes, sentence: str) -> None:
    status = ClusterStatus(nodes, healed(THREE))
    assert sentence in rendered(status)
    assert status.to_json()["storage"]["tolerated_nodes"] == 2
    assert status.to_json()["storage"]["spare_nodes"] == int(sentence[0])


def test_unchecked_fragments_are_an_obstacle_after_an_upgrade() -> None:
    layout = layout_of("abc", Code(2, 1))
    survey = SurveyState((layout,), True, Cursor(sets_left=0), checked=None)
    status = ClusterStatus(nodes_of(layout), healed(layout, survey=survey, tolerated=0))
    assert status.obstacles == ["The healer has yet to check the fragments after the upgrade."]
    assert "have not been checked since the upgrade" in rendered(status)


def test_a_member_that_still_lacks_its_vote_is_a_problem() -> None:
    joiner = nodes_of(layout_of("abcd")).reports[-1]
    status = ClusterStatus(Nodes((*nodes_of(THREE).reports, joiner), True), healed(THREE))
    assert status.problems == ["Only 3 of the metadata's 4 voters are in the quorum."]
    assert not status.is_healthy


def test_a_disk_that_answers_counts_as_missing_if_its_node_is_down() -> None:
    state = DiskState._make(1 for _ in DiskState._fields)
    status = healed(THREE, disks=tuple(DiskStatus(each, "up", "", state) for each in THREE.disks))
    found = without_down_nodes(status, nodes_of(THREE, down="c"))
    assert [each.condition for each in found.disks] == ["up", "up", "missing"]
    assert (found.tolerated, found.tolerated_disks) == (1, 1)
    assert without_down_nodes(found, nodes_of(THREE, down="c")) == found


def test_different_releases_and_a_wrong_clock_are_shown_but_do_not_stop_an_upgrade() -> None:
    first, second, third = nodes_of(THREE).reports
    assert third.greeting is not None
    third = replace(third, greeting=replace(third.greeting, release="1.1"), clock_offset_ms=-90_000)
    status = ClusterStatus(Nodes((first, second, third), True), healed(THREE))
    assert status.obstacles == []
    assert status.warnings == [
        "The nodes run different releases: 1.0, 1.1.",
        "The clock of c differs from this machine's by 90 seconds.",
    ]


def test_members_with_different_keys_are_shown_but_do_not_stop_a_rotation() -> None:
    reports = tuple(
        replace(each, greeting=replace(each.greeting, settings={"auth.access_key": "#1", "encryption.keys": keys}))
        for each, keys in zip(nodes_of(THREE).reports, ("#2", "#2", "#3"), strict=True)
    )
    status = ClusterStatus(Nodes(reports, True), healed(THREE))
    assert status.obstacles == []
    assert status.warnings == ["The nodes differ in encryption.keys: a, b against c. Give all nodes the same settings."]


@pytest.mark.parametrize(
    ("names", "down", "is_allowed"),
    [("ab", "", True), ("abc", "c", True), ("abc", "b", False), ("abcd", "b", True), ("abcde", "bc", False)],
)
def test_the_last_node_may_leave_only_if_the_others_keep_a_quorum(names: str, down: str, is_allowed: bool) -> None:
    layout = layout_of(names)
    if is_allowed:
        membership.require_quorum_without(nodes_of(layout, down), layout.nodes[-1])
    else:
        with pytest.raises(Refusal, match="would lose its quorum"):
            membership.require_quorum_without(nodes_of(layout, down), layout.nodes[-1])


def test_concurrent_leaves_cannot_drain_every_node() -> None:
    layout = membership.draining(layout_of("ab"), "a", reduces_redundancy=True)
    with pytest.raises(Refusal, match="last copy"):
        membership.draining(layout, "b", reduces_redundancy=True)


def test_a_node_that_the_code_needs_cannot_leave() -> None:
    with pytest.raises(PoolRefused, match="not enough"):
        membership.draining(layout_of("abc", Code(2, 1)), "c", reduces_redundancy=True)


def test_a_node_is_removed_only_after_its_disks() -> None:
    with pytest.raises(Refusal):
        membership.removed(membership.draining(layout_of("abcd"), "d", reduces_redundancy=False), "d")


def test_a_join_does_not_end_the_drain_of_another_node() -> None:
    layout = membership.draining(layout_of("abcd"), "d", reduces_redundancy=False)
    assert membership.joined(layout, node("e", "e"), [disk("e")]).draining == (disk("d"),)


@pytest.mark.parametrize("count", [1, 2])
def test_a_replacement_keeps_the_old_disk_until_it_is_drained(count: int) -> None:
    new, disks = node("b", "e"), [disk("b", number + 1) for number in range(count)]
    layout = membership.replaced(THREE, THREE.nodes[1], new, disks)
    assert (layout.nodes[1], layout.draining, layout.disks[3:]) == (new, (disk("b"),), tuple(disks))
    assert membership.replaced(layout, THREE.nodes[1], new, disks) == layout
    with pytest.raises(Refusal, match="another command"):
        membership.replaced(layout, THREE.nodes[1], node("b", "d"), disks)


def test_a_silent_node_that_may_hold_a_last_copy_cannot_leave() -> None:
    status = healed(THREE, disks=(DiskStatus(disk("c"), "missing"),))
    membership.require_other_copies(status, "c")
    with pytest.raises(Refusal, match="last copy"):
        membership.require_other_copies(replace(status, has_unreadable=True), "c")
