"""Builds the error messages for a data directory that the server cannot write to.

A message names the user that the server runs as, the owner of the directory, and a command that fixes the problem.
"""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from bleepstore.runtime.data_lock import LOCK_NAME
from bleepstore.util.file_modes import nearest_existing

if TYPE_CHECKING:
    from bleepstore.config import Config


def write_problem(config: Config) -> str | None:
    """Check that this process can write to the configured data directories. Return an error message, or None if it can.

    Existing files of the metadata engine and the storage backends are not checked here. Each checks its own files.
    """
    if config.data_dir is not None:
        directory = os.path.abspath(config.data_dir)
        if os.path.islink(directory) and not os.path.exists(directory):
            return f"{directory} is a symbolic link to {os.readlink(directory)}, which does not exist"
        # In a directory that has been used before, check only the lock file, which the server writes at every start.
        lock = os.path.join(directory, LOCK_NAME)
        text = (
            _check_writable(lock, f"chown -R {os.geteuid()} {directory}")
            if os.path.exists(lock)
            else _check_new_directory(directory)
        )
        if text is not None:
            return text
    root = os.path.abspath(config.storage.local.root_dir)
    return _check_new_directory(root) if config.storage.uses_root_dir and not os.path.isdir(root) else None


def with_path(reason: str, error: Exception) -> str:
    """Return the message `reason`, followed by the path from the OSError that caused `error`, if there is such a path.

    The path has to be added separately because S3 errors, which clients see, leave paths out of their messages.
    """
    path = error.__cause__.filename if isinstance(error.__cause__, OSError) else None
    return f"{reason.removesuffix('.')}: {path}" if path and str(path) not in reason else reason


def _check_new_directory(directory: str) -> str | None:
    """Return why this process cannot create or write to a directory for new data, or None if it can."""
    existing, user = nearest_existing(directory), os.geteuid()
    if not os.path.isdir(existing):
        return f"{existing} is not a directory, so the data cannot be kept in {directory}"
    # Do not suggest chown for a parent directory, which may be /etc.
    remedy = f"chown {user} {directory}" if existing == directory else f"install -d -o {user} {directory}"
    text = _check_writable(existing, remedy)
    return text and (
        f"{text}; or choose another directory with --data-dir, BLEEPSTORE_DATA_DIR, or metadata.sqlite.path and "
        "storage.local.root_dir in the configuration file"
    )


def _check_writable(path: str, remedy: str) -> str | None:
    if os.access(path, os.W_OK):
        return None
    if os.statvfs(path).f_flag & os.ST_RDONLY:
        return f"Read-only file system: {path}"
    owner = os.stat(path).st_uid
    return f"Permission denied: {path} belongs to user {owner}, and the server runs as user {os.geteuid()}; {remedy}"
