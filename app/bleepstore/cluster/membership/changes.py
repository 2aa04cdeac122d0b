"""Adds, replaces and removes the nodes of a cluster.

The layout lists the members, so each operation takes effect through a change of the layout. Every step before and after
that change can be repeated. An operation that was interrupted is therefore completed by running it again.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from typing import Final

from bleepstore import managed_rqlite
from bleepstore.cluster.greetings import admission, hello
from bleepstore.cluster.membership import zones
from bleepstore.cluster.membership.arrival import ANSWER_WAIT_S, patiently, wait_until_serving
from bleepstore.cluster.membership.drain import draining, wait_until_drained
from bleepstore.cluster.node.state import Refusal, Waiting, raft_id, replace_advice
from bleepstore.cluster.status.cluster_view import NodeReport, Nodes
from bleepstore.cluster.status.report import current_nodes
from bleepstore.cluster.voters.voter_reports import NOT_RUNNING, Report
from bleepstore.config import Config
from bleepstore.healing import layout_changes, survey_state
from bleepstore.healing.status import PoolStatus, pool_status
from bleepstore.metadata.base import MetadataStore, MetadataUnavailable
from bleepstore.metadata.rqlite.admin import RqliteAdmin
from bleepstore.runtime.back_off import every, retry
from bleepstore.storage.erasure import placement
from bleepstore.storage.erasure.layout import Layout, Member, Node
from bleepstore.storage.erasure.pool import Pool
from bleepstore.storage.peers.errors import PeerUnavailable

POLL_S: Final = 0.5
LEADER_WAIT_S: Final = 60.0


class Membership:
    """The operations on a cluster's members. They call `report` with a line that says what they are waiting for.

    The operations raise Refusal or an S3 error. They raise Refusal before they change anything, unless its message says
    otherwise.
    """

    def __init__(self, config: Config, metadata: MetadataStore, pool: Pool, report: Callable[[str], object]) -> None:
        self._config = config
        self._metadata = metadata
        self._pool = pool
        self._report = report

    @property
    def known_layout(self) -> Layout:
        """The layout as of the last operation."""
        return self._pool.layout

    def join(self, address: str) -> Node:
        """Add the node that waits at `address`, and return it once it is serving."""
        self._require_quorum()
        stale_until_s = time.monotonic() + ANSWER_WAIT_S
        node = patiently(lambda: self._add(address, stale_until_s), self._report)
        wait_until_serving(self._config, node, self._report)
        return node

    def replace(self, node_id: str, address: str = "") -> Node:
        """Replace a member with the node that waits at `address`, which defaults to the member's address."""
        node = patiently(lambda: self._substitute(node_id, address), self._report)
        wait_until_serving(self._config, node, self._report)
        return node

    def leave(self, node_id: str, *, reduces_redundancy: bool = False) -> None:
        """Move a member's blobs to the other nodes, and then remove it. This blocks until all blobs have moved."""
        nodes = self._require_quorum()
        if _find(self._layout(), node_id) is None and self._remove_former_members():
            return
        require_quorum_without(nodes, _report_of(nodes, node_id).node)
        require_other_copies(pool_status(self._pool, self._metadata), node_id)
        layout_changes.change(
            self._metadata, self._pool, lambda layout: draining(layout, node_id, reduces_redundancy=reduces_redundancy)
        )
        wait_until_drained(self._metadata, self._pool, node_id, self._report)
        nodes = self._require_quorum()  # the move may have taken hours
        require_quorum_without(nodes, _report_of(nodes, node_id).node)
        layout_changes.change(self._metadata, self._pool, lambda layout: removed(layout, node_id))
        self._remove_former_members()

    def _add(self, address: str, stale_until_s: float) -> Node:
        """Make one attempt to add a new node to the layout. Raises: Waiting if a later attempt may succeed."""
        layout = self._layout()
        greeting = self._greet(address, layout)
        if (known := _find(layout, greeting.node)) is None:
            node, disks = self._prepare(address, greeting, layout)
            self._enter(greeting, lambda layout: joined(layout, replace(node, zone=greeting.zone), disks))
            return node
        if known.incarnation != greeting.incarnation or greeting.status == hello.REFUSED:
            raise _id_in_use(known, greeting.address)
        if address != known.address and time.monotonic() < stale_until_s:
            raise Waiting(f"the member {known.id} answers at {address}, which may be an old answer from DNS")
        return known

    def _substitute(self, node_id: str, address: str) -> Node:
        """Make one attempt to replace a member in the layout. Raises: Waiting if a later attempt may succeed."""
        member = _report_of(self._require_quorum(), node_id)
        old = member.node
        if member.has_data and member.greeting and member.greeting.counter:
            if Report.load(member.greeting.voter).problem.startswith(NOT_RUNNING):
                # After a few more failures of its rqlited, the node becomes `refused`, and can then be replaced.
                raise Waiting(f"{node_id} has its data, but is {member.state}: {member.reason}")
            # The node may also be the result of an interrupted replacement, whose predecessor is still in Raft.
            if not self._remove_former_members() and member.state == hello.SERVING:
                raise Refusal(f"{node_id} is running with its data at {old.address}, so there is nothing to replace")
            return old
        layout = self._layout()
        address = old.address if member.has_data else address or old.address
        greeting = self._greet(address, layout)
        if greeting.node != node_id:
            raise Waiting(f"the node at {address} has the id {greeting.node}: set its cluster.node_id to {node_id}")
        node, disks = self._prepare(address, greeting, layout)
        kept = _ids(disks) & _ids(layout.disks)  # check these disks again: they may come from a snapshot
        survey_state.update(self._metadata, self._layout(), lambda survey: survey.doubting(kept))
        self._enter(greeting, lambda layout: replaced(layout, old, node, disks))
        self._remove_former_members()
        return node

    def _prepare(self, address: str, greeting: hello.Hello, layout: Layout) -> tuple[Node, list[Member]]:
        admission.check_releases([greeting])
        _require_free_address(layout, greeting.address, greeting.node)
        zones.require_fit(layout, greeting)
        if greeting.pool and greeting.status != hello.REFUSED:  # it may yet find that its data directory is unusable
            raise Waiting(f"{greeting.node} has its data, and is {greeting.status}: {greeting.reason}".rstrip(": "))
        node, disks = hello.prepare(self._config, address)
        if node.id != greeting.node:
            raise Waiting(f"both {node.id} and {greeting.node} answer at {address}")
        return node, disks

    def _enter(self, newcomer: hello.Hello, edit: Callable[[Layout], Layout]) -> None:
        def checked(layout: Layout) -> Layout:
            zones.require_fit(layout, newcomer)  # a rebalance may have added zones meanwhile
            return edit(layout)

        layout_changes.change(self._metadata, self._pool, checked)

    def _layout(self) -> Layout:
        return layout_changes.synchronise(self._metadata, self._pool)

    def _require_quorum(self) -> Nodes:
        return patiently(self._nodes_with_quorum, self._report)  # the members may be starting, or electing a leader

    def _nodes_with_quorum(self) -> Nodes:
        nodes = current_nodes(self._config, self._pool)
        if not nodes.has_quorum:
            raise Waiting(
                "the members cannot be changed, because the cluster has no quorum. Start the nodes that are down. If "
                "half of them or more have lost their data for good, stop all nodes, and run "
                "`bleepstore cluster recover --accept-data-loss` on the survivor that ran last"
            )
        # The last operation may have been interrupted before any disk had its layout.
        is_current = self._layout().nodes == tuple(each.node for each in nodes.reports)
        return nodes if is_current else current_nodes(self._config, self._pool)

    def _greet(self, address: str, layout: Layout) -> hello.Hello:
        """Greet a node that is to become a member. Raises: Waiting, because DNS may still give an old address."""
        try:
            greeting = hello.greet(self._config, address)
        except PeerUnavailable as error:
            raise Waiting(
                f"{error.message.rstrip('.')}. Start the new node first, with the cluster's secret. The address must "
                "be its cluster.advertise_addr, not that of its S3 port"
            ) from None
        if greeting.pool not in ("", layout.pool):
            raise Waiting(f"the node {greeting.node} at {address} belongs to another cluster")
        if greeting.address != address and hello.greet(self._config, greeting.address).run != greeting.run:
            raise Waiting(f"{address} has the cluster.advertise_addr {greeting.address}, where another node answers")
        return greeting

    def _remove_former_members(self) -> bool:
        """Remove the Raft members that the layout does not list. Return whether there were any."""
        if not self._config.manages_rqlite:
            return False
        found = []

        def remove() -> None:
            addresses = [node.address for node in self._pool.layout.nodes]
            leader = RqliteAdmin.of_leader(managed_rqlite.raft_settings(self._config, addresses))
            stats = leader.stats()
            # The layout is read second, so that it lists every node that has joined Raft legitimately.
            listed = set(map(raft_id, self._layout().nodes))
            for former in {*stats.voters, *stats.non_voters} - listed:
                found.append(former)
                leader.remove(former)

        retry(remove, MetadataUnavailable, every(POLL_S, for_s=LEADER_WAIT_S))  # the leader may have been removed
        return bool(found)


