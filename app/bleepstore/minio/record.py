"""The record in which a running server tells other commands what its flags have chosen.

It is a JSON file in the directory for files in memory, which every container can write to. It has no secrets, and
anyone may read it. The server holds a write lock on it, so a record without that lock is stale.
"""

from __future__ import annotations

import fcntl
import json
import os
import stat
from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import islice
from typing import Final, TypedDict

from bleepstore.config import Config
from bleepstore.config.kinds import walk
from bleepstore.config.model import all_settings
from bleepstore.config.sources.readers import config_file, data_dir
from bleepstore.util import syscalls

PREFIX: Final = "bleepstore-server-"
RECORDS_MAX: Final = 4_096
RECORD_MAX_BYTES: Final = 1 << 20

DISKS: Final = "storage.erasure.disks"
ADDRESSES: Final = ("server.host", "server.port", "server.admin_bind")
TLS_FILES: Final = ("server.tls.cert_file", "server.tls.key_file")


class Record(TypedDict):
    """All paths are absolute, and "" if there is none."""

    root: str  # identifies the container, because several may share the directory of records
    directory: str  # the server's data directory
    variable_directory: str  # the one in its BLEEPSTORE_DATA_DIR
    config_file: str
    flags: list[str]  # the names of the settings that it got as flags, and "config" for --config
    settings: dict[str, str]  # the values of ADDRESSES and TLS_FILES, and of DISKS if they were arguments
    variables: dict[str, str]  # see `variables`


def write(config: Config, overrides: Mapping[str, str], path: str | None) -> None:
    """Publish this server's record until the process ends, and remove stale ones. Raises: OSError."""
    values = {each.path: each.default for each in walk(config)}
    settings = {name: str(values[name]) for name in ADDRESSES}
    if all(os.path.isfile(str(values[name])) for name in TLS_FILES):  # a pipe cannot be read again
        settings |= {name: syscalls.path_for_others(os.path.abspath(str(values[name]))) for name in TLS_FILES}
    if DISKS in overrides:
        settings[DISKS] = ",".join(map(os.path.abspath, config.storage.erasure.disks))
    record = Record(
        root=_root(),
        directory=real(data_dir(overrides, os.environ)),
        variable_directory=real(data_dir({}, os.environ)),
        config_file=real(config_file(path, os.environ)),
        flags=[*overrides, *(["config"] if path else [])],
        settings=settings,
        variables=variables(),
    )
    for each in _paths():
        with suppress(OSError):  # the record of another user
            if _read(each) is None:
                os.unlink(each)
    folder, name = syscalls.memory_directory(), PREFIX + os.urandom(8).hex()
    draft = os.path.join(folder, f".{name}")
    fd = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)  # stays open, because closing would unlock it
    try:
        fcntl.lockf(fd, fcntl.LOCK_EX)
        os.write(fd, json.dumps(record).encode())
        os.fchmod(fd, 0o644)
        os.rename(draft, os.path.join(folder, name))
    except OSError:
        os.unlink(draft)
        raise


def running() -> Iterator[tuple[Record, int]]:
    """Yield the record of each server that runs in this container, with the user who wrote it."""
    for path in _paths():
        with suppress(OSError, ValueError, RecursionError):
            if found := _read(path):
                record = json.loads(found[0])
                if _is_well_formed(record) and record["root"] == _root():
                    yield record, found[1]


def variables() -> dict[str, str]:
    """Return the environment variables that give one of the recorded settings."""
    settings = all_settings()
    names = [*(settings[name].variable for name in (*ADDRESSES, *TLS_FILES, DISKS)), "MINIO_ADDRESS"]
    return {name: os.environ[name] for name in names if name in os.environ}


def real(path: str) -> str:
    return path and os.path.realpath(path)


def _root() -> str:
    status = os.stat("/")
    return f"{status.st_dev}:{status.st_ino}"


def _paths() -> list[str]:
    try:
        with os.scandir(syscalls.memory_directory()) as entries:
            return list(islice((each.path for each in entries if each.name.startswith(PREFIX)), RECORDS_MAX))
    except OSError:
        return []


def _read(path: str) -> tuple[bytes, int] | None:
    """Return a record's content and its owner, or None if it is stale. Raises: OSError."""
    with open(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
        status = os.fstat(file.fileno())
        if stat.S_ISREG(status.st_mode):
            try:
                fcntl.lockf(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError, PermissionError:
                return file.read(RECORD_MAX_BYTES), status.st_uid
    return None


def _is_well_formed(record: object) -> bool:
    kinds = dict.fromkeys(Record.__annotations__, str) | {"flags": list, "settings": dict, "variables": dict}
    if not (isinstance(record, dict) and all(isinstance(record.get(name), kind) for name, kind in kinds.items())):
        return False
    texts = (*record["flags"], *record["settings"].values(), *map(record["settings"].get, ADDRESSES))
    return all(isinstance(each, str) for each in texts)
