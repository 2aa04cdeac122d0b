"""What servers and clients both know about `?bleepstore-usage` and `?bleepstore-rows`. See specs/find.md."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

USAGE: Final = "bleepstore-usage"
ROWS: Final = "bleepstore-rows"
TOKEN: Final = "continuation-token"
WITH_VERSIONS: Final = "with-versions"
NEXT_HEADER: Final = "x-bleepstore-next-token"
SKIPPED_HEADER: Final = "x-bleepstore-skipped"
TRASH_HEADER: Final = "x-bleepstore-trash-bytes"
USAGE_TYPE: Final = "application/json"
ROWS_TYPE: Final = "application/x-ndjson"
DEPTH_MAX: Final = 100

# What is counted for each folder, in the order of `Counts`.
COUNTS: Final = ("objects", "size_bytes", "old_versions", "old_bytes", "delete_markers", "uploads", "upload_bytes")
Counts = list[int | None]  # None where the caller may not know the number

TEXT, NUMBER, FLAG, TIME, PAIRS = "VARCHAR", "BIGINT", "BOOLEAN", "TIMESTAMP", "MAP(VARCHAR, VARCHAR)"
# The columns of a row, with their SQL types.
COLUMNS: Final = {
    "bucket": TEXT,
    "key": TEXT,
    "version_id": TEXT,
    "is_latest": FLAG,
    "is_delete_marker": FLAG,
    "size": NUMBER,
    "last_modified_date": TIME,
    "e_tag": TEXT,
    "storage_class": TEXT,
    "is_multipart": FLAG,
    "checksum_algorithm": TEXT,
    "content_type": TEXT,
    "encryption_status": TEXT,
    "replication_status": TEXT,
    "user_metadata": PAIRS,
    "object_tags": PAIRS,
    "object_lock_mode": TEXT,
    "object_lock_retain_until_date": TIME,
    "object_lock_legal_hold_status": TEXT,
}


def added(counts: Sequence[int | None], more: Sequence[int | None]) -> Counts:
    """Add two sets of counts. A sum is unknown if either part is."""
    return [None if one is None or other is None else one + other for one, other in zip(counts, more, strict=True)]


def all_bytes(counts: Counts) -> int:
    """Return the known bytes of objects, old versions and uploads together."""
    return sum(count or 0 for name, count in zip(COUNTS, counts, strict=True) if name.endswith("_bytes"))
