"""Copies several files at a time, while one thread counts, reports, and renews what has to be renewed."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from types import TracebackType
from typing import Any, Self, TypeVar

AT_ONCE = 8
TICK_S = 1.0
PROBLEMS_MAX = 100  # if there are more, the fault is not in single files

T = TypeVar("T")


@dataclass(slots=True)
class BackupReport:
    """The progress of a backup, check or restore. `blobs` of `blobs_total` were looked at, `copied` of them copied."""

    step: str = "starting"
    share: float = 0.0  # of this step that is done, if it does not count blobs
    blobs: int = 0
    blobs_total: int = 0
    size_bytes: int = 0
    total_bytes: int = 0
    copied: int = 0
    copied_bytes: int = 0
    metadata_bytes: int = 0  # of pieces of metadata that were copied
    problems: list[str] = field(default_factory=list)

    def begin(self, step: str) -> None:
        self.step, self.share = step, 0.0
        self.blobs = self.size_bytes = 0


Progress = Callable[[BackupReport], object]


class Workers:
    """Threads for jobs that wait for disks and networks.

    `submit` and `finish` call `tick` in the caller's thread, at least every TICK_S while they wait.
    """

    def __init__(self, tick: Callable[[], object]) -> None:
        self._tick = tick
        self._pool = ThreadPoolExecutor(AT_ONCE, "backup")
        self._busy: dict[Future[Any], Callable[[Any], object]] = {}

    def submit(self, job: Callable[[], T], done: Callable[[T], object]) -> None:
        """Begin a job as soon as there is room. `done` gets its result, in the submitter's thread.

        Raises: the error of an earlier job.
        """
        while len(self._busy) >= 2 * AT_ONCE:
            self._settle()
        self._busy[self._pool.submit(job)] = done
        self._tick()

    def finish(self) -> None:
        """Wait for all jobs. Raises: the first error."""
        while self._busy:
            self._settle()

    def _settle(self) -> None:
        finished, _ = wait(self._busy, TICK_S, FIRST_COMPLETED)
        for future in finished:
            self._busy.pop(future)(future.result())
        self._tick()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._pool.shutdown(cancel_futures=True)


__all__ = ["AT_ONCE", "PROBLEMS_MAX", "BackupReport", "Progress", "Workers"]
