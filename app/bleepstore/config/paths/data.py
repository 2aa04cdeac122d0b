"""Chooses the base directory for relative data paths, whether they are defaults or come from the configuration file.

All data paths share one base directory, so that metadata and blobs stay together. The base is normally the directory of
the configuration file, but earlier versions used the working directory. Therefore:

 * If only the working directory has data, loading fails, and the error shows the lines to add to the file. The file may
   describe that store or a new one, and a wrong guess would either damage the store or seem to have lost it.
 * That data is used, with a warning, if the file is piped, mounted or linked, or if it is in the data directory.
 * If both directories have data, loading always fails.

See specs/decisions/0041.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from bleepstore.config.kinds import ConfigError, Given, fill, walk
from bleepstore.config.model import Config, entry_settings
from bleepstore.config.paths.relative import (
    DATA_PATHS,
    METADATA_PATHS,
    STORAGE_PATHS,
    DataPath,
    FilePath,
    SearchDirs,
    is_relative,
    joined,
    yaml_lines,
)
from bleepstore.config.sections.cluster import STATE_FILE
from bleepstore.config.sources.readers import FILE
from bleepstore.config.values.backends import Backend

BACKENDS = "storage.backends"
NODE_DIR = "cluster.data_dir"


def with_data_paths(
    config: Config, given: Mapping[str, Given], search_dirs: SearchDirs | None, data_dir: str, *, reads_data: bool
) -> Config:
    """Return `config` with its data paths made absolute. Paths set by an environment variable or flag are unchanged.

    `data_dir` is the directory given by --data-dir or BLEEPSTORE_DATA_DIR, or "" if there is none.

    Raises: ConfigError if `reads_data` is true and the base directory is in doubt.
    """
    if search_dirs is None:
        return config
    ours = {each.path: str(each.default) for each in walk(config) if each.path in DATA_PATHS}
    ours = {name: path for name, path in ours.items() if name not in given or given[name].rank == FILE}
    backends = config.storage.backends if BACKENDS in given and given[BACKENDS].rank == FILE else ()
    paths = [each for each in _in_use(config, ours, backends) if is_relative(each.path)]
    directory = _base_directory(paths, search_dirs, data_dir, reads_data=reads_data)
    values: dict[str, object] = {name: joined(directory, path) for name, path in ours.items()}
    if NODE_DIR in ours:  # no earlier version used it, so it must not follow their data to the working directory
        values[NODE_DIR] = joined(_base_directory([], search_dirs, data_dir, reads_data=False), ours[NODE_DIR])
    if reads_data and _is_guessed(directory, search_dirs, data_dir) and not _is_node(fill(config, values)):
        raise ConfigError(_working_directory_message(directory, paths, search_dirs))
    if backends:
        values[BACKENDS] = tuple(_with_paths(each, directory, search_dirs) for each in backends)
    elsewhere = () if directory == search_dirs.home else tuple(each.below(directory) for each in paths)
    return replace(fill(config, values), elsewhere=elsewhere)


def default_path_sources(config: Config, given: Mapping[str, Given], search_dirs: SearchDirs | None) -> dict[str, str]:
    """Describe the data paths that were left at their defaults, saying what each is relative to.

    For example: {"metadata.sqlite.path": "default, relative to /etc"}.
    """
    base = "relative to the current directory" if search_dirs is None else f"relative to {search_dirs.home}"
    if search_dirs is not None and config.elsewhere:
        base = f"with data outside {search_dirs.home}"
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


def _base_directory(paths: list[DataPath], search_dirs: SearchDirs, data_dir: str, *, reads_data: bool) -> str:
    """Choose the base directory for relative data paths.

    The first of these that applies is returned:

     1. The candidate in `search_dirs` that already contains data.
     2. `data_dir`, if it is set and the configuration file's directory is read-only.
     3. The configuration file's directory.

    Raises: ConfigError if several candidates contain data and `reads_data` is true.
    """
    at_home = {os.path.realpath(each.below(search_dirs.home).path) for each in paths}
    filled = [search_dirs.home] if any(each.below(search_dirs.home).has_data() for each in paths) else []
    for directory in search_dirs.others:
        there = (each.below(directory) for each in paths)
        if any(each.has_data() and os.path.realpath(each.path) not in at_home for each in there):
            filled.append(directory)
    if len(filled) > 1 and reads_data:
        raise ConfigError(_ambiguity_message(filled, paths, search_dirs))
    if filled:
        return filled[0]
    # In containers, the file's directory is often read-only or owned by root, and the data directory is a volume.
    return os.path.abspath(data_dir) if data_dir and not os.access(search_dirs.home, os.W_OK) else search_dirs.home


def _is_guessed(directory: str, search_dirs: SearchDirs, data_dir: str) -> bool:
    """Return whether the base directory was chosen only because it is the working directory and has data."""
    named = {os.path.realpath(each) for each in (search_dirs.home, data_dir) if each}
    return search_dirs.is_ordinary and os.path.realpath(directory) not in named


def _is_node(config: Config) -> bool:
    """Return whether the configuration belongs to an existing node, which opens no embedded store."""
    return config.is_cluster and os.path.exists(os.path.join(config.cluster.data_dir, STATE_FILE))


def _ambiguity_message(filled: list[str], paths: list[DataPath], search_dirs: SearchDirs) -> str:
    """Return the error message for data found in several directories.

    For each directory, the message shows the lines to add to the configuration file in order to use it.
    """
    lines = [f"{search_dirs.file}: found data in {len(filled)} directories, and the file does not say which to use"]
    for directory in filled:
        why = "the base of relative paths" if directory == search_dirs.home else "the default of earlier versions"
        lines.append(f"to use the data in {directory}, {why}, set these values in the file:")
        lines += [f"  {each.below(directory).line}" for each in paths]
    return "\n".join(lines)


def _working_directory_message(directory: str, paths: list[DataPath], search_dirs: SearchDirs) -> str:
    lines = [f"{search_dirs.file}: its relative paths lead to no data, but the working directory has a store"]
    for choice, base in (("use the store", directory), ("create a new store", search_dirs.home)):
        lines.append(f"to {choice} in {base}, merge these lines into the file:")
        lines += yaml_lines({each.setting: each.below(base).path for each in paths})
    return "\n".join(lines)


def _with_paths(backend: Backend, directory: str, search_dirs: SearchDirs) -> Backend:
    settings, data = entry_settings(), STORAGE_PATHS.get(backend.kind)
    values: list[tuple[str, object]] = []
    for name, value in backend.values:
        if isinstance(settings[name.removeprefix("storage.")].kind, FilePath):
            value = joined(directory, str(value)) if name == data else search_dirs.resolve_path(str(value))
        values.append((name, value))
    return replace(backend, values=tuple(values))
