"""Permissions for the files and directories that the server creates. They are never accessible to "others".

By default only the owner has access (0600 and 0700). If the parent directory is group-writable, the group gets access
too (0660 and 0770), because a container may get a different user id at each start while its group stays the same. The
umask applies in both cases, so a stricter umask is respected.
"""

from __future__ import annotations

import errno
import os
import stat
from contextlib import suppress

_OWNER = 0o700
_GROUP = 0o070


def file_mode(directory: str | os.PathLike[str]) -> int:
    """Return the mode for a new file in an existing directory. Raises: OSError."""
    return directory_mode(directory) & 0o666


def open_file(path: str | os.PathLike[str], flags: int) -> int:
    """Open a file, creating it if it is missing, and return its descriptor. Raises: OSError.

    `flags` are additional flags for `os.open`. If the process runs as root, a new file gets the same owner as its
    directory. This prevents a command run as root from creating files that the server cannot open.
    """
    path = os.path.abspath(path)
    directory = os.path.dirname(path)
    try:
        fd = os.open(path, flags | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, file_mode(directory))
    except FileExistsError:
        return os.open(path, flags | os.O_CREAT | os.O_CLOEXEC, file_mode(directory))
    inherit_owner(fd, directory)
    return fd


def make_directory(path: str | os.PathLike[str], owned_like: str | None = None) -> None:
    """Create a directory whose parent exists. Raises: OSError.

    If the process runs as root, the new directory gets the same owner as the directory `owned_like`, which defaults to
    the parent.

    A parent that another thread is still creating belongs to root until that thread calls `chown`. If that can happen,
    set `owned_like` to a directory that already has the right owner.
    """
    parent = os.path.dirname(os.path.abspath(path))
    os.mkdir(path, directory_mode(parent))
    inherit_owner(os.fspath(path), owned_like or parent)


def inherit_owner(target: int | str, directory: str) -> None:
    """If this process runs as root, change the owner of a new file or directory to the owner of `directory`."""
    if os.geteuid() != 0:
        return
    owner = os.stat(directory)
    if owner.st_uid or owner.st_gid:
        with suppress(OSError):  # the file system may not support ownership
            os.chown(target, owner.st_uid, owner.st_gid)


def make_directories(path: str | os.PathLike[str]) -> None:
    """Create a directory and its missing parents. Existing ones keep their mode. Raises: OSError."""
    path = os.path.abspath(path)
    if os.path.isdir(path):
        return
    parent = os.path.dirname(path)
    if parent != path:
        make_directories(parent)
    try:
        make_directory(path)
    except FileExistsError:
        if not os.path.isdir(path):  # otherwise another process has just created it
            raise


def restrict(path: str | os.PathLike[str]) -> None:
    """Remove from an existing file or directory any permissions that the server would not give to a new one.

    Do nothing if the path is missing, belongs to another user or is on a read-only file system.

    Older releases created files with wider permissions, which this function corrects.
    """
    with suppress(OSError):
        mode = stat.S_IMODE(os.stat(path).st_mode)
        private = mode & (~0o777 | directory_mode(os.path.dirname(os.path.abspath(path))))
        if private != mode:
            os.chmod(path, private)


def nearest_existing(path: str) -> str:
    """Return `path` if it exists, and otherwise its nearest existing ancestor. `path` must be absolute."""
    while not os.path.exists(path):
        path = os.path.dirname(path)
    return path


def is_permission_denied(message: str) -> bool:
    """Return whether an error message reports EACCES. For callers that have only the message, not the OSError."""
    return os.strerror(errno.EACCES) in message


def with_user_advice(reason: str) -> str:
    """Append `root_advice` to an error message if the message reports "Permission denied"."""
    return f"{reason}{root_advice()}" if is_permission_denied(reason) else reason


def owner_advice(path: str) -> str:
    """Return a hint on who may use a path that this user may not, for appending to an error message."""
    with suppress(OSError):
        if (owner := os.stat(path).st_uid) != os.geteuid():
            return f". It belongs to user {owner}" + (
                f", as whom a container runs with --user {owner}" if owner else ""
            )
    return ""


def root_advice() -> str:
    """Return a hint on how to run the command as root in the container, for appending to an error message.

    Return "" if the process is not running in BleepStore's container image, or already runs as root.
    """
    if os.geteuid() == 0 or not os.environ.get("BLEEPSTORE_RUN_AS"):
        return ""
    return (
        f"\nIn this container the command runs as user {os.geteuid()}. "
        "To keep root privileges, run it with --user 0 -e BLEEPSTORE_RUN_AS=0"
    )


def directory_mode(parent: str | os.PathLike[str]) -> int:
    """Return the mode for a new directory in an existing one. Raises: OSError."""
    mode = os.stat(parent).st_mode
    # A sticky directory such as /tmp is shared by all users, so its group gets no special access.
    is_of_group = mode & stat.S_IWGRP and not mode & stat.S_ISVTX
    return _OWNER | _GROUP if is_of_group else _OWNER
