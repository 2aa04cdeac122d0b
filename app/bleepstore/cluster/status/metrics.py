"""The metrics of a pool, its nodes and its quorum. Each node reports its own view, so a partition is visible."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cache
from typing import TYPE_CHECKING

from bleepstore.cluster.greetings.hello import SERVING
from bleepstore.cluster.status.report import cluster_status
from bleepstore.healing.metrics import pool_metrics
from bleepstore.observe.metrics.store_collector import Samples, collect_or_skip, gauge
from bleepstore.storage.erasure.pool import Pool
from bleepstore.storage.erasure.writer import plan_for

if TYPE_CHECKING:
    from prometheus_client import Metric

    from bleepstore.cluster.status.cluster_view import Nodes
    from bleepstore.config import Config
    from bleepstore.healing.status import PoolStatus
    from bleepstore.metadata.base import MetadataStore


def pool_gauges(config: Config, metadata: MetadataStore) -> Callable[[], list[Metric]]:
    """Return a collector that asks all nodes, voters and disks at each scrape. It runs in a thread."""
    pool = cache(lambda: Pool.from_config(config))  # built after the fork

    def read() -> Iterator[Metric]:
        status = cluster_status(config, pool(), metadata)
        yield from pool_metrics(status.pool)
        yield _available(status.is_available and _accepts_blobs(status.pool))
        if status.spare is not None:
            text = "Further disks, or nodes in a cluster, whose loss leaves every object readable"
            yield gauge("tolerated_failures", text, {(): status.spare})
        if status.pool.layout.has_zones:
            text = "1 if reads and writes would continue without any one zone"
            yield gauge("cluster_can_lose_zone", text, {(): int(not status.zone_obstacles)})
        if status.nodes.reports:
            yield from _of_nodes(status.nodes)
        if config.storage.backend == "tiered":
            errors = status.nodes.cold_tier_errors
            unreadable: Samples = {(each.node.id,): int(each.node.id in errors) for each in status.nodes.reports}
            text = "1 for a node that cannot read from the cold tier"
            yield gauge("cluster_cold_tier_unreadable", text, unreadable, "node")
        if status.nodes.has_raft:
            yield from _of_quorum(status.nodes)

    # The status cannot be read if no disk answers, and that is when an alert needs a value most.
    return lambda: collect_or_skip("erasure", lambda: list(read())) or [_available(False)]


def _available(is_available: bool) -> Metric:
    text = "1 if the metadata and enough disks answer to read every blob and to write new ones"
    return gauge("cluster_available", text, {(): int(is_available)})


def _accepts_blobs(pool: PoolStatus) -> bool:
    """Return whether enough disks answer for a write. Full disks count, because they have their own metrics."""
    usable = {each.member.id for each in pool.disks if each.state is not None and each.condition != "draining"}
    members = {each for each in pool.layout.disks if each.id in usable}
    return any(plan_for(pool.layout, number, members) for number in range(len(pool.layout.sets)))


def _of_nodes(nodes: Nodes) -> Iterator[Metric]:
    reports = {(each.node.id,): each for each in nodes.reports}
    up = sum(each.state == SERVING for each in nodes.reports)
    states: Samples = {("up",): up, ("down",): len(reports) - up}
    offsets: Samples = {
        key: each.clock_offset_ms / 1_000 for key, each in reports.items() if each.clock_offset_ms is not None
    }
    yield gauge("cluster_nodes", "Members of the cluster that are serving (up) or not (down)", states, "state")
    yield gauge("cluster_clock_offset_seconds", "A node's clock minus this node's", offsets, "node")
    if nodes.has_raft:
        leads: Samples = {key: int(each is nodes.leader) for key, each in reports.items()}
        lags: Samples = {key: lag for key, each in reports.items() if (lag := nodes.lag(each)) is not None}
        yield gauge("cluster_raft_leader", "1 for the node that leads", leads, "node")
        yield gauge("cluster_raft_lag_entries", "Committed entries that a node has yet to apply", lags, "node")


def _of_quorum(nodes: Nodes) -> Iterator[Metric]:
    terms = [view.term for view in nodes.views]
    yield gauge("cluster_spare_voters", "Voters that may fail; negative without a quorum", {(): nodes.spare_voters})
    yield gauge("cluster_unpatched_rqlited", "Running rqlited that lack our patches", {(): len(nodes.unpatched)})
    yield gauge("cluster_raft_term", "The newest Raft term", {(): max(terms)} if terms else {})
