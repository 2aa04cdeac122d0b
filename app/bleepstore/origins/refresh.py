"""Indexes one key again, when a read has found that its object has changed since the last scan."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from bleepstore.core.store import Store
from bleepstore.domain.config.origins import Attachment, findings_of
from bleepstore.domain.errors import PreconditionFailed
from bleepstore.domain.types import Bucket, ListQuery, Version
from bleepstore.origins import status
from bleepstore.origins.exclusions import is_export, may_be_export
from bleepstore.origins.rows import Rows
from bleepstore.origins.sources.base import OriginUnavailable, Source, Unreadable

WITNESSES_MAX: Final = 4  # keys to try after the missing key, and again from the start, to rule out an outage


def refresh(store: Store, bucket: Bucket, attachment: Attachment, source: Source, row: Version) -> None:
    """Replace or remove a row that has no copy. Raises: OriginUnavailable, Unreadable."""
    found = source.describe(row.key)
    rows = Rows(store, bucket, attachment)
    with suppress(PreconditionFailed):  # another read or a scan was first
        if found is None:
            is_doubtful = findings_of(bucket).held or status.read(store, bucket).scan_error
            if is_doubtful or not _has_other_objects(store, source, row):
                raise OriginUnavailable("objects are missing, and the origin may be unmounted or emptied")
            store.metadata.remove(*rows.removal(row))
        elif may_be_export(source, found.entry) and is_export(source, found.entry):
            store.metadata.remove(*rows.removal(row))
        elif publication := rows.publication(found, row, source):
            new, op_id = publication
            store.metadata.publish(new, None, op_id)


def _has_other_objects(store: Store, source: Source, row: Version) -> bool:
    """Return whether the origin still has some of the bucket's objects, which shows that it is mounted."""
    for after in (row.key, ""):
        for other in store.metadata.list_current(ListQuery(row.bucket, after=after, limit=WITNESSES_MAX)).entries:
            with suppress(Unreadable):
                if source.describe(other.key) is not None:
                    return True
    return False
