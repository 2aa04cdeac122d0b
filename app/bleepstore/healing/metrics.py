"""The metrics of a pool that are read at scrape time. The background tasks count their own actions (healer.py)."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from bleepstore.healing.status import CONDITIONS, PoolStatus
from bleepstore.observe.metrics.store_collector import Samples, gauge

if TYPE_CHECKING:
    from prometheus_client import Metric


def pool_metrics(status: PoolStatus) -> list[Metric]:
    """Return the metrics of the whole pool. Every node of a cluster reports the same values."""
    return [*_of_pool(status), *_of_disks(status)]


def _of_pool(status: PoolStatus) -> Iterator[Metric]:
    counts: Samples = {(name,): sum(each.condition == name for each in status.disks) for name in CONDITIONS}
    yield gauge("erasure_disks", "Disks of the pool, by state", counts, "state")
    code = status.layout.target
    fragments: Samples = {("data",): code.data, ("parity",): code.parity}
    yield gauge("erasure_fragments", "Fragments of each blob; further copies count as parity", fragments, "kind")
    lost = None if status.lost is None else len(status.lost)
    for name, text, value in (
        ("blobs_waiting", "Blobs on the pending lists, which wait for healing", status.waiting),
        ("blobs_lost", "Blobs that cannot be repaired", lost),
        (
            "tolerated_failures",
            "Further disks, or nodes in a cluster, whose loss every blob survives",
            status.tolerated,
        ),
        ("survey_sets_remaining", "Sets, of 256, that the running survey has not finished", status.survey_sets_left),
    ):
        if value is not None:
            yield gauge(f"erasure_{name}", text, {(): value})


def _of_disks(status: PoolStatus) -> Iterator[Metric]:
    disks = {(each.member.node, each.member.path): each for each in status.disks if each.state is not None}
    sizes: Samples = {labels: each.state.size_bytes for labels, each in disks.items() if each.state}
    free: Samples = {labels: each.state.free_bytes for labels, each in disks.items() if each.state}
    scrubs: Samples = {
        labels: each.scrub.finished_ms / 1_000
        for labels, each in disks.items()
        if each.scrub and each.scrub.finished_ms is not None
    }
    yield gauge("erasure_disk_size_bytes", "Size of a disk's file system", sizes, "node", "disk")
    yield gauge("erasure_disk_free_bytes", "Free bytes that the server can use on a disk", free, "node", "disk")
    yield gauge("erasure_last_scrub_timestamp_seconds", "End of a disk's last complete scrub", scrubs, "node", "disk")
