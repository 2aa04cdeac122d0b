"""Iterates over the rows of a bucket that refer to blobs: versions, and the parts of uploads."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import NamedTuple, Protocol

from bleepstore.core import iterate
from bleepstore.core.integrity.expected import ExpectedContent, expected_of
from bleepstore.core.maintenance.uncopied import Uncopied
from bleepstore.domain.multipart import PART_NUMBER_MAX
from bleepstore.domain.types import BlobRef, Part, PartRun, Version
from bleepstore.metadata.base import MetadataStore

CACHE_ENTRIES_MAX = 50_000  # the size of two caches: copied blobs, which several rows can share, and visited uploads


class Exchange(Protocol):
    def __call__(self, new: BlobRef, now_ms: int, sure_until_s: float) -> bool:
        """Update a metadata row to refer to `new`, a copy of its blob. Return whether that succeeded.

        `sure_until_s` is the deadline that `copy_blob()` returned with the copy. After the deadline, the copy is
        accepted only if another row already refers to it. See `MetadataStore.move_blob()`.
        """


class Row(NamedTuple):
    """A row that refers to a blob: a version, or a part of an upload."""

    name: str
    blob: BlobRef
    expected: ExpectedContent
    exchange: Exchange
    is_unchanged: Callable[[], bool]  # whether the row is unchanged; call it in the thread that iterates over the rows
    is_shared: Callable[[], bool] = lambda: False  # whether another bucket uses the row, which `exchange` then refuses


class Rows:
    """Finds the metadata rows of a bucket (versions and upload parts) that refer to blobs.

    The caller uses the rows to move the blobs to another backend. A part that several objects share is returned only
    once.

    The parameter `own_classes` names the storage classes that have their own backend. Objects in those classes are
    skipped, because they do not move with their bucket.
    """

    def __init__(self, metadata: MetadataStore, bucket: str, own_classes: Collection[str] = ()) -> None:
        self._metadata = metadata
        self._bucket = bucket
        self._own_classes = own_classes
        self.uncopied = Uncopied()  # which `of_versions` has skipped
        self._uploads: OrderedDict[str, int] = OrderedDict()  # by upload id, a bit mask of the part numbers seen

    def of_versions(self, prepared: Callable[[Version], Version] = lambda version: version) -> Iterator[Row]:
        for version in iterate.versions_of(self._metadata, self._bucket):
            self.uncopied = self.uncopied.including(version)
            if not version.content.origin_ref and version.storage_class not in self._own_classes:
                yield from self.of(prepared(version))

    def of(self, version: Version) -> Iterator[Row]:
        """Yield one `Row` for each blob of a version.

        A version has either a single blob or one blob for each part. A version that is stored inline has no blobs.
        """
        if version.content.blob is not None:
            yield self._row_of(version, version.content.blob)
        elif version.content.manifest is not None:
            yield from self._rows_of_parts(
                version.key, version.content.manifest.upload_id, version.content.manifest.runs
            )

    def of_uploads(self) -> Iterator[Row]:
        for upload in iterate.uploads_of(self._metadata, self._bucket):
            if upload.attributes.storage_class not in self._own_classes:
                yield from self._rows_of_parts(upload.key, upload.upload_id, [PartRun(1, PART_NUMBER_MAX, 0)])

    def _rows_of_parts(self, key: str, upload_id: str, runs: Iterable[PartRun]) -> Iterator[Row]:
        """Yield a `Row` for each of the given parts of an upload. `runs` lists them as ranges of part numbers.

        Appending to an object creates versions that share one upload, so several calls may ask for the same part. Parts
        that an earlier call yielded are skipped.
        """
        for run in runs:
            seen = self._uploads.get(upload_id, 0)
            unseen = (((1 << run.count) - 1) << run.first_number) & ~seen
            if not unseen:
                continue
            cache_put(self._uploads, upload_id, seen | unseen)
            first, last = (unseen & -unseen).bit_length() - 1, unseen.bit_length() - 1
            for part in iterate.parts_of(self._metadata, upload_id, first, last):
                if unseen >> part.number & 1:
                    yield self._row_of_part(key, upload_id, part)

    def _row_of(self, version: Version, blob: BlobRef) -> Row:
        metadata = self._metadata

        def is_unchanged() -> bool:
            now = metadata.look_up(version.bucket, version.key, version.version_id).version
            return now is not None and (now.sequence, now.content.blob) == (version.sequence, blob)

        def exchange(new: BlobRef, now_ms: int, sure_until_s: float) -> bool:
            return metadata.move_blob(version, new, now_ms, sure_until_s=sure_until_s)

        name = f"{version.bucket}/{version.key} version {version.version_id}"
        return Row(name, blob, expected_of(version), exchange, is_unchanged)

    def _row_of_part(self, key: str, upload_id: str, part: Part) -> Row:
        metadata = self._metadata

        def is_unchanged() -> bool:
            now = metadata.parts(upload_id, part.number, part.number, 1)
            return bool(now) and now[0].blob == part.blob

        def is_shared() -> bool:
            return metadata.shares_parts(self._bucket, upload_id)

        def exchange(new: BlobRef, now_ms: int, sure_until_s: float) -> bool:
            if is_shared():  # the object has been copied or forked since its move began
                return False
            return metadata.move_part(upload_id, part, new, now_ms, sure_until_s=sure_until_s)

        name = f"{self._bucket}/{key} upload {upload_id} part {part.number}"
        return Row(
            name=name, blob=part.blob, expected=expected_of(part), exchange=exchange, is_unchanged=is_unchanged,
            is_shared=is_shared,
        )  # fmt: skip


def cache_put[K, V](kept: OrderedDict[K, V], key: K, value: V) -> None:
    """Add an entry to a cache, and evict the oldest entry if the cache exceeds CACHE_ENTRIES_MAX."""
    kept[key] = value
    if len(kept) > CACHE_ENTRIES_MAX:
        kept.popitem(last=False)
