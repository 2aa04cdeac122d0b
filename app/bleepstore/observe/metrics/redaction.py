"""Removes the names of buckets, prefixes, targets and the like from the metrics that anybody may read."""

from __future__ import annotations

import operator
from collections.abc import Callable, Iterator, Sequence
from copy import copy
from typing import Final

from prometheus_client import Metric
from prometheus_client.registry import Collector
from prometheus_client.samples import Sample

from bleepstore.observe.metrics.bucket_labels import OTHER_BUCKETS
from bleepstore.observe.metrics.families import PREFIX

# Every other label is redacted, so a new one is private until it is listed here.
OPEN_LABELS: Final = frozenset(
    {
        "action", "backend", "by", "code", "database", "disk", "kind", "le", "limit", "method", "node", "op",
        "operation", "outcome", "path", "reason", "s3_code", "stage", "state", "status", "task", "type", "version",
        "worker",
    }
)  # fmt: skip
# For an extension's metrics, in which `path` is the request's whole path.
_OPEN_IN_EXTENSIONS: Final = frozenset({"endpoint", "le", "method", "pid", "quantile", "status", "version"})
_QUEUE: Final = ("consumer", "queue")  # the only consumer whose name is fixed
# The buckets without a quota would count against a sum of quotas.
_OMITTED: Final = (f"{PREFIX}bucket_quota_", f"{PREFIX}trash_limit_")


class RedactedCollector:
    """Reports the metrics of `collectors` with `__other__` in place of names, and merges the series that then match."""

    def __init__(self, collectors: Sequence[Collector]) -> None:
        self._collectors = collectors

    def collect(self) -> Iterator[Metric]:
        for collector in self._collectors:
            yield from (_redacted(each) for each in collector.collect() if not each.name.startswith(_OMITTED))


def _redacted(metric: Metric) -> Metric:
    shown = OPEN_LABELS if metric.name.startswith(PREFIX) else _OPEN_IN_EXTENSIONS
    if all(shown.issuperset(sample.labels) for sample in metric.samples):
        return metric
    merge = _merger(metric)
    merged: dict[object, Sample] = {}
    for sample in metric.samples:
        labels = {
            name: value if name in shown or not value or (name, value) == _QUEUE else OTHER_BUCKETS
            for name, value in sample.labels.items()
        }
        key = sample.name, frozenset(labels.items())
        value = merge(merged[key].value, sample.value) if key in merged else sample.value
        merged[key] = sample._replace(labels=labels, value=value, exemplar=None)
    redacted = copy(metric)
    redacted.samples = list(merged.values())
    return redacted


def _merger(metric: Metric) -> Callable[[float, float], float]:
    """Amounts are summed. Other gauges keep their worst value, so that alerts fire as they do with names."""
    if metric.type == "gauge" and metric.name.endswith("_timestamp_seconds"):
        return min
    if metric.type == "gauge" and metric.name.endswith(("_seconds", "_failing", "_backlog", "_limit", "_ratio")):
        return max
    return operator.add
