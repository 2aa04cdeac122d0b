"""Writes the output of `bleepstore export` to a stream or a file, and refuses to overwrite a store's own files."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from bleepstore.backup.export.file_reader import GZIP_MAGIC
from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.util.durable_files import replacing

EXPORT_STARTS: Final = (b'{"kind":"metadata"', GZIP_MAGIC)  # the first bytes of a plain and a compressed export
SQLITE_START: Final = b"SQLite format 3\0"


def is_stream(path: str) -> bool:
    """Return whether the path is standard output, a pipe or a device.

    An export must write to such a path directly, instead of renaming a temporary file over it.
    """
    if path == "-" or os.path.realpath(path).startswith("/dev/fd/"):  # on macOS, these paths are not links to files
        return True
    return os.path.exists(path) and not os.path.isfile(path) and not os.path.isdir(path)


def require_replaceable(config: Config, path: str) -> None:
    """Reject an output path that may be one of a store's own files, as in `bleepstore export metadata.db`.

    Raises: ConfigError, OSError.
    """
    if os.path.isdir(path):
        raise ConfigError(f"{path} is a directory: name the file that the export should be written to")
    if is_stream(path) or not os.path.exists(path):
        return
    with open(path, "rb") as file:
        start = file.read(64)
    if start.startswith(SQLITE_START) or (_is_store_file(config, path) and not start.startswith(EXPORT_STARTS)):
        raise ConfigError(
            f"{path} holds a store's data, and the export would overwrite it. Name a new file to write to; "
            "--data-dir or --config says which store is read"
        )


def write_stream(lines: Iterable[str], path: str) -> None:
    target = sys.stdout.fileno() if path == "-" else path
    with open(target, "w", encoding="utf-8", newline="\n", closefd=path != "-") as stream:
        stream.writelines(lines)


def write_file(lines: Iterable[str], scratch: str, path: str) -> None:
    """Write the export file atomically.

    Only the file's owner may read it, because an export includes the contents of small objects.
    """
    temporary = os.path.join(scratch, ".whole")  # cannot collide with a bucket name
    with replacing(path, temporary, 0o600) as file:
        file.writelines(line.encode() for line in lines)


def _is_store_file(config: Config, path: str) -> bool:
    """Return whether the path is a metadata file, such as `metadata.db-wal`, or is inside the objects directory."""
    target = os.path.realpath(path)
    if config.metadata.path and target.startswith(os.path.realpath(config.metadata.path)):
        return True
    directories = [config.storage.local.root_dir] if config.storage.uses_root_dir else config.storage.erasure.disks
    return any(Path(target).is_relative_to(Path(each).resolve()) for each in directories)
