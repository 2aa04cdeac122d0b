"""Moves a bucket's bytes to another back end while the bucket is in use.

First the bucket's document is changed, so that new bytes go to the new back end. Then each blob that is elsewhere is
copied, compared with its row, and exchanged for the copy in one commit that changes nothing a client sees. The old blob
becomes garbage, and its grace period lets readers finish. Parts belong to their upload, and so to every object that
shares them.

All progress is in the rows: a second run skips what was moved, and copies that a killed run did not exchange are
orphans for the sweep. Writes that were under way when the document changed may still reach the old back end. So passes
are repeated until one finds nothing to do.
"""

from __future__ import annotations

import time
from collections import OrderedDict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from typing import NamedTuple

from bleepstore.core.gc.orphans import remember_names
from bleepstore.core.maintenance.fsck_blobs import Problem
from bleepstore.core.maintenance.move_copy import WrongBytes, copy_blob
from bleepstore.core.maintenance.move_rows import Row, Rows, remember
from bleepstore.core.placement import DOCUMENT, document
from bleepstore.core.store import Store
from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import BlobRef
from bleepstore.metadata.base import BlobCondemned, OutcomeUnknown
from bleepstore.storage.base import ObjectStorage

MOVES_AT_ONCE = 8
PASSES_MAX = 10
NOT_SURE = 0.0  # `sure_until_s` of a copy that was made for another row
PAUSES_S = (0.5, 2.0)  # between the attempts to move one blob
PROBLEMS_MAX = 1_000  # kept in the report; all are counted


@dataclass(slots=True)
class MoveReport:
    """Counts the work so far. `moved` blobs were copied (or would be); `shared` rows took the copy of another row."""

    moved: int = 0
    bytes_moved: int = 0
    shared: int = 0
    there: int = 0  # rows whose bytes were on the back end already
    gone: int = 0  # rows that were deleted or replaced meanwhile
    wrong: int = 0  # blobs that do not match their row, and are left where they are
    problems: list[str] = field(default_factory=list)


class Done(NamedTuple):
    """The outcome for one row. `copy` is the new blob, `is_fresh` if it was made for this row.

    `is_taken`: the row now refers to the copy.
    """

    row: Row
    copy: BlobRef | None = None
    is_fresh: bool = False
    is_taken: bool = False
    problems: Sequence[Problem] = ()


Progress = Callable[[MoveReport], object]


class Mover:
    """One run. Use by one thread, which starts others. `backend` is a name that the store's placement knows."""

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
        self._progress: Progress = _nothing

    def run(self, progress: Progress | None = None) -> MoveReport:
        """Move all bytes of the bucket. Raises: NoSuchBucket, and lasting errors (ServiceUnavailable, SlowDown)."""
        self._progress = progress or self._progress
        remember_names(self._store)
        text = document(self._backend)
        is_there = self._store.metadata.bucket(self._bucket).documents.get(DOCUMENT) == text
        if not self._is_dry and not is_there:
            with self._target.create():  # raises if the target takes no blobs, and the bucket stays where it is
                pass
            self._store.metadata.put_document(self._bucket, DOCUMENT, text, new_op_id())
        with ThreadPoolExecutor(MOVES_AT_ONCE, "move") as pool:
            for number in range(1 if self._is_dry else PASSES_MAX):
                self._is_first_pass = number == 0
                rows = Rows(self._store.metadata, self._bucket, self._store.own_classes)
                before = self.report.moved + self.report.shared
                self._drain(pool, rows.of_versions())
                self._drain(pool, rows.of_uploads())
                if self.report.moved + self.report.shared == before:
                    break
        return self.report

    # -- what is done with the rows ------------------------------------------------------------------------------

    def _drain(self, pool: ThreadPoolExecutor, rows: Iterator[Row]) -> None:
        """Move the rows, several blobs at a time. Rows that share a blob wait for its copy."""
        busy: dict[BlobRef, Future[Done]] = {}
        try:
            for row in rows:
                if self._store.storage.holder(row.blob) is self._target:
                    self.report.there += self._is_first_pass
                    self._progress(self.report)
                elif row.blob not in self._wrong:
                    self._begin(pool, row, busy)
            while busy:
                self._settle(busy)
        finally:
            for future in busy.values():
                future.cancel()

    def _begin(self, pool: ThreadPoolExecutor, row: Row, busy: dict[BlobRef, Future[Done]]) -> None:
        while row.blob in busy or len(busy) >= 2 * MOVES_AT_ONCE:
            self._settle(busy)
        if row.blob in self._wrong:
            return
        copy = self._copies.get(row.blob)
        if self._is_dry:
            self._count(Done(row, copy or row.blob, copy is None, True))
        else:
            busy[row.blob] = pool.submit(self._patiently, row, copy)

    def _settle(self, busy: dict[BlobRef, Future[Done]]) -> None:
        """Wait until at least one blob under way is done, and count it. Raises: the error that ended it."""
        done, _ = wait(busy.values(), return_when=FIRST_COMPLETED)
        for blob in [blob for blob, future in busy.items() if future in done]:
            self._count(busy.pop(blob).result())

    def _count(self, done: Done) -> None:
        report, row = self.report, done.row
        if done.problems and row.is_still():
            self._wrong.add(row.blob)
            report.wrong += 1
            found = [f"{problem.kind} {row.name} {problem.detail}".rstrip() for problem in done.problems]
            report.problems += found[: PROBLEMS_MAX - len(report.problems)]
        elif not done.is_taken:
            report.gone += 1
        elif done.is_fresh:
            report.moved += 1
            report.bytes_moved += row.claim.size_bytes
        else:
            report.shared += 1
        if done.copy is not None and done.is_taken and self._store.metadata.doubts_copies:
            remember(self._copies, row.blob, done.copy)
        self._progress(report)

    # -- in a thread ---------------------------------------------------------------------------------------------

    def _patiently(self, row: Row, copy: BlobRef | None) -> Done:
        """Call `_move`, and try again if a back end is unavailable or busy for a moment: a move may take days."""
        for pause_s in PAUSES_S:
            try:
                return self._move(row, copy)
            except OutcomeUnknown:
                raise
            except (SlowDown, ServiceUnavailable):
                self._sleep(pause_s)
        return self._move(row, copy)

    def _move(self, row: Row, copy: BlobRef | None) -> Done:
        """Let a row refer to a copy of its blob. `copy` was made for another row, and is used if it still exists."""
        if copy is not None:
            try:
                return Done(row, copy, False, row.exchange(copy, self._store.now_ms(), NOT_SURE))
            except BlobCondemned:
                pass  # the other rows are gone, and the sweep has deleted the copy, perhaps days ago
        try:
            copy, sure_until_s = copy_blob(self._store.storage.holder(row.blob), row.blob, row.claim, self._target)
        except WrongBytes as wrong:
            return Done(row, problems=wrong.problems)
        is_taken = row.exchange(copy, self._store.now_ms(), sure_until_s)
        if not is_taken:
            self._target.delete(copy)  # certainly refused, so no row refers to it
        return Done(row, copy, True, is_taken)


def _nothing(report: MoveReport) -> None:
    """The `progress` of a run that nobody watches."""


__all__ = ["MoveReport", "Mover"]
