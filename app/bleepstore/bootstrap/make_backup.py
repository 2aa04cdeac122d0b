"""Opens a store and a repository, and makes one backup: for `bleepstore backup`, or for the schedule."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack, suppress
from typing import NamedTuple

from bleepstore.backup import lineage, manual, schedule
from bleepstore.backup.create import Backup
from bleepstore.backup.format import Manifest
from bleepstore.backup.output import BackupOutput, snapshot_warnings
from bleepstore.backup.prune import prune
from bleepstore.backup.repositories.opening import (
    open_repository,
    reject_data_directory,
    reject_own_bucket,
    shared_disk_warning,
)
from bleepstore.backup.repository import Repository, RepositoryError
from bleepstore.backup.scratch import scratch
from bleepstore.backup.workers import Progress
from bleepstore.bootstrap.command_store import opened
from bleepstore.bootstrap.destination import snapshot_bytes
from bleepstore.bootstrap.origin_guard import require_outside
from bleepstore.config import Config
from bleepstore.core.mode import SALVAGED, Effect
from bleepstore.domain.errors import S3Error

NICE = 10  # lowers the CPU priority, so that a server on this machine takes precedence


class Order(NamedTuple):
    """The flags of `bleepstore backup`. A backup that `is_scheduled` marks its snapshot, and prunes only such ones."""

    repository: str
    endpoint_url: str
    scratch: str | None
    keep: int | None
    metadata_only: bool
    skips_damaged: bool = False
    supersedes: bool = False
    is_scheduled: bool = False


def back_up(
    config: Config,
    order: Order,
    progress: Progress,
    output: BackupOutput,
    opener: Callable[[], AbstractContextManager[Repository]] | None = None,
) -> Manifest:
    """Make a backup, and prune if it is complete. `opener` replaces the usual way to open the repository.

    Raises: BackupError, ConfigError, OSError, S3Error.
    """
    with ExitStack() as stack:
        store = stack.enter_context(opened(config, Effect.READ))
        reject_data_directory(order.repository, config)
        require_outside(config, store, order.repository, order.endpoint_url)
        require_outside(config, store, order.scratch or config.data_dir or ".")
        needed_bytes = snapshot_bytes(config, store.metadata)
        directory = stack.enter_context(scratch(order.scratch or config.data_dir or ".", needed_bytes))
        target = stack.enter_context(
            opener() if opener else open_repository(order.repository, order.endpoint_url, config.client, makes=True)
        )
        reject_own_bucket(target, store.metadata)
        os.nice(NICE)
        run = Backup(store, target, directory, progress)
        try:
            manifest = run.run(
                has_objects=not order.metadata_only,
                skips_damaged=order.skips_damaged,
                supersedes=order.supersedes,
                is_scheduled=order.is_scheduled,
            )
            output.made(manifest, run.report, target.url or target.location)
            warnings = snapshot_warnings(manifest, is_unaccepted_salvage=bool(store.mode.why(SALVAGED)))
            for warning in filter(None, (*warnings, shared_disk_warning(order.repository, config))):
                output.warn(f"backup: warning: {warning}")
            known = [*lineage.known_snapshots(store.metadata, target), manifest.id]
            lineage.remember_snapshots(store.metadata, target, known)
            if not order.is_scheduled:
                place = target.location if target.url else os.path.abspath(target.location)
                made = manual.Record(place, store.now_ms(), manifest.has_objects, manifest.damaged)
                manual.remember(store, made)
            if order.keep and store.mode.refusal(Effect.PURGE):
                output.deletes_suspended()
            elif order.keep and (refusal := store.mode.refusal(Effect.CHANGE | Effect.SEND)):
                output.not_pruned(refusal)
            elif order.keep and not manifest.damaged:
                run.report.begin("removing old snapshots")
                pruned = prune(
                    target,
                    run.repository_lock,
                    order.keep,
                    run.tick,
                    has_objects=manifest.has_objects,
                    made=manifest.id,
                    known=known,
                    only_scheduled=order.is_scheduled,
                )
                lineage.remember_snapshots(store.metadata, target, pruned.kept or known)
                output.pruned(pruned)
            if not manifest.damaged and _is_as_scheduled(order, config):
                with suppress(S3Error):  # the next scheduled backup then comes early
                    schedule.of_backups(config).succeed(store)
        finally:
            with suppress(RepositoryError):  # do not mask an earlier error; a leftover lock expires soon
                run.repository_lock.leave()
            output.end(run.report.problems)
    return manifest


def _is_as_scheduled(order: Order, config: Config) -> bool:
    """Return whether this backup is what the server's schedule would make, and so takes the place of its next one."""
    wanted = config.backup
    is_same_kind = (order.endpoint_url, order.metadata_only) == (wanted.endpoint_url, wanted.metadata_only)
    return config.makes_backups and is_configured(order.repository, config) and is_same_kind


def is_configured(repository: str, config: Config) -> bool:
    return repository.rstrip("/") == config.backup.repository.rstrip("/")
