"""A thread pool that copies files concurrently, while the calling thread reports progress and renews its locks."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from typing import Any, Self

AT_ONCE = 8
TICK_S = 1.0
PROBLEMS_MAX = 100  # more problems than this point to a general fault, not to individual files


@dataclass(slots=True)
class BackupReport:
    """The progress of a backup, verification or restore.

    The field `blobs` counts the blobs processed so far, and `blobs_total` is the number to process. The field `copied`
    counts the processed blobs that had to be copied.
    """

    step: str = "starting"
    share: float = 0.0  # the completed fraction of a step that does not count blobs
    blobs: int = 0
    blobs_total: int = 0
    size_bytes: int = 0
    total_bytes: int = 0
    copied: int = 0
    copied_bytes: int = 0
    metadata_bytes: int = 0  # the size of the metadata chunks that were copied
    problems: list[str] = field(default_factory=list)

    def begin(self, step: str) -> None:
        self.step, self.share = step, 0.0
        self.blobs = self.size_bytes = 0


Progress = Callable[[BackupReport], object]


class Workers:
    """A thread pool for jobs that wait for disk or network I/O.

    The end of the `with` block waits for all jobs, and raises their first error. If the block itself fails, the queued
    jobs are cancelled. While the pool waits for room or results, it calls `tick` in the caller's thread at least every
    TICK_S.
    """

    def __init__(self, tick: Callable[[], object]) -> None:
        self._tick = tick
        self._pool = ThreadPoolExecutor(AT_ONCE, "backup")
        self._busy: dict[Future[Any], Callable[[Any], object]] = {}

    def submit[T](self, job: Callable[[], T], done: Callable[[T], object]) -> None:
        """Queue a job, waiting if the queue is full. `done` is called with its result, in the caller's thread.

        Raises: the error of an earlier job.
        """
        while len(self._busy) >= 2 * AT_ONCE:
            self._wait_for_one()
        self._busy[self._pool.submit(job)] = done
        self._tick()

    def _wait_for_one(self) -> None:
        finished, _ = wait(self._busy, TICK_S, FIRST_COMPLETED)
        for future in finished:
            self._busy.pop(future)(future.result())
        self._tick()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error_type: object, *_: object) -> None:
        try:
            while self._busy and error_type is None:
                self._wait_for_one()
        finally:
            self._pool.shutdown(cancel_futures=True)
