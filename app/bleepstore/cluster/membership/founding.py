"""Makes a cluster's first layout, which fixes its erasure code permanently. Decision 0088 compares the codes."""

from __future__ import annotations

import math
import secrets
from collections import Counter
from collections.abc import Mapping, Sequence
from logging import getLogger
from typing import Final

from bleepstore.cluster.greetings.hello import Hello
from bleepstore.cluster.node.state import Refusal
from bleepstore.cluster.node.url_checks import has_urls
from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError, chosen
from bleepstore.storage.erasure import codec, placement
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disk import PoolRefused
from bleepstore.storage.erasure.layout import Layout, Member, Node

HALF: Final = Code(2, 2)  # survives two losses, as three copies do

_ADVICE: Final = (
    "a third of the space is usable. For half, correct this, and start all nodes again with empty drives and the "
    "--storage.adopt TOKEN that they then ask for"
)

_log = getLogger("bleepstore.cluster")


def first_layout(config: Config, founders: Sequence[Hello], nodes: Sequence[Node], disks: Sequence[Member]) -> Layout:
    """Return the layout that creates a cluster. Raises: Refusal."""
    data, parity = chosen(config.storage.erasure.data, None), chosen(config.storage.erasure.parity, None)
    reasons = [f"node {each.node}: {each.code_objection}" for each in founders if each.code_objection]
    try:
        wanted = placement.first_parity(len(disks), parity, config.storage.erasure.minio_parity)
        code = placement.default_code(len(disks), is_cluster=True, data=data, parity=wanted)
        usual = placement.first_layout(secrets.token_hex(16), code, disks, nodes)
        if not has_urls(config) or (data, parity) != (None, None):
            return usual
        if code.parity != HALF.parity:  # MinIO's storage class asks for fragments, not for that many copies
            code = Code(min(max(code.parity, HALF.data), len(disks) - code.parity), code.parity)
            if reasons:
                raise PoolRefused(f"MINIO_STORAGE_CLASS_STANDARD needs the code {code}, but {reasons[0]}")
            return placement.first_layout(usual.pool, code, disks, nodes)
        if len(nodes) < HALF.width:
            return usual
        coded = placement.first_layout(usual.pool, HALF, disks, nodes)
    except PoolRefused as error:
        raise Refusal(f"cannot form the cluster: {error}") from error
    if reason := next(iter(reasons), "") or drawback(coded, usual, has_quorum=config.manages_rqlite):
        _log.warning("cluster.three_copies", extra={"reason": reason, "advice": _ADVICE})
        return usual
    return coded


def objection(config: Config) -> str:
    """Return this node's reason against choosing HALF automatically for a new cluster, or "" if it has none."""
    return missing_codec(HALF) if has_urls(config) else "it was not started with URLs"


def missing_codec(code: Code) -> str:
    """Return why this installation cannot use an erasure code, or "" if it can."""
    try:
        codec.require(code)
    except ConfigError as error:
        return str(error)
    return ""


def drawback(coded: Layout, copies: Layout, *, has_quorum: bool) -> str:
    """Return how an erasure-coded layout is worse than copies on the same disks, or "" if it is not.

    Only reads are compared, because a write can fall back to copies on any two nodes of a set.

    `has_quorum` means that these nodes also hold the metadata. With three zones, the loss of two then stops all
    requests anyway, so surviving it is no advantage.
    """
    zones = coded.zones
    needed = _survived_losses(copies, zones)
    if has_quorum and len({*zones.values()}) <= 3:
        needed = min(needed, 1)
    if _survived_losses(coded, zones) < needed:
        return f"with these zones, the code {coded.code} would survive the loss of fewer of them"
    names = {name: name for name in zones}
    if _survived_losses(coded, names) < _survived_losses(copies, names):
        return f"with these zones, the code {coded.code} would survive the loss of fewer nodes"
    if _capacity_bytes(coded) < _capacity_bytes(copies):
        return f"the nodes or zones differ so much in size that the code {coded.code} would hold less"
    return ""


def _survived_losses(layout: Layout, domains: Mapping[str, str]) -> int:
    """Return how many failure domains can be lost without losing a blob. `domains` maps each node to its domain."""

    def of_set(indexes: tuple[int, ...]) -> int:
        held = sorted(Counter(domains[layout.disks[each].node] for each in indexes).values(), reverse=True)
        return sum(sum(held[count:]) >= layout.target.data for count in range(1, len(held)))

    return min(map(of_set, layout.sets))


def _capacity_bytes(layout: Layout) -> float:
    """Return how many bytes a layout can store before any disk is full, or infinity if a disk's size is unknown."""
    if not all(each.size_bytes for each in layout.disks):
        return math.inf
    uses = Counter(index for each in layout.sets for index in each)
    return (
        min(layout.disks[index].size_bytes / count for index, count in uses.items())
        * len(layout.sets)
        * layout.target.data
    )
