"""Finds and stores aliases. Each has its own file, so that a health check and a script can both set one at once."""

from __future__ import annotations

import hashlib
import json
import os
import re
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from bleepstore.minio.mc.call import Call, Failed, reason, warn
from bleepstore.util.syscalls import memory_directory
from bleepstore.util.text_files import read_bytes

FILE_MAX_BYTES: Final = 1 << 20
NAME: Final = re.compile(r"[A-Za-z0-9_-]{1,200}")
_VARIABLE: Final = "MC_HOST_"


class Alias(NamedTuple):
    url: str
    access_key: str = ""
    secret_key: str = ""
    token: str = ""


def config_dir(call: Call) -> Path:
    usual = os.path.expanduser("~/.mc").removeprefix("~")  # the tilde stays if the user has no home
    return Path(call.flags.get("config-dir") or usual).absolute()


def find(call: Call, name: str) -> Alias | None:
    """Return the alias in the variable MC_HOST_name, or else the one that was stored last. Raises: OSError."""
    if value := os.environ.get(_VARIABLE + name):
        scheme, separator, rest = value.partition("://") if "://" in value else ("", "", value)
        login, _, host = rest.rpartition("@")
        return Alias(scheme + separator + host, *login.split(":", 2))
    path = max((each for each in _files(call) if each.name == name), key=os.path.getmtime, default=None)
    try:
        return Alias(*map(str, json.loads(read_bytes(str(path), FILE_MAX_BYTES)))) if path else None
    except ValueError, TypeError:
        warn(f"warning: {path} is damaged. Set the alias again")
        return None


def names(call: Call) -> set[str]:
    given = {name.removeprefix(_VARIABLE) for name, value in os.environ.items() if name.startswith(_VARIABLE) and value}
    return given | {each.name for each in _files(call)}


def store(call: Call, name: str, alias: Alias) -> None:
    """Write the alias to the first directory that is writable, with mode 0600. Raises: Failed."""
    problems = []
    for directory in _directories(call):
        try:
            directory.mkdir(0o700, parents=True, exist_ok=True)
            if not _is_private(directory):
                raise Failed(f"{directory}: it is a link, or other users can change it")
            with tempfile.NamedTemporaryFile("w", dir=directory, prefix=".", delete=False) as file:
                json.dump(alias, file)
            os.replace(file.name, directory / name)
            return
        except (OSError, Failed) as error:
            problems.append(reason(error))
    raise Failed(f"cannot store the alias: {'; '.join(problems)}. Use --config-dir, or set {_VARIABLE}{name}")


def _files(call: Call) -> list[Path]:
    found: list[Path] = []
    for directory in _directories(call):
        with suppress(OSError):
            if _is_private(directory):
                found += (each for each in directory.iterdir() if NAME.fullmatch(each.name))
    return found


def _directories(call: Call) -> list[Path]:
    """Return the usual directory, and its substitutes for a container whose home or root is read-only."""
    usual = config_dir(call)
    name = f".mc-{os.geteuid()}-{hashlib.sha256(bytes(usual)).hexdigest()[:16]}"
    shared = [os.environ["TMPDIR"]] if os.environ.get("TMPDIR") else []
    with suppress(FileNotFoundError):  # no temporary directory is writable
        shared.append(memory_directory())
    return [usual / "bleepstore-aliases", *(Path(each, name) for each in shared)]


def _is_private(directory: Path) -> bool:
    """Another user's alias could send this user's files and new secret keys to another server."""
    status = directory.lstat()
    return status.st_uid == os.geteuid() and not status.st_mode & 0o002 and not directory.is_symlink()
