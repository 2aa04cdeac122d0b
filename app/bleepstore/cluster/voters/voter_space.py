"""Keeps free space on a voter's disk, so that a full cluster can still restart, read and delete.

As free space shrinks:

 1. Snapshots become more frequent and keep less of the Raft log, so that neither log outgrows the free space.
 2. Below the reserve, the voter reports that it is full. The reserve is `storage.reserve_bytes`, but at least the size
    of the database, because a voter that has fallen behind receives a further copy.
 3. The ballast, a file that only reserves space, is deleted.
 4. Below FREE_MIN_BYTES, rqlited is killed, because it would skip commits (gaps.py).

Deleting small objects frees pages but no disk space. Free pages therefore count as available space until a VACUUM
releases them.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from logging import getLogger
from typing import TYPE_CHECKING, Final

from bleepstore.cluster.node import state
from bleepstore.cluster.voters import rqlite_files
from bleepstore.cluster.voters.rqlite_files import DATABASE, SCRATCH, SNAPSHOT, WAL, size_bytes
from bleepstore.config.kinds import chosen
from bleepstore.metadata.sqlite.space import MIB, DiskSpace
from bleepstore.storage.local import files

if TYPE_CHECKING:
    from bleepstore.cluster.voters.rqlite_api import RqliteApi
    from bleepstore.cluster.voters.voter_reports import Report
    from bleepstore.config import Config

FREE_MIN_BYTES: Final = 4 * MIB
START_MIN_BYTES: Final = 2 * FREE_MIN_BYTES
WORK_MIN_BYTES: Final = 4 * FREE_MIN_BYTES  # the database must always leave this much space free
BALLAST_MAX_BYTES: Final = 64 * MIB
AMPLE_BYTES: Final = 2_048 * MIB  # with this much free space, rqlite's own schedule of snapshots is enough
WAL_SHARE: Final = 8  # the write-ahead log may take an eighth of the free space
BYTES_PER_ENTRY: Final = 256 * 1_024  # a snapshot keeps one entry of the Raft log for this much free space
POLL_S: Final = 1.0
QUICK_POLL_S: Final = 0.1
COUNT_PAGES_EVERY_S: Final = 30.0  # how often to count the free pages while the disk is not full
QUICK_VACUUM_BYTES: Final = 64 * MIB  # a VACUUM of this many used bytes holds up requests for about a second
UNUSED_MIN_BYTES: Final = 16 * MIB
VACUUM_EVERY_S: Final = 10.0
VACUUM_BYTES_PER_S: Final = 4 * MIB  # a low estimate, so that no VACUUM is sent while the last one still runs

_PAGES: Final = (
    "SELECT page_size * page_count, page_size * freelist_count "
    "FROM pragma_page_size, pragma_page_count, pragma_freelist_count"
)

_log = getLogger("bleepstore.cluster")


def make_room(config: Config) -> None:
    """Delete the ballast of this machine's voters on full disks, so that a supervisor can write its own files."""
    if config.is_cluster:
        directories = [os.path.join(config.cluster.data_dir, state.RAFT_DIRECTORY)]
    elif config.manages_rqlite and _is_nearly_full(config.cluster.data_dir):
        disks = config.storage.erasure.disks
        directories = [each for disk in disks for each in rqlite_files.paths(disk, f"{state.RAFT_DIRECTORY}/*/")]
    else:
        return
    for directory in filter(_is_nearly_full, directories):
        VoterSpace(config, directory).adjust_ballast()


def _is_nearly_full(directory: str) -> bool:
    return os.path.isdir(directory) and shutil.disk_usage(directory).free < START_MIN_BYTES


