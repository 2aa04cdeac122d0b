"""The steps of `bleepstore restore`: its checks, in their order, around the copying that restore.py does."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, nullcontext
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

from bleepstore import registry
from bleepstore.backup.destination import Destination
from bleepstore.backup.format import Manifest
from bleepstore.backup.output import snapshot_warnings
from bleepstore.backup.repositories.opening import (
    locked_for_reading,
    open_repository,
)
from bleepstore.backup.repository import BackupError, Repository
from bleepstore.backup.restore import Restore, SnapshotReader, find
from bleepstore.backup.scratch import require_room
from bleepstore.backup.workers import BackupReport, Progress
from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.core.identities.sealing_key import IdentityKeyUnknown
from bleepstore.metadata.base import MetadataStore
from bleepstore.observe.terminal import printable
from bleepstore.util import file_modes

TRIAL_PREFIX = "restore-trial-"
RESTORE_STATE_FILE = "restore.json"  # see backup/restore_marker.py


class Order(NamedTuple):
    """The flags of `bleepstore restore`. `locks` is false for a repository that must only be read (I19)."""

    repository: str
    endpoint_url: str
    snapshot: str | None
    scratch: str | None
    locks: bool
    metadata_only: bool
    skips_damaged: bool
    without_identity_key: bool
    confirms: bool


class Restored(NamedTuple):
    manifest: Manifest
    place: str  # such as "in the cluster"
    is_complete: bool
    warnings: list[str]


def verify(config: Config, order: Order, progress: Progress, warn: Callable[[str], object]) -> Manifest:
    """Read a whole snapshot, and restore nothing. `warn` gets each damaged file. Raises: BackupError, OSError, S3Error."""
    with (
        _snapshot(config, order, progress) as (target, manifest, renewing),
        tempfile.TemporaryDirectory(prefix="bleepstore-", dir=order.scratch) as directory,
    ):
        require_room(os.path.dirname(directory), manifest.metadata_bytes)
        reader = SnapshotReader(target, manifest, renewing)
        try:
            reader.check(_trial_metadata(config, manifest, directory))
        finally:
            for problem in reader.report.problems:
                warn(printable(problem))
    return manifest


def restore(destination: Destination, order: Order, progress: Progress, warn: Callable[[str], object]) -> Restored:
    """Restore a snapshot. `warn` gets each damaged file. Raises: BackupError, ConfigError, DataLocked, OSError, S3Error."""
    config = destination.config
    directory = config.data_dir or "."
    if config.metadata.engine == "memory":
        raise ConfigError("metadata.engine: memory keeps no data on disk, so nothing can be restored to it")
    metadata, storage = registry.metadata_store(config.metadata.engine, config), registry.object_storages(config)
    in_memory = [name for name, backend in storage.members().items() if not backend.shared]
    if in_memory and not order.metadata_only:
        raise ConfigError(
            f"storage: {', '.join(in_memory)} keeps its data in the server's memory, so nothing can be restored to it"
        )
    with ExitStack() as stack:
        target, manifest, renewing = stack.enter_context(_snapshot(config, order, progress))
        stack.callback(metadata.close)
        # This comes before the nodes are paused, because they may be those of the wrong cluster.
        destination.require_unused(metadata)
        is_tiered = config.storage.backend == "tiered"
        adopts = is_tiered and destination.check_cold_tier(metadata, manifest, writes=not order.metadata_only)
        stack.enter_context(destination.exclusive_use())
        _require_no_metadata(config)
        parent = order.scratch or config.data_dir or tempfile.gettempdir()
        load = stack.enter_context(
            destination.loader(metadata, manifest.metadata_bytes, parent, lambda *step: progress(BackupReport(*step)))
        )
        run = Restore(metadata, storage, target, manifest, os.path.join(directory, RESTORE_STATE_FILE), renewing)
        require_key = partial(_require_identity_key, destination, manifest, parent)
        try:
            run.run(
                has_objects=not order.metadata_only,
                skips_damaged=order.skips_damaged,
                load=load,
                inspect=(lambda _: None) if order.without_identity_key else require_key,
                is_held=not order.confirms,
            )
            if not order.metadata_only:
                try:
                    destination.recover(checks_cold_tier=not adopts)
                except IdentityKeyUnknown as error:  # after --without-identity-key; the locations are recorded by then
                    warn(f"restore: warning: the server cannot start yet. {error.message}")
            if adopts:
                destination.adopt_cold_tier()
        finally:
            for problem in run.report.problems:
                warn(printable(problem))
    place = "in the database" if metadata.is_remote else f"in {directory}"
    place = "in the cluster" if config.is_cluster else "on the disks" if config.manages_rqlite else place
    warnings = list(snapshot_warnings(manifest, is_unaccepted_salvage=run.is_unaccepted_salvage))
    return Restored(manifest, place, not (run.report.problems or manifest.damaged), warnings)


@contextmanager
def _snapshot(config: Config, order: Order, progress: Progress) -> Iterator[tuple[Repository, Manifest, Progress]]:
    """Open and lock the repository, and find the snapshot. The yielded `Progress` also renews the lock."""
    with (
        open_repository(order.repository, order.endpoint_url, config.client, makes=False) as target,
        locked_for_reading(target) if order.locks else nullcontext(lambda: None) as renew,
    ):
        yield target, find(target, order.snapshot), lambda report: (renew(), progress(report))


def _require_no_metadata(config: Config) -> None:
    """Check that the restore would not overwrite existing metadata. Raises: BackupError.

    This runs first, so that the restore does not fail after hours of copying.
    """
    path = config.metadata.path
    if path and os.path.lexists(path):
        raise BackupError(
            f"{path} exists already. Move it away, or restore to another --data-dir. Paths that the configuration "
            "names take precedence over --data-dir."
        )


def _trial_metadata(config: Config, manifest: Manifest, directory: str) -> MetadataStore:
    """Return an engine that can restore the snapshot's metadata into a temporary directory."""
    sqlite = replace(config.metadata.sqlite, path=os.path.join(directory, "metadata.db"))
    trial = replace(config, metadata=replace(config.metadata, engine=manifest.engine, sqlite=sqlite))
    return registry.metadata_store(manifest.engine, trial)


def _require_identity_key(destination: Destination, manifest: Manifest, parent: str, reader: SnapshotReader) -> None:
    """Check, on a temporary copy of the metadata, that a server could decrypt the users' keys. Raises: BackupError."""
    config = destination.config
    if manifest.engine != "sqlite":  # a plug-in's engine has no temporary form
        return
    if parent == config.data_dir:  # it is locked, so these are the copies of killed restores
        for leftover in Path(parent).glob(f"{TRIAL_PREFIX}*"):
            shutil.rmtree(leftover)
    file_modes.make_directories(parent)
    require_room(parent, manifest.metadata_bytes)
    with (
        tempfile.TemporaryDirectory(prefix=TRIAL_PREFIX, dir=parent) as directory,
        closing(_trial_metadata(config, manifest, directory)) as trial,
    ):
        reader.preview_metadata(trial)
        trial.open()
        if destination.lacks_identity_key(trial):
            raise BackupError(
                f"Nothing was restored, because the users' secret keys in the snapshot {manifest.id} were encrypted "
                "with a different auth.identity_key (or auth.secret_key, if no identity key was set). Configure that "
                "value, or put it into auth.former_identity_key. If it is lost, restore with --without-identity-key, "
                "and then run `bleepstore reset-identity-key`."
            )
