"""The requests and errors of the last hour."""

from __future__ import annotations

from types import SimpleNamespace

from bleepstore.observe.metrics import history
from bleepstore.observe.metrics.bucket_labels import BucketLabels
from bleepstore.observe.metrics.mmap_values import MmapValues, read
from bleepstore.observe.metrics.requests import RequestCounts

WITHOUT_TARGET = {"bucket": "", "key": "", "has_bucket": False, "code": "", "bytes_in": 0, "object_bytes": None}


def serve(values: MmapValues, status: int = 200, operation: str = "GetObject") -> None:
    """Count three requests: two whole responses and a streamed one."""
    counts = RequestCounts(lambda: values, lambda: BucketLabels(None, 1))
    request = SimpleNamespace(method="GET", operation=operation, status=status, **WITHOUT_TARGET)
    counts.begun()
    counts.whole(request, 0.1, 1)
    counts.first(request, 0.1)
    counts.whole(request, 0.0001, 1_000)


def test_each_request_stays_in_its_minute_while_workers_die_and_the_ring_wraps(tmp_path) -> None:
    paths = [str(tmp_path / name) for name in "ab"]
    steady, dying = map(MmapValues, paths)

    def shown(minute):
        hour = history.last_hour(map(read, paths), minute * 60 + 30)
        return {minute - age: counts for age, counts in enumerate(hour) if counts.requests}

    serve(dying, 403)
    history.record(dying, 5)
    for minute in range(131):
        history.record(steady, minute * 60)
        serve(steady, operation="ConsoleSearch")
        if minute in (0, 70, 71, 130):
            serve(steady, 404)
        if minute == 20:
            for _ in range(2):
                replacement = MmapValues(paths[1])
                history.record(replacement, minute * 60 + 10)
                serve(replacement, 500)
        if minute == 59:
            assert shown(minute) == {0: (6, 3), 20: (6, 6)}
    assert shown(130) == {71: (3, 0), 130: (3, 0)}
