"""Removes old snapshots, and then the files that no remaining snapshot needs.

A snapshot's manifest is deleted first, so an interrupted prune leaves only unused files, which the next run removes.
Only files that follow BleepStore's naming scheme are deleted.

Each remaining snapshot has lists of the blobs and metadata chunks that it needs. These lists are first verified against
their digests, and nothing is deleted if any list is unreadable.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from functools import partial

from bleepstore.backup import format as backup_format
from bleepstore.backup.format import MANIFEST, in_snapshot
from bleepstore.backup.repo_lock import RepositoryLock
from bleepstore.backup.repository import BackupError, Repository
from bleepstore.backup.workers import Workers


@dataclass(slots=True)
class Pruned:
    """The result of pruning: the numbers of snapshots and bytes that were removed.

    If the field `must_wait` is true, nothing was removed because another command is using the backup repository.
    """

    snapshots: int = 0
    size_bytes: int = 0
    must_wait: bool = False
    kept: Collection[str] = ()  # the ids of the snapshots that remain


def prune(
    repository: Repository,
    repository_lock: RepositoryLock,
    keep: int,
    tick: Callable[[], object],
    *,
    has_objects: bool = True,
    made: str = "",
    known: Collection[str] = (),
    only_scheduled: bool = False,
) -> Pruned:
    """Keep the newest `keep` intact snapshots, and remove all older snapshots.

    A snapshot is intact if its backup did not have to skip any damaged objects.

    `has_objects` selects the kind of snapshot to prune: snapshots with object data if it is True, and metadata-only
    snapshots if it is False. Snapshots of the other kind are kept. Unfinished snapshots of either kind are removed.

    With `only_scheduled`, a snapshot that lacks the schedule's mark is neither counted nor removed.

    `made` is the snapshot that this run has written. A listing without it is not trusted (I16), nor is one that omits a
    `known` snapshot whose manifest exists. Raises: BackupError.
    """
    assert keep > 0, "the newest backup is never removed"
    if not repository_lock.may_delete():
        return Pruned(must_wait=True)
    files = _snapshot_files(repository, made, known)
    complete = [backup_format.read_manifest(repository, snapshot) for snapshot in backup_format.complete(files)]
    own = {
        each.id for each in complete if each.has_objects == has_objects and (each.is_scheduled or not only_scheduled)
    }
    whole = [each.id for each in complete if each.id in own and not each.damaged]
    oldest = whole[-keep:][0] if whole else ""
    manifests = [each for each in complete if each.id not in own or each.id >= oldest]
    pruned = Pruned(kept={each.id for each in manifests})
    chunks = {
        backup_format.name_of_chunk(each)
        for one in manifests
        for each in backup_format.read_chunk_list(repository, one)
    }
    for manifest in manifests:  # detect a damaged list before anything is deleted
        for _ in backup_format.read_required_blobs(repository, manifest):
            tick()
    for snapshot in files.keys() - pruned.kept:
        pruned.snapshots += MANIFEST in files[snapshot]
        for name in sorted(files[snapshot], key=lambda each: each != MANIFEST):
            repository.delete(in_snapshot(snapshot, name))
            tick()
    repository.sync()  # a power failure must not bring back a manifest whose files are deleted next

    needed = _Names(heapq.merge(*(_names(repository, manifest) for manifest in manifests)))
    with Workers(tick) as workers:
        for entry in repository.list("objects/"):
            tick()
            if backup_format.is_object(entry.name) and not needed.has(entry.name):
                workers.submit(partial(repository.delete, entry.name), lambda _: None)
                pruned.size_bytes += entry.size_bytes
        for entry in repository.list("metadata/"):
            if backup_format.is_chunk(entry.name) and entry.name not in chunks:
                workers.submit(partial(repository.delete, entry.name), lambda _: None)
                pruned.size_bytes += entry.size_bytes
    repository.clean_up()
    return pruned


def _snapshot_files(repository: Repository, made: str, known: Collection[str]) -> dict[str, set[str]]:
    files = backup_format.snapshot_files(repository)
    for snapshot, names in files.items():
        if MANIFEST not in names and backup_format.size_of(repository, in_snapshot(snapshot, MANIFEST)) is not None:
            names.add(MANIFEST)  # the listing has left it out
    if made and MANIFEST not in files.get(made, ()):
        raise BackupError(f"Nothing was removed, because {repository.location} does not list the new snapshot {made}.")
    for snapshot in sorted(set(known) - files.keys()):
        if backup_format.size_of(repository, in_snapshot(snapshot, MANIFEST)) is not None:
            reason = f"{repository.location} has the snapshot {snapshot}, but does not list it"
            raise BackupError(f"Nothing was removed, because {reason}.")
    return files


def _names(repository: Repository, manifest: backup_format.Manifest) -> Iterator[str]:
    return (blob.name for blob in backup_format.read_required_blobs(repository, manifest))


class _Names:
    """Tests whether names occur in a sorted stream of names, without loading the whole stream.

    The stream is read only once. If a service lists a name out of order, `has` cannot tell, and returns True.
    """

    def __init__(self, names: Iterator[str]) -> None:
        self._names = names
        self._asked = ""
        self._next = next(names, None)

    def has(self, name: str) -> bool:
        if name < self._asked:
            return True
        self._asked = name
        while self._next is not None and self._next < name:
            self._next = next(self._names, None)
        return self._next == name
