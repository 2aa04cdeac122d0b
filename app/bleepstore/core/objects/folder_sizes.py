"""Adds up the objects, old versions and unfinished uploads below a prefix, one page at a time. See specs/find.md."""

from __future__ import annotations

import enum
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, NamedTuple

from bleepstore import runtime
from bleepstore.core.objects import twin_uploads, versions
from bleepstore.core.store import Store
from bleepstore.domain.find import Counts, added
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import Bucket, ListQuery, Page, Upload, UploadQuery, Versioning, VersionQuery
from bleepstore.metadata.features import sums
from bleepstore.metadata.features.sums import LISTED_ROWS_MAX

# A page ends with the step that reaches one of these limits.
ROWS_MAX: Final = 100_000
FOLDERS_MAX: Final = 1_000
PAGE_MAX_S: Final = 1.0
STEP_UPLOADS: Final = 20  # each can have 10,000 parts


class Stage(enum.StrEnum):
    OBJECTS = enum.auto()
    OLD_VERSIONS = enum.auto()
    UPLOADS = enum.auto()


class Position(NamedTuple):
    stage: Stage = Stage.OBJECTS
    after: str = ""
    after_id: str | None = None


_Step = Page[tuple[str, Counts]]


@dataclass(frozen=True, slots=True)
class FolderSizes:
    """One caller's sums. The last three fields say what the caller may list besides objects."""

    store: Store
    bucket: Bucket
    prefix: str
    depth: int
    sees_versions: bool
    sees_uploads: bool
    sees_parts: Callable[[Upload], bool]

    def page(self, start: Position) -> tuple[dict[str, Counts], Position | None]:
        """Return sums by folder, which always include the prefix, and where the next page starts.

        Each row counts in one folder only. Raises: NoSuchBucket, ServiceUnavailable.
        """
        nothing: Counts = [0, 0, *[0 if self.sees_versions else None] * 3, *[0 if self.sees_uploads else None] * 2]
        folders, rows, until_s = {self.prefix: nothing}, 0, self.store.monotonic() + PAGE_MAX_S
        position: Position | None = start
        while position is not None:
            step = self._step(position)
            for folder, counts in runtime.paced(step.entries):
                folders[folder] = added(folders.get(folder, nothing), counts)
                rows += (counts[0] or 0) + (counts[2] or 0) + (counts[4] or 0)
            position = (
                Position(position.stage, step.last, step.last_id) if step.is_truncated else _after(position.stage)
            )
            if rows >= ROWS_MAX or len(folders) >= FOLDERS_MAX or self.store.monotonic() >= until_s:
                break
            runtime.yield_now()
        return folders, position

    def _step(self, position: Position) -> _Step:
        stage, after, after_id = position
        if stage is Stage.OBJECTS:
            return self._objects(after)
        if stage is Stage.UPLOADS:
            return self._uploads(after, after_id) if self.sees_uploads else Page(())
        has_history = self.sees_versions and self.bucket.versioning is not Versioning.UNVERSIONED
        return self._old_versions(after, after_id) if has_history else Page(())

    def _objects(self, after: str) -> _Step:
        bucket, has_origin = self.bucket, self._has_origin()
        limit = LISTED_ROWS_MAX if has_origin else ROWS_MAX
        query = ListQuery(bucket.name, self.prefix, after=after, limit=limit, with_owners=False, bucket_id=bucket.id)
        if has_origin:
            page = sums.of_objects(versions.list_current(self.store, bucket, query), self.prefix, self.depth)
        else:
            page = self.store.metadata.sum_objects(query, self.depth)
        return sums.in_place_of(page, [(each.folder, [*each[1:3], 0, 0, 0, 0, 0]) for each in page.entries])

    def _old_versions(self, after: str, after_id: str | None) -> _Step:
        bucket, has_origin = self.bucket, self._has_origin()
        limit = LISTED_ROWS_MAX if has_origin else ROWS_MAX
        query = VersionQuery(bucket.name, self.prefix, "", after, after_id, limit=limit, bucket_id=bucket.id)
        if has_origin:
            page = sums.of_old_versions(versions.list_versions(self.store, bucket, query), self.prefix, self.depth)
        else:
            page = self.store.metadata.sum_old_versions(query, self.depth)
        return sums.in_place_of(page, [(each.folder, [0, 0, *each[1:], 0, 0]) for each in page.entries])

    def _has_origin(self) -> bool:
        """Return whether sums must come from listings, because only these leave out the rows that an origin hides."""
        return rules_of(self.bucket).attachment is not None

    def _uploads(self, after: str, after_id: str | None) -> _Step:
        bucket = self.bucket
        query = UploadQuery(bucket.name, self.prefix, "", after, after_id, limit=STEP_UPLOADS, bucket_id=bucket.id)
        page = twin_uploads.list_uploads(self.store, query)
        folder_of = sums.folders_below(self.prefix, self.depth)
        return sums.in_place_of(
            page, [(folder_of(each.key), [0, 0, 0, 0, 0, 1, self._parts_bytes(each)]) for each in page.entries]
        )

    def _parts_bytes(self, upload: Upload) -> int | None:
        if not self.sees_parts(upload):
            return None
        size_bytes, after = 0, 0
        while True:
            parts, has_more = twin_uploads.list_parts(self.store, upload, after, LISTED_ROWS_MAX)
            size_bytes += sum(each.size_bytes for each in parts)
            if not has_more:
                return size_bytes
            after = parts[-1].number
            runtime.yield_now()


def _after(stage: Stage) -> Position | None:
    following = {Stage.OBJECTS: Stage.OLD_VERSIONS, Stage.OLD_VERSIONS: Stage.UPLOADS}.get(stage)
    return None if following is None else Position(following)
