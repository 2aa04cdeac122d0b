"""Copies while the buckets are still being compared. The tasks wait in a file, so memory does not grow with them."""

from __future__ import annotations

import pickle
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from tempfile import TemporaryFile
from typing import IO, Final

from bleepstore import runtime
from bleepstore.migration.comparison import Action, Task
from bleepstore.migration.objects import Mirror
from bleepstore.migration.report import Report

POLL_S: Final = 0.2
BATCH_KEYS: Final = 100
LARGE_BYTES: Final = 256 << 10
LARGE_POLL_S: Final = 0.05

Item = tuple[int, list[Task]]  # the index of a mirror, and the tasks of one key


def copy_all(mirrors: Sequence[Mirror], report: Report, jobs: int, directory: str | None, large_jobs: int) -> None:
    """Plan and run all tasks, and last those that follow deletions (I17). Raises: S3Error, OSError.

    At most `large_jobs` of the `jobs` copy more than LARGE_BYTES at a time.
    """
    with TemporaryFile(dir=directory) as first, TemporaryFile(dir=directory) as last:
        run = _Run(mirrors, report, _Backlog(first), _Backlog(last), large_jobs)
        runtime.gather([partial(run.guarded, job) for job in (run.plan, *[run.work] * jobs)], jobs + 1)
        for mirror in mirrors:
            mirror.confirm_removals()
        runtime.gather([partial(run.guarded, run.remove)] * jobs, jobs)


class _Backlog:
    """A queue whose middle is in a file."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file, self._read_at, self._write_at = file, 0, 0
        self._first: deque[Item] = deque()
        self._last: deque[Item] = deque()

    def put(self, item: Item) -> None:
        self._last.append(item)
        if len(self._last) >= BATCH_KEYS:
            self._file.seek(self._write_at)
            self._write_at += self._file.write(pickle.dumps(self._last))
            self._last.clear()

    def take(self) -> Item | None:
        if not self._first and self._read_at < self._write_at:
            self._file.seek(self._read_at)
            self._first = pickle.load(self._file)  # noqa: S301 - this process wrote the file, which has no name
            self._read_at = self._file.tell()
        waiting = self._first or self._last
        return waiting.popleft() if waiting else None


class _Run:
    def __init__(
        self, mirrors: Sequence[Mirror], report: Report, backlog: _Backlog, removals: _Backlog, large_jobs: int
    ) -> None:
        self._mirrors, self._report, self._backlog, self._removals = mirrors, report, backlog, removals
        self._has_failed, self._free_large_jobs = False, large_jobs

    def guarded(self, job: Callable[[], None]) -> None:
        try:
            job()
        except BaseException:
            self._has_failed = True
            raise

    def plan(self) -> None:
        for index, mirror in enumerate(self._mirrors):
            for tasks in mirror.plan():
                if self._has_failed:
                    return
                self._backlog.put((index, tasks))
                self._report.planned.add(len(tasks), _size_of(tasks))
        self._report.is_planned = True

    def work(self) -> None:
        while not self._has_failed:
            if item := self._backlog.take():
                index, tasks = item
                if removals := self._run_in_turn(self._mirrors[index], tasks):
                    self._removals.put((index, removals))
                self._report.done.add(len(tasks) - len(removals), _size_of(tasks))
            elif self._report.is_planned:
                return
            else:
                runtime.sleep(POLL_S)
            self._report.show_progress()

    def _run_in_turn(self, mirror: Mirror, tasks: list[Task]) -> list[Task]:
        needed = int(_size_of(tasks) > LARGE_BYTES)
        while self._free_large_jobs < needed:
            runtime.sleep(LARGE_POLL_S)
        self._free_large_jobs -= needed
        try:
            return [] if self._has_failed else mirror.run(tasks)
        finally:
            self._free_large_jobs += needed

    def remove(self) -> None:
        while not self._has_failed and (item := self._removals.take()):
            index, tasks = item
            self._mirrors[index].run(tasks)
            self._report.done.add(len(tasks), 0)
            self._report.show_progress()


def _size_of(tasks: list[Task]) -> int:
    return sum(each.version.size_bytes for each in tasks if each.action in (Action.COPY, Action.REPLACE))
