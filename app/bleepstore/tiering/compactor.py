"""Maintains the cold tier: takes checkpoints, merges small segments, and deletes history older than `keep_hours`."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from logging import getLogger
from typing import Final

from bleepstore.backup.blob_copy import Damaged
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.gc.pins import is_pinned
from bleepstore.domain.errors import BlobMissing
from bleepstore.tiering.audit import audit_blobs, complete_hot_tier
from bleepstore.tiering.checkpoints import record_checkpoint, upload_checkpoint
from bleepstore.tiering.history import CHECKPOINT, Gap, LogFile, Replay, route
from bleepstore.tiering.log import State
from bleepstore.tiering.ownership import Overtaken
from bleepstore.tiering.shipper import SEGMENT_BYTES
from bleepstore.tiering.tier import Tier

DAY_MS: Final = 86_400_000
# Take a checkpoint when the segments since the last one exceed both this and that checkpoint's size.
REPLAY_MIN_BYTES: Final = 64 << 20
MERGE_MIN: Final = 10  # the fewest segments that are worth merging

_log = getLogger("bleepstore.tier")


class Compactor:
    """Runs the maintenance. `await_shipped` must wait for the high-water mark to reach a position, or raise S3Error."""

    def __init__(self, tier: Tier, await_shipped: Callable[[int], object]) -> None:
        self._tier = tier
        self._await_shipped = await_shipped
        self._audited_ms: int | None = None

    def step(self, *, forces_checkpoint: bool = False) -> None:
        """Merge segments, take a checkpoint, prune and audit, as far as each is due. Raises: S3Error, OSError."""
        with self._tier.hot.lock("compactor", waits=True):
            state = self._tier.log.state()
            if state.is_owner and state.hwm and not state.fence:
                self._maintain(state, forces_checkpoint=forces_checkpoint)

    def _maintain(self, state: State, *, forces_checkpoint: bool) -> None:
        tier = self._tier
        tier.ownership.require(state.timeline)
        if state.shipping_error:  # the cold tier may be full, and the steps below would fail before they free space
            tier.cold.storage.clean_up()
            self._prune(state, tier.cold.files())
        files = tier.cold.files()
        try:
            base, replays = route(files, state.timeline, state.hwm)
            self._merge(state, replays)
            is_due = self._is_checkpoint_due(base, replays)
        except (Gap, Damaged, BlobMissing) as error:
            _log.error("tier.history_damaged", extra={"reason": str(error), "action": "taking a new checkpoint"})
            is_due = True
        if is_due or forces_checkpoint:
            files.append(self._checkpoint(state))
        self._prune(state, files)
        if self._audited_ms is None or self._steady_ms() - self._audited_ms >= DAY_MS:
            audit_blobs(tier, state)
            tier.cold.storage.clean_up()
            self._audited_ms = self._steady_ms()
            complete_hot_tier(tier)

    def _is_checkpoint_due(self, base: LogFile, replays: Sequence[Replay]) -> bool:
        if sum(replay.segment.size_bytes for replay in replays) >= max(base.size_bytes, REPLAY_MIN_BYTES):
            return True
        return all(self._steady_ms() - each.steady_ms >= DAY_MS for each in self._tier.log.checkpoints()[-1:])

    def _checkpoint(self, state: State) -> LogFile:
        def await_shipped(position: int) -> None:
            self._await_shipped(position)
            if self._tier.log.state().timeline != state.timeline:
                raise Overtaken

        file = upload_checkpoint(self._tier, state.timeline, "checkpoint.db", await_shipped)
        record_checkpoint(self._tier, file)
        _log.info("tier.checkpoint", extra={"position": file.last})
        return file

    def _merge(self, state: State, replays: Sequence[Replay]) -> None:
        tier = self._tier
        for run in _runs([replay.segment for replay in replays]):
            if len(run) >= MERGE_MIN:
                commits = {each.position: each for some in tier.concurrently(tier.cold.commits, run) for each in some}
                tier.cold.put_segment(run[0].timeline, sorted(commits.values()))
                tier.ownership.require(state.timeline)
                tier.concurrently(tier.cold.delete, run)

    def _prune(self, state: State, files: Sequence[LogFile]) -> None:
        """Find the newest checkpoint that is `keep_hours` old. Delete all earlier history and its unused blobs."""
        tier = self._tier
        by_name = {file.name: file for file in files}
        cutoff_ms = self._steady_ms() - tier.settings.keep_hours * 3_600_000
        old = [each for each in tier.log.checkpoints() if each.steady_ms <= cutoff_ms and each.name in by_name]
        if not old:
            return
        horizon = by_name[old[-1].name]
        # Keep other checkpoints at the same position: another node's compactor may rely on one of them (T9).
        obsolete = [file for file in files if (*file[:2], file.kind == CHECKPOINT) < (*horizon[:2], True)]
        # Checkpoints go first and blobs last, so that every state that can still be rebuilt is complete.
        for is_checkpoint in (True, False):
            tier.ownership.require(state.timeline)
            tier.concurrently(
                tier.cold.delete, [file for file in obsolete if (file.kind == CHECKPOINT) == is_checkpoint]
            )
        tier.log.forget_checkpoints(horizon.last)
        while blobs := tier.log.expired(horizon.last):
            if is_pinned(tier.store.metadata, tier.store.now_ms()):
                break
            tier.ownership.require(state.timeline)
            tier.hot.remove(blobs)
            tier.concurrently(tier.cold.storage.delete, [blob.ref for blob in blobs])
            tier.log.forget(blobs)

    def _steady_ms(self) -> int:
        """Return the store's running time, so that a wrong wall clock cannot shorten the history."""
        return StoreClock(self._tier.store).peek().steady_ms


def _runs(segments: Sequence[LogFile]) -> Iterator[list[LogFile]]:
    """Group consecutive segments that may be merged into one."""
    run: list[LogFile] = []
    size_bytes = 0
    for segment in segments:
        size_bytes += segment.size_bytes
        if run and (segment.timeline != run[0].timeline or size_bytes > SEGMENT_BYTES):
            yield run
            run = []
            size_bytes = segment.size_bytes
        run.append(segment)
    yield run
