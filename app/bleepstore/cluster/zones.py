"""The rules of zones for a cluster's members: which nodes vote, and which may enter a layout. They do no I/O."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from operator import attrgetter
from typing import TYPE_CHECKING

from bleepstore.cluster import record_format
from bleepstore.cluster.state import Refusal
from bleepstore.config.cluster_checks import VOTERS_MAX
from bleepstore.storage.erasure.layout import Layout, Node, in_turns

if TYPE_CHECKING:
    from bleepstore.cluster.hello import Hello


def voters_of(nodes: Sequence[Node]) -> list[Node]:
    """Return the nodes that should vote: the first VOTERS_MAX, taken from each zone in turn.

    There are fewer if only that lets the quorum survive the loss of a zone, as with zones of 3, 1 and 1 nodes.
    """
    first = in_turns(nodes, attrgetter("zone"))[:VOTERS_MAX]
    return next((first[:count] for count in range(len(first), 0, -1) if not quorum_shortfall(first[:count])), first)


def quorum_shortfall(voters: Collection[Node]) -> str | None:
    """Return why these voters would have no majority after the loss of a zone, or None if they would."""
    for zone, count in Counter(each.zone for each in voters).items():
        if 2 * count >= len(voters):
            return f"the zone {zone} has {count} of the {len(voters)} voters, so the others are no majority"
    return None


def require_all_or_none(greetings: Collection[Hello]) -> None:
    """Raise Refusal if only some of these nodes have a zone."""
    if any(each.zone for each in greetings):
        _require_upgraded(greetings)
        if names := ", ".join(each.node for each in greetings if not each.zone):
            raise Refusal(f"cluster.zone is set on some nodes, but not on {names}. Set it on all nodes, or on none")


def require_fit(layout: Layout, newcomer: Hello) -> None:
    """Raise Refusal if the layout has zones, and a node that is to enter it has none."""
    if layout.has_zones and not newcomer.zone:
        _require_upgraded([newcomer])
        raise Refusal(
            f"the cluster has the zones {', '.join(sorted({*layout.zones.values()}))}, but {newcomer.node} has none. "
            "Set its cluster.zone, restart it, and run the command again"
        )


def _require_upgraded(greetings: Collection[Hello]) -> None:
    if old := [f"{each.node} ({each.release})" for each in greetings if each.record_format < record_format.ZONES]:
        raise Refusal(f"older releases cannot read a layout with zones. First upgrade {', '.join(old)}")
