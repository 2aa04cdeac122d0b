"""A program that looks for damage in a running voter's live database and snapshot.

    python -m bleepstore.cluster.voters.damage_scan DIRECTORY PAUSE_FACTOR

It prints [live findings, snapshot findings] as JSON. rqlite's pages have no checksums, so there are three checks:

 * Small objects must match the digests in their rows.
 * SQLite's integrity check must pass.
 * The two files must have the same pages, because they have received the same write-ahead logs.

rqlited must never wait long for this program. Reads of the live database are therefore short. The snapshot is read
without locks, and a finding counts only if the files have not changed meanwhile. After each batch, the program sleeps
PAUSE_FACTOR times as long as it has worked.
"""

from __future__ import annotations

import errno
import json
import os
import sys
import time
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from typing import Any, Final
from urllib.parse import quote

import apsw

from bleepstore.cluster.voters.rqlite_files import CHECKED, DATABASE, FULL_NEEDED, RESTORING, SNAPSHOT, SNAPSHOTS, paths
from bleepstore.cluster.voters.voter_reports import OBJECT
from bleepstore.core.integrity.expected import is_intact
from bleepstore.domain.errors import S3Error
from bleepstore.metadata.sql import rows
from bleepstore.util import voter_flags

PAGES: Final = "corrupt pages"
DIFFERENT: Final = "a difference between the database and its snapshot"
MANY: Final = "further small objects"

OBJECTS_MAX: Final = 100
BATCH_ROWS: Final = 1_000
BATCH_BYTES: Final = 4 << 20
ATTEMPTS_MAX: Final = 5
QUIET_S: Final = 1.0  # how long the files must stay unchanged after a finding
LOCK_MAX_S: Final = 2.0  # a checkpoint of rqlited waits five seconds for a reader
HEADER_BYTES: Final = 100  # SQLite's header has counters that may differ between the files

_OBJECTS: Final = f"""
SELECT {rows.VERSION_COLUMNS}, data.bytes FROM versions AS version LEFT JOIN inline_data AS data USING (sequence)
WHERE version.sequence > ? ORDER BY version.sequence LIMIT {BATCH_ROWS}
"""  # noqa: S608 - constants

Batch = tuple[set[str], int | None]  # the findings, and where the next batch begins if there is one


