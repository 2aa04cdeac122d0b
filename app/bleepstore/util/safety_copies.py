"""The files of a SQLite database's safety copies. metadata/sqlite/safety_copy.py makes them.

metadata.db
safety-copies/
  000007-2027-01-03T025456Z.db        a copy; the number gives the order, because the clock may be wrong
  000007-2027-01-03T025456Z.db.held   an empty file: only the operator may delete that copy
  unfinished                          the copy that is being written or verified
"""

from __future__ import annotations

import os
import re
import shlex
import time
from contextlib import suppress
from logging import getLogger
from typing import Final, NamedTuple

from bleepstore.util import durable_files, file_modes
from bleepstore.util.sqlite_files import file_size, is_marked_damaged, log_files

DIRECTORY: Final = "safety-copies"
UNFINISHED: Final = "unfinished"
HELD: Final = ".held"

_NAME: Final = re.compile(r"(\d{6,})-\d{4}-\d\d-\d\dT\d{6}Z\.db", re.ASCII)
_log = getLogger("bleepstore.safety_copy")


class Copy(NamedTuple):
    number: int
    path: str
    size_bytes: int
    is_held: bool

    @property
    def name(self) -> str:
        return os.path.basename(self.path)


def directory_of(database: str) -> str:
    return os.path.join(os.path.dirname(os.path.abspath(database)), DIRECTORY)


def is_copy(path: str) -> bool:
    return _NAME.fullmatch(os.path.basename(path)) is not None


def listed(database: str) -> list[Copy]:
    """Return the copies, oldest first. While the database is known to be damaged, all are held. Raises: OSError."""
    directory = directory_of(database)
    try:
        names = set(os.listdir(directory))
    except FileNotFoundError, NotADirectoryError:
        return []
    are_held, copies = is_marked_damaged(database), []
    for name in names:
        if found := _NAME.fullmatch(name):
            path = os.path.join(directory, name)
            copies.append(Copy(int(found[1]), path, file_size(path), are_held or name + HELD in names))
    return sorted(copies)


def next_path(database: str) -> str:
    number = max((each.number for each in listed(database)), default=0) + 1
    return os.path.join(directory_of(database), f"{number:06}-{_now()}.db")


def hold(database: str) -> None:
    """Keep all present copies until the operator releases them. Raises: OSError."""
    markers = [each.path + HELD for each in listed(database) if not os.path.exists(each.path + HELD)]
    for marker in markers:
        os.close(file_modes.open_file(marker, os.O_WRONLY))
    if markers:
        durable_files.sync_directory(directory_of(database))


def remove(copy: Copy) -> None:
    for path in (copy.path, copy.path + HELD):
        with suppress(FileNotFoundError):
            os.unlink(path)


def give_way(database: str, directory: str, missing_bytes: int) -> None:
    """Free `missing_bytes` on the file system of `directory`, by deleting the unfinished copy and then the oldest.

    Held copies stay. So do all the others if deleting them would not be enough.
    """
    with suppress(OSError):  # the caller then finds that the space is still missing
        if os.stat(directory_of(database)).st_dev != os.stat(directory).st_dev:
            return
        unfinished = os.path.join(directory_of(database), UNFINISHED)
        spare = [each for each in listed(database) if not each.is_held]
        if file_size(unfinished) + sum(each.size_bytes for each in spare) < missing_bytes:
            return
        with suppress(FileNotFoundError), open(unfinished, "r+b") as file:
            os.unlink(unfinished)  # this comes first, so that the file cannot become a copy any more
            missing_bytes -= os.fstat(file.fileno()).st_size
            file.truncate(0)  # its writer still has it open
        for each in spare:
            if missing_bytes > 0:
                remove(each)
                missing_bytes -= each.size_bytes
                _log.warning("safety_copy.gave_way", extra={"copy": each.name, "size_bytes": each.size_bytes})


def restore_advice(database: str) -> str:
    """Return lines to append to an error, which say how to restore the newest copy. Return "" if there is none."""
    try:
        *older, newest = listed(database)
    except OSError, ValueError:
        return ""
    database = os.path.abspath(database)
    commands = [["bleepstore", "restore", "--metadata-only", "--metadata.sqlite.path", database, newest.path]]
    if remains := [each for each in (database, *log_files(database), f"{database}-journal") if os.path.lexists(each)]:
        aside = os.path.join(os.path.dirname(database), f".replaced-{_now()}")
        commands[:0] = [["mkdir", "-m", "700", aside], ["mv", *remains, aside]]
    return (
        f"\nThe newest safety copy is {newest.path}. It lacks all later changes, so prefer a backup that is newer. "
        + "".join(f"If it is damaged too, repeat only the last command, with {each.name}. " for each in older[-1:])
        # A second run must stop at mkdir, or mv would overwrite the remains.
        + "To restore the copy, run:"
        + " &&".join(f"\n    {shlex.join(each)}" for each in commands)
    )


def _now() -> str:
    return time.strftime("%Y-%m-%dT%H%M%SZ", time.gmtime())
