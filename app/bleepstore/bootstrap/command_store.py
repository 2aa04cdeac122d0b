"""How a command reaches a store: beside a running server with `opened`, or alone with `exclusive_use`."""

from __future__ import annotations

import logging
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Final

from bleepstore.bootstrap.failures import reason_in
from bleepstore.bootstrap.lost_database import require_database
from bleepstore.bootstrap.store_factory import build_store, check_tiered
from bleepstore.bootstrap.suspend import deferring_suspend
from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.config.minio.data_dir import has_only_minio_data
from bleepstore.config.paths.relative import METADATA_PATHS
from bleepstore.config.sections.cluster import STATE_FILE
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.metadata import properties
from bleepstore.runtime.data_lock import DataLock

RECOVERY_WAIT_MS: Final = 60_000  # a paused server's recovery process may need a moment to end and release the lock


@contextmanager
def opened(config: Config, effect: Effect) -> Iterator[Store]:
    """Open an existing store. Never create one, because the path may be mistyped.

    A command that inspects or repairs the store in any state has the effect NONE.

    Raises: ConfigError if there is no store or it cannot be opened; S3Error if its mode refuses the effect.
    """
    if config.metadata.engine == "memory":
        raise ConfigError(
            "metadata.engine: memory keeps its data inside the server process, where no command can read it"
        )
    path = config.metadata.path
    require_servers_settings(config)
    require_database(config)
    if path and not os.path.exists(path):
        if any(os.path.isdir(os.path.join(disk, "raft")) for disk in config.storage.erasure.disks):
            raise ConfigError(f"metadata.engine: {path} does not exist, and the disks hold metadata; set it to raft")
        setting = METADATA_PATHS[config.metadata.engine]
        raise ConfigError(f"{setting}: {path} does not exist; specify the data directory with --data-dir")
    logging.getLogger("bleepstore").addHandler(logging.NullHandler())  # commands print their own messages
    store = build_store(config, is_command=True)
    store.ownership.forbid_claims()
    in_memory = [name for name, backend in store.storage.members().items() if not backend.shared]
    if in_memory:
        # This process sees the objects' rows but not their bytes, so all objects would seem damaged.
        raise ConfigError(
            f"storage: the bytes of {', '.join(in_memory)} are in the memory of the server process, "
            "where no command can read them"
        )
    with ExitStack() as opened:
        try:
            for engine in (store.metadata, store.storage):
                engine.open()
                opened.callback(engine.close)
            properties.STORE_ID.text(store.metadata)  # fails here if the database server is unavailable
            check_tiered(config, store)
            if config.storage.backend == "tiered" and not (config.is_cluster or store.metadata.is_tiered):
                raise ConfigError(
                    f"storage.backend: {path} is not tiered; start the server once with these settings or, "
                    "after `tier detach`, set storage.backend to local"
                )
            StoreClock(store).peek()
        except S3Error as error:
            raise ConfigError(reason_in(config, error)) from error
        opened.enter_context(deferring_suspend(store.metadata))
        store.mode.admit(effect)
        yield store


def unopened(config: Config, *, is_command: bool) -> Store:
    """Build an existing store, for a command that opens only its metadata. Raises: ConfigError."""
    require_database(config)
    if config.metadata.path and not os.path.exists(config.metadata.path):
        raise ConfigError(f"{config.metadata.path} does not exist; specify the data directory with --data-dir")
    return build_store(config, is_command=is_command)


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