# -- Changes of the layout. Each may be applied to a layout that another command has changed meanwhile. ------------


def joined(layout: Layout, node: Node, disks: Sequence[Member]) -> Layout:
    """Return the layout with a new member. Raises: Refusal, PoolRefused."""
    node = node if layout.has_zones else replace(node, zone="")  # only a rebalance introduces zones
    if (known := _find(layout, node.id)) is not None:
        if known != node:
            raise _id_in_use(known, node.address)
        return layout
    _require_free_address(layout, node.address, node.id)
    return placement.rebalanced(layout, (*layout.disks, *disks), (*layout.nodes, node), _ids(layout.draining))


def replaced(layout: Layout, old: Node, new: Node, disks: Sequence[Member]) -> Layout:
    """Return the layout in which `new` replaces `old`. Raises: Refusal, PoolRefused.

    The disks of `old` that are not among `disks` are drained rather than dropped, in case they hold a last copy.
    """
    new = replace(new, zone=old.zone)  # it takes the old positions; only a rebalance changes a zone
    if new in layout.nodes:
        return layout
    if old not in layout.nodes:
        raise Refusal(f"another command has just replaced or removed {old.id}")
    layout = replace(layout, nodes=tuple(new if each == old else each for each in layout.nodes))
    active = [each for each in layout.disks if each.node == old.id and each not in layout.draining]
    gone = [each for each in active if each.id not in _ids(disks)]
    added = [each for each in disks if each.id not in _ids(layout.disks)]
    if len(gone) != len(added):
        # If a replaced node returns and replaces its successor, its disks may still be draining.
        leaving = _ids((*layout.draining, *gone)) - _ids(disks if gone == active else ())
        return placement.rebalanced(layout, (*layout.disks, *added), layout.nodes, leaving)
    for before, after in zip(gone, added, strict=True):  # no fragment has to move between the other nodes
        layout = layout_changes.replacing(layout, before, after)
    return layout


