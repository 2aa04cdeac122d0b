"""The access log spool: files under the data directory that hold log records until they are delivered.

Each worker appends to its own file and holds a lock on it. Periodically, the worker *seals* the file, which means that
it stops writing to it and makes it available for delivery. The suffix shows a file's state:

    RANDOM.open        being written; if it is not locked, its worker was killed
    TIME-RANDOM.sealed complete; its worker has moved on to a new file
    TIME-RANDOM.left   recovered from a dead worker
    TIME-RANDOM.kept   records whose delivery failed and will be retried

TIME is when the file was sealed, in milliseconds. A file contains three kinds of line:

    S 0 ["bucket", "owner", "region", "{configuration}"]
    B 0 1771761600000 4442587FB7D0A2F9 79a5… bucket […] …
    R 0 1771761600000 4442587FB7D0A2F9 79a5… bucket […] …

* An S line assigns a number to a source (a bucket whose requests are logged). The number applies only in this file.
* An R line holds a source number, the time in milliseconds, the request id and the log record. It is written before the
  last byte of the response is sent, so killing the worker does not lose the record.
* A B line is a provisional R line, written when a streamed response begins. It is delivered only if the worker dies
  before writing the R line.
"""

from __future__ import annotations

import fcntl
import json
import logging
import os
import secrets
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from bleepstore import runtime
from bleepstore.config.paths.spool import SPOOL_NAME
from bleepstore.domain.config.access_logs import Source
from bleepstore.util import file_modes, syscalls

# Deliberately not a valid bucket name: with MinIO's settings, a subdirectory of the data directory may be a bucket.
INTERVAL_S: Final = 300.0
FILE_MAX_BYTES: Final = 8 << 20
SPOOL_MAX_BYTES: Final = 256 << 20
DISK_SHARE: Final = 100  # the spool uses at most 1/100 of the disk, a fifth of the storage's free-space reserve
FILES_PER_SPOOL: Final = 8  # one file uses at most 1/8 of the spool's size limit
FILE_MIN_BYTES: Final = 64 << 10
UNFINISHED_KEEP_S: Final = 3_600.0
WARN_EVERY_S: Final = 60.0
CHECK_INTERVAL_S: Final = 5.0

OPEN, SEALED, LEFT, KEPT = ".open", ".sealed", ".left", ".kept"

_log = logging.getLogger("bleepstore.access_logs")


class SpooledRecord(NamedTuple):
    """A log record that is waiting for delivery. `line` has no trailing newline."""

    source: Source
    time_ms: int
    request_id: str
    line: str


