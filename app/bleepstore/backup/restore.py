"""Reads a backup, to verify it or to restore a store from it.

The blobs are restored first, and the size and digest of each are checked. The metadata is restored last, in one step,
so a server cannot serve a half-restored store. An interrupted restore resumes when it is run again.

While a restore is unfinished, a marker (restore_marker.py) names its snapshot. If a storage backend already contains
blobs and the marker exists, the blobs come from an interrupted restore. Without the marker, they belong to an existing
store, and the restore is rejected.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Final

from bleepstore import runtime
from bleepstore.backup import blob_copy, format as backup_format
from bleepstore.backup.blob_copy import Damaged
from bleepstore.backup.format import Manifest, RequiredBlob
from bleepstore.backup.repository import BackupError, Repository, RepositoryError
from bleepstore.backup.restore_marker import RestoreMarker
from bleepstore.backup.workers import PROBLEMS_MAX, BackupReport, Progress, Workers
from bleepstore.core import restore_hold
from bleepstore.domain.errors import S3Error
from bleepstore.metadata import properties
from bleepstore.metadata.base import EditNotes, MetadataStore
from bleepstore.metadata.system_property import Transfer
from bleepstore.storage.base import MAIN, ObjectStorage

# The engines that use the snapshots of another (`MetadataCopy.engine`).
_SNAPSHOT_ENGINES: Final = {"raft": "sqlite", "postgres": "sqlite"}

Load = Callable[[Iterable[bytes], EditNotes], None]  # `MetadataStore.restore`, or a function like it


def find(repository: Repository, snapshot: str | None) -> Manifest:
    """Return the manifest of `snapshot`, or of the newest snapshot if that is None. Raises: BackupError."""
    known = backup_format.complete(backup_format.snapshot_files(repository))
    if not known:
        raise BackupError(f"There is no complete backup in {repository.location}.")
    if snapshot is not None and snapshot not in known:
        raise BackupError(
            f"There is no snapshot {snapshot} in {repository.location}; there are {', '.join(known[-10:])}."
        )
    return backup_format.read_manifest(repository, snapshot or known[-1])


class SnapshotReader:
    """Verifies or restores one snapshot. Use it once and from one thread; it starts its own worker threads."""

    def __init__(self, repository: Repository, manifest: Manifest, progress: Progress) -> None:
        self.report = BackupReport(blobs_total=manifest.blobs, total_bytes=manifest.blobs_bytes)
        self._repository = repository
        self._manifest = manifest
        self._progress = progress

    def check(self, trial: MetadataStore) -> None:
        """Verify every file of the snapshot, and restore its metadata into the empty metadata store `trial`.

        Raises: BackupError on any failure, including damaged files. `report` lists the damaged files.
        """
        self._each("checking objects", partial(blob_copy.check, self._repository))
        self.restore_metadata(trial.restore, dict)
        self._raise_if_damaged("This backup is damaged")

    def restore_objects(self, storage: ObjectStorage, *, resumes: bool, skips_damaged: bool) -> None:
        """Copy the snapshot's blobs from the repository to their storage backends.

        Pass `resumes=True` to continue an interrupted restore. A blob that is already intact in its backend is then not
        copied again. With `skips_damaged=True`, damaged blobs are listed in `report` but do not fail the restore,
        unless there are more than PROBLEMS_MAX of them.

        Raises: BackupError, S3Error.
        """

        def restore(blob: RequiredBlob) -> int:
            if resumes and blob_copy.is_there(storage, blob):
                return 0
            return blob_copy.load(self._repository, blob, storage)

        self._each("restoring objects", restore)
        if not skips_damaged:
            self._raise_if_damaged("Nothing can be served yet: this backup is damaged")

    def preview_metadata(self, trial: MetadataStore) -> None:
        """Restore the metadata unchanged into the empty, temporary store `trial`. Raises: BackupError, S3Error."""
        self.report.begin("reading the metadata")
        trial.restore(self._chunks(), dict)

    def restore_metadata(self, load: Load, edit_notes: EditNotes) -> None:
        """Pass the snapshot's metadata to `load`.

        The callback `edit_notes` receives the snapshot's system properties, and returns the properties that the
        restored store should have. Raises: BackupError, S3Error.
        """
        self.report.begin("restoring the metadata")
        load(self._chunks(), edit_notes)

    def _chunks(self) -> Iterator[bytes]:
        done_bytes = 0
        for sha256 in backup_format.read_chunk_list(self._repository, self._manifest):
            chunk = backup_format.read_small(self._repository, backup_format.name_of_chunk(sha256))
            if hashlib.sha256(chunk).hexdigest() != sha256:
                raise BackupError(f"{backup_format.name_of_chunk(sha256)} in {self._repository.location} is damaged.")
            done_bytes += len(chunk)
            self.report.share = done_bytes / max(self._manifest.metadata_bytes, 1)
            self._progress(self.report)
            yield chunk
        self.report.begin("checking the metadata")
        self._progress(self.report)

    def _each(self, step: str, work: Callable[[RequiredBlob], int]) -> None:
        """Call `work` for each of the snapshot's blobs, several at a time, and record the results in `report`."""
        report = self.report
        report.begin(step)

        def attempt(blob: RequiredBlob) -> int | str:
            try:
                return work(blob)
            except (Damaged, RepositoryError) as error:
                return f"{blob.name}: {error}"

        def done(blob: RequiredBlob, outcome: int | str) -> None:
            report.blobs += 1
            report.size_bytes += blob.size_bytes
            if isinstance(outcome, int):
                report.copied += outcome > 0
                report.copied_bytes += outcome
            elif len(report.problems) < PROBLEMS_MAX:
                report.problems.append(outcome)
            else:
                raise BackupError(
                    f"More than {PROBLEMS_MAX} files in {self._repository.location} are damaged or missing."
                )

        with Workers(lambda: self._progress(report)) as workers:
            for blob in backup_format.read_required_blobs(self._repository, self._manifest):
                workers.submit(partial(attempt, blob), partial(done, blob))

    def _raise_if_damaged(self, sentence: str) -> None:
        if self.report.problems:
            raise BackupError(
                f"{sentence}: {len(self.report.problems)} files in {self._repository.location} are damaged or missing."
            )


