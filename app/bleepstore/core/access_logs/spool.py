"""Records of access logs that wait for their delivery, in files below the data directory.

Each worker appends to a file of its own, and holds a lock on it for as long as it lives:

    RANDOM.open        written by a worker, or left behind by one that was killed: then nobody holds its lock
    TIME-RANDOM.sealed complete; its worker goes on in another file
    TIME-RANDOM.left   left behind by a dead worker
    TIME-RANDOM.kept   records that could not be delivered yet

TIME is when the file was sealed, in milliseconds. A file has one line for each source of records, and one for each
record. Its last line may be torn.

    S 0 ["bucket", "owner", "region", "{configuration}"]     a source, and its number in this file
    R 0 1771761600000 4442587FB7D0A2F9 79a5… bucket […] …    number, time in ms, request id, the record itself
    B 0 1771761600000 4442587FB7D0A2F9 79a5… bucket […] …    the answer has begun; an R of this request replaces it

A record is written before the last byte of its answer is sent, so it outlives a killed process. An answer that is sent
in pieces has a B first. When a file is sealed, its B lines without an R are repeated in the worker's next file, so only
those that a dead worker has left behind are delivered.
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
from typing import Final, NamedTuple, Protocol

from bleepstore import runtime
from bleepstore.domain.config.access_logs import Source
from bleepstore.util import file_modes

FOLDER: Final = "access_logs"  # no name of a bucket: with MinIO's settings, a folder in the data directory may be one
INTERVAL_S: Final = 300.0
FILE_MAX_BYTES: Final = 8 << 20
SPOOL_MAX_BYTES: Final = 256 << 20
DISK_SHARE: Final = 100  # the spool takes at most this part of the disk, which is a fifth of the storage's reserve
FILES_PER_SPOOL: Final = 8  # a file is at most this part of the spool
FILE_MIN_BYTES: Final = 64 << 10
UNFINISHED_KEEP_S: Final = 3_600.0
COMPLAIN_EVERY_S: Final = 60.0
LOOK_EVERY_S: Final = 5.0

OPEN, SEALED, LEFT, KEPT = ".open", ".sealed", ".left", ".kept"

_log = logging.getLogger("bleepstore.access_logs")


class Waiting(NamedTuple):
    """A record that waits for its delivery. `line` has no line end."""

    source: Source
    time_ms: int
    request_id: str
    line: str


class CountLost(Protocol):
    def __call__(self, records: int) -> None: ...


class Spool:
    """The files of this process in `data_dir`. Nothing is opened or created before the first record.

    Files are sealed at multiples of `interval_s` by the wall clock, so those of all workers can be delivered together.
    `is_alone`: nothing else is in `data_dir`, so it may be created. Otherwise it is missing because a disk is.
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
        self.directory = os.path.join(data_dir, FOLDER)
        self.interval_s = interval_s
        self._is_alone = is_alone
        self.count_lost: CountLost | None = None
        self._wall_clock_s = wall_clock_s
        self._monotonic = monotonic
        self._file: _File | None = None
        self._will_seal = False  # at the end of the interval
        self._begun: dict[str, Waiting] = {}  # records of answers that are being sent, by request id
        self._lost = 0
        self._complained_s: float | None = None

    def wait_until_used(self, sleep: Callable[[float], object]) -> None:
        """Return when any process has kept a record, now or in an earlier run."""
        while not os.path.isdir(self.directory):
            sleep(min(LOOK_EVERY_S, self.interval_s))

    def begin(self, record: Waiting) -> None:
        """Note that an answer begins. Its record must be added when it has ended."""
        self._begun[record.request_id] = record
        self._write("B", (record,))

    def add(self, records: Sequence[Waiting]) -> None:
        """Keep the records of one request. They outlive this process when this returns."""
        self._begun.pop(records[0].request_id, None)
        self._write("R", records)

    def seal(self) -> None:
        """Complete the present file, so that it can be delivered. Never waits for the disk to be written."""
        file, self._file = self._file, None
        if file is None:
            return
        try:
            if self._begun:
                self._open().write("B", self._begun.values())
            os.rename(file.path, sealed_path(self.directory, int(self._wall_clock_s() * 1_000), SEALED))
        except OSError as error:
            self.lose(0, error)  # the next process that looks for files finds this one, because its lock is free
        file.close()

    def lose(self, records: int, reason: Exception | str) -> None:
        """Count records that are lost, and say so in the log from time to time."""
        self._lost += records
        if self.count_lost is not None and records:
            self.count_lost(records)
        now_s = self._monotonic()
        if self._complained_s is None or now_s - self._complained_s >= COMPLAIN_EVERY_S:
            self._complained_s = now_s
            fields = {"reason": str(reason), "lost": self._lost, "path": self.directory}
            _log.warning("access_logs.lost" if self._lost else "access_logs.failed", extra=fields)

    def _write(self, kind: str, records: Sequence[Waiting]) -> None:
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
            self.lose(dropped, "more records wait for their delivery than the disk has room for")


