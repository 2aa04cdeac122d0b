"""The code that URLs give a new cluster, compared with three copies by taking nodes and zones away."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import combinations
from typing import Any

import pytest

from bleepstore.cluster.greetings.hello import Hello
from bleepstore.cluster.membership import founding, zones
from bleepstore.cluster.membership.founding import HALF
from bleepstore.cluster.node.state import Refusal
from bleepstore.config import load_config
from bleepstore.config.checks.cluster import DISKS
from bleepstore.config.minio.options import ARGUMENTS
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.layout import SETS, Layout
from bleepstore.storage.erasure.placement import THREE_COPIES
from bleepstore.storage.erasure.writer import plan_for
from tests.unit.cluster.layouts import disk, node

POSTGRES = {"metadata.engine": "postgres", "metadata.postgres.url": "postgresql:///unused"}


def founded(
    places: str, disks_each: int = 1, *, sizes: Sequence[int] = (), objection: str = "", source: str = ARGUMENTS,
    storage_class: str = "", **settings: Any,
) -> Layout:  # fmt: skip
    """Return the first layout of nodes whose zones are the letters of `places`. A hyphen is a node without a zone."""
    given = {"cluster.peers": "a:9300", "cluster.node_id": "a", "cluster.secret": "s" * 32, "auth.secret_key": "k" * 20}
    config = load_config(given | settings, environ={"MINIO_STORAGE_CLASS_STANDARD": storage_class})
    config = replace(config, sources={**config.sources, DISKS: source})
    nodes = [replace(node(chr(ord("a") + n), f"{n}"), zone=zone.strip("-")) for n, zone in enumerate(places)]
    disks = [
        replace(disk(each.id, number), size_bytes=size_bytes)
        for each, size_bytes in zip(nodes, sizes or [1 << 40] * len(nodes), strict=True)
        for number in range(disks_each)
    ]
    greetings = [Hello(each.id, each.incarnation, each.address) for each in nodes]
    greetings[-1] = replace(greetings[-1], code_objection=objection)
    return founding.first_layout(config, greetings, nodes, disks)


def survived(layout: Layout, *, has_raft: bool) -> set[tuple[str, str, int]]:
    """Return each kind of request, unit and count, such that the requests work after any loss of that many."""
    voters = {each.id for each in zones.voters_of(layout.nodes)}
    numbers = {frozenset(layout.sets[number]): number for number in range(SETS)}.values()
    found = set()
    for unit, domains in (("node", {name: name for name in layout.zones}), ("zone", layout.zones)):
        for count in range(1, min(len({*domains.values()}), 4)):
            works = {"read": True, "write": True, "write in every set": True}
            for lost in combinations({*domains.values()}, count):
                left = {each for each in layout.disks if domains[each.node] not in lost}
                has_quorum = not has_raft or 2 * len(voters & {each.node for each in left}) > len(voters)
                plans = [plan_for(layout, number, left) for number in numbers] if has_quorum else [None]
                held = min(len(left.intersection(layout.disks_of(number))) for number in numbers)
                works["read"] &= has_quorum and held >= layout.target.data
                works["write"] &= any(plans)
                works["write in every set"] &= all(plans)
            found |= {(kind, unit, count) for kind in works if works[kind]}
    return found


@pytest.mark.parametrize("disks_each", [1, pytest.param(2, marks=pytest.mark.full)])
@pytest.mark.parametrize(
    ("places", "with_rqlite", "with_postgres"),
    [  # the code, and the numbers of nodes and of zones whose loss reads survive
        ("---", (THREE_COPIES, 1, 0), (THREE_COPIES, 2, 0)),
        ("----", (HALF, 1, 0), (HALF, 2, 0)),
        ("-----", (HALF, 2, 0), (HALF, 2, 0)),
        ("------", (HALF, 2, 0), (HALF, 2, 0)),
        ("--------", (HALF, 2, 0), (HALF, 2, 0)),
        ("xxxx", (HALF, 1, 0), (HALF, 2, 0)),
        ("xxyy", (HALF, 1, 0), (HALF, 2, 1)),
        ("xxxyy", (HALF, 2, 0), (HALF, 2, 1)),
        ("xxxy", (THREE_COPIES, 1, 0), (THREE_COPIES, 2, 1)),
        ("xxxxxy", (THREE_COPIES, 2, 0), (THREE_COPIES, 2, 1)),
        ("xxyz", (HALF, 1, 1), (THREE_COPIES, 2, 2)),
        ("xxxyz", (HALF, 1, 1), (THREE_COPIES, 2, 2)),
        ("xxyyz", (HALF, 2, 1), (THREE_COPIES, 2, 2)),
        ("xxyyzz", (HALF, 2, 1), (THREE_COPIES, 2, 2)),
        ("wxyz", (HALF, 1, 1), (HALF, 2, 2)),
        ("wwxyz", (HALF, 2, 1), (HALF, 2, 2)),
        ("vwxyz", (HALF, 2, 2), (HALF, 2, 2)),
    ],
)
def test_the_chosen_code_survives_every_loss_that_three_copies_survive(places, with_rqlite, with_postgres, disks_each):
    for settings, expected in (({}, with_rqlite), (POSTGRES, with_postgres)):
        chosen, copies = founded(places, disks_each, **settings), founded(places, disks_each, source="", **settings)
        assert copies.code == THREE_COPIES
        now, before = survived(chosen, has_raft=not settings), survived(copies, has_raft=not settings)
        assert now >= before
        assert (
            chosen.target,
            *(sum(each[:2] == ("read", unit) for each in now) for unit in ("node", "zone")),
        ) == expected
        assert not any(unit == "node" and count <= 2 for _, unit, count in (
            survived(copies, has_raft=False) - survived(chosen, has_raft=False)
        )), "what the blobs survive does not depend on the quorum"  # fmt: skip


@pytest.mark.parametrize(
    ("settings", "code"),
    [
        ({"data": 1}, THREE_COPIES),
        ({"parity": 2}, THREE_COPIES),
        ({"parity": 1}, Code(1, 1)),
        ({"data": 3}, Code(3, 1)),
    ],
)
def test_a_setting_means_the_same_with_urls_as_without(settings, code, caplog):
    assert founded("----", **{f"storage.erasure.{name}": value for name, value in settings.items()}).code == code
    assert not caplog.records


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ({"objection": "it lacks the extra"}, "node d: it lacks the extra"),
        ({"sizes": [1_000, 1_000, 1_000, 100]}, "would hold less"),
        ({"places": "xxxy"}, "fewer of them"),
        ({"places": "xxxy", "disks_each": 2}, "fewer nodes"),
    ],
)
def test_the_founder_says_why_it_keeps_three_copies(options, reason, caplog):
    assert founded(**{"places": "----"} | options).code == THREE_COPIES
    (record,) = caplog.records
    assert (record.msg, reason in record.reason) == ("cluster.three_copies", True)


@pytest.mark.parametrize("sizes", [[1_000, 1_000, 1_000, 700], [1_000, 1_000, 1_000, 0]])
def test_sizes_that_differ_a_little_or_are_unknown_do_not_prevent_the_code(sizes):
    assert founded("----", sizes=sizes).code == HALF


@pytest.mark.parametrize(
    ("places", "disks_each", "parity", "code"),
    [
        ("---", 1, 1, Code(2, 1)),
        ("---", 2, 2, THREE_COPIES),
        ("----", 1, 2, HALF),
        ("----", 1, 0, Code(2, 1)),
        ("----", 4, 4, Code(4, 4)),
        ("---", 2, 4, Code(2, 4)),
    ],
)
def test_minios_storage_class_sets_the_parity(places: str, disks_each: int, parity: int, code: Code) -> None:
    assert founded(places, disks_each, storage_class=f"EC:{parity}").target == code


def test_our_setting_wins_over_the_storage_class_and_an_impossible_class_is_refused() -> None:
    assert founded("----", 2, storage_class="EC:4", **{"storage.erasure.parity": "1"}).code == Code(1, 1)
    with pytest.raises(Refusal, match="is EC:4, but the pool has only 4 disks"):
        founded("----", storage_class="EC:4")
    with pytest.raises(Refusal, match=r"needs the code 4\+4, but node d: it lacks the extra"):
        founded("----", 2, storage_class="EC:4", objection="it lacks the extra")
