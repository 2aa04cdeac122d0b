"""Backs up a store while it is in use. A snapshot contains everything that the store held at one point in time.

A backup first copies the metadata, which fixes that point in time. It then writes the following to the backup
repository, in order:

1. every blob that the metadata copy refers to and that the repository lacks;
2. the metadata copy;
3. the snapshot's manifest. The snapshot does not exist until its manifest has been written.

Garbage collection could delete a blob before the backup has copied it. The backup therefore holds off garbage
collection with a "GC pin" (core/gc/pins.py). The pin expires after FIRST_PIN_MAX_S, so that garbage does not pile up
for days. If a needed blob is deleted after that, the backup starts again with a fresh copy of the metadata. Each new
attempt has less to copy and keeps its pin twice as long, so the backup eventually succeeds.
"""

from __future__ import annotations

import os
import secrets
from collections.abc import Iterator
from functools import partial
from typing import Final

from bleepstore.backup import blob_copy, format as backup_format, lineage
from bleepstore.backup.blob_copy import Damaged, Gone
from bleepstore.backup.format import Manifest
from bleepstore.backup.repo_lock import RepositoryLock
from bleepstore.backup.repository import BackupError, Listing, Repository
from bleepstore.backup.snapshot import Origin, SnapshotWriter, required_blob
from bleepstore.backup.workers import PROBLEMS_MAX, BackupReport, Progress, Workers
from bleepstore.core.gc.pins import GcPin
from bleepstore.core.hooks import ColdCopies
from bleepstore.core.import_state import require_finished
from bleepstore.core.integrity.expected import is_intact
from bleepstore.core.maintenance.uncopied import Uncopied
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.metadata import properties
from bleepstore.metadata.base import CopiedBlob, MetadataCopy
from bleepstore.storage.base import PlaceUnavailable

FIRST_PIN_MAX_S: Final = 600.0
ROUNDS_MAX: Final = 10
VERSIONS_PAGE: Final = 100


