"""Resolves relative paths in a configuration file against the file's directory.

Earlier versions resolved these paths against the working directory, so that directory is still searched as a fallback.
Paths in environment variables and flags are always relative to the working directory. Data paths are resolved in
`data.py`, which chooses one base directory for all of them. See specs/decisions/0041.
"""

from __future__ import annotations

import json
import os
import stat
from dataclasses import dataclass, replace
from typing import Final, Self

from bleepstore.config.kinds import Text
from bleepstore.util.frozen import frozen_dataclass
from bleepstore.util.mounts import mounts

# The setting that holds the data path of each local engine or backend.
METADATA_PATHS: Final = {
    "sqlite": "metadata.sqlite.path",
    "rocksdb": "metadata.rocksdb.path",
    "local": "metadata.local.root_dir",
}
STORAGE_PATHS: Final = {
    "local": "storage.local.root_dir",
    "tiered": "storage.local.root_dir",
    "sqlite": "storage.sqlite.path",
    "memory": "storage.memory.snapshot_path",
}
DATA_PATHS: Final = frozenset({*METADATA_PATHS.values(), *STORAGE_PATHS.values(), "cluster.data_dir"})

_SHELL_PREFIXES: Final = ("~", "$")  # prefixes that a shell would have expanded


@dataclass(frozen=True, slots=True)
class FilePath(Text):
    """A setting that is the path of a file or directory. It is normalised by `clean_path`."""

    def parse(self, value: object) -> str:
        return clean_path(Text.parse(self, value))


@frozen_dataclass
class SearchDirs:
    """The directories against which the relative paths in a configuration file are resolved.

    `home` is searched first, and is normally the directory that contains the configuration file. `others` holds the
    fallbacks: the directory of the file's target (if the file is a symbolic link), then the working directory.

    A configuration file has no usable directory if it is a pipe, or if it is mounted into a container as a single file.
    In those cases, `home` is the data directory if one is set, and otherwise the working directory.

    `is_ordinary` is false for such a file, and for a symbolic link.
    """

    file: str
    home: str
    others: tuple[str, ...]
    is_ordinary: bool = False

    @classmethod
    def of(cls, file: str, data_dir: str = "", current: str | None = None) -> Self | None:
        """Return the directories against which relative paths in the configuration file `file` are resolved.

        Return None if `file` is "" or does not exist. If the parameter `current` is given, it is used in place of the
        process's working directory.
        """
        try:
            if not file:
                return None
            is_regular = stat.S_ISREG(os.stat(file).st_mode)
        except OSError:
            return None  # the error is reported later, when the file is read
        # A symbolic link's own directory comes before its target's. Kubernetes mounts files as links, and the directory
        # that they point into changes its name.
        directories = [os.path.dirname(path) for path in (os.path.abspath(file), os.path.realpath(file)) if is_regular]
        try:
            directories.append(current or os.getcwd())
        except OSError:
            directories += [] if directories else ["/"]  # the working directory was deleted
        # A pipe has no directory, and the directory around a mounted file disappears with the container.
        has_directory = is_regular and not _is_mounted(file)
        if not has_directory:
            directories.insert(0, os.path.abspath(data_dir) if data_dir else directories[-1])
        home, *others = dict.fromkeys(directories)
        return cls(file, home, tuple(others), has_directory and not os.path.islink(file))

    def resolve_path(self, path: str) -> str:
        """Return the absolute path of a file that the configuration names, such as a key or a certificate.

        A relative path is tried in each search directory in turn, and the first existing file is chosen. If there is
        none, the path is resolved against the first search directory, `home`.
        """
        if not is_relative(path):
            return path
        paths = [joined(directory, path) for directory in (self.home, *self.others)]
        return next((each for each in paths if os.path.exists(each)), paths[0])


def _is_mounted(file: str) -> bool:
    """Return whether the file is a mount point, as with `docker run -v ./bleepstore.yaml:/etc/bleepstore.yaml`."""
    return os.path.realpath(file) in {each.point for each in mounts()}


def clean_path(path: str) -> str:
    """Strip surrounding quotes and whitespace from a path, and expand "~". Raises: ValueError.

    A shell would normally do this, but no shell processes the values in configuration files, `docker --env-file` or
    lists in Compose files. If a file exists under the path exactly as written, the path is not cleaned.
    """
    cleaned = os.path.expanduser(unquoted(path.strip()).strip())
    if cleaned == path and not cleaned.startswith(_SHELL_PREFIXES):
        return path
    if os.path.lexists(path):
        return f"./{path}" if path.startswith(_SHELL_PREFIXES) else path  # "./" makes a second call a no-op
    if cleaned.startswith(_SHELL_PREFIXES):
        raise ValueError(f"{cleaned.split('/')[0]} is not expanded here; write the full path")
    return cleaned


def unquoted(text: str) -> str:
    return text[1:-1] if len(text) > 1 and text[0] == text[-1] and text[0] in "\"'" else text


def joined(directory: str, path: str) -> str:
    """Join paths like os.path.join, but drop "." components.

    ".." components are kept, because collapsing one that follows a symbolic link would change the path's meaning.
    """
    return os.path.join(directory, *(part for part in path.split("/") if part != ".")) if is_relative(path) else path


def is_relative(path: str) -> bool:
    return bool(path) and not path.startswith("/")


@frozen_dataclass
class DataPath:
    """The data path of an engine or backend, and the setting that defines it.

    `setting` is, for example, "storage.local.root_dir", or "storage.backends.cold.local.root_dir" for a named backend.
    """

    setting: str
    path: str

    @property
    def line(self) -> str:
        """The line of YAML that would set this path in a configuration file."""
        return yaml_lines({self.setting: self.path})[0]

    def below(self, directory: str) -> DataPath:
        return replace(self, path=joined(directory, self.path))

    def has_data(self) -> bool:
        """Return whether a server has stored data at this path."""
        if self.setting in (METADATA_PATHS["rocksdb"], METADATA_PATHS["local"]):
            return os.path.isdir(self.path) and bool(os.listdir(self.path))
        if self.setting.endswith("root_dir"):
            return os.path.isdir(os.path.join(self.path, "blobs"))
        return os.path.isfile(self.path)


def yaml_lines(paths: dict[str, str]) -> list[str]:
    """Return the lines of YAML that set these settings, with one line for each section, which a file may have only once."""
    sections: dict[str, dict[str, str]] = {}
    for setting, path in paths.items():
        name, _, rest = setting.partition(".")
        sections.setdefault(name, {})[rest] = path
    return [
        f"{name}: {json.dumps(inner[''], ensure_ascii=False)}"
        if "" in inner
        else f"{name}: {{{', '.join(yaml_lines(inner))}}}"
        for name, inner in sections.items()
    ]
