"""Resolves the paths of keys, certificates and logs in a configuration. `data.py` resolves the data paths."""

from __future__ import annotations

import os
import stat
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace

from bleepstore.config.kinds import Given, Setting, fill, walk
from bleepstore.config.model import Config, entry_settings
from bleepstore.config.paths.relative import DATA_PATHS, FilePath, SearchDirs, clean_path
from bleepstore.config.sources.readers import FILE
from bleepstore.util.text_files import read_bytes


def with_file_paths(
    settings: Mapping[str, Setting], given: Mapping[str, Given], search_dirs: SearchDirs | None
) -> dict[str, Given]:
    """Return the configured values (`given`), with the paths of key, certificate and log files made absolute.

    Only paths that come from the configuration file are changed.
    """
    resolved = dict(given)
    if search_dirs is None:
        return resolved
    for name, entry in given.items():
        if entry.rank != FILE:
            continue
        if name in ("auth.users", "notifications.targets", "observability.audit_targets") and isinstance(
            entry.value, list
        ):
            resolved[name] = replace(entry, value=[_item(item, search_dirs) for item in entry.value])
        elif isinstance(settings[name].kind, FilePath) and name not in DATA_PATHS and isinstance(entry.value, str):
            resolved[name] = replace(entry, value=_resolved(entry.value, search_dirs))
    return resolved


def _resolved(path: str, search_dirs: SearchDirs) -> str:
    try:
        return search_dirs.resolve_path(clean_path(path))
    except ValueError:
        return path  # the error is reported later, when the setting is parsed


def _item(entry: object, search_dirs: SearchDirs) -> object:
    """Return a user or a target, with the paths in its `…_file` options made absolute.

    An invalid entry is returned unchanged, so that the configuration parser can report it.
    """
    if not isinstance(entry, dict):
        return entry
    paths = {key: path for key, path in entry.items() if str(key).endswith("_file") and isinstance(path, str)}
    return entry | {key: _resolved(path, search_dirs) for key, path in paths.items()}


def read_pipes(config: Config) -> None:
    """Read and cache each configured token, credential or certificate file that is a pipe.

    A pipe can be read only once, so it is read before the fork and the workers inherit the cached content.
    """
    values = [(each.path, each.default) for each in walk(config)]
    values += [each for backend in config.storage.backends for each in backend.values]
    values += [(each.path, each.default) for origin in config.storage.origins for each in walk(origin)]
    for name, path in values:
        if name.endswith("_file") and name != "observability.audit_file" and path:
            with suppress(OSError):  # the code that needs the file reports the error
                if stat.S_ISFIFO(os.stat(str(path)).st_mode):
                    read_bytes(str(path))


def absolute(config: Config) -> Config:
    """Return the configuration with all paths made absolute, for display."""
    paths = {each.path: each.default for each in walk(config) if isinstance(each.kind, FilePath)}
    values: dict[str, object] = {name: os.path.abspath(str(path)) for name, path in paths.items() if path}
    backends = tuple(replace(each, values=tuple(_absolute(each.values))) for each in config.storage.backends)
    return fill(config, values | {"storage.backends": backends})


def _absolute(values: Iterable[tuple[str, object]]) -> Iterator[tuple[str, object]]:
    settings = entry_settings()
    for name, value in values:
        is_path = isinstance(settings[name.removeprefix("storage.")].kind, FilePath) and value
        yield name, os.path.abspath(str(value)) if is_path else value
