"""Checks the data directory for MinIO's data, and for subdirectories that a MinIO user expects to become buckets."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import replace
from itertools import islice
from typing import TYPE_CHECKING, Final

from bleepstore.config.kinds import ConfigError
from bleepstore.config.minio.options import NODE_DIRECTORY
from bleepstore.config.paths.relative import DATA_PATHS
from bleepstore.config.values.buckets import DefaultBucket
from bleepstore.domain.errors import InvalidBucketName
from bleepstore.domain.names import check_bucket_name

if TYPE_CHECKING:
    from bleepstore.config.model import Config

MINIO_DIRECTORY: Final = ".minio.sys"
TAKE_OVER_RECORD: Final = "minio.json"  # in the directory of a store that has come from MinIO's files
NAMED_MAX: Final = 20  # the most directories that warnings list by name
ENTRIES_EXAMINED_MAX: Final = 1_000  # directories, and entries of each, to recognise MinIO's erasure format
FORMAT_MAX_BYTES: Final = 4_096
SEARCHED_MAX: Final = 100_000  # entries below each folder of a new data directory, to find an object of MinIO's

# A store that has been served has the lock file; a copy of one has at least the database.
_STORE_FILES: Final = (".lock", "metadata.db")
_RESERVED_NAMES: Final = ("access_logs", "safety-copies", "lost+found")  # created by the server and the file system
_DISK_IDENTITY: Final = "disk.json"  # marks a disk of the `erasure` backend
_CURE: Final = (
    f"Copy {MINIO_DIRECTORY} from the original drive too: `cp -a OLD/. NEW` includes it, and `cp -r OLD/* NEW` does not. "
    "If it is lost, serve the objects with MinIO, and run: bleepstore migrate http://MINIO:9000"
)
_PLACEHOLDERS: Final = frozenset({".DS_Store", ".empty", ".gitignore", ".gitkeep", ".keep"})


def has_store(directory: str) -> bool:
    return any(os.path.isfile(os.path.join(directory, name)) for name in _STORE_FILES)


def has_only_minio_data(directory: str) -> bool:
    """Return whether the directory contains MinIO's data but no BleepStore store."""
    if has_store(directory):
        return False
    return os.path.isdir(os.path.join(directory, MINIO_DIRECTORY)) or why_incomplete_volume(directory) is not None


def why_incomplete_volume(directory: str) -> str | None:
    """Return the reason, with the cure, if a directory has MinIO's objects without .minio.sys.

    The text follows the directory's name in a message.
    """
    if any(os.path.lexists(os.path.join(directory, name)) for name in (MINIO_DIRECTORY, _DISK_IDENTITY)):
        return None
    with suppress(OSError), os.scandir(directory) as entries:
        for folder in (each for each in entries if each.name[0] != "." and each.name not in _RESERVED_NAMES):
            # A folder with a .minio.sys is a whole volume, which the operator has moved out of the way.
            is_volume = os.path.isdir(os.path.join(folder, MINIO_DIRECTORY))
            if not is_volume and (found := _find_object(folder.path, SEARCHED_MAX)):
                return f"has MinIO's objects, such as {found}, but not the hidden folder {MINIO_DIRECTORY}. {_CURE}"
    return None


def is_to_be_taken_over(directory: str) -> bool:
    """Return whether the directory is MinIO's only drive, and has no store yet."""
    is_new = not has_store(directory) and not has_store(os.path.join(directory, NODE_DIRECTORY))
    return is_new and _has_format(directory, "xl-single")


