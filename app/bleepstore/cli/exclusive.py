"""Gives a command that replaces metadata the sole use of a store."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING, Final

from bleepstore.config import ConfigError
from bleepstore.config.minio.data_dir import has_only_minio_data
from bleepstore.config.sections.cluster import STATE_FILE
from bleepstore.server.locks import DataLock

if TYPE_CHECKING:
    from bleepstore.config import Config

RECOVERY_WAIT_MS: Final = 60_000  # a paused server's recovery process may need a moment to end and release the lock


@contextmanager
def exclusive_use(config: Config) -> Iterator[None]:
    """Lock the data directory. Raises: DataLocked if a server uses it; ConfigError; ServiceUnavailable.

    The nodes of a cluster must keep running, because they hold the metadata and the disks. They are paused instead,
    and so is a single machine whose disks hold the metadata.
    """
    if config.data_dir is not None and has_only_minio_data(config.data_dir):
        raise ConfigError(
            f"{config.data_dir} contains MinIO data, and a store must not be mixed with it. Nothing was changed. Use "
            "another data directory, or move MinIO's files elsewhere first"
        )
    require_servers_settings(config)
    wait_ms = 0
    with ExitStack() as stack:
        if config.is_cluster or config.manages_rqlite:
            from bleepstore.cluster.recovery.pause import paused

            stack.enter_context(paused(config))
            wait_ms = RECOVERY_WAIT_MS
        if config.data_dir is not None:
            stack.enter_context(DataLock(config.data_dir).exclusive(wait_ms))
        yield


def require_servers_settings(config: Config) -> None:
    """Refuse to look for a database file in the data directory of a store on several disks, or of a cluster's node.

    The command has then been run without that server's settings. A restore would create a second store there, and later
    commands would use it instead of the server's. Raises: ConfigError.
    """
    path, own = config.metadata.path, config.cluster.data_dir
    if not path or os.path.lexists(path) or config.is_cluster or config.storage.uses_pool:
        return
    from bleepstore.cluster.machine.own_pool import POOL_FILE

    is_beside = os.path.dirname(os.path.abspath(own)) == os.path.dirname(os.path.abspath(path))
    if is_beside and any(os.path.exists(os.path.join(own, name)) for name in (POOL_FILE, STATE_FILE)):
        raise ConfigError(
            f"{own} belongs to a server with several disks or to a cluster's node, but this command's settings name "
            "neither. Give it the server's configuration, or the disks of `bleepstore server` in "
            "BLEEPSTORE_STORAGE_ERASURE_DISKS. For a store on one disk, use another --data-dir"
        )