class VoterSpace:
    """Manages one voter's disk space. The caller updates `reports`, with this voter's first. Methods raise OSError."""

    def __init__(self, config: Config, directory: str) -> None:
        self.is_full = False
        self.free_bytes = 0
        self.reports: Sequence[Report] = ()
        self._directory = directory
        self._setting: int | None = chosen(config.storage.reserve_bytes, None)
        self._reserve_bytes = 0
        self._vacuum_due_s = self._count_due_s = 0.0

    def adjust_ballast(self) -> None:
        """Delete the ballast if the disk is nearly full, or recreate it once there is space. Update `free_bytes`."""
        total_bytes = shutil.disk_usage(self._directory).total
        reserve_bytes = files.default_reserve_bytes(total_bytes) if self._setting is None else self._setting
        self._reserve_bytes = max(reserve_bytes, 2 * WORK_MIN_BYTES)
        disk = DiskSpace(os.path.join(self._directory, DATABASE), min(self._reserve_bytes, 2 * BALLAST_MAX_BYTES))
        disk.bounds = replace(disk.bounds, ballast_bytes=min(BALLAST_MAX_BYTES, total_bytes // 10))
        if not disk.has_ballast():
            disk.restore_ballast()
        elif disk.free_bytes() < WORK_MIN_BYTES and disk.drop_ballast():
            _log.warning("rqlited.ballast_dropped", extra={"directory": self._directory})
        self.free_bytes = disk.free_bytes()

    def prepare_start(self) -> int:
        """Free as much space as possible for a stopped voter. Return how many more bytes it needs in order to start."""
        self.adjust_ballast()
        snapshot_bytes = max(map(os.path.getsize, rqlite_files.paths(self._directory, SNAPSHOT)), default=0)
        available_bytes = self.free_bytes + size_bytes(self._directory, DATABASE, WAL, *SCRATCH) - snapshot_bytes
        if available_bytes < snapshot_bytes + WORK_MIN_BYTES:
            # After a failed snapshot, rqlited wants to take a full one, which would not fit. It is also unnecessary,
            # because a start recreates the database from the snapshot.
            files.unlink(os.path.join(self._directory, rqlite_files.FULL_NEEDED))
        self.is_full = self.free_bytes < self._reserve_bytes
        return max(0, START_MIN_BYTES - available_bytes)

    def has_space_to_rebuild(self) -> bool:
        """Return whether a new snapshot and database fit beside the old snapshot."""
        released_bytes = size_bytes(self._directory, f"{DATABASE}*", f"{rqlite_files.DAMAGED}/{SNAPSHOT}")
        needed_bytes = 2 * size_bytes(self._directory, SNAPSHOT) + WORK_MIN_BYTES
        return shutil.disk_usage(self._directory).free + released_bytes >= needed_bytes

    def watch(self, process: subprocess.Popen[bytes], api: RqliteApi, kill: Callable[[str], None]) -> None:
        """Monitor the free space in a new thread, which owns `api`, until the process ends."""
        threading.Thread(target=self._run, args=(process, api, kill), name="space-watch", daemon=True).start()

    def _run(self, process: subprocess.Popen[bytes], api: RqliteApi, kill: Callable[[str], None]) -> None:
        has_had_space = False  # a start on a full disk first has to delete the old database
        with closing(api):
            while process.returncode is None:
                with suppress(OSError):  # the supervisor's steps report a failing disk or rqlited
                    if shutil.disk_usage(self._directory).free >= FREE_MIN_BYTES:
                        has_had_space = True
                        self._tend(api)
                    elif has_had_space or api.query([["SELECT 1"]]):
                        kill(f"the disk of {self._directory} is full")
                        return
                time.sleep(POLL_S if self.free_bytes >= AMPLE_BYTES else QUICK_POLL_S)

    def _tend(self, api: RqliteApi) -> None:
        self.adjust_ballast()
        free_bytes, database_bytes = self.free_bytes, size_bytes(self._directory, DATABASE)
        needed_bytes = max(self._reserve_bytes, database_bytes + WORK_MIN_BYTES)
        if free_bytes >= needed_bytes:
            self.is_full = False
        if free_bytes < needed_bytes or (database_bytes > UNUSED_MIN_BYTES and time.monotonic() >= self._count_due_s):
            self._count_due_s = time.monotonic() + COUNT_PAGES_EVERY_S
            total_bytes, unused_bytes = next(iter(api.query([[_PAGES]])[0]), (0, 0))
            # A free page is in both the database and the snapshot.
            self.is_full = free_bytes + 2 * unused_bytes < needed_bytes or free_bytes < self._reserve_bytes // 2
            if 0 < total_bytes < database_bytes:  # the files shrink at the first snapshot after a VACUUM
                api.snapshot(self._entries_to_keep())
            elif self._should_vacuum(total_bytes - unused_bytes, unused_bytes):
                self._vacuum_due_s = time.monotonic() + VACUUM_EVERY_S + total_bytes / VACUUM_BYTES_PER_S
                _log.info("rqlited.vacuum", extra={"directory": self._directory, "unused_bytes": unused_bytes})
                api.vacuum()
        if free_bytes < AMPLE_BYTES and size_bytes(self._directory, WAL) > free_bytes // WAL_SHARE:
            api.snapshot(self._entries_to_keep())

    def _entries_to_keep(self) -> int:
        """Return how many log entries a snapshot should keep, or 0 for the usual number.

        While a voter is absent and this disk has space, keep the usual number. That voter can then catch up from the
        log, and needs no space for a whole copy of the database.
        """
        reports = self.reports
        is_complete = reports and reports[0].leader and {*reports[0].voters} <= {r.id for r in reports if r.leader}
        return self.free_bytes // BYTES_PER_ENTRY if is_complete or self.free_bytes < WORK_MIN_BYTES else 0

    def _should_vacuum(self, used_bytes: int, unused_bytes: int) -> bool:
        """Return whether this voter should start a VACUUM now.

        A VACUUM runs on every voter, needs space for two copies of the used pages, and blocks all requests.
        """
        running = [each for each in self.reports if each.leader]
        is_cheap = used_bytes <= QUICK_VACUUM_BYTES and unused_bytes >= max(UNUSED_MIN_BYTES, used_bytes)
        return (
            (is_cheap or self.free_bytes < self._reserve_bytes)
            and time.monotonic() >= self._vacuum_due_s
            and unused_bytes >= max(MIB, used_bytes // 4)
            and min((each.free_bytes for each in running), default=0) >= 2 * used_bytes + START_MIN_BYTES
            and self.reports[0] == min(running, key=lambda each: (each.free_bytes >= self._reserve_bytes, each.id))
        )
