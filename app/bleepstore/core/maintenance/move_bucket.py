"""Moves a bucket's blobs to another backend while the bucket is in use.

The bucket's configuration is changed first, so that new writes go to the new backend. Each blob that is not yet on that
backend is then copied, and verified against the metadata row that refers to it. One commit, invisible to clients,
points the row at the copy. The garbage collector deletes the old blob after a grace period, which lets readers finish.
A multipart upload's parts are moved only once, even if several objects share them. Other buckets keep the old blobs
(own_parts.py).

The move keeps no state of its own. A second run sees from the rows which blobs were moved, and skips them. A killed run
may leave copies that no row refers to, and the garbage collector deletes those too.

Writes that were in flight when the configuration changed can still reach the old backend. The move therefore makes
repeated passes over the bucket, until a pass finds nothing to move.
"""

from __future__ import annotations

import time
from collections import OrderedDict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from typing import NamedTuple

from bleepstore.core.gc.orphans import record_backend_names
from bleepstore.core.integrity.expected import Problem
from bleepstore.core.maintenance.move_copy import WrongBytes, copy_blob
from bleepstore.core.maintenance.move_rows import Row, Rows, cache_put
from bleepstore.core.maintenance.own_parts import with_own_parts
from bleepstore.core.maintenance.uncopied import Uncopied
from bleepstore.core.placement import DOCUMENT, document
from bleepstore.core.store import Store
from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import BlobRef, Version
from bleepstore.metadata.base import BlobCondemned, OutcomeUnknown
from bleepstore.runtime.back_off import retry
from bleepstore.storage.base import ObjectStorage

MOVES_AT_ONCE = 8
PASSES_MAX = 10
# An already expired `sure_until_s` (see `copy_blob`). It is used when a row reuses another row's copy, which the sweep
# may have deleted at any time.
NOT_SURE = 0.0
PAUSES_S = (0.5, 2.0)  # delays between the attempts to move one blob
PROBLEMS_MAX = 1_000  # the number of problems kept in the report; all problems are counted


@dataclass(slots=True)
class MoveReport:
    """Counters for a bucket move.

    `moved` counts the blobs that were copied, or that a dry run would copy. If several rows refer to one blob, it is
    copied for the first row, and `shared` counts the other rows that reuse the copy.
    """

    moved: int = 0
    bytes_moved: int = 0
    shared: int = 0
    there: int = 0  # rows whose blobs were already on the target backend
    gone: int = 0  # rows that were deleted, replaced or shared with another bucket during the move
    wrong: int = 0  # blobs that were not moved because they do not match their row
    problems: list[str] = field(default_factory=list)
    uncopied: Uncopied = field(default_factory=Uncopied)


class Outcome(NamedTuple):
    """The outcome of moving one row's blob to the target backend. The fields are:

    * `copy`: the copy of the blob on the target backend.
    * `is_fresh`: True if the copy was made for this row, and False if a copy made for an earlier row was reused.
    * `is_taken`: True if the row has been updated to refer to the copy.
    """

    row: Row
    copy: BlobRef | None = None
    is_fresh: bool = False
    is_taken: bool = False
    problems: Sequence[Problem] = ()


Progress = Callable[[MoveReport], object]