def check_minio_data(directory: str | None) -> None:
    """Refuse to create an empty store beside MinIO's data, or beside its copy. Raises: ConfigError."""
    if directory is None or has_store(directory):
        return
    path = os.path.abspath(directory)
    if os.path.isfile(os.path.join(own := os.path.join(path, NODE_DIRECTORY), "metadata.db")):
        raise ConfigError(
            f"{own} has a store, but no {TAKE_OVER_RECORD} that says whether its copy of MinIO's data is complete. To "
            f"serve it as it is, use the data directory {own}. To copy again, rename it"
        )
    if reason := why_incomplete_volume(path):
        raise ConfigError(f"{path} {reason}")
    if not os.path.isdir(os.path.join(path, MINIO_DIRECTORY)):
        return
    if not os.access(format_file := os.path.join(path, MINIO_DIRECTORY, "format.json"), os.R_OK) and (
        os.path.exists(format_file) or not os.access(os.path.dirname(format_file), os.X_OK)
    ):
        advice = f"Permission denied: user {os.getuid()} cannot read {format_file}"
    elif not os.path.lexists(format_file):
        advice = f"Its format.json is missing. {_CURE}"
    elif _has_format(path, "xl-single"):
        advice = f"To take it over, start with `bleepstore server {path}`. `bleepstore migrate` copies it elsewhere"
    elif _has_format(path, "xl"):
        advice = (
            "It is one of several drives. Give BleepStore new ones, and name all of MinIO's: bleepstore migrate DIR…"
        )
    else:
        advice = (
            "BleepStore cannot read its format. Give BleepStore an empty directory or a new volume. To copy the objects "
            "and users, start both servers and run: bleepstore migrate http://MINIO:9000"
        ) + (f". {_plain_files_advice(path)}" if _is_fs_mode(path) else "")
    raise ConfigError(f"{path} contains MinIO data ({MINIO_DIRECTORY}). Nothing there was changed. {advice}")


def why_no_origin(directory: str, *, is_gateway: bool = False) -> str | None:
    """Return the reason, with advice, if a directory has MinIO's own files instead of plain objects."""
    if _is_fs_mode(directory):
        if is_gateway:  # it never serves MINIO_DIRECTORY, whose name no bucket can have
            return None
        return f"{directory} has MinIO's settings and keys, in {MINIO_DIRECTORY}. {_plain_files_advice(directory)}"
    if os.path.isdir(os.path.join(directory, MINIO_DIRECTORY)) or _is_erasure_format(directory):
        return (
            f"{directory} is in MinIO's erasure format (xl.meta), which cannot be served in place. Copy MinIO's drives "
            "with `bleepstore migrate DIR…`, or name the running MinIO's bucket as an origin with the backend aws"
        )
    return None


def _is_fs_mode(directory: str) -> bool:
    return _has_format(directory, "fs")


def _has_format(directory: str, name: str) -> bool:
    path = os.path.join(directory, MINIO_DIRECTORY, "format.json")
    with suppress(OSError), open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as file:
        return f'"format":"{name}"'.encode() in b"".join((file.read(FORMAT_MAX_BYTES) or b"").split())
    return False


def _plain_files_advice(directory: str) -> str:
    return (
        "MinIO's file system mode has stored the objects as plain files, so you can serve its buckets in place: "
        f"bleepstore serve --data-dir NEW_DIRECTORY --gateway {os.path.abspath(directory)}"
    )


def _is_erasure_format(directory: str) -> bool:
    """Return whether the first directory with files has an xl.meta. In that format, only an object's has files."""
    waiting, left = [directory], ENTRIES_EXAMINED_MAX
    while waiting and left:
        left -= 1
        with suppress(OSError), os.scandir(waiting.pop()) as listing:
            entries = list(islice(listing, ENTRIES_EXAMINED_MAX))
            if files := {each.name for each in entries if not each.is_dir(follow_symlinks=False)} - _PLACEHOLDERS:
                return "xl.meta" in files
            waiting += [each.path for each in entries]
    return False


def _find_object(folder: str, entries_max: int) -> str | None:
    """Return the path of an xl.meta that MinIO has written, if it is among the first entries below a folder."""
    waiting = [folder]
    while waiting and entries_max:
        with suppress(OSError), os.scandir(waiting.pop()) as listing:
            for entry in islice(listing, entries_max):
                entries_max -= 1
                if entry.is_dir(follow_symlinks=False):
                    if _is_object(meta := os.path.join(entry, "xl.meta")):
                        return meta
                    waiting.append(entry.path)
    return None


def _is_object(path: str) -> bool:
    """Trust the name of a file that this user may not read."""
    if not os.path.isfile(path):
        return False
    with suppress(OSError), open(path, "rb") as file:
        return file.read(4) == b"XL2 "
    return True


