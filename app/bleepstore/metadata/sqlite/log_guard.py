"""Verifies the write-ahead log of an open database.

SQLite verifies a frame only when it replays the log. Page checksums (checksums.py) begin at the checkpoint, which would
give a damaged page a correct one. So the frames of a commit are verified before the next read, and all frames are
verified before a checkpoint or a copy. They are also verified before a read once RECHECK_S have passed, because by then
they may come from the disk instead of the page cache.

Processes share their progress through counters, so that each frame is verified once. While the log is damaged, every
read and write fails: a restart could not replay a commit that follows the damage.

A VFS could verify each read instead, but every page would then pass through Python, which holds the GIL during a sync.
"""

from __future__ import annotations

import struct
import time
from functools import cache
from typing import Final
from zlib import crc32

import apsw

from bleepstore.metadata.sql.generations import IDENTITIES_COUNTER
from bleepstore.metadata.sqlite import checksums
from bleepstore.metadata.sqlite.log_frames import DAMAGED_FRAME, FRAME_HEADER, Log
from bleepstore.util import sqlite_files

RECHECK_S: Final = 30
FRAMES_AT_ONCE_MAX: Final = 128
BATCH_MAX_BYTES: Final = 65_536  # the most that SQLite's function `verify_checksum` accepts

# The shared counters. A process may overwrite another's value with an older one, which only repeats some work.
_COMMITS, _VERIFIED_COMMITS, _POSITION, _RECHECKED_S, _IS_DAMAGED = _COUNTERS = range(
    IDENTITIES_COUNTER + 1, IDENTITIES_COUNTER + 6
)
_FRAMES_MAX: Final = 1 << 32  # a position is the hash of the log's header times this, plus the last verified frame
_SUMS: Final = struct.Struct("<II")


class LogGuard:
    """Any thread may use it, with a connection of its own that is not in a transaction.

    Its methods raise apsw.CorruptError for a damaged log, and apsw.BusyError while another process replays the log.
    """

    def __init__(self, path: str, counters: memoryview, *, is_first: bool) -> None:
        """The database must be open, so that it has a log. Raises: OSError."""
        self._path = path
        self._counters = counters
        self._opened = Log.open(path)
        for counter in _COUNTERS if is_first else ():
            counters[counter] = 0

    def close(self) -> None:
        self._opened.close()

    def count_commit(self) -> None:
        """Call this under the write lock, before the commit is acknowledged."""
        self._counters[_COMMITS] += 1

    def before_read(self, connection: apsw.Connection, *, may_wait: bool) -> None:
        """Without `may_wait`, raise apsw.BusyError rather than read much of the log."""
        counters = self._counters
        is_stale = not 0 <= time.monotonic() - counters[_RECHECKED_S] < RECHECK_S
        if is_stale or counters[_COMMITS] != counters[_VERIFIED_COMMITS] or counters[_IS_DAMAGED]:
            self._verify(connection, is_whole=is_stale, may_wait=may_wait)

    def before_write(self, connection: apsw.Connection) -> None:
        """A write may copy a damaged page that nobody has noticed yet, but no read gets past the original."""
        if self._counters[_IS_DAMAGED]:
            self._verify(connection, is_whole=False, may_wait=True)

    def before_checkpoint(self, connection: apsw.Connection) -> None:
        self._verify(connection, is_whole=True, may_wait=True)

    def _verify(self, connection: apsw.Connection, *, is_whole: bool, may_wait: bool) -> None:
        counters = self._counters
        commits, began_s = counters[_COMMITS], int(time.monotonic())
        log = Log(self._opened.fd)
        start = (crc32(log.header) >> 1) * _FRAMES_MAX
        known = counters[_POSITION] - start
        verified, frames = _verified_frames(
            connection, log, known if not is_whole and 0 <= known < _FRAMES_MAX else 0, may_wait=may_wait
        )
        counters[_POSITION] = start + verified
        counters[_IS_DAMAGED] = verified < frames
        if verified < frames:
            counters[_RECHECKED_S] = -RECHECK_S  # in case another process overwrites the two values above
            sqlite_files.mark_damaged(self._path, DAMAGED_FRAME)
            raise apsw.CorruptError(DAMAGED_FRAME)
        counters[_VERIFIED_COMMITS] = commits
        if is_whole:
            counters[_RECHECKED_S] = began_s


def require_intact(connection: apsw.Connection, log: Log) -> None:
    """Verify the whole log without a guard. Raises: apsw.CorruptError, apsw.BusyError."""
    verified, frames = _verified_frames(connection, log, 0, may_wait=True)
    if verified < frames:
        raise apsw.CorruptError(DAMAGED_FRAME)


def _verified_frames(connection: apsw.Connection, log: Log, after: int, *, may_wait: bool) -> tuple[int, int]:
    """Return the frame up to which the log is intact, and its last frame. Frames that are checkpointed do not count."""
    frames, copied = connection.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_NOOP)
    after = max(after, copied, 0)
    if after >= frames or log.order != "<" or not checksums.load():
        return after, after
    if frames - after > FRAMES_AT_ONCE_MAX and not may_wait:
        raise apsw.BusyError("the log must be verified first")
    if (after > copied or log.has_intact_header) and (step := BATCH_MAX_BYTES // log.frame_bytes):
        while after < frames and _is_intact(connection, log, after, count := min(step, frames - after)):
            after += count
    if after < frames and Log(log.fd).header != log.header:
        return 0, 0  # a checkpoint has ended that log, and the new one is overwriting it
    return after, frames


def _is_intact(connection: apsw.Connection, log: Log, after: int, count: int) -> bool:
    """Verify some frames, fifty times faster than `Log.is_intact`.

    A page's checksum is computed like the log's, but from zero, and stands in the page's last bytes. So SQLite can verify
    the frames as one page. Zeros in front of it change nothing, and two more words set the checksum to start from.
    """
    data = log.read(after + 1, count * log.frame_bytes)
    first, second = log.sums_after(after)
    parts = (
        _SUMS.pack(first, (second - first) & 0xFFFF_FFFF),
        *_summed_parts(log.page_bytes, count).unpack(data),
        _SUMS.pack(*FRAME_HEADER.unpack_from(data, len(data) - log.frame_bytes)[3:]),
    )
    size_bytes = sum(map(len, parts))
    page = b"".join((bytes((1 << (size_bytes - 1).bit_length()) - size_bytes), *parts))
    return bool(connection.execute("SELECT verify_checksum(?)", (page,)).get)


@cache
def _summed_parts(page_bytes: int, count: int) -> struct.Struct:
    """The checksum covers the first eight bytes of each frame's header, and its page."""
    return struct.Struct(f"8s16x{page_bytes}s" * count)