class Spool:
    """Writes this process's access log records to spool files under `data_dir`.

    Nothing is opened or created before the first record. The current file is sealed whenever the wall clock reaches a
    multiple of `interval_s` seconds. A sealed file receives no more records and is ready for delivery. All workers seal
    their files at the same time, so that the files can be delivered together.

    By default, `data_dir` must already exist: creating it could hide the fact that the data disk is missing. Pass
    `is_alone=True` if the directory holds nothing but the spool. It is then created when needed.
    """

    def __init__(
        self,
        data_dir: str,
        interval_s: float = INTERVAL_S,
        *,
        is_alone: bool = False,
        wall_clock_s: Callable[[], float] = time.time,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self.directory = os.path.join(data_dir, SPOOL_NAME)
        self.interval_s = interval_s
        self._is_alone = is_alone
        self.count_lost: Callable[[int], None] | None = None
        self._wall_clock_s = wall_clock_s
        self._monotonic = monotonic
        self._file: _File | None = None
        self._will_seal = False  # whether sealing is scheduled for the end of the interval
        self._begun: dict[str, SpooledRecord] = {}  # records of responses in progress, by request id
        self._lost = 0
        self._warned_s: float | None = None

    def wait_until_used(self, sleep: Callable[[float], object]) -> None:
        """Wait until the spool directory exists. The first process that logs a request creates it."""
        while not os.path.isdir(self.directory):
            sleep(min(CHECK_INTERVAL_S, self.interval_s))

    def begin(self, record: SpooledRecord) -> None:
        """Write a provisional log record for a response that is starting, in case the process dies while sending it.

        When the response ends, call `add()` with the final record, which replaces the provisional one.
        """
        self._begun[record.request_id] = record
        self._write("B", (record,))

    def add(self, records: Sequence[SpooledRecord]) -> None:
        """Write the records of one request. Once this returns, they survive the death of this process."""
        self._begun.pop(records[0].request_id, None)
        self._write("R", records)

    def seal(self) -> None:
        """Close the current file and make it available for delivery. Does not wait for the data to reach the disk."""
        file, self._file = self._file, None
        if file is None:
            return
        try:
            if self._begun:  # copy the B lines of responses that are still streaming to the next file
                self._open().write("B", self._begun.values())
            os.rename(file.path, sealed_path(self.directory, int(self._wall_clock_s() * 1_000), SEALED))
        except OSError as error:
            self.lose(0, error)  # the file is unlocked below, so the next scan recovers it
        file.close()

    def lose(self, records: int, reason: Exception | str) -> None:
        """Add `records` to the count of lost records, and log a warning at most once every WARN_EVERY_S seconds."""
        self._lost += records
        if self.count_lost is not None and records:
            self.count_lost(records)
        now_s = self._monotonic()
        if self._warned_s is None or now_s - self._warned_s >= WARN_EVERY_S:
            self._warned_s = now_s
            fields = {"reason": str(reason), "lost": self._lost, "path": self.directory}
            _log.warning("access_logs.lost" if self._lost else "access_logs.failed", extra=fields)

    def _write(self, kind: str, records: Sequence[SpooledRecord]) -> None:
        try:
            file = self._file or self._open()
            file.write(kind, records)
        except OSError as error:
            self.lose(len(records) if kind == "R" else 0, error)
            return
        if file.is_full:
            self.seal()
            runtime.spawn(self._trim)

    def _open(self) -> _File:
        if self._is_alone:
            file_modes.make_directories(self.directory)
        self._file = file = _File(self.directory)
        if not self._will_seal:
            self._will_seal = True
            runtime.spawn(self._seal_later)
        return file

    def _seal_later(self) -> None:
        runtime.sleep(self.interval_s - self._wall_clock_s() % self.interval_s)
        self._will_seal = False
        self.seal()
        self._trim()

    def _trim(self) -> None:
        try:
            dropped = runtime.offload(trim, self.directory)
        except OSError as error:
            self.lose(0, error)
            return
        if dropped:
            self.lose(dropped, "undelivered records exceed the size limit of the spool")


def trim(directory: str) -> int:
    """Delete the oldest files until the spool is within its size limit. Return the number of records lost."""
    lost = 0
    files = waiting_files(directory)
    surplus_bytes = sum(file.size_bytes for file in files) - spool_max_bytes(directory)
    for file in files:
        if surplus_bytes <= 0:
            break
        surplus_bytes -= file.size_bytes
        records = sum(1 for _ in read(file.path))
        with suppress(FileNotFoundError):  # another process has already delivered or deleted the file
            os.unlink(file.path)
            lost += records
    return lost


class _File:
    """A spool file that this process has locked and is writing. Its methods raise OSError."""

    def __init__(self, directory: str) -> None:
        if not os.path.isdir(directory):
            with suppress(FileExistsError):
                file_modes.make_directory(directory)
        name = secrets.token_hex(8)
        self.path = os.path.join(directory, name + OPEN)
        # Lock the file before giving it its final name. An unlocked .open file would be mistaken for a dead worker's.
        unlocked = os.path.join(directory, name)
        self._fd = file_modes.open_file(unlocked, os.O_WRONLY | os.O_APPEND)
        try:
            fcntl.flock(self._fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            os.rename(unlocked, self.path)
        except OSError:
            os.close(self._fd)
            raise
        self._max_bytes = max(spool_max_bytes(directory) // FILES_PER_SPOOL, FILE_MIN_BYTES)
        self._size_bytes = 0
        self._sources: dict[Source, int] = {}

    @property
    def is_full(self) -> bool:
        return self._size_bytes >= min(self._max_bytes, FILE_MAX_BYTES)

    def write(self, kind: str, records: Iterable[SpooledRecord]) -> None:
        """Append the records with a single write. If the write fails or is partial, none of them is kept."""
        sources = dict(self._sources)
        data = "".join(_lines(kind, records, sources)).encode("ascii")
        try:
            written = os.write(self._fd, data)
            if written < len(data):
                raise OSError(f"only {written} of {len(data)} bytes could be written")
        except OSError:
            os.ftruncate(self._fd, self._size_bytes)
            raise
        self._size_bytes += written
        self._sources = sources

    def close(self) -> None:
        os.close(self._fd)


def _lines(kind: str, records: Iterable[SpooledRecord], sources: dict[Source, int]) -> Iterator[str]:
    """Yield the lines that represent these records in a spool file. Each record's line starts with `kind`.

    A record refers to its bucket by a number, and `sources` holds the numbers that the file has assigned so far. For a
    new bucket, this function adds a number to `sources` and first yields an "S" line that declares the number.
    """
    for record in records:
        number = sources.get(record.source)
        if number is None:
            number = sources[record.source] = len(sources)
            yield f"S {number} {json.dumps(record.source)}\n"
        yield f"{kind} {number} {record.time_ms} {record.request_id} {record.line}\n"


class SpoolFile(NamedTuple):
    path: str
    sealed_ms: int
    size_bytes: int

    @property
    def is_kept(self) -> bool:
        return self.path.endswith(KEPT)


def waiting_files(directory: str) -> list[SpoolFile]:
    """Return the spool files that are ready for delivery, oldest first.

    If a worker died while writing a file, that file is included too. Its suffix is first changed from .open to .left.
    """
    found = []
    try:
        names = os.listdir(directory)
    except FileNotFoundError:
        return []
    for name in names:
        path = os.path.join(directory, name)
        if name.endswith(OPEN):
            path = _recover(directory, path)
        elif not name.endswith((SEALED, LEFT, KEPT)):
            _remove_unfinished(path)
            continue
        with suppress(FileNotFoundError, ValueError):
            if path:
                sealed_ms = int(os.path.basename(path).partition("-")[0])
                found.append(SpoolFile(path, sealed_ms, os.stat(path).st_size))
    return sorted(found, key=lambda file: (file.sealed_ms, file.path))


def _remove_unfinished(path: str) -> None:
    """Delete `path` if it is a temporary spool file that is older than UNFINISHED_KEEP_S.

    A process leaves such a file behind if it is killed between creating the file and renaming it.
    """
    if "." in os.path.basename(path):
        return
    with suppress(FileNotFoundError):
        if time.time() - os.stat(path).st_mtime > UNFINISHED_KEEP_S:
            os.unlink(path)


def _recover(directory: str, path: str) -> str:
    """If the worker that was writing the file `path` has died, make the file available for delivery.

    Change the file's suffix from .open to .left, and return the new path. Return "" if the worker is still alive.
    """
    try:
        fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    except FileNotFoundError:
        return ""
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        new = sealed_path(directory, os.fstat(fd).st_mtime_ns // 1_000_000, LEFT)
        os.rename(path, new)
    except BlockingIOError, FileNotFoundError:
        return ""
    else:
        return new
    finally:
        os.close(fd)


def read(path: str) -> Iterator[SpooledRecord]:
    """Yield the records of a spool file. The file may be damaged, so lines that cannot be parsed are skipped."""
    sources: dict[str, Source] = {}
    begun: dict[str, SpooledRecord] = {}
    with suppress(FileNotFoundError), open(path, encoding="ascii", errors="replace", newline="\n") as file:
        for line in file:
            kind, _, rest = line.partition(" ")
            if not line.endswith("\n"):  # the last line may be incomplete
                break
            with suppress(ValueError, TypeError, KeyError):
                if kind == "S":
                    number, _, text = rest.partition(" ")
                    sources[number] = Source(*json.loads(text))
                    continue
                number, time_ms, request_id, record = rest[:-1].split(" ", 3)
                found = SpooledRecord(sources[number], int(time_ms), request_id, record)
                if kind == "B":
                    begun[request_id] = found
                elif kind == "R":
                    begun.pop(request_id, None)
                    yield found
    if path.endswith(LEFT):
        yield from begun.values()


def keep(directory: str, records: Sequence[SpooledRecord], sealed_ms: int) -> None:
    """Write undelivered records to a new spool file (suffix .kept), so that their delivery can be retried.

    Call this before deleting the spool files that the records came from. `sealed_ms` is the time at which the oldest of
    those files was sealed (closed for writing). Raises: OSError.
    """
    path = sealed_path(directory, sealed_ms, KEPT)
    unfinished = path.removesuffix(KEPT)
    fd = file_modes.open_file(unfinished, os.O_WRONLY)
    try:
        with os.fdopen(fd, "w", encoding="ascii") as file:
            file.writelines(_lines("R", records, {}))
            file.flush()
            syscalls.fsync(file.fileno())
        os.rename(unfinished, path)
    except OSError:
        with suppress(OSError):
            os.unlink(unfinished)
        raise


def sealed_path(directory: str, moment_ms: int, suffix: str) -> str:
    return os.path.join(directory, f"{moment_ms:013d}-{secrets.token_hex(8)}{suffix}")


def spool_max_bytes(directory: str) -> int:
    disk = os.statvfs(directory)
    return min(SPOOL_MAX_BYTES, disk.f_blocks * disk.f_frsize // DISK_SHARE)
