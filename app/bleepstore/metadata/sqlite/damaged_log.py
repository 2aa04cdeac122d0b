"""Notices a damaged frame in the write-ahead log. SQLite would take it for the log's end, and drop all later commits.

A power cut can tear only the last commit, because each is synced before the next begins. So if two commits follow each
other beyond the end that SQLite finds, the first was acknowledged. Source: "Database File Format", sqlite.org.
"""

from __future__ import annotations

import os
import struct
from contextlib import closing
from itertools import islice
from typing import Final

import apsw

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.sqlite import checksums
from bleepstore.metadata.sqlite.connections import OPEN_WAIT_MS
from bleepstore.util import sqlite_files

LOG_HEADER: Final = struct.Struct(">IxxxxIxxxx8sII")  # magic, page size, salt, checksum
FRAME_HEADER: Final = struct.Struct(">II8sII")  # page, pages in the database if this is a commit, salt, checksum
PAGE_MAX_BYTES: Final = 65_536


def acknowledged_frames(path: str) -> int:
    """Return how many frames the log must have at least. Call this before SQLite opens the database."""
    if not sqlite_files.has_log(path):
        return 0
    with open(sqlite_files.log_files(path)[0], "rb", buffering=0) as log:
        magic, page_bytes, salt, *_ = LOG_HEADER.unpack(log.read(LOG_HEADER.size).ljust(LOG_HEADER.size, b"\0"))
        if not 0 < page_bytes <= PAGE_MAX_BYTES:
            return 0
        frame_bytes = FRAME_HEADER.size + page_bytes

        def read(number: int, size_bytes: int) -> bytes:
            return os.pread(log.fileno(), size_bytes, LOG_HEADER.size + (number - 1) * frame_bytes)

        numbers = range((os.fstat(log.fileno()).st_size - LOG_HEADER.size) // frame_bytes, 0, -1)
        headers = ((number, FRAME_HEADER.unpack(read(number, FRAME_HEADER.size))) for number in numbers)
        commits = list(islice(((number, each[3:]) for number, each in headers if each[1] and each[2] == salt), 2))
        if len(commits) < 2:
            return 0
        (last, last_sums), (before, sums) = commits
        for number in range(before + 1, last + 1):
            frame = read(number, frame_bytes)
            sums = checksum(frame[:8] + frame[FRAME_HEADER.size :], ">" if magic & 1 else "<", sums)
        return before if sums == last_sums else 0


def require_intact(path: str) -> None:
    """Refuse a log in which SQLite finds too few frames. The first process to open the database must call this.

    Closing any ordinary connection would delete the log. Raises: ServiceUnavailable, apsw.Error.
    """
    if not (count := acknowledged_frames(path)):
        return
    checksums.load()
    with closing(apsw.Connection(path, flags=apsw.SQLITE_OPEN_READWRITE)) as connection:
        connection.config(apsw.SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1)
        connection.set_busy_timeout(OPEN_WAIT_MS)
        if connection.execute("PRAGMA wal_checkpoint(NOOP)").get[1] >= count:
            return
    sqlite_files.mark_damaged(path, "its write-ahead log has a damaged frame")
    raise ServiceUnavailable(
        f"The write-ahead log of {path} is damaged, so acknowledged writes would be lost. Nothing was changed. "
        "Restore a backup, or go on without those writes by running `bleepstore salvage`."
    )


def checksum(data: bytes, order: str, sums: tuple[int, int] = (0, 0)) -> tuple[int, int]:
    first, second = sums
    for one, other in struct.iter_unpack(f"{order}II", data):
        first = (first + one + second) & 0xFFFF_FFFF
        second = (second + other + first) & 0xFFFF_FFFF
    return first, second
