"""The Prometheus collector that sums the counter files of all workers for a scrape."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator

from prometheus_client import Metric

from bleepstore.observe.metrics import families, worker_files
from bleepstore.observe.metrics.aggregate import Tally
from bleepstore.observe.metrics.instruments import LIVE_GAUGES, lag_at
from bleepstore.observe.metrics.mmap_values import Key, MmapValues, read
from bleepstore.observe.metrics.request_samples import RequestSamples
from bleepstore.version import __version__

Records = Iterator[tuple[Key, list[float]]]

_LIVE = frozenset(family.name for family in LIVE_GAUGES)


class CountedCollector:
    """Sums the metrics that all workers have recorded, so that a scrape gets the same result from any worker.

    The values are normally read from the workers' files in the shared metrics directory. If there is no such directory,
    only this process's values (the parameter `own`) are reported.
    """

    def __init__(self, own: MmapValues) -> None:
        self._own = own

    def collect(self) -> Iterator[Metric]:
        tally = Tally()
        tally.add(families.BUILD_INFO, (__version__,), 1.0)
        requests = RequestSamples()
        for worker_index, is_live, records in self._all_workers():
            for key, values in records:
                if not requests.add(key, values):
                    _add(tally, key, values, worker_index, is_live=is_live)
        requests.add_to(tally)
        return tally.metrics()

    def _all_workers(self) -> Iterator[tuple[int, bool, Records]]:
        metrics_dir = worker_files.directory()
        if metrics_dir is None:
            yield 0, True, self._own.read()
            return
        live = {worker.worker_index for worker in worker_files.live_workers()}
        for worker_index, path in worker_files.counter_files(metrics_dir):
            with contextlib.suppress(FileNotFoundError):
                yield worker_index, worker_index in live, read(path)


def _add(tally: Tally, key: Key, values: list[float], worker_index: int, *, is_live: bool) -> None:
    family = families.BY_NAME.get(str(key[0]))
    if family is None or (family.name in _LIVE and not is_live):
        return
    labels = tuple(map(str, key[1:]))
    if family is families.HUB_LAG:
        tally.add(family, (str(worker_index),), lag_at(time.monotonic(), *values))
    elif family.kind == "histogram":
        tally.add_buckets(family, labels, values[:-1], values[-1])
    elif family is families.BACKGROUND_LAST:
        tally.raise_to(family, labels, values[0])
    else:
        tally.add(family, labels, values[0])
