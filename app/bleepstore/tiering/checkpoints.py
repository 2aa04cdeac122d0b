"""Copies the whole database to the cold tier."""

from __future__ import annotations

import hashlib
import os
import shutil
from collections.abc import Callable
from contextlib import closing

from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.domain.errors import SlowDown
from bleepstore.metadata.sqlite.commit_log import LAST_COMMIT
from bleepstore.metadata.sqlite.wal_check import open_without_log
from bleepstore.storage.base import CHUNK_MAX_BYTES
from bleepstore.storage.local.files import unlink
from bleepstore.tiering.history import CHECKPOINT, LogFile
from bleepstore.tiering.log import Checkpoint
from bleepstore.tiering.tier import Tier


def upload_checkpoint(tier: Tier, timeline: str, scratch_name: str, ship_blobs: Callable[[int], object]) -> LogFile:
    """Take a snapshot while writes go on, and upload it.

    `ship_blobs` is called with the snapshot's log position. It must return only when the cold tier has all blobs up to
    that position (T4).
    """
    metadata = tier.log.metadata
    path = tier.hot.state_path(scratch_name)
    unlink(path)  # a killed process may have left it
    free_bytes = shutil.disk_usage(os.path.dirname(path)).free
    needed_bytes = tier.log.database_bytes()
    if free_bytes < needed_bytes:
        raise SlowDown(f"A checkpoint needs {needed_bytes} free bytes in {os.path.dirname(path)}.")
    committed = tier.log.state().lwm
    with metadata.copy(path, lambda _: None, keeps_commit_log=True) as copy:
        with closing(open_without_log(path)) as connection:
            position, committed_ms = connection.execute(f"SELECT position, committed_ms FROM {LAST_COMMIT}").get  # noqa: S608
        if position < committed:
            raise SlowDown("The copy of the database came from a node that no longer leads.")
        with open(path, "rb") as contents:
            sha256 = hashlib.file_digest(contents, "sha256").hexdigest()
        ship_blobs(position)
        file = LogFile(
            timeline=timeline, last=position, first=position, last_ms=committed_ms, first_ms=committed_ms,
            size_bytes=copy.size_bytes, link=sha256, kind=CHECKPOINT,
        )  # fmt: skip
        tier.cold.put(file, copy.pieces(CHUNK_MAX_BYTES))
    return file


def record_checkpoint(tier: Tier, file: LogFile) -> None:
    """Record a checkpoint, so that the history before it can expire. The high-water mark must have reached it."""
    tier.log.add_checkpoint(Checkpoint(file.last, file.name, StoreClock(tier.store).peek().steady_ms))
