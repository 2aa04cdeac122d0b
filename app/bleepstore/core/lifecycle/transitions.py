"""Moves objects between storage classes that have their own backend, and implements RestoreObject for those classes.

A transition works like a bucket move (core/maintenance/move_bucket.py). Each of the object's blobs is copied and
verified, and the metadata is pointed at the copy. The object's storage class changes only after all its blobs have
moved. If a transition is interrupted, it is run again and skips the blobs that were already moved.

Small objects that are stored inline in the metadata stay there, and only their class changes. If several objects of
the bucket share the parts of one upload, a transition of one object also moves the data that the others share with it.
Other buckets keep the old blobs (core/maintenance/own_parts.py).
"""

from __future__ import annotations

from collections.abc import Iterable

from bleepstore.core.buckets import origin_rules
from bleepstore.core.feed.describe import update_op_id
from bleepstore.core.integrity import damage
from bleepstore.core.integrity.expected import Problem
from bleepstore.core.maintenance.move_copy import WrongBytes, copy_blob
from bleepstore.core.maintenance.move_rows import Rows
from bleepstore.core.maintenance.own_parts import with_own_parts
from bleepstore.core.store import Store
from bleepstore.domain.config.lifecycle import due_after
from bleepstore.domain.errors import (
    EntityTooLarge,
    InternalError,
    InvalidBucketState,
    InvalidObjectState,
    MethodNotAllowed,
    NoSuchBucket,
    NoSuchKey,
    NoSuchVersion,
    RestoreAlreadyInProgress,
)
from bleepstore.domain.types import Attributes, Bucket, Restored, Version, VersionChange
from bleepstore.metadata.features.lifecycle import Reminder
from bleepstore.storage.base import ObjectStorage

SOON_MS = 60_000


class VersionChanged(Exception):
    """The version was deleted, replaced or changed after the lifecycle rules were evaluated for it."""


def move(store: Store, version: Version, storage_class: str) -> None:
    """Change a version's storage class, and move its blobs to the backend for that class.

    A blob whose content does not match its metadata is not moved.

    Raises: WrongBytes (for such a blob), VersionChanged, ServiceUnavailable, SlowDown.
    """
    attributes = version.attributes._replace(storage_class=storage_class, restored=None)
    subject = "restore_expired" if storage_class == version.storage_class else "transition"
    _move(store, version, store.storage_for(version.bucket, storage_class), attributes, subject)


def follow_restore(store: Store, version: Version, date_ms: int) -> None:
    """Move a version's blobs to carry out a temporary restore (RestoreObject), or to end an expired restore.

    A pending restore moves the blobs from the dedicated backend of the version's storage class to the bucket's ordinary
    backend. When the restore has expired, they are moved back.

    Raises: the same errors as `move`.
    """
    restored = version.attributes.restored
    if restored is not None and restored.until_ms <= date_ms:
        move(store, version, version.storage_class)
    elif restored is not None and not restored.is_done:
        attributes = version.attributes._replace(restored=restored._replace(is_done=True))
        _move(store, version, store.storage_for(version.bucket), attributes, "restored")


def restore(store: Store, version: Version, days: int) -> bool:
    """Handle RestoreObject: schedule a temporary move of an object to its bucket's backend.

    The object stays there for `days` days, rounded up to the next midnight. It then returns to the backend of its
    storage class.

    Return False if a new restore was scheduled. Return True if the object is already restored, in which case only the
    expiry time changes.

    Raises: InvalidObjectState (the object's class has no backend of its own), RestoreAlreadyInProgress, NoSuchVersion.
    """
    if version.storage_class not in store.own_classes:
        raise InvalidObjectState(StorageClass=version.storage_class)
    before = version.attributes.restored
    if before is not None and not before.is_done:
        raise RestoreAlreadyInProgress
    until_ms = due_after(store.now_ms(), days, store.limits.lifecycle_day_s * 1_000)
    restored = Restored(until_ms, before is not None)
    bucket = store.metadata.bucket(version.bucket)
    # Schedule the rechecks first, so that the restore still happens if this process dies right after the change.
    store.metadata.remind(bucket, [Reminder(store.now_ms() + SOON_MS, version.key), Reminder(until_ms, version.key)])
    if not _change(store, version, version.attributes._replace(restored=restored), "restore"):
        raise NoSuchVersion(Key=version.key, VersionId=version.version_id)
    store.metadata.remind(bucket, [Reminder(0, version.key)])
    return before is not None


