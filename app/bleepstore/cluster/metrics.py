"""The metrics of a cluster's nodes and quorum. Each node reports its own view, so a partition is visible."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from typing import TYPE_CHECKING

from bleepstore.observe.metrics.store_collector import Samples, collect_or_skip, gauge
from bleepstore.storage.erasure.pool import Pool

if TYPE_CHECKING:
    from prometheus_client import Metric

    from bleepstore.config import Config


class ClusterCollector:
    """Asks all nodes at each scrape. Runs in a thread."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._pool = cache(lambda: Pool.from_config(config))  # built after the fork

    def collect(self) -> Iterator[Metric]:
        yield from collect_or_skip("cluster", self._read)

    def _read(self) -> list[Metric]:
        from bleepstore.cluster.hello import SERVING  # a worker that is never scraped does not need these modules
        from bleepstore.cluster.status import current_nodes

        nodes = current_nodes(self._config, self._pool())
        reports = {(each.node.id,): each for each in nodes.reports}
        up = sum(each.state == SERVING for each in nodes.reports)
        states: Samples = {("up",): up, ("down",): len(reports) - up}
        offsets: Samples = {
            key: each.clock_offset_ms / 1_000 for key, each in reports.items() if each.clock_offset_ms is not None
        }
        metrics = [
            gauge("cluster_nodes", "Members of the cluster that are serving (up) or not (down)", states, "state"),
            gauge("cluster_clock_offset_seconds", "A node's clock minus this node's", offsets, "node"),
        ]
        if not nodes.has_raft:
            return metrics
        leads: Samples = {key: int(each is nodes.leader) for key, each in reports.items()}
        lags: Samples = {key: lag for key, each in reports.items() if (lag := nodes.lag(each)) is not None}
        terms = [each.raft.term for each in nodes.reports if each.raft]
        return [
            *metrics,
            gauge("cluster_spare_voters", "Voters that may fail; negative without a quorum", {(): nodes.spare_voters}),
            gauge("cluster_raft_leader", "1 for the node that leads", leads, "node"),
            gauge("cluster_raft_lag_entries", "Committed entries that a node has yet to apply", lags, "node"),
            gauge("cluster_raft_term", "The newest Raft term", {(): max(terms)} if terms else {}),
        ]
