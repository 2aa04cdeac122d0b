"""RenameObject. A rename is one commit regardless of the object's size, and copies no blobs.

Only an object whose bytes are still in the bucket's origin is fetched first (I19).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress

from bleepstore.core import object_log
from bleepstore.core.buckets import object_lock, origin_rules
from bleepstore.core.commits import commits_to
from bleepstore.core.feed.describe import marker_state, op_id, replication_state
from bleepstore.core.lifecycle.transitions import schedule_restore_rechecks
from bleepstore.core.store import Store
from bleepstore.domain import object_records
from bleepstore.domain.errors import ConditionalRequestConflict, S3Error
from bleepstore.domain.names import new_version_id
from bleepstore.domain.object_lock import lock_for_new_object
from bleepstore.domain.object_records import ObjectRecord
from bleepstore.domain.renames import Rename, Token
from bleepstore.domain.types import Bucket, Condition, Published, Version


def rename_object(
    store: Store,
    bucket: Bucket,
    source: str,
    key: str,
    owner_id: str,
    *,
    seen: Version | None,
    condition: Condition | None,
    source_condition: Condition | None,
    token: Token | None,
) -> Published:
    """Rename the current object from the key `source` to the key `key`.

    `seen` is the version that the caller found at `source`, or None. If the rename creates a delete marker, `owner_id`
    becomes the marker's owner.

    The call fails if `source` has no object, unless it is a retry of a rename that has already succeeded. A retry is
    recognised by `token`, the client's idempotency token.

    Raises: any error of `Renaming.rename`.
    """
    rename = _rename(store, bucket, source, key, owner_id, seen)._replace(
        condition=condition,
        source_condition=source_condition,
        seen=0 if seen is None else seen.sequence,
        token=token,
    )
    schedule_restore_rechecks(store, bucket, [(seen, key)] if seen else [])
    size_bytes, etag = (None, "") if seen is None else (seen.size_bytes, seen.etag)
    operation = op_id(store, bucket, source, key, subject="current", size_bytes=size_bytes, etag=etag)
    published = commits_to(store, bucket).rename([rename], operation)[0]
    object_log.audit(store, object_records.DELETE, "RenameObject", bucket.name, _deleted(store, bucket, [seen]))
    return published


def rename_objects(
    store: Store, bucket: Bucket, pairs: Sequence[tuple[Version, str]], owner_id: str, condition: Condition | None
) -> None:
    """Rename several objects in one commit. Each pair holds an object and its new key.

    The number of pairs must not exceed the metadata engine's limit, `renames_max`. The precondition (`condition`) is
    checked against the object that is currently at each new key.
    Raises: any error of `Renaming.rename`.
    """
    schedule_restore_rechecks(store, bucket, pairs)
    renames = [
        _rename(store, bucket, version.key, key, owner_id, version)._replace(condition=condition, seen=version.sequence)
        for version, key in pairs
    ]
    keys = [key for rename in renames for key in (rename.source, rename.key)]
    results = commits_to(store, bucket).rename(
        renames, op_id(store, bucket, *keys, subject="current", operation="RenameObject")
    )
    written = (ObjectRecord.of_write(key, old.size_bytes, new) for (old, key), new in zip(pairs, results, strict=True))
    object_log.audit(store, object_records.WRITE, "RenameObject", bucket.name, written, "command")
    deleted = _deleted(store, bucket, (old for old, _ in pairs))
    object_log.audit(store, object_records.DELETE, "RenameObject", bucket.name, deleted, "command")


def _deleted(store: Store, bucket: Bucket, sources: Iterable[Version | None]) -> Iterator[ObjectRecord]:
    """Yield a record for each old key. The commit does not return its delete marker, which is therefore looked up."""
    for source in filter(None, sources):
        marker_id = None
        with suppress(S3Error):  # the rename has succeeded
            current = store.metadata.look_up(bucket.name, source.key).version if bucket.versioning else None
            marker_id = current.version_id if current and current.is_delete_marker else None
        yield ObjectRecord(source.key, size_bytes=source.size_bytes, marker_id=marker_id)


def _rename(store: Store, bucket: Bucket, source: str, key: str, owner_id: str, seen: Version | None) -> Rename:
    if seen is not None and seen.content.origin_ref and origin_rules.copied_in(store, seen) is None:
        raise ConditionalRequestConflict
    now_ms = store.now_ms()
    return Rename(
        bucket=bucket.name,
        source=source,
        key=key,
        version_id=new_version_id(),
        marker_id=new_version_id(),
        owner_id=owner_id,
        created_ms=now_ms,
        retention=lock_for_new_object(None, object_lock.configuration(bucket), now_ms),
        replication="" if seen is None else replication_state(bucket, key, seen.tags, seen.encryption),
        marker_replication=marker_state(bucket, source),
    )
