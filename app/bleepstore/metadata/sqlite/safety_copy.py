"""Makes safety copies of the database, and decides which to keep. util/safety_copies.py describes their files."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Callable
from contextlib import closing, suppress
from typing import Final, NamedTuple

import apsw

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata import properties
from bleepstore.metadata.sql import verify
from bleepstore.metadata.sqlite import checksums, snapshot
from bleepstore.metadata.sqlite.connections import open_reader, retry_while_busy
from bleepstore.metadata.sqlite.space import DiskSpace
from bleepstore.metadata.sqlite.wal_check import open_without_log
from bleepstore.util import durable_files, file_modes, safety_copies
from bleepstore.util.sizes import decimal_size
from bleepstore.util.sqlite_files import file_size, is_marked_damaged

KEPT: Final = 2
FREE_SHARE: Final = 0.25  # all copies together, of the space above the reserve that would be free without them
SYNC_EVERY_BYTES: Final = 16 << 20  # one large sync at the end would hold up the syncs of the server's commits

_NOTE: Final = "SELECT body FROM notes WHERE name = ?"
_USER_QUOTAS: Final = """
SELECT user_id, max_bytes, max_objects FROM user_usage WHERE coalesce(max_bytes, max_objects) IS NOT NULL ORDER BY 1
"""


class _State(NamedTuple):
    """What tells two states of a database apart. Leases, clocks and the progress of background work are left out."""

    lineage: tuple[object, ...]  # differs after a restore or a salvage, and in a new database
    sequence: int  # counts the changes to objects, buckets and identities
    uncounted: tuple[object, ...]  # the settings whose changes the sequence does not count


def make(database: str, reserve_bytes: int | str, progress: Callable[[float], object]) -> str:
    """Copy the database if it has changed, and delete the copies that this displaces. Return the new name, or "".

    Raises: ServiceUnavailable, OSError.
    """
    directory = safety_copies.directory_of(database)
    file_modes.make_directories(directory)
    lock = os.open(directory, os.O_RDONLY | os.O_CLOEXEC)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        return _make(database, DiskSpace(database, reserve_bytes), progress)
    except (ServiceUnavailable, apsw.Error) as error:
        if isinstance(error, snapshot.Damaged) or verify.is_damage(error.__cause__ or error):
            safety_copies.hold(database)
        if isinstance(error, apsw.Error):
            raise ServiceUnavailable(f"{database} could not be copied: {error}") from error
        raise
    finally:
        os.close(lock)


def hold_earlier_copies(database: str) -> None:
    """Hold the copies if the database is damaged, or has not grown out of them. Raises: OSError, apsw.Error."""
    if is_marked_damaged(database):
        safety_copies.hold(database)
    elif spare := _spare(database):
        now, copied = _present_state(database), _state_of_copy(spare[-1].path)
        if copied is None or copied.lineage != now.lineage or copied.sequence > now.sequence:
            safety_copies.hold(database)


def _make(database: str, space: DiskSpace, progress: Callable[[float], object]) -> str:
    unfinished = os.path.join(safety_copies.directory_of(database), safety_copies.UNFINISHED)
    for suffix in ("", "-wal", "-shm"):  # of a process that was killed
        with suppress(FileNotFoundError):
            os.unlink(unfinished + suffix)
    hold_earlier_copies(database)
    if is_marked_damaged(database):
        raise ServiceUnavailable(f"{database} is damaged, so its safety copies are held and no new one is made.")
    now, spare = _present_state(database), _spare(database)
    if not now.sequence or (spare and _state_of_copy(spare[-1].path) == now):
        return ""
    room_bytes = _require_room(database, space)
    with snapshot.copy(database, unfinished, space.bounds.wal_limit_bytes, _Syncer(unfinished, progress)) as copy:
        copy.verify()
        durable_files.sync(unfinished)
        os.rename(unfinished, path := safety_copies.next_path(database))
        durable_files.sync_directory(os.path.dirname(path))
    for count, each in enumerate(reversed(_spare(database)), start=1):
        room_bytes -= each.size_bytes
        if count > KEPT or (count > 1 and room_bytes < 0):
            safety_copies.remove(each)
    return os.path.basename(path)


def _spare(database: str) -> list[safety_copies.Copy]:
    return [each for each in safety_copies.listed(database) if not each.is_held]


def _require_room(database: str, space: DiskSpace) -> int:
    """Return the space for the copies that are not held. Raises: ServiceUnavailable if a new one does not fit."""
    with closing(open_reader(database, snapshot.CACHE_KIB)) as connection:
        needed_bytes = retry_while_busy(lambda: connection.pragma("page_count") * connection.pragma("page_size"))
    copies = safety_copies.listed(database)
    free_bytes = space.free_bytes() - space.bounds.reserve_bytes
    held_bytes = sum(each.size_bytes for each in copies if each.is_held)
    room_bytes = int((free_bytes + sum(each.size_bytes for each in copies)) * FREE_SHARE) - held_bytes
    if needed_bytes > (left_bytes := min(room_bytes, free_bytes)):
        raise ServiceUnavailable(
            f"The safety copy was skipped: it needs {decimal_size(needed_bytes)}, but only "
            f"{decimal_size(max(left_bytes, 0))} are left of the {FREE_SHARE:.0%} of the free space that copies may "
            "take. Add space" + (", or run `bleepstore safety-copies release`." if held_bytes else ".")
        )
    return room_bytes


class _Syncer:
    """A progress callback that syncs the growing copy, and stops it once it has given way to a write."""

    def __init__(self, path: str, progress: Callable[[float], object]) -> None:
        self._path = path
        self._progress = progress
        self._synced_bytes = 0

    def __call__(self, share: float) -> None:
        if not (size_bytes := file_size(self._path)) and not os.path.exists(self._path):
            raise ServiceUnavailable("The safety copy was given up, because a write needed its space.")
        if size_bytes - self._synced_bytes >= SYNC_EVERY_BYTES:
            durable_files.sync(self._path)
            self._synced_bytes = size_bytes
        self._progress(share)


def _present_state(database: str) -> _State:
    with closing(open_reader(database, snapshot.CACHE_KIB)) as connection:
        return retry_while_busy(lambda: _state(connection))


def _state_of_copy(path: str) -> _State | None:
    checksums.load()
    with suppress(apsw.Error), closing(open_without_log(path)) as connection:
        return _state(connection)
    return None


def _state(connection: apsw.Connection) -> _State:
    store, restored, *settings = (
        connection.execute(_NOTE, (each.name,)).get
        for each in (
            properties.STORE_ID,
            properties.RESTORED_MS,
            properties.IDENTITY_KEY,
            properties.TARGETS,
            properties.RESTORE_HOLD,
        )
    )
    sequence = connection.execute("SELECT sequence FROM plan").get
    return _State((store, restored), sequence, (*settings, connection.execute(_USER_QUOTAS).fetchall()))
