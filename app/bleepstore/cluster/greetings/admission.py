"""Decides from the other nodes' greetings whether this node may form a cluster, or take part in its own.

These functions do no I/O. Each check returns normally if it passes, and otherwise raises Waiting or Refusal.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from typing import Final

from bleepstore.cluster.greetings.hello import Hello
from bleepstore.cluster.greetings.neighbours import Answers, Rejection, differences, greetings
from bleepstore.cluster.membership.zones import require_all_or_none
from bleepstore.cluster.node.state import NodeState, Refusal, Waiting, raft_id, replace_advice
from bleepstore.cluster.recovery.continuation import are_related
from bleepstore.storage.erasure.layout import Layout, Node

OLDEST_RELEASE: Final = (0, 28)  # that may serve beside this one; see "Rules for releases" in specs/cluster.md
REASONS_MAX: Final = 3  # a message explains at most this many nodes that do not answer

_OWN_ID: Final = "Give each node its own cluster.node_id, and never copy a node's data directory"


def check_releases(nodes: Iterable[Hello]) -> None:
    """Check that none of these nodes runs a release that would misread this one's records."""
    for each in nodes:
        if tuple(map(int, re.findall(r"\d+", each.release))) < OLDEST_RELEASE:
            raise Refusal(
                f"node {each.node} runs release {each.release}, but this release cannot serve beside one before 0.28. "
                "Stop all such nodes, and upgrade them. To avoid an outage, upgrade the whole cluster to 0.28.1 first"
            )


def founders(own: Hello, answers: Answers, nodes_min: int) -> list[Hello]:
    """Return the nodes that may form a new cluster with this one, sorted by id. `answers` must include this node's.

    Every address must answer, because a silent node might belong to a cluster that exists already.
    """
    nodes = sorted(greetings(answers), key=lambda each: each.node)
    for name, count in Counter(each.node for each in nodes).items():
        if count > 1:
            raise Refusal(f"{count} nodes have the id {name}. {_OWN_ID}")
    for each in nodes:
        if names := differences(own, each):
            raise Refusal(
                f"node {each.node} differs from this node in {', '.join(names)}. All nodes must agree, and a setting "
                "that is given differs from one that is left out"
            )
    require_all_or_none(nodes)
    if not all(isinstance(each, Hello) for each in answers.values()):
        raise Waiting(f"waiting for all nodes, to form a new cluster. {silences(answers)}".strip())
    if len(nodes) < nodes_min:
        raise Waiting(f"waiting for more nodes: DNS lists {len(nodes)}, and cluster.expected_nodes is {nodes_min}")
    return nodes


def check_agreement(nodes: Sequence[Hello]) -> None:
    """Check that all founders agree on the list of founders."""
    wanted = tuple(each.incarnation for each in nodes)
    for each in nodes[1:]:
        if each.founders and each.founders != wanted:
            raise Waiting(f"node {each.node} finds other nodes than this one does. Check cluster.peers on both")
        if not each.founders:
            raise Waiting(f"waiting for node {each.node} to be ready to form the cluster")


def outsider_advice(own: Hello, layout: Layout, answers: Answers) -> str:
    """Return what an operator must do about a node that has found a cluster to which it does not belong."""
    listed = next((each for each in layout.nodes if each.id == own.node), None)
    if listed is None:
        return f"this node is not a member. To add it, run `bleepstore cluster join {own.address}` on a member"
    if any(each.incarnation == listed.incarnation for each in greetings(answers)):
        return f"two nodes have the id {own.node}: the cluster's is running at {listed.address}. {_OWN_ID}"
    return (
        f"the cluster knows node {own.node} with another data directory. If that is not mounted, mount it and restart "
        f"this node. If it is lost, {replacement(own, layout)}"
    )


def replacement(own: Hello, layout: Layout) -> str:
    """Return a clause that tells the operator how this node can replace the member with the same id."""
    has_same_address = any((each.id, each.address) == (own.node, own.address) for each in layout.nodes)
    return replace_advice(own.node, "" if has_same_address else own.address)


def former_member_advice(own: Hello, layout: Layout) -> str:
    """Return what an operator can do about a node that its cluster no longer lists."""
    if any(each.id == own.node for each in layout.nodes):
        return f"this node was replaced, so stop it. If its successor is lost, {replacement(own, layout)}"
    return f"this node has left the cluster. Stop it, or run `bleepstore cluster join {own.address}` on a member"


def check_address(own: Hello, answers: Answers) -> None:
    """Check that no other process answers at this node's advertised address."""
    found = answers.get(own.address)
    if isinstance(found, Hello) and found.run != own.run:
        if found.node == own.node:
            raise Refusal(f"two nodes have the id {own.node} and the address {own.address}. {_OWN_ID}")
        raise Refusal(f"node {found.node} answers at {own.address}, which is this node's cluster.advertise_addr")


