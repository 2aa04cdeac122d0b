"""The `bleepstore backup` and `bleepstore restore` commands."""

from __future__ import annotations

import argparse
import logging
import os
import shutil
import sys
import tempfile
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack, closing, nullcontext, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from bleepstore import registry
from bleepstore.backup import format as backup_format, lineage, schedule
from bleepstore.backup.create import Backup
from bleepstore.backup.format import Manifest
from bleepstore.backup.prune import prune
from bleepstore.backup.repository import BackupError, Repository, RepositoryError
from bleepstore.backup.restore import Restore, SnapshotReader, find
from bleepstore.backup.workers import BackupReport
from bleepstore.bootstrap.store_factory import build_store
from bleepstore.cli import confirm_restore
from bleepstore.cli.backup import engines
from bleepstore.cli.backup.output import BackupOutput, ListOutput, described
from bleepstore.cli.backup.repo_factory import (
    locked_for_reading,
    open_repository,
    reject_data_directory,
    reject_own_bucket,
    require_room,
    scratch,
    shared_disk_warning,
)
from bleepstore.cli.exclusive import exclusive_use
from bleepstore.cli.failures import print_error
from bleepstore.cli.invocation import Invocation
from bleepstore.cli.origin_guard import origin_around, require_outside
from bleepstore.cli.progress import Display
from bleepstore.cli.store import opened
from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.core.identities.sealing_key import IdentityKeyUnknown
from bleepstore.domain.errors import S3Error
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.server.locks import DataLocked
from bleepstore.server.recovery import run_recovery
from bleepstore.util import file_modes
from bleepstore.util.safety_copies import is_copy

NICE = 10  # lowers the CPU priority, so that a server on this machine takes precedence
TRIAL_PREFIX = "restore-trial-"
RESTORE_STATE_FILE = "restore.json"  # see backup/restore_marker.py


def backup(invocation: Invocation) -> int:
    """Run `bleepstore backup`. Return 0 for a complete snapshot, or 1 if the backup failed or skipped damaged objects.

    With --list, return 0 if there are snapshots and 1 if there are none.
    """
    options, config = _with_endpoint(invocation), invocation.config
    return _run_and_report(lambda: _list(options, config) if options.lists else back_up(options, config))


def restore(invocation: Invocation) -> int:
    """Run `bleepstore restore`. Return 0 if the restored store is complete, otherwise 1.

    With --verify, the backup is only checked and nothing is restored. The result is then 0 if the backup is complete.
    """
    options, config = _with_endpoint(invocation), invocation.config
    if is_copy(options.repository):
        from bleepstore.cli.backup import safety_copies

        return _run_and_report(lambda: safety_copies.restore(options, config))
    return _run_and_report(lambda: _verify(options, config) if options.verify else _restore(options, config))


# -- Backing up, listing, verifying and restoring ----------------------------------------------------------------


def back_up(
    options: argparse.Namespace,
    config: Config,
    opener: Callable[[], AbstractContextManager[Repository]] | None = None,
    *,
    is_scheduled: bool = False,
) -> int:
    """Make a backup, and prune if it is complete. `opener` replaces the usual way to open the repository.

    A backup that `is_scheduled` marks its snapshot, and prunes only snapshots with that mark.
    """
    with ExitStack() as stack:
        store = stack.enter_context(opened(config))
        store.require_rebuilt()
        reject_data_directory(options.repository, config)
        require_outside(config, store, options.repository, options.endpoint_url)
        require_outside(config, store, options.scratch or config.data_dir or ".")
        needed_bytes = engines.snapshot_bytes(config, store.metadata)
        directory = stack.enter_context(scratch(options.scratch or config.data_dir or ".", needed_bytes))
        target = stack.enter_context(
            opener() if opener else open_repository(options.repository, options.endpoint_url, config.client, makes=True)
        )
        reject_own_bucket(target, store.metadata)
        display = stack.enter_context(Display())
        os.nice(NICE)
        run, output = Backup(store, target, directory, display), BackupOutput(is_json=options.json)
        try:
            manifest = run.run(
                has_objects=not options.metadata_only,
                skips_damaged=options.skips_damaged,
                supersedes=options.supersedes,
                is_scheduled=is_scheduled,
            )
            display.end()
            output.made(manifest, run.report, target.url or target.location)
            _warn_of_origins("backup", manifest)
            _warn_of_salvage("backup", bool(store.why_root_only()))
            if warning := shared_disk_warning(options.repository, config):
                print(f"backup: warning: {warning}", file=sys.stderr)
            known = [*lineage.known_snapshots(store.metadata, target), manifest.id]
            lineage.remember_snapshots(store.metadata, target, known)
            if options.keep and store.awaits_review():
                output.deletes_suspended()
            elif options.keep and not manifest.damaged:
                run.report.begin("removing old snapshots")
                pruned = prune(
                    target,
                    run.repository_lock,
                    options.keep,
                    run.tick,
                    has_objects=manifest.has_objects,
                    made=manifest.id,
                    known=known,
                    only_scheduled=is_scheduled,
                )
                lineage.remember_snapshots(store.metadata, target, pruned.kept or known)
                display.end()
                output.pruned(pruned)
            if not manifest.damaged and _is_as_scheduled(options, config):
                with suppress(S3Error):  # the next scheduled backup then comes early
                    schedule.of_backups(config).succeed(store)
        finally:
            display.end()
            _show(run.report.problems)
            with suppress(RepositoryError):  # do not mask an earlier error; a leftover lock expires soon
                run.repository_lock.leave()
            output.end(run.report.problems)
    return 1 if manifest.damaged else 0


