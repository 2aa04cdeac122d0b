"""Converts domain objects to the named parameters of SQL statements."""

from __future__ import annotations

import json
from typing import Final

from bleepstore.domain import encryption, object_lock
from bleepstore.domain.types import Condition, Guard, NewVersion, Part, Premise, Removal, Upload, VersionChange
from bleepstore.metadata.sql import rows
from bleepstore.metadata.sql.mutation import Value

Named = dict[str, Value]

_NO_CONDITION: Final[Named] = {
    "none_match": 0,
    "needs_object": 0,
    "if_match": None,
    "if_size_bytes": None,
    "if_modified_s": None,
    "if_none_match": None,
    "modified_since_s": None,
    "unmodified_since_s": None,
}


def of_version(new: NewVersion, condition: Condition | None) -> Named:
    content, manifest = new.content, new.content.manifest
    return {
        "bucket": new.bucket,
        "key": new.key,
        "version_id": new.version_id,
        "owner_id": new.owner_id,
        "now_ms": new.created_ms,
        "size_bytes": new.size_bytes,
        "etag": new.etag,
        "is_marker": int(new.is_replica and new.is_delete_marker),
        "is_inline": int(content.is_inline),
        "inline": content.inline,
        "blob": content.blob,
        "upload_id": None if manifest is None else manifest.upload_id,
        "runs": None if manifest is None else rows.dump_runs(manifest.runs),
        "parts_count": None if manifest is None else manifest.parts_count,
        "revision": None if new.completes is None else new.completes.revision,
        "attributes": rows.dump_attributes(new.attributes),
        "tags": rows.dump_tags(new.tags),
        "acl": rows.dump_acl(new.acl),
        "lock": object_lock.dump(new.lock),
        "encryption": encryption.dump(new.encryption),
        "writer": new.writer,
        "guard": of_guard(new.guard),
        "assumed": None,
        "modified_ms": new.created_ms if new.is_replica else new.modified_ms,
        **rows.checksum_params(new.checksum),
        **of_condition(condition),
        **({} if new.replaces is None else new.replaces._asdict()),
    }


def columns_of(new: NewVersion) -> tuple[Value, ...]:
    """Return a new version's column values, in the order that the INSERT in sqlite/simple_writes.py expects.

    The version's data must be stored in the database (inline) or in a single blob.
    """
    content, checksum = new.content, new.checksum
    return (
        new.key,
        new.owner_id,
        new.size_bytes,
        new.etag,
        int(content.is_inline),
        content.blob,
        rows.dump_attributes(new.attributes),
        rows.dump_tags(new.tags),
        rows.dump_acl(new.acl),
        None if new.lock is None else object_lock.dump(new.lock),
        None if new.encryption is None else encryption.dump(new.encryption),
        new.writer,
        *((None, None, None) if checksum is None else (checksum.algorithm, checksum.value, checksum.type)),
    )


def of_removal(removal: Removal, condition: Condition | None) -> Named:
    return {
        "bucket": removal.bucket,
        "key": removal.key,
        "version_id": removal.version_id,
        "marker_id": removal.marker_id,
        "owner_id": removal.owner_id,
        "now_ms": removal.created_ms,
        "locks_at_ms": removal.locks_at_ms,
        "newest": removal.newest,
        "guard": of_guard(removal.guard),
        "bypass": int(removal.bypasses_governance),
        "attributes": rows.dump_marker_attributes(removal.replication),
        # A delete marker has no content, so the removed row's content always becomes garbage.
        "blob": None,
        "upload_id": None,
        **of_condition(condition),
        **({} if removal.premise is None else _of_premise(removal.premise)),
    }


def of_guard(guard: Guard | None) -> str | None:
    """Return a guard as SQLite's `json_array` would write it."""
    return None if guard is None else json.dumps(guard, separators=(",", ":"))


def _of_premise(premise: Premise) -> Named:
    return {
        "generation": premise.generation,
        "judged": premise.sequence,
        "judged_tags": rows.dump_tags(premise.tags),
        "newer_min": premise.newer_min,
        "is_alone": int(premise.is_alone),
    }


def of_change(bucket: str, key: str, version_id: str | None, change: VersionChange) -> Named:
    return {
        "bucket": bucket,
        "key": key,
        "version_id": version_id,
        "tags": None if change.tags is None else rows.dump_tags(change.tags) or rows.NO_TAGS,
        "acl": rows.dump_acl(change.acl),
        "sequence": change.sequence,
        "attributes": (
            None if change.attributes is None else rows.dump_attributes(change.attributes) or rows.NO_ATTRIBUTES
        ),
        "replication": None if change.replication is None else change.replication.new,
        "seen_replication": None if change.replication is None else change.replication.seen,
        "is_bookkeeping": int(change.is_bookkeeping),
        "is_written_through": int(change.is_written_through),
        "changes_lock": int(change.lock is not None),
        "lock": None if change.lock is None else object_lock.dump(change.lock.new),
        "seen_lock": None if change.lock is None else object_lock.dump(change.lock.seen),
    }


def of_upload(upload: Upload) -> Named:
    return {
        "bucket": upload.bucket,
        "key": upload.key,
        "upload_id": upload.upload_id,
        "owner_id": upload.owner_id,
        "initiator_id": upload.initiator_id,
        "now_ms": upload.created_ms,
        "attributes": rows.dump_attributes(upload.attributes),
        "tags": rows.dump_tags(upload.tags),
        "acl": rows.dump_acl(upload.acl),
        "lock": object_lock.dump(upload.lock),
        "encryption": encryption.dump(upload.encryption),
        "writer": upload.writer,
        "checksum_algorithm": upload.checksum_algorithm,
        "checksum_type": upload.checksum_type,
    }


def of_part(bucket: str, key: str, upload_id: str, part: Part) -> Named:
    return {
        "bucket": bucket,
        "key": key,
        "upload_id": upload_id,
        "number": part.number,
        "size_bytes": part.size_bytes,
        "etag": part.etag,
        "now_ms": part.modified_ms,
        "blob": part.blob,
        "seal": encryption.dump_seal(part.seal),
        **rows.checksum_params(part.checksum),
    }


def of_condition(condition: Condition | None) -> Named:
    if condition is None:
        return _NO_CONDITION
    match = condition.if_match
    return {
        "none_match": int(condition.if_none_match_any),
        "needs_object": int(condition.needs_object),
        # ("*",) matches any existing object, which `needs_object` already checks.
        "if_match": None if match is None or match == ("*",) else json.dumps(match),
        "if_size_bytes": condition.if_match_size_bytes,
        "if_modified_s": condition.if_match_modified_s,
        "if_none_match": json.dumps(condition.if_none_match) if condition.if_none_match else None,
        "modified_since_s": condition.if_modified_since_s,
        "unmodified_since_s": condition.if_unmodified_since_s,
    }
