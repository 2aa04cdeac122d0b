"""Finds the data directory of a container that was set up for Bitnami's MinIO image.

Such a container has no command, so it runs `serve`, and its volume is not where our image expects one.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from bleepstore.config import ConfigError, all_settings
from bleepstore.config.minio import options as minio
from bleepstore.config.minio.data_dir import MINIO_DIRECTORY, has_only_minio_data
from bleepstore.config.minio.taken_over import store_of
from bleepstore.config.paths.relative import DATA_PATHS
from bleepstore.config.sources.readers import FLAGS_OF_ORIGINS, IN_DATA_DIR, config_file, data_dir, gather
from bleepstore.observe.terminal import notify
from bleepstore.runtime.data_lock import LOCK_NAME
from bleepstore.util import file_modes

# Marks a store that was created as by `server`, if MINIO_DATA_DIR names the image's own directory. Without it, the
# second start would find an existing store, and would use the defaults of `serve`.
MARKER: Final = ".like-minio"

# The settings with which an operator chooses the place of the data.
PLACE_SETTINGS: Final = DATA_PATHS | {
    "cluster.peers",
    "metadata.engine",
    "storage.backend",
    "storage.backends",
    "storage.erasure.disks",
}


def directory(overrides: Mapping[str, str], path: str | None, *, warns: bool) -> str | None:
    """Return Bitnami's directory, or None if the command keeps the configured one. `path` is that of --config.

    The caller has checked that MINIO_DATA_DIR is set or Bitnami's mount exists, and that --data-dir is not given.

    Raises: ConfigError.
    """
    environ, configured = minio.with_env_file(os.environ), data_dir({}, os.environ)
    theirs = os.path.abspath(environ.get(minio.DATA_DIR) or minio.BITNAMI_DATA_DIR)
    if _has_chosen_place(overrides, path, environ):
        return None
    if _is_same(theirs, configured):
        if store_of(theirs, takes_over=True) != theirs:  # MinIO's buckets can have the names of a store's files
            return theirs
        return None if _has_own_store(theirs) and not os.path.exists(os.path.join(theirs, MARKER)) else theirs
    if not holds_data(configured):
        return theirs
    if warns:
        notify(
            f"{configured} already holds data, so {theirs} is not used. Make sure that {configured} is a "
            f"volume that you keep, or stop the server and move its contents to {theirs}"
        )
    return None


def mark(theirs: str) -> None:
    """Leave MARKER in a new store's directory, if it needs one."""
    if _is_same(theirs, data_dir({}, os.environ)) and not holds_data(theirs):
        with suppress(OSError):  # the server reports a directory that it cannot write to
            file_modes.make_directories(theirs)
            os.close(file_modes.open_file(os.path.join(theirs, MARKER), os.O_WRONLY))


def holds_data(place: str) -> bool:
    """Return whether a directory has a store, a node's files or MinIO's data."""
    others = (MINIO_DIRECTORY, minio.NODE_DIRECTORY)
    has_others = any(os.path.lexists(os.path.join(place, name)) for name in others)
    return _has_own_store(place) or has_others or has_only_minio_data(place)


def _has_own_store(place: str) -> bool:
    return any(os.path.lexists(os.path.join(place, name)) for name in (LOCK_NAME, *IN_DATA_DIR.values()))


def _has_chosen_place(overrides: Mapping[str, str], path: str | None, environ: Mapping[str, str]) -> bool:
    try:
        given = gather(all_settings(), overrides, environ, config_file(path, environ), {})
    except ConfigError:
        return True  # loading reports the error
    names = {name for name, entry in given.items() if entry.source != "BLEEPSTORE_DATA_DIR"}
    return not FLAGS_OF_ORIGINS.isdisjoint(overrides) or bool(names & {*PLACE_SETTINGS, "storage.origins"})


def _is_same(one: str, other: str) -> bool:
    return os.path.realpath(one) == os.path.realpath(other)
