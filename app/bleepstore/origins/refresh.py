"""Indexes one key again, when a request has found that its object has changed or appeared since the last scan."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from bleepstore.core.store import Store
from bleepstore.domain.config.origins import Attachment, findings_of
from bleepstore.domain.errors import PreconditionFailed
from bleepstore.domain.types import Bucket, ListQuery, Lookup, Version
from bleepstore.origins import marks, status
from bleepstore.origins.exclusions import is_export, may_be_export, may_be_in_repository
from bleepstore.origins.rows import Rows, describe, has_content
from bleepstore.origins.sources.base import Description, OriginUnavailable, Source, Unreadable
from bleepstore.origins.sources.entry import Entry
from bleepstore.origins.sources.spellings import MERGED

WITNESSES_MAX: Final = 4  # keys to try after the missing key, and again from the start, to rule out an outage


def refresh(store: Store, found: Lookup, attachment: Attachment, source: Source, key: str) -> Description | None:
    """Add, replace or remove a key's row, unless another request or a scan is first.

    In a writable origin, the caller holds the key's lock.

    Return the origin's object, which has an obstacle if it gets no row. Raises: OriginUnavailable, Unreadable.
    """
    bucket, row = found.bucket, found.version
    described = describe(source, key, row)
    is_new = described is not None and not (row and has_content(row, described.entry))
    if described and is_new and (obstacle := _obstacle(source, described.entry, has_row=row is not None)):
        described = Description(described.entry._replace(obstacle=obstacle))
    rows = Rows(store, bucket, attachment)
    with suppress(PreconditionFailed):
        if described and not described.entry.obstacle:
            if publication := rows.publication(described, row, source):
                marks.require_in_place(bucket, source)
                store.metadata.publish(publication[0], None, publication[1])
        elif row:
            if not (marks.require_in_place(bucket, source) or described):
                _require_mounted(store, bucket, source, row)
            store.metadata.remove(*rows.removal(row))
    return described


def _obstacle(source: Source, entry: Entry, *, has_row: bool) -> str:
    """Return why a scan would not index an object under this key, or ""."""
    if source.is_alias(entry):
        return MERGED
    if not (has_row or source.settings.include_backups) and may_be_in_repository(source, entry.key):
        return "it may belong to a BleepStore backup"
    return "it is a BleepStore export" if may_be_export(source, entry) and is_export(source, entry) else ""


def _require_mounted(store: Store, bucket: Bucket, source: Source, row: Version) -> None:
    is_doubtful = findings_of(bucket).held or status.read(store, bucket).scan_error
    if is_doubtful or not _has_other_objects(store, source, row):
        raise OriginUnavailable("objects are missing, and the origin may be unmounted or emptied")


def _has_other_objects(store: Store, source: Source, row: Version) -> bool:
    """Return whether the origin still has some of the bucket's objects, which shows that it is mounted."""
    for after in (row.key, ""):
        for other in store.metadata.list_current(ListQuery(row.bucket, after=after, limit=WITNESSES_MAX)).entries:
            with suppress(Unreadable):
                if source.describe(other.key) is not None:
                    return True
    return False
