"""How series are merged when their names are removed."""

from __future__ import annotations

from prometheus_client import CollectorRegistry, Histogram

from bleepstore.observe.metrics.redaction import RedactedCollector
from bleepstore.observe.metrics.store_collector import ScrapeCollector, gauge
from tests.support.cases import for_each


def redacted(collector):
    return [sample for metric in RedactedCollector([collector]).collect() for sample in metric.samples]


@for_each(
    "case",
    [
        ("origin_uncopied_bytes", [5]),
        ("replication_lag_seconds", [3]),
        ("feed_backlog", [3]),
        ("feed_backlog_limit", [3]),
        ("origin_last_scan_timestamp_seconds", [2]),
        ("trash_used_ratio", [3]),
        ("bucket_quota_bytes", []),
        ("trash_limit_bytes", []),
    ],
)
def test_amounts_are_summed_and_other_gauges_keep_their_worst_value(case):
    name, values = case
    samples = redacted(ScrapeCollector(read=lambda: [gauge(name, "", {("a",): 2, ("b",): 3}, "a_new_label")]))
    assert [(each.labels, each.value) for each in samples] == [({"a_new_label": "__other__"}, each) for each in values]


def test_an_extensions_paths_and_own_labels_are_redacted():
    registry = CollectorRegistry()
    seconds = Histogram("flask_http_seconds", "", ("method", "path", "user"), buckets=(1,), registry=registry)
    seconds.labels("GET", "/photos/a", "ann").observe(0.5)
    seconds.labels("GET", "/photos/b", "bob").observe(2)
    buckets = [(each.labels, each.value) for each in redacted(registry) if each.name.endswith("_bucket")]
    labels = {"method": "GET", "path": "__other__", "user": "__other__"}
    assert buckets == [(labels | {"le": "1.0"}, 1), (labels | {"le": "+Inf"}, 2)]