def trim(directory: str) -> int:
    """Delete the oldest files if they hold more than the spool may. Return how many records were lost."""
    lost = 0
    files = waiting_files(directory)
    surplus_bytes = sum(file.size_bytes for file in files) - spool_max_bytes(directory)
    for file in files:
        if surplus_bytes <= 0:
            break
        surplus_bytes -= file.size_bytes
        records = sum(1 for _ in read(file.path))
        with suppress(FileNotFoundError):  # another process has delivered or deleted it
            os.unlink(file.path)
            lost += records
    return lost


class _File:
    """A file that this process writes. Raises: OSError."""

    def __init__(self, directory: str) -> None:
        if not os.path.isdir(directory):
            with suppress(FileExistsError):
                file_modes.make_directory(directory)
        name = secrets.token_hex(8)
        self.path = os.path.join(directory, name + OPEN)
        # The file gets its name when it is locked. Else it would look like that of a dead worker.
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

    def write(self, kind: str, records: Iterable[Waiting]) -> None:
        """Append the records in one piece, or none of them."""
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


def _lines(kind: str, records: Iterable[Waiting], sources: dict[Source, int]) -> Iterator[str]:
    """Yield the lines of records, each with that of its source before it if the file has none. Adds to `sources`."""
    for record in records:
        number = sources.get(record.source)
        if number is None:
            number = sources[record.source] = len(sources)
            yield f"S {number} {json.dumps(record.source)}\n"
        yield f"{kind} {number} {record.time_ms} {record.request_id} {record.line}\n"


class WaitingFile(NamedTuple):
    path: str
    sealed_ms: int
    size_bytes: int

    @property
    def is_kept(self) -> bool:
        return self.path.endswith(KEPT)


def waiting_files(directory: str) -> list[WaitingFile]:
    """Return the files that no worker writes, the oldest first. Those of dead workers get their new name here."""
    found = []
    try:
        names = os.listdir(directory)
    except FileNotFoundError:
        return []
    for name in names:
        path = os.path.join(directory, name)
        if name.endswith(OPEN):
            path = _taken_over(directory, path)
        elif not name.endswith((SEALED, LEFT, KEPT)):
            _remove_unfinished(path)
            continue
        with suppress(FileNotFoundError, ValueError):
            if path:
                sealed_ms = int(os.path.basename(path).partition("-")[0])
                found.append(WaitingFile(path, sealed_ms, os.stat(path).st_size))
    return sorted(found, key=lambda file: (file.sealed_ms, file.path))


def _remove_unfinished(path: str) -> None:
    """Delete a file that was never given its name, because its process was killed before."""
    if "." in os.path.basename(path):
        return
    with suppress(FileNotFoundError):
        if time.time() - os.stat(path).st_mtime > UNFINISHED_KEEP_S:
            os.unlink(path)


def _taken_over(directory: str, path: str) -> str:
    """Return the new path of a file whose worker is dead, or "" if its worker lives."""
    try:
        fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    except FileNotFoundError:
        return ""
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        new = sealed_path(directory, os.fstat(fd).st_mtime_ns // 1_000_000, LEFT)
        os.rename(path, new)
    except (BlockingIOError, FileNotFoundError):
        return ""
    else:
        return new
    finally:
        os.close(fd)


def read(path: str) -> Iterator[Waiting]:
    """Yield the records of a file that waits. Lines that cannot be read are skipped: the file may be damaged."""
    sources: dict[str, Source] = {}
    begun: dict[str, Waiting] = {}
    with suppress(FileNotFoundError), open(path, encoding="ascii", errors="replace", newline="\n") as file:
        for line in file:
            kind, _, rest = line.partition(" ")
            if not line.endswith("\n"):
                break
            with suppress(ValueError, TypeError, KeyError):
                if kind == "S":
                    number, _, text = rest.partition(" ")
                    sources[number] = Source(*json.loads(text))
                    continue
                number, time_ms, request_id, record = rest[:-1].split(" ", 3)
                found = Waiting(sources[number], int(time_ms), request_id, record)
                if kind == "B":
                    begun[request_id] = found
                elif kind == "R":
                    begun.pop(request_id, None)
                    yield found
    if path.endswith(LEFT):
        yield from begun.values()


def keep(directory: str, records: Sequence[Waiting], sealed_ms: int) -> None:
    """Write records that could not be delivered yet to a file, before that in which they were is deleted.

    `sealed_ms` is the time of the oldest such file. Raises: OSError.
    """
    path = sealed_path(directory, sealed_ms, KEPT)
    unfinished = path.removesuffix(KEPT)
    fd = file_modes.open_file(unfinished, os.O_WRONLY)
    try:
        with os.fdopen(fd, "w", encoding="ascii") as file:
            file.writelines(_lines("R", records, {}))
            file.flush()
            os.fsync(file.fileno())
        os.rename(unfinished, path)
    except OSError:
        with suppress(OSError):
            os.unlink(unfinished)
        raise


def sealed_path(directory: str, moment_ms: int, ending: str) -> str:
    return os.path.join(directory, f"{moment_ms:013d}-{secrets.token_hex(8)}{ending}")


def spool_max_bytes(directory: str) -> int:
    disk = os.statvfs(directory)
    return min(SPOOL_MAX_BYTES, disk.f_blocks * disk.f_frsize // DISK_SHARE)


__all__ = ["INTERVAL_S", "Spool", "Waiting", "WaitingFile", "keep", "read", "waiting_files"]
