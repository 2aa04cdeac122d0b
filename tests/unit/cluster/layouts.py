"""Builds the nodes, layouts and pool statuses of imaginary clusters."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from bleepstore.cluster.greetings.hello import Hello
from bleepstore.cluster.node.state import raft_id
from bleepstore.cluster.status.cluster_view import NodeReport, Nodes
from bleepstore.cluster.voters import build
from bleepstore.healing.status import DiskStatus, PoolStatus
from bleepstore.healing.survey_state import Cursor, SurveyState
from bleepstore.metadata.rqlite.admin import RaftStats
from bleepstore.storage.erasure import placement
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.layout import Layout, Member, Node


def node(name: str, incarnation: str = "1") -> Node:
    return Node(name, f"{name}:9300", incarnation * 32)


def disk(name: str, number: int = 0) -> Member:
    return Member(f"{ord(name):016x}{number:016x}", name, f"/disk{number}")


def layout_of(names: str, code: Code = placement.THREE_COPIES) -> Layout:
    nodes = [node(name, f"{number}") for number, name in enumerate(names)]
    return placement.first_layout("f" * 32, code, [disk(name) for name in names], nodes)


def nodes_of(layout: Layout, down: str = "", **last_view: Any) -> Nodes:
    """The first node leads. `last_view` changes what the last node's rqlite reports."""
    ids = tuple(map(raft_id, layout.nodes))

    def report(each: Node) -> NodeReport:
        view = RaftStats(raft_id(each), "follower", ids[0], 2, 5_000, 5_000, 5_000, 0, ids, (), build.VERSION)
        view = replace(view, role="leader") if view.id == ids[0] else view
        view = replace(view, **last_view) if view.id == ids[-1] else view
        return NodeReport(each, "serving", "", Hello(each.id, each.incarnation, each.address, release="1.0"), 0, view)

    return Nodes(tuple(NodeReport(each) if each.id in down else report(each) for each in layout.nodes), True)


def healed(layout: Layout, **changes: Any) -> PoolStatus:
    disks = tuple(DiskStatus(each, "up") for each in layout.disks)
    survey = SurveyState((layout,), True, Cursor(sets_left=0))
    return replace(PoolStatus(layout, disks, 0, False, (), survey, 2, 2), **changes)


THREE = layout_of("abc")