class Mover:
    """Moves the blobs of one bucket to another backend. The parameter `backend` is the name of a configured backend.

    Use each instance for only one move, and from only one thread. The instance starts its own worker threads.
    """

    def __init__(
        self,
        store: Store,
        bucket: str,
        backend: str,
        *,
        is_dry: bool = False,
        sleep: Callable[[float], object] = time.sleep,
    ) -> None:
        self.report = MoveReport()
        self._store = store
        self._bucket = bucket
        self._backend = backend
        self._target: ObjectStorage = store.storage.members()[backend]
        self._is_dry = is_dry
        self._sleep = sleep
        self._copies: OrderedDict[BlobRef, BlobRef] = OrderedDict()
        self._wrong: set[BlobRef] = set()
        self._is_first_pass = True
        self._progress: Progress = lambda _: None

    def run(self, progress: Progress | None = None) -> MoveReport:
        """Move all of the bucket's blobs. Raises: NoSuchBucket, and ServiceUnavailable or SlowDown if retries fail."""
        self._progress = progress or self._progress
        record_backend_names(self._store)
        text = document(self._backend)
        is_there = self._store.metadata.bucket(self._bucket).documents.get(DOCUMENT) == text
        if not self._is_dry and not is_there:
            with self._target.create():  # fail before changing the bucket if the target is not writable
                pass
            self._store.metadata.put_document(self._bucket, DOCUMENT, text, new_op_id())
        with ThreadPoolExecutor(MOVES_AT_ONCE, "move") as pool:
            for number in range(1 if self._is_dry else PASSES_MAX):
                self._is_first_pass = number == 0
                rows = Rows(self._store.metadata, self._bucket, self._store.own_classes)
                before = self.report.moved + self.report.shared + self.report.gone
                self._drain(pool, rows.of_versions(self._prepared))
                self._drain(pool, rows.of_uploads())
                self.report.uncopied = rows.uncopied
                if self.report.moved + self.report.shared + self.report.gone == before:
                    break
        return self.report

    # -- in the calling thread -------------------------------------------------------------------------------------

    def _prepared(self, version: Version) -> Version:
        return version if self._is_dry else with_own_parts(self._store, version, self._target)

    def _drain(self, pool: ThreadPoolExecutor, rows: Iterator[Row]) -> None:
        """Move the blobs of all the given rows to the target backend, several at a time.

        If two rows share a blob, the second row is not processed until the blob has been copied for the first row.
        """
        busy: dict[BlobRef, Future[Outcome]] = {}
        try:
            for row in rows:
                if self._store.storage.holder(row.blob) is self._target:
                    self.report.there += self._is_first_pass
                    self._progress(self.report)
                elif row.blob not in self._wrong:
                    self._begin(pool, row, busy)
            while busy:
                self._wait_for_one(busy)
        finally:
            for future in busy.values():
                future.cancel()

    def _begin(self, pool: ThreadPoolExecutor, row: Row, busy: dict[BlobRef, Future[Outcome]]) -> None:
        while row.blob in busy or len(busy) >= 2 * MOVES_AT_ONCE:
            self._wait_for_one(busy)
        if row.blob in self._wrong:
            return
        copy = self._copies.get(row.blob)
        if self._is_dry:
            self._count(Outcome(row, copy or row.blob, copy is None, True))
        elif row.is_shared():
            self._count(Outcome(row))  # the next pass gives the bucket its own row
        else:
            busy[row.blob] = pool.submit(self._move_with_retries, row, copy)

    def _wait_for_one(self, busy: dict[BlobRef, Future[Outcome]]) -> None:
        """Wait until at least one move in `busy` has finished.

        Remove finished moves from `busy` and add them to the report.

        If a move failed, its exception is raised here.
        """
        done, _ = wait(busy.values(), return_when=FIRST_COMPLETED)
        for blob in [blob for blob, future in busy.items() if future in done]:
            self._count(busy.pop(blob).result())

    def _count(self, done: Outcome) -> None:
        report, row = self.report, done.row
        if done.problems and row.is_unchanged():
            self._wrong.add(row.blob)
            report.wrong += 1
            found = [f"{problem.kind} {row.name} {problem.detail}".rstrip() for problem in done.problems]
            report.problems += found[: PROBLEMS_MAX - len(report.problems)]
        elif not done.is_taken:
            report.gone += 1
        elif done.is_fresh:
            report.moved += 1
            report.bytes_moved += row.expected.size_bytes
        else:
            report.shared += 1
        if done.copy is not None and done.is_taken:
            cache_put(self._copies, row.blob, done.copy)
        self._progress(report)

    # -- in a worker thread ----------------------------------------------------------------------------------------

    def _move_with_retries(self, row: Row, copy: BlobRef | None) -> Outcome:
        """Call `_move()`, and retry if a backend is briefly unavailable or busy.

        Moving a bucket can take days, so a short outage should not abort it.
        """
        return retry(
            lambda: self._move(row, copy),
            (SlowDown, ServiceUnavailable),
            PAUSES_S,
            only_if=lambda error: not isinstance(error, OutcomeUnknown),
            sleep=self._sleep,
        )

    def _move(self, row: Row, copy: BlobRef | None) -> Outcome:
        """Copy a row's blob to the target backend, and point the row at the copy.

        Several rows can share a blob. If the blob was already copied for another row, pass the existing copy as `copy`.
        A new copy is then made only if the existing one has since been deleted.
        """
        if copy is not None:
            try:
                return Outcome(row, copy, False, row.exchange(copy, self._store.now_ms(), NOT_SURE))
            except BlobCondemned:
                pass  # the other rows are gone, and the sweep has deleted the copy, perhaps days ago
        try:
            copy, sure_until_s = copy_blob(self._store, row.blob, row.expected, self._target)
        except WrongBytes as wrong:
            return Outcome(row, problems=wrong.problems)
        is_taken = row.exchange(copy, self._store.now_ms(), sure_until_s)
        if not is_taken:
            self._target.delete(copy)  # the commit definitely failed, so no row refers to the copy
        return Outcome(row, copy, True, is_taken)
