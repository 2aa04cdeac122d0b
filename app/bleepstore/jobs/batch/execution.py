"""Works on one job: counts its tasks, runs them in batches, and completes its report.

A batch takes three checkpoints (progress.py). The first claims the tasks, the second records their results, and the
third notes that the results are in the report. After a crash, only claimed tasks can run a second time.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import chain
from typing import Final

from bleepstore import runtime
from bleepstore.core.store import Store
from bleepstore.domain.batch import TASKS_MAX, Counts, Job, JobFailed, Manifest, Task, TaskResult
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.jobs.batch import manifests, progress as checkpoints, reports, selections
from bleepstore.jobs.batch.manifests import Entry
from bleepstore.jobs.batch.progress import Cursor, Progress
from bleepstore.jobs.batch.selections import LEFT_OUT, LeftOut
from bleepstore.jobs.batch.session import Session

BATCH_TASKS: Final = 1_000
# The limit for the claimed tasks, and again for their report rows. With escapes, they must fit in DynamoDB's 400 KB.
BATCH_MAX_CHARS: Final = 64 << 10
BATCH_MAX_S: Final = 5.0  # slow tasks are checkpointed, and notice a cancellation, after this time
SLICE_ENTRIES: Final = 50_000  # entries read between two looks at the job's record
SLICE_MAX_S: Final = 1.0
CONCURRENT_TASKS: Final = 16
RETRY_PAUSES_S: Final = (0.2, 1.0, 4.0, 15.0)  # after a 503 or a conflict


class Execution:
    """One worker's state of a job. It may be dropped at any time, and must be after an exception."""

    def __init__(self, store: Store, job: Job, session: Session) -> None:
        self.job = job
        self._store = store
        self._session = session
        self._counting: Iterator[Entry] | None = None
        self._counted = 0
        self._left_out = 0  # among those counted
        self._entries: Iterator[Entry] = iter(())
        self._held: list[tuple[Task, Cursor]] = []  # read from `_entries`, but left for the next batch
        self._cursor: Cursor | None = None  # the position before `_held` and `_entries`
        self._is_read = False  # whether the latest slice has reached the end of the manifest
        self._lost_role: JobFailed | None = None

    def count(self) -> int | None:
        """Validate a slice of the manifest. Return the number of tasks, or None if more remains. Raises: JobFailed."""
        if self._counting is None:
            if self._session.report is not None:
                reports.require_writable(self._session, self.job, self._session.report)
            self._counting = self._open(Cursor())
        for task, _ in self._slice(self._counting):
            self._counted += task is not None
            self._left_out += isinstance(task, LeftOut)
        if self._counted > TASKS_MAX:
            raise JobFailed(manifests.INVALID, f"A job has at most {TASKS_MAX} tasks. Split the manifest.")
        if not self._is_read:
            return None
        if not self._counted:
            raise JobFailed(manifests.INVALID, "The manifest names no objects.")
        return self._counted - self._left_out

    def run_batch(self, progress: Progress) -> Progress | None:
        """Run the next tasks and report them. Return the new checkpoint, or None if no task was left."""
        progress = self._write_results(progress)
        self._require_target()
        if not progress.claimed:
            tasks, cursor = self._take(progress.cursor)
            if not tasks and self._is_read:
                return None
            left_out = [reports.row(each, LEFT_OUT) for each in tasks if isinstance(each, LeftOut)]
            claimed = checkpoints.pack([each for each in tasks if not isinstance(each, LeftOut)])
            taken = replace(self._with_results(progress, [], left_out, 0), cursor=cursor, claimed=claimed)
            progress = self._write_results(self._save(progress, taken))
        progress = self._save(progress, self._run_claimed(progress))
        if self._lost_role is not None:
            raise self._lost_role
        return self._write_results(progress)

    def finish_report(self, progress: Progress) -> None:
        """Write the rest of the report. As at AWS, a job that ran no task has none. Raises: JobFailed."""
        if self._session.report is not None and progress.counts.done:
            progress = self._write_results(progress)
            reports.write_manifest(self._store, self._session, self.job, self._session.report, progress.files)

    def _require_target(self) -> None:
        """Fail the job if its target bucket was deleted. A new bucket with that name may be somebody else's (I12)."""
        if (target := self._session.target) is not None:
            with suppress(NoSuchBucket):
                if self._store.metadata.bucket(target.bucket).created_ms <= self.job.created_ms:
                    return
            raise JobFailed(NoSuchBucket.code, f"The bucket {target.bucket} was deleted after the job was created.")

    def _slice(self, entries: Iterator[Entry]) -> Iterator[Entry]:
        self._is_read, until_s = False, self._store.monotonic() + SLICE_MAX_S
        for number, entry in enumerate(entries, 1):
            yield entry
            if number == SLICE_ENTRIES or self._store.monotonic() >= until_s:
                return
        self._is_read = True

    def _open(self, after: Cursor) -> Iterator[Entry]:
        source = self._session.source
        if isinstance(source, Manifest):
            return manifests.entries(self._session, source, after)
        return selections.entries(self._store, self._session, self.job, source, after)

    def _take(self, cursor: Cursor) -> tuple[list[Task], Cursor]:
        """Return the tasks of the next batch, in the order in which they are to run, and the position after them."""
        if cursor != self._cursor:
            self._entries, self._held = self._open(cursor), []
        taken: list[tuple[Task, Cursor]] = []
        chars, start, is_full = 0, cursor, False
        for task, position in chain(self._held, self._slice(self._entries)):
            cursor = position
            if task is not None:
                taken.append((task, position))
                chars += len(reports.row(task, LEFT_OUT) if isinstance(task, LeftOut) else checkpoints.pack([task]))
                if is_full := len(taken) == BATCH_TASKS or chars >= BATCH_MAX_CHARS:
                    break
        tasks, self._held = [task for task, _ in taken], []
        if tasks and tasks[-1].version_id and not isinstance(self._session.source, Manifest):
            # A listing has a key's newest version first. More may follow, and only whole keys can be reversed.
            end = [task.key for task in tasks].index(tasks[-1].key)
            if not self._is_read and (end or not is_full):
                tasks, cursor, self._held = tasks[:end], taken[end - 1][1] if end else start, taken[end:]
            tasks = selections.oldest_first(tasks)
        self._cursor = cursor
        return tasks, cursor

    def _run_claimed(self, progress: Progress) -> Progress:
        """Run claimed tasks until none is left or a limit of the batch is reached, and return the next checkpoint."""
        tasks, report = checkpoints.unpack(progress.claimed), self._session.report
        succeeded: list[str] = []
        failed: list[str] = []
        chars, began_s = 0, self._store.monotonic()
        for group in runtime.paced(_groups(tasks)):
            results = runtime.gather([partial(self._attempt, task) for task in group], CONCURRENT_TASKS)
            for task, result in zip(group, results, strict=True):
                row = "" if report is None else reports.row(task, result)
                (failed if result.code else succeeded).append(row)
                chars += len(row)
            if self._lost_role or chars >= BATCH_MAX_CHARS or self._store.monotonic() - began_s >= BATCH_MAX_S:
                break
        progress = self._with_results(progress, succeeded, failed, int((self._store.monotonic() - began_s) * 1000))
        return replace(progress, claimed=checkpoints.pack(tasks[len(succeeded) + len(failed) :]))

    def _with_results(self, progress: Progress, succeeded: list[str], failed: list[str], took_ms: int) -> Progress:
        old, report = progress.counts, self._session.report
        files = () if report is None else tuple(reports.files(self.job, report, old.done, succeeded, failed))
        return replace(
            progress,
            counts=Counts(old.succeeded + len(succeeded), old.failed + len(failed), old.active_ms + took_ms),
            unwritten=files,
            files=progress.files + len(files),
        )

    def _attempt(self, task: Task) -> TaskResult:
        for pause_s in RETRY_PAUSES_S:
            result = self._run(task)
            if result.status != 503 and result.code not in ("OperationAborted", "ConditionalRequestConflict"):
                return result
            runtime.sleep(pause_s)
        return self._run(task)

    def _run(self, task: Task) -> TaskResult:
        try:
            return self._session.run(task)
        except JobFailed as error:  # raised later, so that the other tasks finish and are counted
            self._lost_role = error
            return TaskResult(403, *error.failure)

    def _write_results(self, progress: Progress) -> Progress:
        if not progress.unwritten or self._session.report is None:
            return progress
        reports.write_files(self._session, self._session.report, progress.unwritten)
        return self._save(progress, replace(progress, unwritten=()))

    def _save(self, old: Progress, new: Progress) -> Progress:
        return checkpoints.save(self._store.metadata, self.job.id, old, new)


def _groups(tasks: Sequence[Task]) -> Iterator[list[Task]]:
    """Split tasks into groups that run concurrently. Tasks for one key keep their order."""
    group: dict[str, Task] = {}
    for task in tasks:
        if task.key in group or len(group) == CONCURRENT_TASKS:
            yield list(group.values())
            group = {}
        group[task.key] = task
    if group:
        yield list(group.values())