class Scan:
    """One search for damage in a voter's directory."""

    def __init__(self, directory: str, pause_factor: float) -> None:
        self._directory = directory
        self._pause_factor = pause_factor

    def run(self) -> tuple[set[str], set[str]]:
        """Return the findings in the live database and in the snapshot. Raises: OSError."""
        live = self._check(DATABASE)
        if not paths(self._directory, SNAPSHOT):
            return live, set()
        snapshot = set(filter(self._still_matters, self._check(SNAPSHOT)))
        if live == snapshot:  # otherwise, it is already known which of the two is wrong
            snapshot |= self._walk(self._compare)
        return live, snapshot

    def _check(self, pattern: str) -> set[str]:
        found = self._walk(partial(self._read, pattern, _objects))
        # A large, busy snapshot never stays unchanged for long enough. The comparison of pages covers it.
        with suppress(BlockingIOError):
            found |= self._walk(partial(self._read, pattern, _structure))
        return found

    def _walk(self, batch: Callable[[int], Batch]) -> set[str]:
        findings: set[str] = set()
        position: int | None = 0
        while position is not None:
            began_s = time.monotonic()
            found, position = self._confirmed(batch, position)
            if len(findings := findings | found) > OBJECTS_MAX:
                return {*sorted(findings)[:OBJECTS_MAX], MANY}
            time.sleep(self._pause_factor * (time.monotonic() - began_s))
        return findings

    def _confirmed(self, batch: Callable[[int], Batch], position: int) -> Batch:
        """Run a batch. Accept a finding only if the files stayed unchanged, and else retry. Raises: BlockingIOError."""
        for _ in range(ATTEMPTS_MAX):
            before, result = self._file_times(), None
            with suppress(
                FileNotFoundError, apsw.CantOpenError, apsw.BusyError, apsw.ReadOnlyError, apsw.InterruptError
            ):
                result = batch(position)
                if not result[0]:
                    return result
            time.sleep(QUIET_S)
            if result is not None and before is not None and before == self._file_times():
                return result
        raise BlockingIOError(f"the files in {self._directory} keep changing")

    def _file_times(self) -> dict[str, int] | None:
        """Return the files' modification times, or None while rqlited merges or restores a snapshot."""
        with suppress(FileNotFoundError):
            if not paths(self._directory, RESTORING, f"{SNAPSHOTS}/*.tmp", f"{SNAPSHOT}-wal"):
                return {each: os.stat(each).st_mtime_ns for each in paths(self._directory, DATABASE, f"{SNAPSHOTS}/*")}
        return None

    def _path(self, pattern: str) -> str:
        if not (found := paths(self._directory, pattern)):
            raise FileNotFoundError(pattern)
        return max(found, key=os.path.getmtime)

    def _connect(self, pattern: str) -> closing[apsw.Connection]:
        path, is_live, until_s = self._path(pattern), pattern == DATABASE, time.monotonic() + LOCK_MAX_S

        def must_end() -> bool:  # rqlited renames a snapshot before it changes it
            return time.monotonic() > until_s if is_live else not os.path.exists(path)

        uri = f"file:{quote(path)}?{'readonly_shm' if is_live else 'immutable'}=1"
        connection = apsw.Connection(uri, apsw.SQLITE_OPEN_READONLY | apsw.SQLITE_OPEN_URI)
        connection.set_progress_handler(must_end, 100_000)
        return closing(connection)

    def _read(self, pattern: str, check: Callable[[apsw.Connection, int], Batch], position: int) -> Batch:
        try:
            with self._connect(pattern) as connection:
                return check(connection, position)
        except apsw.CorruptError, apsw.NotADBError, apsw.IOError, apsw.SQLError, UnicodeDecodeError:
            return {PAGES}, None

    def _still_matters(self, finding: str) -> bool:
        """Return False for an object that has been deleted since the snapshot."""
        if finding.startswith(OBJECT):
            with suppress(apsw.Error), self._connect(DATABASE) as connection:
                sequence = int(finding.removeprefix(OBJECT))
                return bool(connection.execute("SELECT 1 FROM versions WHERE sequence = ?", (sequence,)).fetchall())
        return True

    def _compare(self, position: int) -> Batch:
        if paths(self._directory, FULL_NEEDED):  # the snapshot has missed a write-ahead log, and will be replaced
            return set(), None
        offset = max(position, HEADER_BYTES)
        with open(self._path(DATABASE), "rb") as live, open(self._path(SNAPSHOT), "rb") as snapshot:
            try:
                one, other = (os.pread(each.fileno(), BATCH_BYTES, offset) for each in (live, snapshot))
            except OSError as error:
                if error.errno != errno.EIO:
                    raise
                return {PAGES}, None
        return ({DIFFERENT}, None) if one != other else (set(), offset + BATCH_BYTES if one else None)


def _objects(connection: apsw.Connection, after: int) -> Batch:
    try:
        found: list[Any] = connection.execute(_OBJECTS, (after,)).fetchall()
    except apsw.SQLError:  # the snapshot is older than the schema
        return set(), None
    if found and found[-1][0] <= after:
        return {PAGES}, None
    return {f"{OBJECT}{row[0]}" for row in found if not _is_intact(row)}, found[-1][0] if found else None


def _is_intact(row: rows.Row) -> bool:
    try:
        version = rows.version("", "", row[:-1], row[-1])
        return not version.content.is_inline or is_intact(version.content.inline, version)
    except S3Error, ValueError, TypeError, LookupError:
        return False


def _structure(connection: apsw.Connection, _: int) -> Batch:
    with suppress(apsw.InterruptError):  # the comparison of pages covers a large database
        if connection.execute("PRAGMA integrity_check(1)").get != "ok":
            return {PAGES}, None
    return set(), None


def main(directory: str, pause_factor: str) -> None:
    voter_flags.put(directory, CHECKED, value=False)
    try:
        findings = Scan(directory, float(pause_factor)).run()
    except (OSError, apsw.Error) as error:
        sys.exit(str(error))
    voter_flags.put(directory, CHECKED, value=not any(findings))
    json.dump([sorted(each) for each in findings], sys.stdout)


if __name__ == "__main__":
    main(*sys.argv[1:])
