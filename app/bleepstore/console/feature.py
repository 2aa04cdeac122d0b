"""Keeps the last hour of the metrics for the console's charts."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from bleepstore import runtime
from bleepstore.core.feature import Feature, Worker
from bleepstore.core.mode import Effect
from bleepstore.observe.metrics import history
from bleepstore.observe.metrics.requests import STREAMED, WHOLE

if TYPE_CHECKING:
    from bleepstore.observe.metrics.registry import Metrics


class Console(Feature):
    def start(self, worker: Worker) -> None:
        if worker.metrics is not None:
            worker.run("chart_history", Effect.NONE, partial(_record_history, worker.metrics))


def _record_history(metrics: Metrics) -> None:
    """The history begins with the first S3 request, so that an idle server records nothing."""
    values = metrics.mmap_values()
    while not any(key[0] in (WHOLE, STREAMED) and key[1] for key, _ in values.read()):  # probes have no operation
        runtime.sleep(1)
    history.record_forever(values)
