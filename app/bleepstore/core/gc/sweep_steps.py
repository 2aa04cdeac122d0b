"""The parts of a sweep: steps that work in slices, and the report that counts what they did."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol

from bleepstore.core.clock.store_clock import Moment

BACKOFF_MIN_S = 5.0
BACKOFF_MAX_S = 300.0


@dataclass(slots=True)
class SweepReport:
    """Counts what a sweep has done so far."""

    uploads_expired: int = 0
    blobs_deleted: int = 0  # garbage: versions that were overwritten or deleted, parts of aborted uploads, …
    orphans_deleted: int = 0  # blobs to which no row ever referred
    condemned_expired: int = 0
    temporary_removed: int = 0
    orphans_found: int = 0  # and put into quarantine
    garbage_spared: int = 0  # pieces of garbage whose bytes a live row needs


class Watch(Protocol):
    """Counts runs for the metrics. A run is all slices of one step, until it has nothing more to do at once."""

    def ran(self, seconds: float) -> None: ...
    def failed(self) -> None: ...
    def did(self, action: str, count: int) -> None: ...


@dataclass(slots=True)
class Step:
    """A step of the sweep. `run(now)` does one slice, and returns whether there may be more to do at once."""

    name: str
    run: Callable[[Moment], bool]
    every_s: float
    due_s: float = 0.0
    failures: int = 0
    before: dict[str, int] | None = None  # the counts when this run of slices began
    began_s: float = 0.0  # when this run of slices began

    def postpone(self, now_s: float) -> float:
        """Schedule the next try after a failure. Return the seconds until then, which double up to BACKOFF_MAX_S."""
        self.failures += 1
        wait_s = min(BACKOFF_MIN_S * 2.0 ** min(self.failures - 1, 16), BACKOFF_MAX_S)
        self.due_s = now_s + wait_s
        return wait_s


__all__ = ["BACKOFF_MAX_S", "BACKOFF_MIN_S", "Step", "SweepReport", "Watch"]