def removed(layout: Layout, node_id: str) -> Layout:
    """Return the layout without a node whose disks have been drained. Raises: Refusal."""
    if any(disk.node == node_id for disk in layout.disks):
        raise Refusal(f"another command has just given {node_id} a disk. Run this command again")
    return replace(layout, nodes=tuple(each for each in layout.nodes if each.id != node_id))


# -- Checks ------------------------------------------------------------------------------------------------------


def require_quorum_without(nodes: Nodes, node: Node) -> None:
    """Raise Refusal unless a majority of the other voters is running."""
    leaving = {raft_id(node)}
    others, needed = set(nodes.following) - leaving, len(set(nodes.voters) - leaving) // 2 + 1
    if len(nodes.reports) == 1:
        raise Refusal(f"{node.id} is the only node, and holds the last copy of all data")
    if nodes.has_raft and len(others) < needed:
        raise Refusal(
            f"without {node.id}, the cluster would lose its quorum, which takes {needed} running voters and would have "
            f"{len(others)}. Start the nodes that are down, or add a node first"
        )


def require_other_copies(status: PoolStatus, node_id: str) -> None:
    """Raise Refusal if blobs cannot be read, and the node has an unresponsive disk that may hold them."""
    if status.has_unreadable and any(disk.member.node == node_id and disk.state is None for disk in status.disks):
        raise Refusal(
            f"{node_id} may hold the last copy of some blobs, and its disks do not answer. Start it, or bring back "
            f"the other disks that are missing. If it is lost, start an empty node with its id, and "
            f"{replace_advice(node_id)}"
        )


def _require_free_address(layout: Layout, address: str, node_id: str) -> None:
    for node in layout.nodes:
        if node.address == address and node.id != node_id:
            raise Refusal(
                f"{address} is the address of the member {node.id}. To put the node in that member's place, give it "
                f"that id and run `bleepstore cluster replace {node.id}`"
            )


def _id_in_use(node: Node, address: str) -> Refusal:
    new_address = "" if address == node.address else address
    return Refusal(
        f"the cluster has a member with the id {node.id} at {node.address}. Give the new node another cluster.node_id. "
        f"If that member has lost its data, {replace_advice(node.id, new_address)}"
    )


def _report_of(nodes: Nodes, node_id: str) -> NodeReport:
    for each in nodes.reports:
        if each.node.id == node_id:
            return each
    raise Refusal(f"{node_id} is not a member. The members are {', '.join(each.node.id for each in nodes.reports)}")


def _find(layout: Layout, node_id: str) -> Node | None:
    return next((node for node in layout.nodes if node.id == node_id), None)


def _ids(disks: Collection[Member]) -> set[str]:
    return {disk.id for disk in disks}
