"""Keeps an outdated copy of a store from adding the "newest" snapshot to a repository, and pruning the real ones (I12).

All copies of a store have its id. Each backup therefore adds the name of its *run* to a system property before it copies
the metadata, and writes that name into its manifest. A store that lacks the newest snapshot's run has not grown out of
that snapshot. A run's name begins with its time.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from hashlib import sha256
from typing import Final

from bleepstore.backup.format import newest_manifest
from bleepstore.backup.repository import BackupError, Repository
from bleepstore.core import restore_hold
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore

RUNS_MAX: Final = 100  # to all repositories together
SNAPSHOTS_MAX: Final = 1_000  # of one repository


def require_successor(store: Store, repository: Repository) -> None:
    """Check that this store may add a snapshot after the repository's newest. Raises: BackupError."""
    newest = newest_manifest(repository)
    if newest is None:
        return
    runs = properties.BACKUP_RUNS.read(store.metadata).split()
    may_be_forgotten = len(runs) >= RUNS_MAX and newest.run < min(runs)
    remedy = "run the backup once with --supersede"
    if store.mode.refusal(Effect.CHANGE):
        reason = f"this store is read-only, and {repository.location} has snapshots already"
    elif newest.run and newest.run not in runs and not may_be_forgotten:
        reason = (
            f"this store does not know the snapshot {newest.id} in {repository.location}. It was restored to an "
            "earlier state, or another copy of it made that snapshot"
        )
    elif store.mode.refusal(Effect.SEND):  # the original does not know a drill's snapshot, and could not follow it
        reason = f"this store is an unconfirmed restore, and {repository.location} has snapshots already"
        remedy = f"run `{restore_hold.COMMAND}` first"
    else:
        return
    raise BackupError(
        f"There is no new backup: {reason}. Use another repository or, if this store is the one to keep, {remedy}."
    )


def record(metadata: MetadataStore, run: str) -> str:
    """Remember a run, and return it. Return "" if the metadata rejects writes, which must not prevent a backup."""
    with suppress(S3Error):
        properties.BACKUP_RUNS.update(metadata, lambda runs: " ".join([*runs.split(), run][-RUNS_MAX:]))
        return run
    return ""


def known_snapshots(metadata: MetadataStore, repository: Repository) -> list[str]:
    """Return the snapshots that this store has made or seen in a repository. A listing must not omit them (I16)."""
    return properties.BACKUP_SNAPSHOTS.of(_name_of(repository)).read(metadata).split()


def remember_snapshots(metadata: MetadataStore, repository: Repository, snapshots: Iterable[str]) -> None:
    """Replace the known snapshots, unless the metadata rejects writes."""
    text = " ".join(sorted(snapshots)[-SNAPSHOTS_MAX:])
    with suppress(S3Error):
        properties.BACKUP_SNAPSHOTS.of(_name_of(repository)).update(metadata, lambda _: text)


def _name_of(repository: Repository) -> str:
    return sha256(repository.location.encode(errors="replace")).hexdigest()[:16]
