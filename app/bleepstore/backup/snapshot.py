"""Writes a backup snapshot to the repository, after the snapshot's blobs have been copied there.

It stores the metadata chunks first, then the lists of the chunks and of the blobs, and finally the manifest.
"""

from __future__ import annotations

import gzip
import hashlib
import os
import secrets
from collections.abc import Callable, Collection, Iterator
from functools import partial
from typing import Final, NamedTuple

from bleepstore.backup import format as backup_format
from bleepstore.backup.blob_copy import is_digest
from bleepstore.backup.format import (
    CHUNK_BYTES,
    MANIFEST,
    METADATA_LIST,
    OBJECT_LIST,
    Manifest,
    RequiredBlob,
    in_snapshot,
)
from bleepstore.backup.repository import BackupError, Listing, Repository
from bleepstore.backup.workers import BackupReport, Workers
from bleepstore.core.maintenance.uncopied import Uncopied
from bleepstore.metadata.base import CopiedBlob, MetadataCopy
from bleepstore.storage.base import MAIN
from bleepstore.version import __version__

READ_BYTES: Final = 1 << 20


class Origin(NamedTuple):
    """The facts about a backup run that go into its snapshot's id and manifest.

    `store` is the store's id, `engine` is the name of its metadata engine, and `now_ms` is the time of the backup.
    `suffix` is added to the snapshot's id, so that concurrent backups get different ids (see `RepositoryLock.suffix`).
    """

    store: str
    engine: str
    now_ms: int
    suffix: str
    run: str  # see lineage.py
    uncopied: Uncopied
    is_scheduled: bool


def required_blob(blob: CopiedBlob) -> RequiredBlob:
    return RequiredBlob(
        backup_format.name_of_object(blob.ref), blob.size_bytes, blob.digest if is_digest(blob.digest) else ""
    )


class SnapshotWriter:
    """Writes snapshots to a backup repository.

    The parameter `scratch` is a directory for temporary files. While a snapshot is being written, the callback `tick`
    is called at least once a second.
    """

    def __init__(self, repository: Repository, scratch: str, report: BackupReport, tick: Callable[[], object]) -> None:
        self._repository = repository
        self._scratch = scratch
        self._report = report
        self._tick = tick

    def write(self, copy: MetadataCopy, origin: Origin, without: Collection[str], *, has_objects: bool) -> Manifest:
        """Write a backup snapshot and return its manifest.

        `without` has a name for each damaged object. The blobs among them are left out. Unless `has_objects` is set,
        the snapshot has only the metadata, and lists no blobs at all.

        Raises: BackupError.
        """
        others = backup_format.snapshot_files(self._repository)
        snapshot = backup_format.new_id(origin.now_ms, others, origin.suffix)
        chunks = "".join(f"{sha256}\n" for sha256 in self._save_metadata(copy)).encode()
        self._repository.put(in_snapshot(snapshot, METADATA_LIST), [chunks], len(chunks))
        listed = _BlobList(os.path.join(self._scratch, secrets.token_hex(16)))
        if has_objects:
            listed.write(copy, without, self._tick)
        sha256 = self._save_file(in_snapshot(snapshot, OBJECT_LIST), listed)
        manifest = Manifest(
            id=snapshot,
            store=origin.store,
            version=__version__,
            engine=origin.engine,
            metadata_bytes=copy.size_bytes,
            metadata_sha256=hashlib.sha256(chunks).hexdigest(),
            blobs=listed.blobs,
            blobs_bytes=listed.size_bytes,
            blobs_sha256=sha256,
            backends=tuple(listed.backends),
            has_objects=has_objects,
            damaged=len(without),
            run=origin.run,
            uncopied=origin.uncopied.objects,
            uncopied_bytes=origin.uncopied.size_bytes,
            is_scheduled=origin.is_scheduled,
        )
        self._confirm(manifest)
        self._repository.sync()  # all files that the manifest refers to must be durable before it exists
        self._tick()
        text = manifest.dump()
        self._repository.put(in_snapshot(snapshot, MANIFEST), [text], len(text))
        self._repository.sync()
        return manifest

    def _confirm(self, manifest: Manifest) -> None:
        """Check that the repository still has every file of the snapshot (I14). Raises: BackupError."""
        repository = self._repository
        backup_format.claim(repository, manifest.store)
        chunks = sorted(
            (backup_format.name_of_chunk(sha256), min(CHUNK_BYTES, manifest.metadata_bytes - number * CHUNK_BYTES))
            for number, sha256 in enumerate(backup_format.read_chunk_list(repository, manifest))
        )
        blobs = (blob[:2] for blob in backup_format.read_required_blobs(repository, manifest))
        for directory, files in (("metadata/", chunks), ("objects/", blobs)):
            there = Listing(repository.list(directory))
            for name, size_bytes in files:
                self._tick()
                if there.size_of(name) != size_bytes and backup_format.size_of(repository, name) != size_bytes:
                    raise BackupError(
                        f"There is no new backup: {name} has vanished from {repository.location}. Make sure that "
                        "nothing else deletes files there, and run the backup again."
                    )

    def _save_metadata(self, copy: MetadataCopy) -> list[str]:
        """Store the metadata chunks that the repository lacks. Return the SHA-256 of every chunk, in order."""
        there = {entry.name: entry.size_bytes for entry in self._repository.list("metadata/")}
        digests = []
        with Workers(self._tick) as workers:
            for chunk in copy.pieces(CHUNK_BYTES):
                digests.append(hashlib.sha256(chunk).hexdigest())
                name = backup_format.name_of_chunk(digests[-1])
                if there.get(name) != len(chunk):
                    there[name] = len(chunk)
                    workers.submit(
                        partial(self._repository.put, name, [chunk], len(chunk)), partial(self._saved, len(chunk))
                    )
                self._report.share = len(digests) * CHUNK_BYTES / max(copy.size_bytes, 1)
                self._tick()
        return digests

    def _saved(self, size_bytes: int, _: None) -> None:
        self._report.metadata_bytes += size_bytes

    def _save_file(self, name: str, listed: _BlobList) -> str:
        """Store the blob list under `name`, and return its SHA-256."""
        digest = hashlib.sha256()

        def chunks() -> Iterator[bytes]:
            with open(listed.path, "rb") as file:
                while chunk := file.read(READ_BYTES):
                    digest.update(chunk)
                    self._tick()
                    yield chunk

        self._repository.put(name, chunks(), os.stat(listed.path).st_size)
        return digest.hexdigest()


class _BlobList:
    """The list of a snapshot's blobs, written to a local file at `path`."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.blobs = 0
        self.size_bytes = 0
        self.backends: list[str] = []
        with gzip.open(path, "wb"):
            pass

    def write(self, copy: MetadataCopy, without: Collection[str], tick: Callable[[], object]) -> None:
        """Write one line to the file `self.path` for each blob that the copy of the metadata refers to.

        `tick` is called after each line. Blobs whose names are in `without` are skipped.
        """
        with gzip.open(self.path, "wb", compresslevel=1) as file:
            for _, backend in backup_format.in_order(copy.backends()):
                before = self.blobs
                for blob in map(required_blob, copy.blobs(backend)):
                    if blob.name not in without:
                        file.write(f"{blob.name}\t{blob.size_bytes}\t{blob.digest}\n".encode())
                        self.blobs += 1
                        self.size_bytes += blob.size_bytes
                        tick()
                if self.blobs > before:
                    self.backends.append(backend or MAIN)