class Restore:
    """Restores a store from a snapshot.

    The metadata store and the object storage that are passed to the constructor must not be open yet. `marker_path` is
    a path next to the metadata, for the file of a `RestoreMarker`.
    """

    def __init__(
        self,
        metadata: MetadataStore,
        storage: ObjectStorage,
        repository: Repository,
        manifest: Manifest,
        marker_path: str,
        progress: Progress,
    ) -> None:
        self._metadata = metadata
        self._storage = storage
        self._manifest = manifest
        self._marker = RestoreMarker(metadata, marker_path, manifest.id)
        self._reader = SnapshotReader(repository, manifest, progress)
        self.report = self._reader.report
        self.is_unaccepted_salvage = False

    def run(
        self,
        *,
        has_objects: bool = True,
        skips_damaged: bool = False,
        load: Load | None = None,
        inspect: Callable[[SnapshotReader], object] = lambda _: None,
        is_held: bool = True,
    ) -> None:
        """Restore the blobs (if `has_objects`) and then the metadata. Raises: BackupError, S3Error.

        `inspect` may read the snapshot, and refuse it, before anything is written. If the store `is_held`, it waits
        for `confirm-restore`.
        """
        self._check(has_objects=has_objects)
        inspect(self._reader)
        if has_objects:
            storage = self._storage
            storage.open()
            try:
                resumes = self._marker.is_there()
                if not resumes:
                    self._require_empty()
                    self._marker.write()
                self._reader.restore_objects(storage, resumes=resumes, skips_damaged=skips_damaged)
            finally:
                storage.close()
        else:
            self._marker.require_absent()
        self._reader.restore_metadata(
            load or self._metadata.restore,
            partial(self._notes, Transfer.FULL_RESTORE if has_objects else Transfer.METADATA_RESTORE, is_held),
        )
        self._marker.remove()

    def _notes(self, transfer: Transfer, is_held: bool, notes: Mapping[str, str]) -> dict[str, str]:
        self.is_unaccepted_salvage = bool(notes.get(properties.SALVAGE.name))
        if self.is_unaccepted_salvage and self._metadata.name != "sqlite":
            raise BackupError(
                f"The snapshot {self._manifest.id} is of a salvage that was not accepted, so it may lack policies and "
                "delete markers. Restore it with the engine sqlite, which serves only root until you accept it, and back "
                "that store up again. Or choose another snapshot with --snapshot."
            )
        return restored_notes(transfer, notes, is_held=is_held)

    def _check(self, *, has_objects: bool) -> None:
        manifest, backends = self._manifest, self._storage.members()
        if manifest.engine != _SNAPSHOT_ENGINES.get(self._metadata.name, self._metadata.name):
            suitable = [manifest.engine, *(name for name, uses in _SNAPSHOT_ENGINES.items() if uses == manifest.engine)]
            raise BackupError(
                f"The metadata engine {self._metadata.name} cannot restore this backup. Restore it with the engine "
                f"{' or '.join(suitable)}. To change the engine afterwards, use `bleepstore export` and "
                "`bleepstore import`."
            )
        if has_objects and not manifest.has_objects:
            raise BackupError(
                f"The snapshot {manifest.id} contains only metadata. If the storage still has the objects' data, restore "
                "it with --metadata-only. Otherwise choose a full snapshot from `bleepstore backup --list PLACE`, and "
                "name it with --snapshot."
            )
        unknown = sorted(set(manifest.backends) - {MAIN, *backends})
        if has_objects and unknown:
            raise BackupError(
                f"The backup has objects on backends that are not configured in storage.backends: {', '.join(unknown)}."
            )

    def _require_empty(self) -> None:
        for name, backend in self._storage.members().items():
            try:
                blob = next(backend.scan(1 << 62), None)
            except S3Error as error:
                raise BackupError(f"The storage backend {name} cannot be used: {error.message}") from error
            if blob is not None:
                raise BackupError(
                    f"The storage backend {name} has objects already. Restore to empty storage. If these objects "
                    "belong to this store, restore only the metadata with --metadata-only."
                )


def restored_notes(transfer: Transfer, notes: Mapping[str, str], *, is_held: bool | None = None) -> dict[str, str]:
    """Return the system properties for a store that goes back to an earlier state.

    Storage that stays in use may hold newer blobs, to which the restored metadata does not refer. To protect them, each
    ownership record forgets who last used its location. At its next start, the server assumes that an unknown server
    has used it, and suspends deletes there until the operator decides how to proceed, however recent the backup is.

    `is_held` starts or ends the hold of a restored store. By default, that stays as it was in the earlier state.
    """
    return {
        name: _without_session(text) if properties.OWNERSHIP.covers(name) else text
        for name, text in restore_hold.in_properties(properties.kept(notes, transfer), is_held).items()
    } | {
        properties.RESTORED_MS.name: str(runtime.now_ms()),
        properties.EVENT_EPOCH_S.name: str(runtime.now_ms() // 1_000),
    }


def _without_session(text: str) -> str:
    try:
        return json.dumps(json.loads(text) | {"session": "", "previous": ""}, indent=1)
    except ValueError, TypeError:
        return text