def schedule_restore_rechecks(store: Store, bucket: Bucket, pairs: Iterable[tuple[Version, str]]) -> None:
    """Make sure that a restore still completes and expires in the row that a rename, rewind or fork is about to write.

    The lifecycle worker does both when it rechecks the row's key. Each pair holds an object and its key in `bucket`.
    """
    reminders = [
        Reminder(due_ms, key)
        for version, key in pairs
        if version.attributes.restored is not None
        for due_ms in (store.now_ms() + SOON_MS, version.attributes.restored.until_ms)
    ]
    if reminders:
        store.metadata.remind(bucket, reminders)


def _move(store: Store, version: Version, target: ObjectStorage, attributes: Attributes, subject: str) -> None:
    """Move a version's blobs to the backend `target`, and then store `attributes` as the version's attributes.

    Raises: VersionChanged if the version has changed since the lifecycle rules were evaluated.
    """
    if version.content.origin_ref:
        version = _copied_in(store, version)
    version = with_own_parts(store, version, target)
    has_begun = False
    for row in Rows(store.metadata, version.bucket).of(version):
        if store.storage.holder(row.blob) is target:
            continue
        try:
            copy, sure_until_s = target.threads.offload(copy_blob, store, row.blob, row.expected, target)
        except WrongBytes as wrong:
            if not (_is_unchanged(store, version) and row.is_unchanged()):
                raise VersionChanged from wrong
            damage.report(store.metadata, damage.Finding.of(version, row.blob, wrong.problems[0].detail))
            raise
        # Check that the version is unchanged just before the metadata is pointed at the first copy. Do not check again
        # for the other blobs, because stopping halfway would leave the object split across two backends.
        has_begun = has_begun or _is_unchanged(store, version)
        if not (has_begun and row.exchange(copy, store.now_ms(), sure_until_s)):
            target.threads.offload(target.delete, copy)  # the commit definitely failed, so no row refers to the copy
            if not has_begun or row.is_shared():  # the next attempt gives the bucket its own parts
                raise VersionChanged
    if not ((has_begun or _is_unchanged(store, version)) and _change(store, version, attributes, subject)):
        raise VersionChanged


def _copied_in(store: Store, version: Version) -> Version:
    try:
        now = origin_rules.copied_in(store, version)
    except (InternalError, InvalidBucketState, EntityTooLarge) as error:  # it must not hold up the other objects
        raise WrongBytes([Problem("unreadable", error.message)]) from error
    if now is None:
        raise VersionChanged
    return version._replace(content=now.content, checksum=now.checksum)


def _is_unchanged(store: Store, version: Version) -> bool:
    now = store.metadata.look_up(version.bucket, version.key, version.version_id).version
    if now is None:
        return False
    evaluated = (version.sequence, version.is_current, version.tags, version.attributes)
    return (now.sequence, now.is_current, now.tags, now.attributes) == evaluated


def _change(store: Store, version: Version, attributes: Attributes, subject: str) -> bool:
    change = VersionChange(sequence=version.sequence, attributes=attributes)
    try:
        operation = update_op_id(store, version, subject)
        store.metadata.update_version(version.bucket, version.key, version.version_id, change, operation)
    except NoSuchBucket, NoSuchKey, NoSuchVersion, MethodNotAllowed:
        return False
    return True
