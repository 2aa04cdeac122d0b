"""Moves objects between storage classes that have a back end of their own, and brings them back for a while.

The bytes are copied, compared with their row and exchanged one blob at a time, as for a bucket that is moved (core/maintenance/move_bucket.py).
Only then does the row get its new class. A killed move is repeated, and skips what is there already. Bytes in the
metadata stay where they are; only their class changes. Parts belong to their upload, so they move for all objects that
share them.
"""

from __future__ import annotations

from bleepstore.core.maintenance.move_copy import copy_blob
from bleepstore.core.maintenance.move_rows import Rows
from bleepstore.core.store import Store
from bleepstore.domain.config.lifecycle import due_after
from bleepstore.domain.errors import (
    InvalidObjectState,
    MethodNotAllowed,
    NoSuchBucket,
    NoSuchKey,
    NoSuchVersion,
    RestoreAlreadyInProgress,
)
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import Attributes, Restored, Version, VersionChange
from bleepstore.metadata.features.lifecycle import Reminder
from bleepstore.storage.base import ObjectStorage

SOON_MS = 60_000


class VersionChanged(Exception):
    """The version that was judged has been deleted, replaced or changed."""


def move(store: Store, version: Version, storage_class: str) -> None:
    """Move a version to a storage class.

    Raises: VersionChanged, WrongBytes (they do not match the row, and stay where they are), ServiceUnavailable, SlowDown.
    """
    attributes = version.attributes._replace(storage_class=storage_class, restored=None)
    _move(store, version, store.storage_for(version.bucket, storage_class), attributes)


def follow_restore(store: Store, version: Version, date_ms: int) -> None:
    """Do what is due at a date for a version that is or was restored: bring its bytes back, or away again.

    Raises: as `move`.
    """
    restored = version.attributes.restored
    if restored is not None and restored.until_ms <= date_ms:
        move(store, version, version.storage_class)
    elif restored is not None and not restored.is_done:
        attributes = version.attributes._replace(restored=restored._replace(is_done=True))
        _move(store, version, store.storage_for(version.bucket), attributes)


def restore(store: Store, version: Version, days: int) -> bool:
    """Begin to bring an object's bytes back to the back end of its bucket, until the midnight after `days`.

    Return True if they are there already, and only stay longer. Raises: InvalidObjectState (its class has no back end of
    its own), RestoreAlreadyInProgress, NoSuchVersion.
    """
    if version.storage_class not in store.own_classes:
        raise InvalidObjectState(StorageClass=version.storage_class)
    before = version.attributes.restored
    if before is not None and not before.is_done:
        raise RestoreAlreadyInProgress
    until_ms = due_after(store.now_ms(), days, store.limits.lifecycle_day_s * 1_000)
    restored = Restored(until_ms, before is not None)
    bucket = store.metadata.bucket(version.bucket)
    # Two reminders come first: if this process dies behind the change, the restore is carried out all the same.
    store.metadata.remind(bucket, [Reminder(store.now_ms() + SOON_MS, version.key), Reminder(until_ms, version.key)])
    if not _change(store, version, version.attributes._replace(restored=restored)):
        raise NoSuchVersion(Key=version.key, VersionId=version.version_id)
    store.metadata.remind(bucket, [Reminder(0, version.key)])
    return before is not None


def _move(store: Store, version: Version, target: ObjectStorage, attributes: Attributes) -> None:
    """Move a version's bytes, and then give it these attributes.

    The version is read again just before the first change. A move that has begun is finished, so that the bytes do not
    stay on two back ends.
    """
    has_begun = False
    for row in Rows(store.metadata, version.bucket).of(version):
        source = store.storage.holder(row.blob)
        if source is target:
            continue
        copy, sure_until_s = target.threads.offload(copy_blob, source, row.blob, row.claim, target)
        has_begun = has_begun or _is_as_judged(store, version)
        if not (has_begun and row.exchange(copy, store.now_ms(), sure_until_s)):
            target.threads.offload(target.delete, copy)  # certainly refused, so no row refers to it
        if not has_begun:
            raise VersionChanged
    if not ((has_begun or _is_as_judged(store, version)) and _change(store, version, attributes)):
        raise VersionChanged


def _is_as_judged(store: Store, version: Version) -> bool:
    now = store.metadata.look_up(version.bucket, version.key, version.version_id).version
    if now is None:
        return False
    judged = (version.sequence, version.is_current, version.tags, version.attributes)
    return (now.sequence, now.is_current, now.tags, now.attributes) == judged


def _change(store: Store, version: Version, attributes: Attributes) -> bool:
    change = VersionChange(sequence=version.sequence, attributes=attributes)
    try:
        store.metadata.update_version(version.bucket, version.key, version.version_id, change, new_op_id())
    except (NoSuchBucket, NoSuchKey, NoSuchVersion, MethodNotAllowed):
        return False
    return True


__all__ = ["VersionChanged", "follow_restore", "move", "restore"]
