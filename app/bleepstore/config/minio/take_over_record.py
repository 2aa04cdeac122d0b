"""The record in DIR/.bleepstore which says that the store there has come from MinIO's files in DIR."""

from __future__ import annotations

import json
import os
from contextlib import suppress
from typing import Final, NamedTuple

from bleepstore.config.kinds import ConfigError
from bleepstore.config.minio.data_dir import MINIO_DIRECTORY, TAKE_OVER_RECORD
from bleepstore.config.minio.options import NODE_DIRECTORY
from bleepstore.util import durable_files
from bleepstore.util.file_modes import nearest_existing, owner_advice
from bleepstore.util.text_files import read_bytes

RECORD_MAX_BYTES: Final = 16 << 20  # enough for 200,000 buckets
REPORT_NAME: Final = "minio-differences.txt"  # beside the record
COPYING: Final = "copying"
DONE: Final = "done"
CHANGES: Final = "changes-"  # in `server.minio_skip`, followed by the start of a digest that replaces the record's


class Record(NamedTuple):
    deployment_id: str
    state: str
    digest: str  # of MinIO's objects, identities and settings
    activity_ns: int
    skipped: list[str]
    buckets: list[str]  # MinIO's folders
    stored_bytes: int  # of MinIO's objects
    files_left: int | None = None  # how many files the report names as not copied; None if there may be others


def read(store: str) -> Record | None:
    """Return the record in the store's directory, if it has one. Raises: ConfigError."""
    path = os.path.join(store, TAKE_OVER_RECORD)
    try:
        fields = json.loads(read_bytes(path, RECORD_MAX_BYTES))
        record = Record(**{name: fields[name] for name in Record._fields if name in fields})
    except FileNotFoundError, NotADirectoryError:
        return None
    except PermissionError as error:
        closed = nearest_existing(path)
        raise ConfigError(f"{closed}: {error.strerror} for user {os.geteuid()}{owner_advice(closed)}") from None
    except (OSError, ValueError, LookupError, TypeError, RecursionError) as error:
        raise ConfigError(f"{path} cannot be read, so the store beside it may be incomplete: {error}") from None
    if record.state not in (COPYING, DONE):
        raise ConfigError(f"{path} has the unknown state {record.state!r}")
    return record


def write(store: str, record: Record) -> None:
    """Raises: OSError."""
    durable_files.replace(os.path.join(store, TAKE_OVER_RECORD), json.dumps(record._asdict(), indent=1).encode())


def has_minio_run(volume: str) -> bool:
    """Return whether MinIO's files are still there, and MinIO has touched them since the record was written."""
    with suppress(ConfigError):
        record = read(os.path.join(volume, NODE_DIRECTORY))
        is_there = os.path.isdir(os.path.join(volume, MINIO_DIRECTORY))
        return is_there and record is not None and record.activity_ns != activity_ns(volume)
    return False


def activity_ns(drive: str) -> int:
    """Return a time that changes when MinIO starts on the drive, writes or deletes. MinIO holds no lock."""
    times = [0]
    for name in ("tmp", "tmp/.trash"):
        with suppress(OSError):
            times.append(os.lstat(os.path.join(drive, MINIO_DIRECTORY, name)).st_mtime_ns)
    return max(times)
