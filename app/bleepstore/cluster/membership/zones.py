"""Decides from the nodes' zones which of them vote, and which may enter a layout. This module does no I/O."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from operator import attrgetter
from typing import TYPE_CHECKING

from bleepstore.cluster.node.state import Refusal
from bleepstore.config.checks.cluster import VOTERS_MAX
from bleepstore.storage.erasure.layout import Layout, Node, in_turns

if TYPE_CHECKING:
    from bleepstore.cluster.greetings.hello import Hello


def voters_of(nodes: Sequence[Node]) -> list[Node]:
    """Return the nodes that should vote: the first VOTERS_MAX, taken from each zone in turn.

    Fewer nodes vote if the quorum could not otherwise survive the loss of a zone, as with zones of 3, 1 and 1 nodes.
    """
    first = in_turns(nodes, attrgetter("zone"))[:VOTERS_MAX]
    return next((first[:count] for count in range(len(first), 0, -1) if not quorum_shortfall(first[:count])), first)


def quorum_shortfall(voters: Collection[Node]) -> str | None:
    """Return why these voters would have no majority after the loss of a zone, or None if they would."""
    for zone, count in Counter(each.zone for each in voters).items():
        if 2 * count >= len(voters):
            return f"the zone {zone} has {count} of the {len(voters)} voters, so the others are no majority"
    return None


def describe(layout: Layout, node_id: str) -> str:
    """Return a sentence about the zone of a node that has just joined, or "" if the layout has no zones."""
    others = {each.zone for each in layout.nodes if each.id != node_id}
    if not (zone := next((each.zone for each in layout.nodes if each.id == node_id), "")):
        return ""
    if zone in others:
        return f"It is in the zone {zone}."
    return f"It is the only node in the new zone {zone}. The other zones are {', '.join(sorted(others))}."


def require_all_or_none(greetings: Collection[Hello], known: Collection[str] = ()) -> None:
    """Raise Refusal if only some of these nodes have a zone, or if a zone that is not in `known` looks mistyped."""
    names = ", ".join(each.node for each in greetings if not each.zone)
    if names and any(each.zone for each in greetings):
        raise Refusal(f"cluster.zone is set on some nodes, but not on {names}. Set it on all nodes, or on none")
    for each in greetings:
        _require_distinct(each, known, {other.zone for other in greetings})


def require_fit(layout: Layout, newcomer: Hello) -> None:
    """Raise Refusal if the layout has zones, and a node that is to enter it has none or a mistyped one."""
    if layout.has_zones and not newcomer.zone:
        raise Refusal(
            f"the cluster has the zones {', '.join(sorted({*layout.zones.values()}))}, but {newcomer.node} has none. "
            "Set its cluster.zone, restart it, and run the command again"
        )
    _require_distinct(newcomer, layout.zones.values(), layout.zones.values())


def _require_distinct(node: Hello, known: Collection[str], others: Collection[str]) -> None:
    """Raise Refusal if a node's zone is new, and differs from one of the `others` only in case.

    One rack would count as two zones, and could then hold most of a blob's fragments.
    """
    twins = sorted(each for each in others if each != node.zone and each.lower() == node.zone.lower())
    if twins and node.zone not in known:
        raise Refusal(
            f"the zone {node.zone} of {node.node} differs from the zone {twins[0]} only in case. Use one spelling in "
            "cluster.zone, or a clearly different name for a different zone, and restart the node"
        )
