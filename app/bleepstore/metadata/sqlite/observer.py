"""The interface through which the writer reports to the metrics."""

from __future__ import annotations

from typing import Protocol


class WriterObserver(Protocol):
    """Receives the writer's measurements, in the writer's thread."""

    def committed(self, writes: int, seconds: float) -> None:
        """Record a COMMIT: the number of write requests that it contained, and its duration."""

    def busy(self) -> None:
        """Count one occasion on which SQLite was busy when the writer tried to begin a transaction or to checkpoint."""

    def checkpointed(self, seconds: float) -> None:
        """Record one step of a checkpoint and its duration."""
