"""Request metrics: each request is counted once, a scrape derives the series, and label values stay bounded."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from bleepstore.observe.metrics.bucket_labels import OTHER_BUCKETS, BucketLabels
from bleepstore.observe.metrics.families import FAMILIES
from bleepstore.observe.metrics.registry import Metrics
from bleepstore.s3.outcome import Outcome, RequestTracker
from tests import ROOT


def _metrics(labels_max: int = 100) -> Metrics:
    metrics = Metrics(labels_max)
    metrics.requests.begun()
    metrics.requests.over()
    return metrics


def _handled(operation: str = "GetObject", **said: object) -> Outcome:
    known: dict[str, object] = {"bucket": "b", "key": "k", "status": 200, "has_bucket": True}
    return Outcome("", str(said.pop("method", "GET")), operation, **(known | said))  # type: ignore[arg-type]


def _values(metrics: Metrics, family: str) -> dict[str, float]:
    text = metrics.render()[0].decode()
    return {
        labels: float(value) for labels, value in re.findall(rf"^{family}(?:\{{(.*)\}})? (\S+)$", text, re.MULTILINE)
    }


def test_a_buffered_response_is_counted_in_every_metric_family() -> None:
    metrics = _metrics()
    metrics.requests.whole(_handled("PutObject", method="PUT", bytes_in=1_000, object_bytes=900), 0.003, 20)
    labels = 'method="PUT",path="/{bucket}/{key}"'
    for family, key, value in (
        ("bleepstore_http_requests_total", f'{labels},status="200"', 1),
        ("bleepstore_http_request_duration_seconds_count", labels, 1),
        ("bleepstore_http_request_duration_seconds_sum", labels, 0.003),
        ("bleepstore_http_request_size_bytes_sum", labels, 1_000),
        ("bleepstore_http_response_size_bytes_sum", labels, 20),
        ("bleepstore_s3_operations_total", 'operation="PutObject",status="200"', 1),
        ("bleepstore_s3_requests_total", 'bucket="b",code="200",operation="PutObject"', 1),
        ("bleepstore_s3_request_duration_seconds_count", 'operation="PutObject"', 1),
        ("bleepstore_s3_time_to_first_byte_seconds_sum", 'operation="PutObject"', 0.003),
        ("bleepstore_bytes_received_total", "", 1_000),
        ("bleepstore_bytes_sent_total", "", 20),
        ("bleepstore_object_size_bytes_sum", "", 900),
    ):
        assert _values(metrics, family)[key] == pytest.approx(value), family
    buckets = _values(metrics, "bleepstore_http_request_size_bytes_bucket")
    assert [buckets[f'le="{bound}",{labels}'] for bound in ("256.0", "1024.0", "+Inf")] == [0, 1, 1]


def test_a_streamed_response_is_counted_at_its_first_chunk_and_measured_at_its_last() -> None:
    metrics = _metrics()
    place = metrics.requests.first(_handled(), 0.001)
    operations = 'operation="GetObject"'
    assert _values(metrics, "bleepstore_s3_requests_total") == {'bucket="b",code="200",operation="GetObject"': 1}
    assert _values(metrics, "bleepstore_s3_time_to_first_byte_seconds_count") == {operations: 1}
    assert _values(metrics, "bleepstore_s3_request_duration_seconds_count") == {operations: 0}
    metrics.requests.last(place, 4.0, 1 << 30)
    assert _values(metrics, "bleepstore_s3_request_duration_seconds_sum") == {operations: 4}
    assert _values(metrics, "bleepstore_s3_time_to_first_byte_seconds_sum") == {operations: 0.001}
    assert _values(metrics, "bleepstore_bytes_sent_total") == {"": 1 << 30}


def test_errors_are_counted_by_code_and_slow_down_also_as_a_rejection() -> None:
    metrics = _metrics()
    metrics.requests.whole(_handled(status=503, code="SlowDown"), 0.1, 300)
    metrics.requests.whole(_handled(status=404, code="NoSuchKey"), 0.1, 300)
    assert _values(metrics, "bleepstore_s3_errors_total") == {'s3_code="SlowDown"': 1, 's3_code="NoSuchKey"': 1}
    assert _values(metrics, "bleepstore_s3_rejected_total")['reason="slow_down"'] == 1


def test_service_requests_are_not_counted_as_s3_operations() -> None:
    metrics = _metrics()
    metrics.requests.service("GET", "/healthz", 200, 0.001, 10)
    assert _values(metrics, "bleepstore_http_requests_total") == {'method="GET",path="/healthz",status="200"': 1}
    assert _values(metrics, "bleepstore_s3_operations_total") == {}
    assert _values(metrics, "bleepstore_bytes_sent_total") == {"": 0}


def test_bucket_labels_are_capped_at_the_configured_limit() -> None:
    metrics = _metrics(labels_max=100)
    for number in range(10_000):
        metrics.requests.whole(_handled(bucket=f"bucket-{number}"), 0.001, 0)
    found = _values(metrics, "bleepstore_s3_requests_total")
    assert len(found) == 101
    assert found[f'bucket="{OTHER_BUCKETS}",code="200",operation="GetObject"'] == 9_900
    assert len(metrics.requests._offsets) == 101


def test_unknown_methods_codes_and_buckets_do_not_become_label_values() -> None:
    """Unknown methods, error codes and buckets must not be stored as label values."""
    metrics = _metrics()
    for number in range(1_000):
        stranger = _handled(
            "Unknown", method=f"M{number}", bucket=f"no-{number}", key=f"{number}", status=405, has_bucket=False,
            code=f"C{number}",
        )  # fmt: skip
        metrics.requests.whole(stranger, 0.001, 0)
    assert _values(metrics, "bleepstore_http_requests_total") == {
        'method="OTHER",path="/{bucket}/{key}",status="405"': 1_000
    }
    assert _values(metrics, "bleepstore_s3_requests_total") == {'bucket="",code="405",operation="Unknown"': 1_000}
    assert _values(metrics, "bleepstore_s3_errors_total") == {'s3_code="Other"': 1_000}
    assert len(metrics.requests._offsets) == 1


def test_all_workers_label_the_same_buckets(tmp_path: Path) -> None:
    workers = [BucketLabels(str(tmp_path / "buckets"), 3) for _ in range(2)]
    assert [workers[0].label(name) for name in ("a", "b")] == ["a", "b"]
    assert [workers[1].label(name) for name in ("c", "d", "a")] == ["c", OTHER_BUCKETS, "a"]
    assert [workers[0].label(name) for name in ("d", "c", "b")] == [OTHER_BUCKETS, "c", "b"]
    assert (tmp_path / "buckets").read_text() == "a\nb\nc\n"


def test_a_label_limit_of_zero_groups_all_buckets_as_other() -> None:
    assert BucketLabels(None, 0).label("a") == OTHER_BUCKETS


def test_a_response_that_never_began_is_counted_as_a_500() -> None:
    metrics = _metrics()
    ended: list[int] = []
    ending = RequestTracker(_handled(), metrics.requests, lambda outcome, seconds: ended.append(outcome.status))
    assert _values(metrics, "bleepstore_s3_requests_in_flight") == {"": 1}
    ending(0)
    assert ended == [500]
    assert _values(metrics, "bleepstore_s3_requests_in_flight") == {"": 0}
    assert _values(metrics, "bleepstore_s3_operations_total") == {'operation="GetObject",status="500"': 1}


def test_a_response_is_counted_once_when_it_begins() -> None:
    metrics = _metrics()
    ending = RequestTracker(_handled(), metrics.requests, lambda outcome, seconds: None)
    ending.begin(5)
    assert sum(_values(metrics, "bleepstore_s3_operations_total").values()) == 1
    ending.begin(None)
    ending(5)
    assert sum(_values(metrics, "bleepstore_s3_operations_total").values()) == 1


def test_the_specification_names_every_family_with_its_labels() -> None:
    """This covers counted metrics. Only the first two sections list nothing that is read at scrape time."""
    counted = {family.name: ", ".join(family.labels) for family in FAMILIES}
    rows: dict[str, str] = {}
    text = "".join((ROOT / "specs" / name).read_text() for name in ("metrics.md", "reports.md"))
    for section in re.split(r"^## ", text, flags=re.MULTILINE):
        for line in (line for line in section.splitlines() if line.startswith("| `")):
            cells = [cell.strip() for cell in line.strip("|").split("|")]
            names = re.findall(r"`(\w+)`", cells[0])
            rows |= {
                name: cells[1] for name in names if name in counted or section.startswith(("Requests", "Internals"))
            }
    assert rows == counted
