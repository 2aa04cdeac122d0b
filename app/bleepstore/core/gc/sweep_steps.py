"""Periodic background tasks (steps) that run in batches, such as garbage collection, and their counters."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol

from bleepstore.core.clock.store_clock import Moment

BACKOFF_MIN_S = 5.0
BACKOFF_MAX_S = 300.0


@dataclass(slots=True)
class SweepReport:
    """Counters for the work that garbage collection (the sweep) has done so far."""

    uploads_expired: int = 0
    blobs_deleted: int = 0  # garbage: versions that were overwritten or deleted, parts of aborted uploads, …
    orphans_deleted: int = 0  # blobs to which no row ever referred
    condemned_expired: int = 0
    temporary_removed: int = 0
    orphans_found: int = 0  # new orphans that were put into quarantine
    garbage_spared: int = 0  # garbage rows whose blobs a live row still needs


class StepObserver(Protocol):
    """Receives the metrics of a periodic `Step`: how long it ran, whether it failed, and which actions it performed.

    A duration covers all the batches that the step processed until it had no work left.
    """

    def ran(self, seconds: float) -> None: ...
    def failed(self) -> None: ...
    def did(self, action: str, count: int) -> None: ...


@dataclass(slots=True)
class Step:
    """A periodic step of background work. `run(now)` processes one batch, and returns whether more may remain."""

    name: str
    run: Callable[[Moment], bool]
    every_s: float
    due_s: float = 0.0
    failures: int = 0
    before: dict[str, int] | None = None  # the report's counters at the start of the current run
    began_s: float = 0.0  # when the current run started

    def postpone(self, now_s: float) -> float:
        """Schedule a retry after a failure. Return the delay in seconds, which doubles up to BACKOFF_MAX_S."""
        self.failures += 1
        wait_s = min(BACKOFF_MIN_S * 2.0 ** min(self.failures - 1, 16), BACKOFF_MAX_S)
        self.due_s = now_s + wait_s
        return wait_s
