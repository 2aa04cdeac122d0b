"""Resolves relative paths in a configuration file. They are relative to the file's folder, not to the current one.

Paths in variables and flags are relative to the current folder. Earlier versions also used it for paths in the file, so
files that exist there and not beside the configuration file are still found. `bleepstore.config.data_paths` does the same for
data, but decides for all data paths together. See specs/decisions/0041.
"""

from __future__ import annotations

import json
import os
import stat
from dataclasses import dataclass, replace
from typing import Final, Self

from bleepstore.config.kinds import Text

# The setting that says where each local engine or back end keeps its data.
METADATA_PATHS: Final = {
    "sqlite": "metadata.sqlite.path",
    "rocksdb": "metadata.rocksdb.path",
    "local": "metadata.local.root_dir",
}
STORAGE_PATHS: Final = {
    "local": "storage.local.root_dir",
    "sqlite": "storage.sqlite.path",
    "memory": "storage.memory.snapshot_path",
}
DATA_PATHS: Final = frozenset({*METADATA_PATHS.values(), *STORAGE_PATHS.values()})

_UNREPLACED: Final = ("~", "$")  # a shell would have replaced what begins with these


@dataclass(frozen=True, slots=True)
class FilePath(Text):
    """The path of a file or folder, cleaned by `as_meant`."""

    def parse(self, value: object) -> str:
        return as_meant(Text.parse(self, value))


@dataclass(frozen=True, slots=True)
class Folders:
    """The folders in which the relative paths of a configuration file are looked up.

    `home` is normally the file's folder, according to the path that was given. Links are not followed, because
    Kubernetes mounts files as links into a folder whose name changes. Some files have no lasting folder: a pipe has
    none, and that of a single file mounted into a container is lost with the container. For them, `home` is the data
    directory if there is one, otherwise the current folder.

    `others` are further folders to search: the one of the file that a link leads to, and the current one.
    """

    file: str
    home: str
    others: tuple[str, ...]

    @classmethod
    def of(cls, file: str, data_dir: str = "", current: str | None = None) -> Self | None:
        """Return the folders for `file`, or None if it is empty or does not exist.

        `current` replaces the current folder.
        """
        try:
            if not file:
                return None
            is_regular = stat.S_ISREG(os.stat(file).st_mode)
        except OSError:
            return None  # the file is read later, and that reports the error
        folders = [os.path.dirname(path) for path in (os.path.abspath(file), os.path.realpath(file)) if is_regular]
        try:
            folders.append(current or os.getcwd())
        except OSError:
            folders += [] if folders else ["/"]  # the current folder was deleted
        if not is_regular or _is_mounted(file):
            folders.insert(0, os.path.abspath(data_dir) if data_dir else folders[-1])
        home, *others = dict.fromkeys(folders)
        return cls(file, home, tuple(others))

    def lead_to(self, path: str) -> str:
        """Return the full path of a file that should exist, such as a key or a certificate."""
        if not is_relative(path):
            return path
        paths = [joined(folder, path) for folder in (self.home, *self.others)]
        return next((each for each in paths if os.path.exists(each)), paths[0])


def _is_mounted(file: str) -> bool:
    """Return whether the file is a mount point, as with `docker run -v ./bleepstore.yaml:/etc/bleepstore.yaml`."""
    name = os.path.realpath(file)
    for char in "\\ \t\n":
        name = name.replace(char, f"\\{ord(char):03o}")
    try:
        with open("/proc/self/mountinfo", encoding="utf-8", errors="surrogateescape") as table:
            return any(line.split(" ")[4] == name for line in table)
    except OSError:
        return False


def as_meant(path: str) -> str:
    """Return a path without the quotes and blanks around it, and with "~" replaced by the home folder.

    A shell would have done so, but none reads configuration files, `docker --env-file` or lists in Compose files. If a
    file has exactly the given name, that file is meant. Raises: ValueError.
    """
    meant = os.path.expanduser(unquoted(path.strip()).strip())
    if meant == path and not meant.startswith(_UNREPLACED):
        return path
    if os.path.lexists(path):
        return f"./{path}" if path.startswith(_UNREPLACED) else path  # "./", so that reading it again changes nothing
    if meant.startswith(_UNREPLACED):
        raise ValueError(f"nothing replaces {meant.split('/')[0]} here; write the full path")
    return meant


def unquoted(text: str) -> str:
    return text[1:-1] if len(text) > 1 and text[0] == text[-1] and text[0] in "\"'" else text


def joined(folder: str, path: str) -> str:
    """Join like os.path.join, but without "./" in the result. ".." stays: it leads elsewhere if it follows a link."""
    return os.path.join(folder, *(part for part in path.split("/") if part != ".")) if is_relative(path) else path


def is_relative(path: str) -> bool:
    return bool(path) and not path.startswith("/")


@dataclass(frozen=True, slots=True)
class DataPath:
    """Where an engine or back end keeps its data, and the setting that says so.

    `setting` is for example "storage.local.root_dir", or "storage.backends.cold.local.root_dir" for a named back end.
    """

    setting: str
    path: str

    @property
    def line(self) -> str:
        """The setting as a line for a configuration file."""
        *sections, name = self.setting.split(".")
        text = f"{name}: {json.dumps(self.path, ensure_ascii=False)}"
        for section in reversed(sections):
            text = f"{section}: {{{text}}}"
        return text

    def below(self, folder: str) -> DataPath:
        return replace(self, path=joined(folder, self.path))

    def has_data(self) -> bool:
        """Return whether a server has stored data there."""
        if self.setting in (METADATA_PATHS["rocksdb"], METADATA_PATHS["local"]):
            return os.path.isdir(self.path) and bool(os.listdir(self.path))
        if self.setting.endswith("root_dir"):
            return os.path.isdir(os.path.join(self.path, "blobs"))
        return os.path.isfile(self.path)
