"""Makes the console's long loops give way to S3 requests.

`runtime.paced` is not enough. A PUT's commit runs in a thread, which must wait for the GIL again after every statement.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator
from typing import Final

from bleepstore import runtime
from bleepstore.console.context import services

STEP_S: Final = 0.001
PAUSES_MAX: Final = 4  # of STEP_S each, so that the console stays usable on a busy server


def give_way(own: int = 0) -> None:
    """Wait briefly while more than `own` S3 requests are in flight. Without metrics to count them, only yield."""
    metrics = services().server.metrics
    runtime.yield_now()
    for _ in range(PAUSES_MAX):
        if metrics is None or metrics.requests.in_flight <= own:
            return
        runtime.sleep(STEP_S)


def giving_way[T](items: Iterable[T]) -> Iterator[T]:
    until_s = 0.0
    for item in items:
        if time.perf_counter() >= until_s:
            give_way()
            until_s = time.perf_counter() + STEP_S
        yield item
