"""Describes the gaps in the tables for the report. They cover the losses that repair.py cannot name."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

import apsw

from bleepstore.metadata import properties
from bleepstore.metadata.sqlite.salvage.btrees import Gap, Key, Tree

# The tables in which a gap is reported, and what it means.
_CONTENTS: Final = {
    "buckets": "buckets",
    "bucket_documents": "policies and other configurations of buckets",
    "versions": "versions and delete markers",
    "uploads": "multipart uploads",
    "parts": "parts of multipart uploads",
    "annotations": "annotations",
    "identities": "users, groups, roles, policies, access keys, batch jobs, dead letters and block checksums",
    "user_usage": "quotas of users",
    "notes": "system properties",
    "changes": "events that were not yet delivered or replicated",
    "consumers": "positions of notification targets and of replication",
    "reminders": "scheduled rechecks of lifecycle rules",
    "backends": "names of former storage backends",
    "garbage": "records of unused blobs, which are now orphans",
    "condemned": "records of deleted blobs",
}
_VITAL: Final = {
    properties.STORE_ID.name: "the store has a new id, so back it up to a new repository",
    properties.IDENTITY_KEY.name: "stored access keys, replication targets and notification targets must be made anew",
}
_DOCUMENTS: Final = """
SELECT id, name, (SELECT group_concat(kind, ', ') FROM bucket_documents WHERE bucket_id = id) FROM buckets ORDER BY name
"""


def describe_gaps(new: apsw.Connection, trees: Mapping[str, Tree]) -> Iterator[str]:
    for table, contents in _CONTENTS.items():
        for gap in trees[table].gaps:
            yield f"table {table}: {_range(gap)} ({contents})"
        if count := trees[table].doubtful:
            yield f"table {table}: {count} rows come from pages that may have been free, so deleted {contents} may be back"
    gaps = trees["bucket_documents"].gaps
    for id_, name, kinds in new.execute(_DOCUMENTS) if gaps else ():
        for gap in (each for each in gaps if each.covers((id_,))):
            if gap.first and gap.first == gap.last:
                yield f"bucket {name}: its {gap.first[1]} is lost"
            else:
                yield f"bucket {name}: its policy or another configuration may be lost; it still has: {kinds or 'none'}"
    for name, consequence in _VITAL.items():
        is_missing = not new.execute("SELECT 1 FROM notes WHERE name = ?", (name,)).get
        if is_missing and any(gap.covers((name,)) for gap in trees["notes"].gaps):
            yield f"system property {name}: it is lost; {consequence}"


def _range(gap: Gap) -> str:
    if gap.first and gap.first == gap.last:
        return f"the row {_key(gap.first)} is lost"
    return f"rows from {_key(gap.first) or 'the start'} to {_key(gap.last) or 'the end'} may be lost"


def _key(key: Key) -> str:
    return "/".join(map(str, key))