def _is_as_scheduled(options: argparse.Namespace, config: Config) -> bool:
    """Return whether this backup is what the server's schedule would make, and so takes the place of its next one."""
    wanted = config.backup
    is_same_kind = (options.endpoint_url, options.metadata_only) == (wanted.endpoint_url, wanted.metadata_only)
    return config.makes_backups and _is_configured(options.repository, config) and is_same_kind


def _list(options: argparse.Namespace, config: Config) -> int:
    output = ListOutput(is_json=options.json)
    with open_repository(options.repository, options.endpoint_url, config.client, makes=False) as target:
        snapshots = backup_format.complete(backup_format.snapshot_files(target))
        for snapshot in snapshots:
            try:
                output.snapshot(backup_format.read_manifest(target, snapshot))
            except BackupError as error:
                output.unreadable(snapshot, error)
    output.end()
    if not snapshots:
        print(f"there is no complete backup in {target.location}", file=sys.stderr)
    return 0 if snapshots else 1


def _verify(options: argparse.Namespace, config: Config) -> int:
    with ExitStack() as stack:
        display = stack.enter_context(Display())
        target = stack.enter_context(
            open_repository(options.repository, options.endpoint_url, config.client, makes=False)
        )
        renew = stack.enter_context(_reading(target, options, config))
        manifest = find(target, options.snapshot)
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="bleepstore-", dir=options.scratch))
        require_room(os.path.dirname(directory), manifest.metadata_bytes)
        reader = SnapshotReader(target, manifest, _progress_callback(display, renew))
        try:
            reader.check(_trial_metadata(config, manifest, directory))
        finally:
            display.end()
            _show(reader.report.problems)
    verdict = "incomplete" if manifest.damaged else "intact, but needs its origins" if manifest.uncopied else "whole"
    print(f"restore: this backup is {verdict}: {described(manifest)}")
    if advice := engines.advice(config, manifest.metadata_bytes):
        print(f"restore: {advice}")
    return 1 if manifest.damaged else 0


def _restore(options: argparse.Namespace, config: Config) -> int:
    logging.getLogger("bleepstore").addHandler(logging.NullHandler())  # commands print their own messages
    directory = config.data_dir or "."
    if config.metadata.engine == "memory":
        raise ConfigError("metadata.engine: memory keeps no data on disk, so nothing can be restored to it")
    metadata, storage = registry.metadata_store(config.metadata.engine, config), registry.object_storages(config)
    in_memory = [name for name, backend in storage.members().items() if not backend.shared]
    if in_memory and not options.metadata_only:
        raise ConfigError(
            f"storage: {', '.join(in_memory)} keeps its data in the server's memory, so nothing can be restored to it"
        )
    with ExitStack() as stack:
        display = stack.enter_context(Display())
        target = stack.enter_context(
            open_repository(options.repository, options.endpoint_url, config.client, makes=False)
        )
        renew = stack.enter_context(_reading(target, options, config))
        manifest = find(target, options.snapshot)
        stack.callback(metadata.close)
        # This comes before the nodes are paused, because they may be those of the wrong cluster.
        engines.require_unused(config, metadata)
        adopts = False
        if config.storage.backend == "tiered":
            adopts = _require_own_cold_tier(config, metadata, manifest, writes=not options.metadata_only)
        stack.enter_context(exclusive_use(config))
        _require_no_metadata(config)
        parent = options.scratch or config.data_dir or tempfile.gettempdir()
        load = stack.enter_context(
            engines.loader(
                config, metadata, manifest.metadata_bytes, parent, lambda *step: display(BackupReport(*step))
            )
        )
        run = Restore(
            metadata,
            storage,
            target,
            manifest,
            os.path.join(directory, RESTORE_STATE_FILE),
            _progress_callback(display, renew),
        )
        inspect = partial(_require_identity_key, options, config, manifest, parent)
        try:
            run.run(
                has_objects=not options.metadata_only,
                skips_damaged=options.skips_damaged,
                load=load,
                inspect=inspect,
                is_held=not options.confirms,
            )
            if not options.metadata_only:
                _record_storage(config, checks_cold_tier=not adopts)
            if adopts:
                _adopt_cold_tier(config)
        finally:
            display.end()
            _show(run.report.problems)
    where = "in the database" if metadata.is_remote else f"in {directory}"
    where = "in the cluster" if config.is_cluster else "on the disks" if config.manages_rqlite else where
    print(f"restore: {described(manifest)} is {where}")
    if not options.confirms:
        confirm_restore.announce("restore", options)
    _warn_of_origins("restore", manifest)
    _warn_of_salvage("restore", run.is_unaccepted_salvage)
    return 1 if run.report.problems or manifest.damaged else 0


