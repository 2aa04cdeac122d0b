"""The steps of `bleepstore tier rebuild`, on one machine or into a new cluster. rebuild.py creates the database."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial

from bleepstore import registry
from bleepstore.backup.destination import Destination
from bleepstore.backup.scratch import scratch
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.sqlite.migrate import migrate
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.storage.base import CHUNK_MAX_BYTES
from bleepstore.tiering import startup
from bleepstore.tiering.audit import count_missing
from bleepstore.tiering.backend import TieredStorage
from bleepstore.tiering.cold import ColdTier
from bleepstore.tiering.log import CommitLog
from bleepstore.tiering.ownership import read_marker
from bleepstore.tiering.rebuild import Point, rebuild
from bleepstore.tiering.two_tiers import TwoTiers


def rebuild_into(
    destination: Destination,
    time_ms: int | None,
    report: Callable[[str], object],
    announce: Callable[[Point, ColdTier], object],
    *,
    is_read_only: bool,
    is_held: bool,
) -> None:
    """Rebuild the store, call `announce` once a server can start, and then check the cold tier's blobs.

    The other parameters are those of `rebuild`. Raises: BackupError, DataLocked, OSError, S3Error.
    """
    backend, is_cluster = TieredStorage.from_config(destination.config), destination.config.is_cluster
    cold = backend.cold
    create = partial(rebuild, cold, time_ms=time_ms, report=report, is_read_only=is_read_only, is_held=is_held)
    with (
        _into_cluster(destination, backend, create, report)
        if is_cluster
        else _into_directory(destination, backend, create, is_read_only=is_read_only)
    ) as (path, point):
        announce(point, cold)
        if is_cluster:
            migrate(path)  # the check reads the temporary file
        report("checking that the cold tier has every blob; the server can start meanwhile")
        with closing(SqliteStore(path)) as metadata:
            metadata.open()
            missing = count_missing(CommitLog(metadata), cold)
    if missing:
        raise ServiceUnavailable(
            f"The store is rebuilt, but {cold.address} lacks at least {missing} blobs. After the first start, "
            "`bleepstore fsck --quick` names their objects."
        )


@contextmanager
def _into_directory(
    destination: Destination, backend: TwoTiers, create: Callable[[str], Point], *, is_read_only: bool
) -> Iterator[tuple[str, Point]]:
    """Create the database in the data directory."""
    config = destination.config
    path = config.metadata.sqlite.path
    if os.path.lexists(path):
        raise ServiceUnavailable(
            f"{path} exists already. Stop the server and move its data directory away, or rebuild into an empty "
            "directory with --data-dir. Paths that the configuration names take precedence over --data-dir."
        )
    if is_read_only and backend.read_mark() is not None:
        raise ServiceUnavailable(f"{backend.hot.address} is in use. Give the copy its own storage.local.root_dir.")
    with destination.exclusive_use():
        point = create(path)
        migrate(path, prepare=partial(startup.prepare, config))
    yield path, point


@contextmanager
def _into_cluster(
    destination: Destination, backend: TwoTiers, create: Callable[[str], Point], report: Callable[[str], object]
) -> Iterator[tuple[str, Point]]:
    """Create the database in a temporary file, and load it into rqlite as a restore does."""
    config = destination.config
    parent, shown = config.cluster.data_dir, set[str]()

    def show(step: str, _: float) -> None:
        if step not in shown:
            shown.add(step)
            report(step)

    with closing(registry.metadata_store(config.metadata.engine, config)) as metadata:
        _require_new_cluster(destination, metadata, backend.cold)
        with scratch(parent, 0) as directory:
            point = create(path := os.path.join(directory, "rebuilt.db"))
            with destination.exclusive_use(), destination.loader(metadata, os.path.getsize(path), parent, show) as load:
                with open(path, "rb") as file:
                    load(iter(partial(file.read, CHUNK_MAX_BYTES), b""), dict)
                destination.recover()
            yield path, point


def _require_new_cluster(destination: Destination, metadata: MetadataStore, cold: ColdTier) -> None:
    marker = read_marker(cold)
    destination.migrate(metadata)
    if properties.LOADING.text(metadata) is not None:  # an interrupted rebuild
        return
    if marker is not None and marker.store == properties.STORE_ID.read(metadata):
        raise ServiceUnavailable(
            f"This cluster already has the store that is in {cold.address}, and a rebuild needs a new cluster. If you "
            "expected other data, check the bucket and the prefix. If an earlier rebuild was interrupted, it has "
            "loaded everything, and `bleepstore tier flush` repeats its check of the blobs."
        )
    destination.require_unused(metadata)
    if (agreed := properties.COLD_TIER.read(metadata)) not in ("", cold.address):
        raise ServiceUnavailable(f"The nodes run with {agreed}. Restart them with {cold.address} first.")
