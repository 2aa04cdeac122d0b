"""Which nodes vote in a cluster with zones, what its status says, and what a rebalance plans."""

from __future__ import annotations

from dataclasses import replace
from itertools import product

import pytest

from bleepstore.cli.cluster import rendered
from bleepstore.cluster.greetings import admission
from bleepstore.cluster.greetings.hello import Hello
from bleepstore.cluster.membership import changes as membership, rebalance, zones as rules
from bleepstore.cluster.membership.zones import voters_of
from bleepstore.cluster.node.state import Refusal
from bleepstore.cluster.status.report import ClusterStatus
from bleepstore.config import ConfigError, load_config
from bleepstore.storage.erasure import placement
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.layout import Layout, Node
from bleepstore.storage.peers import record_format
from tests.unit.cluster.layouts import THREE, disk, healed, node, nodes_of


def nodes_in(zones: str) -> list[Node]:
    return [replace(node(name), zone=zone) for name, zone in zip("abcdefg", zones, strict=False)]


def layout_in(zones: str, code: Code = placement.THREE_COPIES) -> Layout:
    return placement.first_layout("pool", code, [disk(each.id) for each in nodes_in(zones)], nodes_in(zones))


def status_of(layout: Layout, settings: str, down: str = "", tolerated_zones: int = 1) -> ClusterStatus:
    """All nodes vote. `settings` has the `cluster.zone` of each, or a space."""
    nodes, known = nodes_of(layout, down), record_format.NEWEST
    reports = tuple(
        replace(each, greeting=each.greeting and replace(each.greeting, zone=zone.strip(), record_format=known))
        for each, zone in zip(nodes.reports, settings, strict=True)
    )
    return ClusterStatus(replace(nodes, reports=reports), healed(layout, tolerated_zones=tolerated_zones))


@pytest.mark.parametrize("count", range(1, 7))
def test_with_three_zones_or_more_the_voters_outside_any_zone_are_a_majority(count: int) -> None:
    for zones in map("".join, product("wxyz", repeat=count)):
        nodes = nodes_in(zones)
        voters = voters_of(nodes)
        assert voters[0] == nodes[0]  # it founds the cluster
        if len({*zones}) >= 3:
            assert all(sum(each.zone != lost for each in voters) > len(voters) / 2 for lost in zones)
        if len({*zones}) < 3 or sum(min(zones.count(each), 2) for each in {*zones}) >= 5:
            assert len(voters) == min(count, 5)


@pytest.mark.parametrize(
    ("zones", "code", "changes", "sentence"),
    [
        ("xyz", Code(1, 2), {}, "Any one zone can be lost now."),
        ("xyz", Code(1, 2), {"settings": "xyy"}, "does not have the current cluster.zone of c"),
        ("xyz", Code(1, 2), {"settings": "xy "}, "is set on some nodes, but not on c"),
        ("xyz", Code(1, 2), {"down": "c"}, "Not even one node"),
        ("xyz", Code(1, 2), {"tolerated_zones": 0}, "have yet to be moved"),
        ("xxy", Code(1, 2), {}, "Without the zone x, some new blobs would reach only one node"),
        ("xxy", Code(2, 1), {}, "The zone x holds 2 of a blob's 3 fragments"),
        ("xxyy", Code(2, 2), {}, "The zone x has 2 of the 4 voters"),
        ("xxxyz", Code(1, 2), {}, "The voters are still changing"),
    ],
)
def test_the_status_says_why_no_zone_can_be_lost(zones: str, code: Code, changes: dict, sentence: str) -> None:
    status = status_of(layout_in(zones, code), **{"settings": zones} | changes)
    assert sentence in rendered(status)
    assert status.to_json()["can_lose_zone"] == sentence.startswith("Any")


def test_a_rollout_of_zones_is_no_obstacle_to_the_next_restart() -> None:
    assert "zone" not in rendered(status_of(THREE, "   ")).lower()
    for settings in ("x  ", "xy ", "xyz"):
        found = status_of(THREE, settings).to_json()
        assert (found["can_lose_node"], found["storage"]["rebalance_due"]) == (True, settings == "xyz")


def test_a_rebalance_needs_every_node() -> None:
    status = status_of(THREE, "xyz", down="c")
    with pytest.raises(Refusal, match="bring back, replace or remove c"):
        rebalance.propose(status.nodes, status.pool)


def test_neither_a_join_nor_a_replacement_changes_zones() -> None:
    assert not membership.joined(THREE, replace(node("d"), zone="x"), [disk("d")]).nodes[-1].zone
    layout = layout_in("xyz")
    assert membership.replaced(layout, layout.nodes[0], node("a", "9"), [disk("a", 1)]).zones == layout.zones


def test_no_cluster_forms_while_only_some_nodes_have_a_zone() -> None:
    answers = {name: Hello(name, name, name, run=name, record_format=record_format.NEWEST) for name in "ab"}
    with pytest.raises(Refusal, match="but not on b"):
        admission.founders(answers["b"], answers | {"a": replace(answers["a"], zone="x")}, 1)


def test_no_cluster_forms_with_zones_that_differ_only_in_case() -> None:
    answers = {name: Hello(name, name, name, name, record_format=record_format.NEWEST, zone=name) for name in "xXy"}
    with pytest.raises(Refusal, match="only in case"):
        admission.founders(answers["y"], answers, 1)


def test_a_newcomer_may_not_bring_a_zone_that_differs_only_in_case() -> None:
    newcomer = Hello("d", "d", "d", zone="X")
    with pytest.raises(Refusal, match="the zone X of d differs from the zone x only in case"):
        rules.require_fit(layout_in("xyz"), newcomer)
    for layout in (layout_in("xXy"), layout_in("wyz"), THREE):
        rules.require_fit(layout, newcomer)


def test_a_join_says_whether_its_zone_is_new() -> None:
    assert (
        rules.describe(layout_in("xyzw"), "d") == "It is the only node in the new zone w. The other zones are x, y, z."
    )
    assert rules.describe(layout_in("xyzx"), "d") == "It is in the zone x."
    assert rules.describe(THREE, "a") == ""


@pytest.mark.parametrize(
    ("before", "settings", "outcome"),
    [
        ("xxyz", "xXyz", "the zone X of b differs from the zone x only in case"),
        ("xxyz", "wWyz", "only in case"),
        ("xxyz", "XXyz", "The zone X is new."),
        ("xXyz", "xXyw", "The zone w is new."),
        ("xXyz", "xxyz", "The zone of b changes from X to x."),
    ],
)
def test_a_rebalance_adds_no_zone_that_differs_only_in_case(before: str, settings: str, outcome: str) -> None:
    status = status_of(layout_in(before), settings)
    try:
        said = " ".join(rebalance.propose(status.nodes, status.pool).changes(has_raft=True))
    except Refusal as refusal:
        said = str(refusal)
    assert outcome in said


@pytest.mark.parametrize("name", ["rack 1", "a/b", "x" * 64, "zoné"])
def test_an_odd_name_is_refused(name: str) -> None:
    with pytest.raises(ConfigError, match="up to 63 letters"):
        load_config({}, environ={"BLEEPSTORE_CLUSTER_ZONE": name})
