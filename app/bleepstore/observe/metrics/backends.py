"""Metrics for requests to storage backends. Unlike S3 requests, these are counted from many threads."""

from __future__ import annotations

import threading
from collections.abc import Callable

from bleepstore.observe.metrics import families
from bleepstore.observe.metrics.instruments import Series, adder, observer
from bleepstore.observe.metrics.mmap_values import MmapValues

# Maps a backend's result to the `outcome` label. Any other result becomes "error", which bounds the label's values.
_OUTCOMES = {
    "ok": "ok", "missing": "missing", "throttled": "slow_down", "full": "slow_down", "slow_down": "slow_down",
    "away": "unavailable", "expired": "unavailable", "refused": "unavailable", "unavailable": "unavailable",
}  # fmt: skip


class BackendMetrics:
    """Counts the requests to one storage backend. Thread-safe.

    The methods use their argument `op`, the name of the operation, as a metric label. Its values must therefore come
    from a small, fixed set.
    """

    def __init__(self, mmap_values: Callable[[], MmapValues], name: str) -> None:
        """Create the metrics for the backend called `name`.

        The callback `mmap_values` returns the memory-mapped values in which this process stores its metrics. It is not
        called until the first request is counted, so it runs in the worker process, after the fork.
        """
        self._name = name
        self._lock = threading.Lock()
        self._requests = Series(mmap_values, adder, families.BACKEND_REQUESTS)
        self._seconds = Series(mmap_values, observer, families.BACKEND_DURATION)
        self._retries = Series(mmap_values, adder, families.BACKEND_RETRIES)

    def request(self, op: str, outcome: str, seconds: float) -> None:
        with self._lock:
            self._requests(self._name, op, _OUTCOMES.get(outcome, "error"))(1)
            self._seconds(self._name, op)(seconds)

    def retry(self, op: str) -> None:
        with self._lock:
            self._retries(self._name, op)(1)
