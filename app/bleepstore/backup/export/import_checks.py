"""Safety checks that run before a metadata import replaces existing buckets or recreates deleted ones."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from functools import partial
from itertools import islice

from bleepstore import runtime
from bleepstore.backup.export.file_reader import (
    CheckedFile,
    ImportRefused,
    NoteLine,
    UploadLine,
    VersionLine,
    bucket_of,
    parse,
)
from bleepstore.core import iterate
from bleepstore.core.clock import store_clock
from bleepstore.domain.config.origins import attachment_of
from bleepstore.domain.types import BlobRef
from bleepstore.metadata import properties
from bleepstore.metadata.base import GARBAGE_SLICE_MAX, MetadataStore


def is_own_export(metadata: MetadataStore, file: CheckedFile) -> bool:
    """Return whether the file was exported from the store into which it is being imported.

    If so, garbage collection may have deleted some of the file's blobs since the export.
    """
    head = islice(file.numbered(), min(file.buckets.values(), default=0))  # system properties precede the buckets
    notes = (record for _, line in head if isinstance(record := parse(line), NoteLine))
    return any(
        note.name == properties.STORE_ID.name and note.text == properties.STORE_ID.text(metadata) for note in notes
    )


def require_unlocked(metadata: MetadataStore, buckets: Collection[str]) -> None:
    """Raise ImportRefused if object lock protects any version in these buckets."""
    clock = store_clock.loaded(properties.CLOCK.text(metadata))
    # Use the earlier of the two clocks, so that one wrong clock cannot end a lock early.
    date_ms = runtime.now_ms() if clock is None else min(runtime.now_ms(), clock.date_ms)
    for bucket in buckets:
        for version in iterate.versions_of(metadata, bucket):
            if version.lock is not None and version.lock.protects(date_ms):
                raise ImportRefused(
                    f"The bucket {bucket} cannot be replaced: "
                    f"version {version.version_id} of {version.key!r} is locked. "
                    "Nothing was deleted. Import without --replace, or into an empty store."
                )


def require_no_lost_copies(metadata: MetadataStore, file: CheckedFile, buckets: Collection[str]) -> None:
    """Raise ImportRefused if a reference to an origin would replace a copy, which may be the last one (I17)."""
    attached = {name for name in buckets if attachment_of(metadata.bucket(name))}
    for _, line in file.numbered() if attached else ():
        record = parse(line)
        if isinstance(record, VersionLine) and (row := record.version).bucket in attached and row.content.origin_ref:
            look_up = partial(metadata.look_up, row.bucket, row.key)
            here = look_up(row.version_id).version or look_up().version
            if here is not None and here.size_bytes and not here.content.origin_ref:
                raise ImportRefused(
                    f"The bucket {row.bucket} has its own bytes for {row.key!r}, but the file refers to an origin: "
                    "the file is outdated. Nothing was deleted. Export again, or import into an empty store."
                )


def require_blobs(
    metadata: MetadataStore, file: CheckedFile, buckets: Collection[str], has_blob: Callable[[BlobRef], bool]
) -> None:
    """Check that the storage still has the blobs of the exported objects and uploads that belong to `buckets`.

    Garbage collection may have deleted blobs since the export. A blob that the current metadata refers to is assumed to
    exist, so `has_blob` is called only for the other blobs.

    Raises: ImportRefused if a blob is gone.
    """
    needed = blobs_in(file, buckets)
    while batch := dict(islice(needed, GARBAGE_SLICE_MAX)):
        for blob in metadata.unreferenced(list(batch)):
            if not has_blob(blob):
                raise ImportRefused(
                    f"The storage does not have the bytes of {batch[blob]!r} (blob {blob}): the file is outdated, or "
                    "belongs to different storage. Nothing was deleted. Export again, or import into an empty store."
                )


def blobs_in(file: CheckedFile, buckets: Collection[str]) -> Iterator[tuple[BlobRef, str]]:
    """Yield (blob, "bucket/key") for each blob that the file refers to in `buckets`, including upload parts."""
    for _, line in file.numbered() if buckets else ():
        record = parse(line)
        if isinstance(record, VersionLine | UploadLine) and bucket_of(record) in buckets:
            row = record[0]
            if isinstance(record, VersionLine) and record.version.content.origin_ref:
                continue
            own = record.version.content.blob if isinstance(record, VersionLine) else None
            for blob in [own] if own else [part.blob for part in record.parts]:
                yield blob, f"{row.bucket}/{row.key}"
