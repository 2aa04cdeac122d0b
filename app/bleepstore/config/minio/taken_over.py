"""Leads from a data directory with MinIO's files to the store that has taken them over, in DIR/.bleepstore."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from bleepstore.config.kinds import ConfigError, fill, walk
from bleepstore.config.minio import take_over_record as records
from bleepstore.config.minio.data_dir import TAKE_OVER_RECORD, has_store, is_to_be_taken_over
from bleepstore.config.minio.options import NODE_DIRECTORY
from bleepstore.config.paths.relative import DATA_PATHS

if TYPE_CHECKING:
    from bleepstore.config.model import Config


def store_of(directory: str, *, takes_over: bool = False) -> str:
    """Return the directory that holds the store. With `takes_over`, that includes a store that is yet to be made."""
    own = os.path.join(directory, NODE_DIRECTORY)
    try:
        os.lstat(os.path.join(own, TAKE_OVER_RECORD))
    except PermissionError:  # an empty store must not appear beside one that this user cannot read
        return own if os.path.isdir(own) else directory
    except OSError, ValueError:
        return own if takes_over and is_to_be_taken_over(directory) else directory
    return own


def redirected(config: Config, directory: str, *, takes_over: bool, reads_data: bool) -> Config:
    """Move the data paths that are directly in the data directory. `directory` is that of --data-dir, or "".

    Only the server that `takes_over` may open a store whose copy is unfinished. Raises: ConfigError.
    """
    directory = directory or config.data_dir or ""
    if not directory:
        return config
    takes_over = takes_over and not config.storage.erasure.disks
    is_used = os.path.normpath(config.data_dir or "/") == os.path.normpath(directory)
    store = store_of(directory, takes_over=takes_over and is_used)
    if store == directory and not os.path.exists(os.path.join(store, TAKE_OVER_RECORD)):
        return config
    store = os.path.abspath(store)
    volume, name = os.path.split(store)
    if reads_data:
        _check(
            store, is_beside_another=store != os.path.abspath(directory) and has_store(volume), takes_over=takes_over
        )
    if name != NODE_DIRECTORY:  # the operator has moved the store away from MinIO's files
        return config
    paths = {
        each.path: os.path.split(os.path.abspath(str(each.default))) for each in walk(config) if each.path in DATA_PATHS
    }
    moved = {setting: os.path.join(store, leaf) for setting, (parent, leaf) in paths.items() if parent == volume}
    parent, leaf = os.path.split(spare := config.auth.spare_identity_key_file)
    if parent == volume and not os.path.lexists(spare):  # nothing of ours goes among MinIO's files
        moved["auth.spare_identity_key_file"] = os.path.join(store, leaf)
    return fill(config, {**moved, "minio_volume": volume})


def _check(store: str, *, is_beside_another: bool, takes_over: bool) -> None:
    volume, name = os.path.split(store)
    if is_beside_another:
        raise ConfigError(
            f"{volume} has a store of its own, and another from MinIO's files in {store}. Move one of them elsewhere"
        )
    record = records.read(store)
    if record is not None and record.state != records.DONE and not (takes_over and name == NODE_DIRECTORY):
        raise ConfigError(
            f"the copy of MinIO's data in {store} is unfinished. `bleepstore server {volume}` finishes it"
        )
