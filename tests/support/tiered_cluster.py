"""Runs clusters with the tiered backend."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any

from bleepstore.metadata import properties
from bleepstore.tiering.raft.tasks import LEASE
from tests.support.cluster import Cluster, RunningNode
from tests.support.waiting import LONG_PATIENCE_S, wait_until


def command(node: RunningNode, *words: str, code: int | None = 0) -> str:
    """Run a command on a node, and return all that it prints."""
    done = node.run(*words)
    output = done.stdout + done.stderr
    assert code in (None, done.returncode), output
    assert "Traceback" not in output, output
    return output


def status(node: RunningNode) -> dict[str, Any]:
    return dict(json.loads(command(node, "tier", "status", "--json", code=None)))


def shipping_node(cluster: Cluster, asked: RunningNode) -> RunningNode:
    """Return the node that last took the shipper's lease."""
    name = wait_until(lambda: status(asked)["shipper"], "a shipper")
    return next(node for node in cluster.nodes if node.name == name)


def lease_holder(nodes: Sequence[RunningNode]) -> tuple[RunningNode, int]:
    """Wait until a living process of one of these nodes has the shipper's lease. Return the node and the process id."""
    sql = f"SELECT body ->> '$.holder[1]' FROM notes WHERE name = '{properties.LEASES.of(LEASE).name}'"
    return wait_until(
        lambda: [(node, pid) for node in nodes for (pid,) in node.query(sql) if pid in node.pids()],
        "a holder of the lease",
        LONG_PATIENCE_S,
    )[0]


def evicted(node: RunningNode) -> set[str]:
    """Return the evicted blobs, as this node's own database has them."""
    sql = "SELECT ref FROM tier_blobs WHERE dropped IS NULL AND ref NOT IN (SELECT ref FROM tier_hot)"
    return {ref for (ref,) in node.query(sql)}


def rebuild(cluster: Cluster, *flags: str) -> str:
    """Rebuild into a running, empty cluster, and wait until it serves again."""
    output = command(cluster.nodes[0], "tier", "rebuild", *flags)
    for node in cluster.nodes:
        node.wait_until_ready(LONG_PATIENCE_S)
    return output