def check_copies(own: Hello, layout: Layout, answers: Answers) -> None:
    """Check that no copy of this node's data directory is in service, or runs at the address in the layout."""
    recorded = next((each.address for each in layout.nodes if each.incarnation == own.incarnation), "")
    for address, each in answers.items():
        is_copy = isinstance(each, Hello) and each.incarnation == own.incarnation and each.run != own.run
        if isinstance(each, Hello) and is_copy and (each.counter or address == recorded):
            raise Refusal(f"two nodes have the id {own.node}: a copy of this one is running at {address}. {_OWN_ID}")


def highest_seen(own: NodeState, answers: Answers) -> int:
    """Return the highest counter of this node that another node remembers."""
    return max((each.seen.get(own.incarnation, 0) for each in greetings(answers)), default=0)


def members(own: Hello, layout: Layout, answers: Answers) -> list[Hello]:
    """Return the greetings of the layout's other nodes."""
    listed = {each.incarnation for each in layout.nodes} - {own.incarnation}
    return [each for each in greetings(answers) if each.incarnation in listed and each.pool == layout.pool]


def check_answers(peers: Sequence[Hello], answers: Answers) -> None:
    """Check that every address has been tried. If no member has answered, check that no node has rejected this one."""
    if None in answers.values():
        raise Waiting("waiting for the other nodes to answer")
    if not peers and (rejection := next((each for each in answers.values() if isinstance(each, Rejection)), None)):
        raise Waiting(f"no other node accepts this one. {rejection}")


def check_continuation(own: Hello, layout: Layout, answers: Answers) -> None:
    """Check that the running nodes agree with this one on the last continuation, so that diverged logs never mix."""
    for each in greetings(answers):
        if each.pool == layout.pool and each.layout_version > layout.version:
            raise Waiting(f"waiting for the newer layout that node {each.node} has")
        if not any(are_related(node.incarnation, each.incarnation) for node in layout.nodes):
            continue
        if each.layout_version == layout.version and (each.counter or each.node < own.node):
            raise Refusal(
                f"both this node and node {each.node} were made the only voter. To keep this node's metadata, stop "
                f"the other node. To keep the other's, {replacement(own, layout)}"
            )
        if each.counter:
            raise Waiting(
                f"node {each.node} at {each.address} has not heard that the cluster was recovered or moved. If this "
                f"lasts, stop it, and add {own.address} to its cluster.peers"
            )


def check_move(own: Hello, layout: Layout, answers: Answers, seeds: Collection[str], *, needs_leader: bool) -> None:
    """Check that this node has really moved to a new address, and is not part of a copy of the whole cluster.

    In such a copy, `cluster.peers` names only copied nodes. The check therefore looks for members among `seeds`, the
    addresses from that setting.
    """
    recorded = {each.incarnation: each.address for each in layout.nodes}
    if recorded.get(own.incarnation, own.address) == own.address or len(recorded) == 1:
        return
    peers = members(own, layout, answers)
    named = members(own, layout, {address: answers.get(address) for address in seeds})
    change = f"this node's address has changed from {recorded[own.incarnation]}"
    settled = [each for each in peers if each.address == recorded[each.incarnation]]
    if settled and {each.run for each in settled}.isdisjoint(each.run for each in named):
        raise Waiting(
            f"{change}, and cluster.peers names none of the running members. Unless this node is a copy, add "
            f"{settled[0].address} to that setting"
        )
    if not (any(each.has_leader for each in peers) if needs_leader else settled or len(named) == len(recorded) - 1):
        raise Waiting(
            f"{change}, and it is waiting for the other nodes. If half of them or more have new addresses too, list "
            "those in cluster.peers, start all nodes, and run `bleepstore cluster move` on one"
        )


def check_witnesses(own: NodeState, peers: Sequence[Hello], answers: Answers) -> None:
    """Check that enough nodes have answered to detect whether this node's data directory is an old copy (N4).

    Raft cannot work with fewer than a majority of the voters, so waiting for them costs no availability.
    """
    heard = {raft_id(own), *(raft_id(Node(each.node, each.address, each.incarnation)) for each in peers)}
    count = len(heard.intersection(own.voters))
    if own.voters and count <= len(own.voters) // 2 and not any(each.has_leader for each in peers):
        raise Waiting(f"waiting for a majority of the {len(own.voters)} voters. {silences(answers)}".strip())


def silences(answers: Answers) -> str:
    """Return the reasons why some nodes have not answered."""
    return " ".join([each for each in answers.values() if isinstance(each, str)][:REASONS_MAX])