# -- Helpers -----------------------------------------------------------------------------------------------------


def _with_endpoint(invocation: Invocation) -> argparse.Namespace:
    """Return the options. For `backup.repository`, the endpoint defaults to `backup.endpoint_url`."""
    options, config = invocation.options, invocation.config
    if options.endpoint_url or not _is_configured(options.repository, config):
        return options
    return argparse.Namespace(**vars(options) | {"endpoint_url": config.backup.endpoint_url})


def _is_configured(repository: str, config: Config) -> bool:
    return repository.rstrip("/") == config.backup.repository.rstrip("/")


def _run_and_report(work: Callable[[], int]) -> int:
    """Return the result of `work`. If it fails, print the reason and return 1."""
    try:
        return work()
    except (BackupError, DataLocked, OSError, S3Error) as error:
        return print_error(error)


def _reading(
    target: Repository, options: argparse.Namespace, config: Config
) -> AbstractContextManager[Callable[[], object]]:
    """Lock the repository, unless it is inside an origin. Raises: ConfigError if the scratch directory is."""
    if options.scratch:
        require_outside(config, None, options.scratch)
    is_served = origin_around(config, None, options.repository, options.endpoint_url)
    return nullcontext(lambda: None) if is_served else locked_for_reading(target)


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


def _require_identity_key(
    options: argparse.Namespace, config: Config, manifest: Manifest, parent: str, reader: SnapshotReader
) -> None:
    """Check, on a temporary copy of the metadata, that a server could decrypt the users' keys. Raises: BackupError."""
    if options.without_identity_key or manifest.engine != "sqlite":  # a plug-in's engine has no temporary form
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
        if build_store(config).identities().key.over(trial).is_lost():
            raise BackupError(
                f"Nothing was restored, because the users' secret keys in the snapshot {manifest.id} were encrypted "
                "with a different auth.identity_key (or auth.secret_key, if no identity key was set). Configure that "
                "value, or put it into auth.former_identity_key. If it is lost, restore with --without-identity-key, "
                "and then run `bleepstore reset-identity-key`."
            )


def _record_storage(config: Config, *, checks_cold_tier: bool) -> None:
    """Record the new storage locations in the metadata, as at server startup."""
    try:
        run_recovery(config, checks_cold_tier=checks_cold_tier)
    except IdentityKeyUnknown as error:  # after --without-identity-key; the locations are recorded by then
        print(f"restore: warning: the server cannot start yet. {error.message}", file=sys.stderr)


def _require_own_cold_tier(config: Config, metadata: MetadataStore, manifest: Manifest, *, writes: bool) -> bool:
    """Return whether the cold tier belongs to the empty cluster that the restore replaces. Raises: BackupError."""
    from bleepstore.tiering.backend import TieredStorage
    from bleepstore.tiering.ownership import read_marker

    cold = TieredStorage.from_config(config).cold
    marker = read_marker(cold)
    if config.is_cluster and writes:
        is_loading = properties.LOADING.text(metadata) is not None  # the metadata may have the backup's id already
        if marker is None or marker.store == properties.STORE_ID.read(metadata) != manifest.store:
            return True
        if is_loading and properties.RESTORING.text(metadata) == manifest.id:
            return False
        raise BackupError(
            f"{cold.address} holds a store. Get its state with `bleepstore tier rebuild`, or give the nodes an unused "
            "prefix for the restore."
        )
    if marker is not None and marker.store != manifest.store:
        raise BackupError(f"{cold.address} belongs to another store. Restore to an empty prefix.")
    if marker is not None and writes and config.server.read_only:
        raise BackupError(f"{cold.address} is in use. Restore a read-only copy to an empty prefix.")
    return False


def _adopt_cold_tier(config: Config) -> None:
    from bleepstore.tiering.tier import Tier

    with opened(config) as store:
        if not (tier := Tier.of(store)).log.why_unused():
            tier.ownership.approve()


def _warn_of_origins(command: str, manifest: Manifest) -> None:
    if manifest.uncopied:
        print(
            f"{command}: warning: the backup lacks the bytes of {manifest.uncopied} objects. They can be read only "
            "while their origins keep them unchanged, and are named in storage.origins.",
            file=sys.stderr,
        )


def _progress_callback(display: Display, renew: Callable[[], object]) -> Callable[[BackupReport], object]:
    def on_progress(report: BackupReport) -> None:
        renew()
        display(report)

    return on_progress


def _show(problems: list[str]) -> None:
    for problem in problems:
        print(problem if problem.isprintable() else ascii(problem), file=sys.stderr)


def _warn_of_salvage(command: str, is_unaccepted: bool) -> None:
    if is_unaccepted:
        print(
            f"{command}: warning: the snapshot is of a salvage that is not accepted. A store that is restored from it "
            "is read-only and serves only root, until `bleepstore salvage --accept`.",
            file=sys.stderr,
        )
