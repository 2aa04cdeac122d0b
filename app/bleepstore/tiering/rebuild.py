"""Creates a store's database from its cold tier. This changes nothing in the cold tier."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from functools import partial
from typing import Final, NamedTuple

import apsw

from bleepstore.backup.blob_copy import Damaged
from bleepstore.backup.restore import restored_notes
from bleepstore.domain.dates import exact_time
from bleepstore.domain.errors import BlobMissing, S3Error, ServiceUnavailable
from bleepstore.metadata.sqlite import checksums, snapshot
from bleepstore.metadata.sqlite.row_log import Replayer
from bleepstore.metadata.system_property import Transfer
from bleepstore.tiering.cold import TRANSFERS_MAX, ColdTier, reason_of, rereading
from bleepstore.tiering.history import CHECKPOINT, SEGMENT, Gap, LogFile, Replay, route
from bleepstore.tiering.log import Commit
from bleepstore.tiering.ownership import READ_ONLY, claim_token, read_marker
from bleepstore.tiering.timelines import followed

DETOURS_MAX: Final = 10  # a rebuild gives up after this many damaged or missing files

# The schema version 0 makes the first start add a barrier, which covers the system properties that a rebuild edits.
_RESET: Final = """
DELETE FROM tier_log; DELETE FROM tier_state; DELETE FROM tier_checkpoints;
INSERT INTO tier_log SELECT :position, :committed_ms, sequence, 0, x'' FROM plan;
INSERT INTO tier_state (one, hwm, timeline, approved_token, fence) VALUES (1, :position, :timeline, :token, :fence);
"""


class Point(NamedTuple):
    timeline: str
    position: int
    committed_ms: int


class _Unusable(Exception):
    def __init__(self, file: LogFile) -> None:
        self.file = file


def rebuild(
    cold: ColdTier,
    path: str,
    time_ms: int | None,
    report: Callable[[str], object],
    *,
    is_read_only: bool = False,
    is_held: bool | None = None,
) -> Point:
    """Create the database `path` with the state at `time_ms`, or with the newest state. Raises: S3Error.

    The database appears only when it is complete. Unless `is_read_only`, its first server claims the cold tier,
    provided that nothing has been shipped there in the meantime. `is_held` is as for `restored_notes`.
    """
    marker = read_marker(cold)
    files = cold.files()
    token = "" if is_read_only else claim_token(cold, marker, files)
    timeline, position = _target(cold, followed(marker, files), time_ms)
    if marker is None or all(file.timeline != marker.timeline for file in files):
        report(f"identity.json names no timeline that has files, so this is the state of the timeline {timeline}")
    unusable: list[LogFile] = []
    for _ in range(DETOURS_MAX):
        checkpoint, replays = route([file for file in files if file not in unusable], timeline, position)
        report(f"reading the checkpoint of {exact_time(checkpoint.last_ms)} and {len(replays)} segments")
        try:
            with _blaming(checkpoint):
                return rereading(partial(_restore, cold, path, checkpoint, replays, timeline, token, is_held))
        except _Unusable as error:
            report(f"{error.file.name} is damaged or gone")
            unusable.append(error.file)
            files = cold.files()  # a running server may have merged the file into another
    raise Gap(f"{DETOURS_MAX} files of the cold tier are damaged or gone.")


def rebuild_if_missing(cold: ColdTier, path: str, report: Callable[[str], object]) -> None:
    """Rebuild unless the database exists or the cold tier is unused. Raises: ServiceUnavailable."""
    if os.path.lexists(path):
        return
    try:
        cold.start_if_blank()
        if cold.files():
            rebuild(cold, path, None, report)
        else:
            report(f"{cold.address} has nothing to rebuild, so this is a new, empty store")
    except S3Error as error:
        raise ServiceUnavailable(f"storage.tiered.auto_rebuild: {reason_of(error)}") from error


def _target(cold: ColdTier, files: Sequence[LogFile], time_ms: int | None) -> tuple[str, int]:
    oldest = next((file for file in files if file.kind == CHECKPOINT), None)
    if oldest is None:
        raise Gap(f"{cold.address} has no checkpoint of a tiered store. {cold.advice}.")
    if time_ms is None:
        return files[-1].timeline, files[-1].last
    if time_ms < oldest.last_ms:
        raise Gap(f"The oldest state that the cold tier has kept is that of {exact_time(oldest.last_ms)}.")
    newest, *older = sorted((file for file in files if file.first_ms <= time_ms), reverse=True)
    overlapping = (file for file in older if file.timeline == newest.timeline and file.last_ms >= time_ms)
    for file in (newest, *overlapping):
        if file.kind != SEGMENT or file.last_ms <= time_ms:
            return file.timeline, file.last
        with suppress(Damaged, BlobMissing):
            return file.timeline, max(each.position for each in cold.commits(file) if each.committed_ms <= time_ms)
    raise Gap(f"{newest.name} is damaged or gone. Choose a time before {exact_time(newest.first_ms)}.")


def _restore(
    cold: ColdTier,
    path: str,
    checkpoint: LogFile,
    replays: Sequence[Replay],
    timeline: str,
    token: str,
    is_held: bool | None,
) -> Point:
    point = Point(timeline, checkpoint.last, checkpoint.last_ms)

    def replay(unfinished: str) -> None:
        nonlocal point
        checksums.load()
        with closing(apsw.Connection(unfinished)) as connection:
            connection.config(apsw.SQLITE_DBCONFIG_ENABLE_TRIGGER, 0)  # the log has the rows that they changed
            connection.execute("PRAGMA synchronous = OFF")  # the finished file is synced once
            for commits in _download(cold, replays):
                _apply(connection, commits)
                point = Point(timeline, commits[-1].position, commits[-1].committed_ms)
            connection.execute(_RESET, {**point._asdict(), "token": token, "fence": "" if token else READ_ONLY})

    snapshot.restore(path, cold.read(checkpoint), partial(restored_notes, Transfer.REBUILD, is_held=is_held), replay)
    return point


def _download(cold: ColdTier, replays: Sequence[Replay]) -> Iterator[list[Commit]]:
    def commits(replay: Replay) -> list[Commit]:
        with _blaming(replay.segment):
            return [each for each in cold.commits(replay.segment) if replay.after < each.position <= replay.last]

    with ThreadPoolExecutor(TRANSFERS_MAX) as pool:
        for start in range(0, len(replays), TRANSFERS_MAX):
            yield from pool.map(commits, replays[start : start + TRANSFERS_MAX])


def _apply(connection: apsw.Connection, commits: Sequence[Commit]) -> None:
    replayer = Replayer(connection)
    with connection:
        for commit in commits:
            try:
                replayer.apply(commit.changes)
            except (apsw.AbortError, apsw.ConstraintError) as error:
                raise ServiceUnavailable(
                    f"The commit at position {commit.position} does not fit the state before it. Has another program "
                    f"changed the database? Choose a time before {exact_time(commit.committed_ms)}."
                ) from error
        connection.execute("UPDATE plan SET sequence = ?", (commits[-1].sequence,))


@contextmanager
def _blaming(file: LogFile) -> Iterator[None]:
    try:
        yield
    except (Damaged, BlobMissing) as error:
        raise _Unusable(file) from error
