"""Chooses the base directory for relative data paths, whether they are defaults or come from the configuration file.

All data paths share one base directory, so that metadata and blobs stay together. The base is normally the directory of
the configuration file, but earlier versions used the working directory. For compatibility:

 * If only the working directory has data, that data is used. A warning shows the settings that the operator should add
   to the configuration file.
 * If both directories have data, the server refuses to start.

See specs/decisions/0041.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from bleepstore.config.backends import Backend
from bleepstore.config.kinds import ConfigError, Given, fill, walk
from bleepstore.config.model import Config, entry_settings
from bleepstore.config.paths import (
    DATA_PATHS,
    METADATA_PATHS,
    STORAGE_PATHS,
    DataPath,
    FilePath,
    SearchDirs,
    is_relative,
    joined,
)
from bleepstore.config.sources import FILE

BACKENDS = "storage.backends"


def with_data_paths(
    config: Config, given: Mapping[str, Given], folders: SearchDirs | None, data_dir: str, *, reads_data: bool
) -> Config:
    """Return `config` with its data paths made absolute. Paths set by an environment variable or flag are unchanged.

    `data_dir` is the directory given by --data-dir or BLEEPSTORE_DATA_DIR, or "" if there is none.

    Raises: ConfigError if `reads_data` is true and data exists under more than one possible base directory.
    """
    if folders is None:
        return config
    ours = {each.path: str(each.default) for each in walk(config) if each.path in DATA_PATHS}
    ours = {name: path for name, path in ours.items() if name not in given or given[name].rank == FILE}
    backends = config.storage.backends if BACKENDS in given and given[BACKENDS].rank == FILE else ()
    paths = [each for each in _in_use(config, ours, backends) if is_relative(each.path)]
    folder = _folder(paths, folders, data_dir, reads_data=reads_data)
    values: dict[str, object] = {name: joined(folder, path) for name, path in ours.items()}
    if backends:
        values[BACKENDS] = tuple(_with_paths(each, folder, folders) for each in backends)
    elsewhere = () if folder == folders.home else tuple(each.below(folder) for each in paths)
    return replace(fill(config, values), elsewhere=elsewhere)


def default_path_sources(config: Config, given: Mapping[str, Given], folders: SearchDirs | None) -> dict[str, str]:
    """Describe the data paths that were left at their defaults, saying what each is relative to.

    For example: {"metadata.sqlite.path": "default, relative to /etc"}.
    """
    base = "relative to the current directory" if folders is None else f"relative to {folders.home}"
    if folders is not None and config.elsewhere:
        base = f"with data outside {folders.home}"
    return {name: f"default, {base}" for name in DATA_PATHS if name not in given}


def _in_use(config: Config, ours: Mapping[str, str], backends: Iterable[Backend]) -> Iterator[DataPath]:
    """Yield the data paths that the configured metadata engine and storage backends actually use.

    `ours` supplies the paths of the engine and the main backend, as a mapping from a setting's name to its path.
    `backends` supplies the paths of the additional backends.
    """
    storage = config.storage
    names = [METADATA_PATHS.get(config.metadata.engine, "")]
    if storage.backend != "memory" or storage.memory.persistence:
        names.append(STORAGE_PATHS.get(storage.backend, ""))
    yield from (DataPath(name, ours[name]) for name in names if name in ours)
    for backend in backends:
        name, values = STORAGE_PATHS.get(backend.kind, ""), dict(backend.values)
        if values.get(name):
            yield DataPath(f"{BACKENDS}.{backend.name}.{name.removeprefix('storage.')}", str(values[name]))


def _folder(paths: list[DataPath], folders: SearchDirs, data_dir: str, *, reads_data: bool) -> str:
    """Choose the base directory for relative data paths.

    The first of these that applies is returned:

     1. The candidate in `folders` that already contains data.
     2. `data_dir`, if it is set and the configuration file's directory is read-only.
     3. The configuration file's directory.

    Raises: ConfigError if several candidates contain data and `reads_data` is true.
    """
    at_home = {os.path.realpath(each.below(folders.home).path) for each in paths}
    filled = [folders.home] if any(each.below(folders.home).has_data() for each in paths) else []
    for folder in folders.others:
        there = (each.below(folder) for each in paths)
        if any(each.has_data() and os.path.realpath(each.path) not in at_home for each in there):
            filled.append(folder)
    if len(filled) > 1 and reads_data:
        raise ConfigError(_ambiguity_message(filled, paths, folders))
    if filled:
        return filled[0]
    # In containers, the file's directory is often read-only or owned by root, and the data directory is a volume.
    return os.path.abspath(data_dir) if data_dir and not os.access(folders.home, os.W_OK) else folders.home


def _ambiguity_message(filled: list[str], paths: list[DataPath], folders: SearchDirs) -> str:
    """Return the error message for data found in several directories.

    For each directory, the message shows the lines to add to the configuration file in order to use it.
    """
    lines = [f"{folders.file}: found data in {len(filled)} directories, and the file does not say which to use"]
    for folder in filled:
        why = "the base of relative paths" if folder == folders.home else "the default of earlier versions"
        lines.append(f"to use the data in {folder}, {why}, add to the file:")
        lines += [f"  {each.below(folder).line}" for each in paths]
    return "\n".join(lines)


def _with_paths(backend: Backend, folder: str, folders: SearchDirs) -> Backend:
    settings, data = entry_settings(), STORAGE_PATHS.get(backend.kind)
    values: list[tuple[str, object]] = []
    for name, value in backend.values:
        if isinstance(settings[name.removeprefix("storage.")].kind, FilePath):
            value = joined(folder, str(value)) if name == data else folders.resolve_path(str(value))
        values.append((name, value))
    return replace(backend, values=tuple(values))
