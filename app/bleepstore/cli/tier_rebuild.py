"""`bleepstore tier rebuild`, on one machine or into a new cluster."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial

from bleepstore import registry
from bleepstore.cli import confirm_restore
from bleepstore.cli.backup import engines
from bleepstore.cli.backup.repo_factory import scratch
from bleepstore.cli.exclusive import exclusive_use
from bleepstore.cli.failures import reason_in
from bleepstore.cli.invocation import OK, Invocation
from bleepstore.config import Config
from bleepstore.domain.dates import exact_time
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore, MetadataUnavailable
from bleepstore.metadata.sqlite.migrate import migrate
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.server.recovery import run_recovery
from bleepstore.storage.base import CHUNK_MAX_BYTES
from bleepstore.tiering import startup
from bleepstore.tiering.audit import count_missing
from bleepstore.tiering.backend import TieredStorage
from bleepstore.tiering.cold import ColdTier
from bleepstore.tiering.log import CommitLog
from bleepstore.tiering.ownership import read_marker
from bleepstore.tiering.rebuild import Point, rebuild
from bleepstore.tiering.two_tiers import TwoTiers


def run(invocation: Invocation) -> int:
    config, options = invocation.config, invocation.options
    backend = TieredStorage.from_config(config)
    cold, into = backend.cold, _into_cluster if config.is_cluster else _into_directory
    create = partial(
        rebuild, cold, time_ms=options.time, report=report, is_read_only=options.read_only, is_held=not options.confirms
    )
    with into(config, backend, create, is_read_only=options.read_only) as path, closing(SqliteStore(path)) as metadata:
        if not (options.confirms or options.read_only):  # a read-only copy never sends anything
            confirm_restore.announce("tier rebuild", options)
        report("checking that the cold tier has every blob; the server can start meanwhile")
        metadata.open()
        if missing := count_missing(CommitLog(metadata), cold):
            raise ServiceUnavailable(
                f"The store is rebuilt, but {cold.address} lacks at least {missing} blobs. After the first start, "
                "`bleepstore fsck --quick` names their objects."
            )
    return OK


def report(text: str) -> None:
    print(f"… {text}", file=sys.stderr, flush=True)


@contextmanager
def _into_directory(
    config: Config, backend: TwoTiers, create: Callable[[str], Point], *, is_read_only: bool
) -> Iterator[str]:
    """Create the database, and yield its path."""
    path, address = config.metadata.sqlite.path, backend.cold.address
    if os.path.lexists(path):
        raise ServiceUnavailable(
            f"{path} exists already. Stop the server and move its data directory away, or rebuild into an empty "
            "directory with --data-dir. Paths that the configuration names take precedence over --data-dir."
        )
    if is_read_only and backend.read_mark() is not None:
        raise ServiceUnavailable(f"{backend.hot.address} is in use. Give the copy its own storage.local.root_dir.")
    with exclusive_use(config):
        point = create(path)
        migrate(path, prepare=partial(startup.prepare, config))
    _announce(str(config.data_dir), point)
    if not is_read_only:
        print(f"`serve` or `tier flush` on it takes over {address}. Stop any other server that uses it first.")
    yield path


@contextmanager
def _into_cluster(
    config: Config, backend: TwoTiers, create: Callable[[str], Point], *, is_read_only: bool
) -> Iterator[str]:
    """Create the database in a temporary file, load it into rqlite as a restore does, and yield the file's path."""
    parent, shown = config.cluster.data_dir, set[str]()

    def show(step: str, _: float) -> None:
        if step not in shown:
            shown.add(step)
            report(step)

    with closing(registry.metadata_store(config.metadata.engine, config)) as metadata:
        _require_new_cluster(config, metadata, backend.cold)
        with scratch(parent, 0) as directory:
            point = create(path := os.path.join(directory, "rebuilt.db"))
            with exclusive_use(config), engines.loader(config, metadata, os.path.getsize(path), parent, show) as load:
                with open(path, "rb") as file:
                    load(iter(partial(file.read, CHUNK_MAX_BYTES), b""), dict)
                run_recovery(config)
            _announce("the cluster", point)
            if not is_read_only:
                print(f"It now takes over {backend.cold.address}. Any other server that uses it becomes read-only.")
            migrate(path)
            yield path


def _require_new_cluster(config: Config, metadata: MetadataStore, cold: ColdTier) -> None:
    marker = read_marker(cold)
    try:
        metadata.migrate()
    except MetadataUnavailable as error:
        raise ServiceUnavailable(reason_in(config, error)) from error
    if properties.LOADING.text(metadata) is not None:  # an interrupted rebuild
        return
    if marker is not None and marker.store == properties.STORE_ID.read(metadata):
        raise ServiceUnavailable(
            f"This cluster already has the store that is in {cold.address}, and a rebuild needs a new cluster. If you "
            "expected other data, check the bucket and the prefix. If an earlier rebuild was interrupted, it has "
            "loaded everything, and `bleepstore tier flush` repeats its check of the blobs."
        )
    engines.require_unused(config, metadata)
    if (agreed := properties.COLD_TIER.read(metadata)) not in ("", cold.address):
        raise ServiceUnavailable(f"The nodes run with {agreed}. Restart them with {cold.address} first.")


def _announce(place: str, point: Point) -> None:
    print(f"tier rebuild: {place} has the state of {exact_time(point.committed_ms)} (position {point.position})")
