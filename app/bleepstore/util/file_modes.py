"""Permissions of the files and directories that the server creates: users outside their group never have any.

Usually only the owner may use them (0600 and 0700). If the group may write to the surrounding directory, the group may
use them too (0660 and 0770), because a container may get another user id at each start while its group stays the same.
The umask applies in both cases, so a stricter one is respected.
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
    return _allowed(directory) & 0o666


def open_file(path: str | os.PathLike[str], flags: int) -> int:
    """Open a file, creating it if it is missing, and return its descriptor. Raises: OSError.

    `flags` are further flags for `os.open`. A file that root creates is given to the directory's owner, so that a
    command run by root does not lock the server out.
    """
    path = os.path.abspath(path)
    directory = os.path.dirname(path)
    try:
        fd = os.open(path, flags | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, file_mode(directory))
    except FileExistsError:
        return os.open(path, flags | os.O_CREAT | os.O_CLOEXEC, file_mode(directory))
    give(fd, directory)
    return fd


def directory_mode(parent: str | os.PathLike[str]) -> int:
    """Return the mode for a new directory in an existing one. Raises: OSError."""
    return _allowed(parent)


def make_directory(path: str | os.PathLike[str], owned_like: str | None = None) -> None:
    """Create a directory in an existing one. Raises: OSError.

    If root does so, it is given to the owner of the parent, or of the directory `owned_like`. Name one if another
    thread may be creating the parent, which is root's for a moment then.
    """
    parent = os.path.dirname(os.path.abspath(path))
    os.mkdir(path, directory_mode(parent))
    give(os.fspath(path), owned_like or parent)


def give(made: int | str, directory: str) -> None:
    """Give a new file or directory to the owner of a `directory` above it, if this process runs as root."""
    if os.geteuid() != 0:
        return
    owner = os.stat(directory)
    if owner.st_uid or owner.st_gid:
        with suppress(OSError):  # the file system has no owners
            os.chown(made, owner.st_uid, owner.st_gid)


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
    """Remove permissions that an older version has given others on a file or directory. A missing one is fine.

    If it belongs to another user or is on a read-only file system, it stays as it is.
    """
    with suppress(OSError):
        mode = stat.S_IMODE(os.stat(path).st_mode)
        private = mode & (~0o777 | _allowed(os.path.dirname(os.path.abspath(path))))
        if private != mode:
            os.chmod(path, private)


def nearest_existing(path: str) -> str:
    """Return the absolute `path` if it exists, otherwise its nearest ancestor that does."""
    while not os.path.exists(path):
        path = os.path.dirname(path)
    return path


def is_permission_denied(message: str) -> bool:
    """Return whether an error message reports EACCES. For callers that have only the message, not the OSError."""
    return os.strerror(errno.EACCES) in message


def with_user_advice(reason: str) -> str:
    """Add the way out to a denied permission in the container image, whose commands give up root's rights."""
    return f"{reason}{root_advice()}" if is_permission_denied(reason) else reason


def root_advice() -> str:
    """Return a further line that says how to stay root in the container image. It is empty elsewhere, and for root."""
    if os.geteuid() == 0 or not os.environ.get("BLEEPSTORE_RUN_AS"):
        return ""
    return (
        f"\nIn this container the command runs as user {os.geteuid()}. "
        "To keep root's rights, run it with --user 0 -e BLEEPSTORE_RUN_AS=0"
    )


def _allowed(directory: str | os.PathLike[str]) -> int:
    mode = os.stat(directory).st_mode
    # A sticky directory, such as /tmp, is for everybody and does not belong to a group.
    is_of_group = mode & stat.S_IWGRP and not mode & stat.S_ISVTX
    return _OWNER | _GROUP if is_of_group else _OWNER