def minio_data_warning(directory: str | None) -> str | None:
    """Return a warning if the directory contains MinIO's data, otherwise None."""
    if directory is None or not os.path.isdir(os.path.join(directory, MINIO_DIRECTORY)):
        return None
    path = os.path.abspath(directory)
    return (
        f"{path} contains MinIO data ({MINIO_DIRECTORY}), which is not served, because the directory already has a "
        f"store. To copy it into that store, run: bleepstore migrate {path}. To silence this warning, move "
        f"{MINIO_DIRECTORY} elsewhere"
    )


def with_directory_buckets(config: Config, taken: Collection[str] = ()) -> Config:
    """Add each empty subdirectory of the data directory to `server.default_buckets`, and return the configuration.

    MinIO treats such a directory as a bucket, so some Compose files run `mkdir -p /data/photos && minio server /data`.
    `taken` names the directories that were MinIO's. Their buckets have been copied, and may have been deleted since.
    """
    found = tuple(
        DefaultBucket(entry.name) for entry in _subdirectories(config, taken) if _obstacle(entry, config) is None
    )
    return replace(config, server=replace(config.server, default_buckets=config.server.default_buckets + found))


def skipped_directory_warnings(config: Config, taken: Collection[str] = ()) -> list[str]:
    """Return warnings that explain why subdirectories of the data directory were not turned into buckets."""
    lines = [
        f"no bucket is created for the directory {entry.path}: {obstacle}"
        for entry in _subdirectories(config, taken)
        if (obstacle := _obstacle(entry, config))
    ]
    more = len(lines) - NAMED_MAX
    return lines if more <= 0 else [*lines[:NAMED_MAX], f"no bucket is created for {more} more directories"]


def _subdirectories(config: Config, taken: Collection[str]) -> list[os.DirEntry[str]]:
    """Return the data directory's subdirectories that are candidates to become buckets, sorted by name.

    Names that are already in `server.default_buckets` are excluded.
    """
    if config.data_dir is None or config.storage.uses_pool:
        return []
    known = {*_RESERVED_NAMES, *taken, *(bucket.name for bucket in config.server.default_buckets)}
    try:
        with os.scandir(config.minio_volume or os.path.abspath(config.data_dir)) as entries:
            found = [each for each in entries if os.path.isdir(each) and not each.name.startswith(".")]
    except OSError:
        return []  # the server later creates the directory or reports why it cannot be used
    return sorted((each for each in found if each.name not in known), key=lambda each: each.name)


def _obstacle(entry: os.DirEntry[str], config: Config) -> str | None:
    """Return the reason why a subdirectory of the data directory cannot become a bucket, or None if it can.

    The reason is an empty string if the server keeps its own data in the subdirectory, because the operator needs no
    warning in that case.
    """
    if any(f"{path}/".startswith(f"{entry.path}/") or entry.path == f"{path}.writers" for path in _in_use(config)):
        return ""
    if entry.is_symlink():
        return "it is a symbolic link"
    try:
        check_bucket_name(entry.name)
        with os.scandir(entry) as inside:
            has_files = any(each.name not in _PLACEHOLDERS for each in inside)
    except InvalidBucketName as error:
        return error.message
    except OSError as error:
        return f"it cannot be read: {error.strerror}"
    if has_files and _find_object(entry.path, ENTRIES_EXAMINED_MAX):
        return f"it has MinIO's files, which `bleepstore migrate` copies from a drive that has its {MINIO_DIRECTORY}"
    if has_files:
        return (
            "it has files, which BleepStore does not serve. "
            f"Upload them, for example with mc mirror {entry.path} ALIAS/{entry.name}"
        )
    return None


def _in_use(config: Config) -> Iterator[str]:
    """Yield the absolute paths at which the configured engine and backends keep data."""
    storage = config.storage
    paths = [config.metadata.path, storage.local.root_dir, storage.sqlite.path]
    paths += [str(value) for backend in storage.backends for name, value in backend.values if name in DATA_PATHS]
    return (os.path.abspath(path) for path in paths if path)
