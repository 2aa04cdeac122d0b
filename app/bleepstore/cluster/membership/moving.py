"""Records changed addresses of nodes. Startup recovery handles one node, and `cluster move` most nodes at once.

The command makes these calls to the supervisors:

    node.log_end     {}                  -> the fields of LogEnd
    node.take_over   {layout, is_alone}  -> {}: the node becomes the source; see recovery/continuation.py
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from typing import Any, Final

from bleepstore import managed_rqlite
from bleepstore.cluster.greetings import hello, neighbours
from bleepstore.cluster.greetings.hello import Hello
from bleepstore.cluster.node import state
from bleepstore.cluster.node.state import Refusal, raft_id
from bleepstore.cluster.voters import log_end
from bleepstore.cluster.voters.log_end import LogEnd
from bleepstore.config import Config
from bleepstore.healing import layout_changes
from bleepstore.metadata.base import MetadataStore
from bleepstore.runtime.may_hang import in_parallel
from bleepstore.storage.erasure.layout import Layout, Node
from bleepstore.storage.erasure.pool import Pool
from bleepstore.storage.peers.errors import PeerUnavailable
from bleepstore.storage.peers.handshake import Identity

ANSWER_MAX_S: Final = 2 * hello.HELLO_MAX_S


def record_address(config: Config, metadata: MetadataStore) -> None:
    """Record this node's `cluster.advertise_addr` in the layout. The supervisor has ruled out a cloned node."""
    own, known = state.load(config.cluster.data_dir), managed_rqlite.load_layout(config.cluster.data_dir)
    if own is None or known is None:
        return

    def moved(layout: Layout) -> Layout:
        is_listed = any(each.incarnation == own.incarnation for each in layout.nodes)
        return readdressed(layout, {own.node: config.cluster.advertise_addr}) if is_listed else layout

    if moved(known) != known:
        with closing(Pool.from_config(config)) as pool:
            layout_changes.change(metadata, pool, moved)


def readdressed(layout: Layout, addresses: Mapping[str, str]) -> Layout:
    """Return the layout with new addresses for some nodes, given by id.

    If another node is recorded at one of these addresses, it gets the moved node's old one until it records its own.
    """
    known = {each.id: each.address for each in layout.nodes}
    for name, new in addresses.items():
        known = {other: known[name] if old == new else old for other, old in known.items()} | {name: new}
    return replace(layout, nodes=tuple(replace(each, address=known[each.id]) for each in layout.nodes))


def running_nodes(config: Config, pool: str, addresses: Sequence[str] = ()) -> list[Hello]:
    """Greet this node, `cluster.peers` and `addresses`. Return the greetings of those in the cluster `pool`."""

    def greet(address: str) -> Hello | None:
        with suppress(PeerUnavailable):
            return hello.greet(config, address)
        return None

    asked = sorted({config.cluster.advertise_addr, *neighbours.seeds(config)[0], *addresses})
    found = neighbours.greetings(in_parallel(greet, asked, timeout_s=ANSWER_MAX_S))
    return sorted((each for each in found if each.pool == pool), key=lambda each: each.node)


def move_cluster(config: Config, report: Callable[[str], object]) -> list[Node]:
    """Move the cluster to the addresses at which `cluster.peers` finds its members. Return those members.

    Raises: Refusal; PeerUnavailable if a node does not answer, or is still starting. The call may then be repeated.
    """
    if (known := managed_rqlite.load_layout(config.cluster.data_dir)) is None:
        raise Refusal(f"{config.cluster.data_dir} belongs to no cluster. Run this command on a member")
    if not (found := running_nodes(config, known.pool)):
        raise PeerUnavailable("No member answers at the addresses in cluster.peers. Start the nodes first.")
    layout = hello.fetch_layout(config, max(found, key=lambda each: each.layout_version).address)
    present = {each.node: each.address for each in found if each.status != hello.REFUSED}
    if not present:
        raise Refusal(f"{found[0].node} is refused: {found[0].reason}")
    moved = readdressed(layout, {each.id: present[each.id] for each in layout.nodes if each.id in present})
    # While the cluster still works, each node records its new address by itself.
    if moved != layout and not any(each.has_leader if config.manages_rqlite else each.counter for each in found):
        _require_no_original(config, layout, found)
        usable = {each.incarnation for each in found if each.has_raft or not config.manages_rqlite}
        members = [each for each in moved.nodes if each.id in present and each.incarnation in usable]
        source = _choose_source(config, members, report)
        _call(config, source, "node.take_over", {"layout": moved.dump().decode(), "is_alone": len(present) == 1})
    return [each for each in moved.nodes if each.id in present]


def newest_log(ends: Mapping[Node, LogEnd]) -> Node:
    """Return the node that would win an election among these, and so has every commit. Raises: as `move_cluster`."""
    source = max(ends, key=lambda node: ends[node][:2])
    voters = ends[source].voters
    heard = {raft_id(node): managed_rqlite.raft_address(node.address) for node in ends if raft_id(node) in voters}
    if len(heard) <= len(voters) // 2:
        raise PeerUnavailable(
            f"Only {len(heard)} of the {len(voters)} voters answer with their data, so the latest writes may be "
            "missing. Start the others, and list them in cluster.peers. If they are lost for good, stop all nodes and "
            f"run `bleepstore cluster recover --accept-data-loss` on {source.id}."
        )
    # Voters that can still elect a leader could also commit something after their logs were compared.
    if sum(heard.get(name, address) == address for name, address in voters.items()) > len(voters) // 2:
        raise Refusal(
            "most voters are down or have kept their addresses. Start the nodes that are down. If they have kept "
            "their addresses, the other nodes then move by themselves"
        )
    return source


def _choose_source(config: Config, members: Sequence[Node], report: Callable[[str], object]) -> Node:
    if not members:
        raise PeerUnavailable("No member that has the metadata answers at the addresses in cluster.peers.")
    if not config.manages_rqlite:
        return members[0]
    report(f"comparing the Raft logs of {', '.join(each.id for each in members)}")
    return newest_log({each: LogEnd(**_call(config, each, "node.log_end", {})) for each in members})


def _require_no_original(config: Config, layout: Layout, found: Sequence[Hello]) -> None:
    """Raise Refusal if the nodes in `found` may be copies: a member runs twice, or runs outside `cluster.peers`."""
    runs = {each.node: each.run for each in found}
    for each in running_nodes(config, layout.pool, [node.address for node in layout.nodes]):
        if each.node not in runs and each.address not in (node.address for node in layout.nodes):
            raise PeerUnavailable(f"{each.node} has only just started.")
        if runs.get(each.node) != each.run:
            raise Refusal(
                f"{each.node} is running at {each.address}. If these nodes are a copy of its cluster, give them their "
                "own cluster.secret. Otherwise stop it, or list it in cluster.peers"
            )


def _call(config: Config, node: Node, route: str, fields: dict[str, Any]) -> dict[str, Any]:
    return hello.call(config, node.address, route, fields, log_end.OPEN_MAX_S, Identity(node.id, node.incarnation))