class Backup:
    """One backup run. Not thread-safe.

    `scratch` is a temporary directory (storage/local/temp_dir.py) with room for a copy of the metadata.
    """

    def __init__(self, store: Store, repository: Repository, scratch: str, progress: Progress) -> None:
        self.report = BackupReport()
        self._store = store
        self._repository = repository
        self._scratch = scratch
        self._progress = progress
        run = self._run = f"{store.now_ms():x}-{secrets.token_hex(8)}"
        self.repository_lock = RepositoryLock(repository, run)
        self._pin = GcPin(store, run)

    def run(
        self,
        *,
        has_objects: bool = True,
        skips_damaged: bool = False,
        supersedes: bool = False,
        is_scheduled: bool = False,
    ) -> Manifest:
        """Create a snapshot and return its manifest. If `has_objects` is False, it contains only the metadata.

        `supersedes` allows the snapshot to follow those of another copy of this store. Raises: BackupError, S3Error.
        """
        require_finished(self._store.metadata)  # a snapshot of a partial import could get a good one pruned
        owner = properties.STORE_ID.read(self._store.metadata)
        backup_format.claim(self._repository, owner)
        self.repository_lock.enter(lambda: self._begin("waiting while another backup removes old snapshots"))
        if not supersedes:
            lineage.require_successor(self._store, self._repository)
        run = lineage.record(self._store.metadata, self._run)
        for number in range(ROUNDS_MAX):
            self._begin("copying the metadata")
            if has_objects:
                self._pin.begin(FIRST_PIN_MAX_S * 2**number)
            moment_ms = self._store.now_ms()
            try:
                with self._store.metadata.copy(
                    os.path.join(self._scratch, secrets.token_hex(16)), self._copied
                ) as copy:
                    damaged = self._save_objects(copy) if has_objects else {}
                    if damaged is None:
                        continue
                    self._pin.end()
                    damaged_inline, uncopied = self._check_rows(copy)
                    damaged |= damaged_inline
                    self._raise_if_damaged(damaged, skips_damaged=skips_damaged)
                    self._begin("saving the metadata")
                    writer = SnapshotWriter(self._repository, self._scratch, self.report, self.tick)
                    engine = copy.engine or self._store.metadata.name
                    origin = Origin(
                        store=owner, engine=engine, now_ms=moment_ms, suffix=self.repository_lock.suffix, run=run,
                        uncopied=uncopied, is_scheduled=is_scheduled,
                    )  # fmt: skip
                    return writer.write(copy, origin, damaged.keys(), has_objects=has_objects)
            finally:
                self._pin.end()
        raise BackupError(
            f"No backup was made: objects were deleted before they could be copied to {self._repository.location}."
        )

    def tick(self) -> None:
        """Report progress, and renew the backup's two leases if they are due. Call this about once a second.

        The leases are the lock on the backup repository, and the pin that holds off garbage collection in the store.
        """
        self.repository_lock.renew()
        self._pin.renew()
        self._progress(self.report)

    def _begin(self, step: str) -> None:
        self.report.begin(step)
        self.tick()

    def _copied(self, share: float) -> None:
        self.report.share = share
        self.tick()

    # -- objects -------------------------------------------------------------------------------------------------

    def _save_objects(self, copy: MetadataCopy) -> dict[str, str] | None:
        """Copy the blobs that the backup repository does not have yet.

        Return the failures, as a dictionary from blob name to error message.

        Return None if the backup must start again with a fresh copy of the metadata. That happens when blobs are
        missing and the backup's hold on garbage collection (the GC pin) has expired, because the blobs may simply have
        been collected.
        """
        self._begin("copying objects")
        self.report.blobs_total, self.report.total_bytes = copy.total()
        problems: dict[str, str] = {}
        gone: dict[str, str] = {}

        def done(blob: CopiedBlob, outcome: int | Damaged) -> None:
            self._count_blob(blob.size_bytes)
            if isinstance(outcome, int):
                self.report.copied += 1
                self.report.copied_bytes += outcome
                return
            found = gone if isinstance(outcome, Gone) else problems
            if len(found) < PROBLEMS_MAX:  # listing more would not help the operator
                found[required_blob(blob).name] = f"{copy.name_of(blob.ref)}: {outcome} (blob {blob.ref})"
            if len(problems) == PROBLEMS_MAX:
                # Give up (this call raises), because each problem can cost half a minute.
                self._raise_if_damaged(problems, skips_damaged=True)

        with Workers(self.tick) as workers:
            for blob, is_there in self._blobs(copy):
                if is_there:
                    self._count_blob(blob.size_bytes)
                else:
                    workers.submit(partial(self._save, blob), partial(done, blob))
        if gone and not self._pin.has_lasted():
            self.report.problems = list(gone.values())
            return None
        return problems | gone

    def _check_rows(self, copy: MetadataCopy) -> tuple[dict[str, str], Uncopied]:
        """Return the damaged small objects, and count those that only an origin has.

        This reads the copy itself, which may come from another voter than a read would use.
        """
        self._begin("verifying small objects")
        problems: dict[str, str] = {}
        sequence, uncopied = 0, Uncopied()
        while len(problems) < PROBLEMS_MAX and (page := copy.scan_versions(sequence, VERSIONS_PAGE)):
            for row in page:
                uncopied = uncopied.including(row)
                if row.content.is_inline and not is_intact(row.content.inline, row):
                    problem = f"{row.bucket}/{row.key}: its inline data is damaged (version {row.version_id})"
                    problems[str(row.sequence)] = problem
            sequence = page[-1].sequence
            self.tick()
        if problems:
            self._store.metadata.suspect_damage()
        return problems, uncopied

    def _blobs(self, copy: MetadataCopy) -> Iterator[tuple[CopiedBlob, bool]]:
        """Yield each blob that the snapshot needs, and whether the repository already has it."""
        for directory, backend in backup_format.in_order(copy.backends()):
            there = Listing(self._repository.list(directory))
            for blob in copy.blobs(backend):
                self.tick()
                yield blob, there.size_of(required_blob(blob).name) == blob.size_bytes

    def _save(self, blob: CopiedBlob) -> int | Damaged:
        outcome, tiered = self._save_once(blob), self._store.features.get(ColdCopies)
        is_repaired = isinstance(outcome, Damaged) and tiered is not None and tiered.repair(blob.ref)
        return self._save_once(blob) if is_repaired else outcome

    def _save_once(self, blob: CopiedBlob) -> int | Damaged:
        try:
            return blob_copy.save(self._store.storage, required_blob(blob), self._repository)
        except Damaged as problem:
            return problem
        except PlaceUnavailable as error:
            return Damaged(f"its storage is unavailable: {error.advice}")
        except S3Error as error:
            return Damaged(f"its bytes cannot be read: {error.message}")

    def _count_blob(self, size_bytes: int) -> None:
        self.report.blobs += 1
        self.report.size_bytes += size_bytes

    def _raise_if_damaged(self, damaged: dict[str, str], *, skips_damaged: bool) -> None:
        self.report.problems = list(damaged.values())
        if len(damaged) >= PROBLEMS_MAX:
            raise BackupError("There is no new backup: too many objects of the store cannot be read.")
        if damaged and not skips_damaged:
            raise BackupError(
                f"There is no new backup: {len(damaged)} objects of the store cannot be read. "
                "Check each one's reason first. With --skip-damaged a backup is made without them."
            )
