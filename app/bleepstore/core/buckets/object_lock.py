"""Object lock: the configuration of buckets, and changes of versions' retention and legal hold."""

from __future__ import annotations

from collections.abc import Callable

from bleepstore.core.store import Store
from bleepstore.domain import object_lock
from bleepstore.domain.errors import (
    ConditionalRequestConflict,
    InternalError,
    InvalidBucketState,
    InvalidRequest,
    NoSuchVersion,
    ObjectLocked,
    S3NotImplemented,
)
from bleepstore.domain.names import new_op_id
from bleepstore.domain.object_lock import DOCUMENT, Configuration, Lock, LockChange
from bleepstore.domain.types import Bucket, Version, VersionChange, Versioning

CHANGE_ATTEMPTS_MAX = 10
LAG_TOLD_S = 5  # from this lag of the store's date on, the refusal by a lock mentions it


def configuration(bucket: Bucket) -> Configuration | None:
    """Return the bucket's object lock, or None if it has none. Raises: InternalError if it cannot be read."""
    text = bucket.documents.get(DOCUMENT)
    if text is None:
        return None
    try:
        return object_lock.load_configuration(text)
    except (ValueError, TypeError) as error:
        raise InternalError("The bucket's object lock configuration cannot be read.") from error


def require(bucket: Bucket) -> None:
    """Raises: InvalidRequest if the bucket has no object lock."""
    if DOCUMENT not in bucket.documents:
        raise InvalidRequest("Bucket is missing Object Lock Configuration")


def require_engine(store: Store) -> None:
    """Raises: S3NotImplemented."""
    if not store.metadata.locks:
        raise S3NotImplemented(f"The metadata engine {store.metadata.name} has no object lock.")


def put_configuration(store: Store, bucket: Bucket, new: Configuration) -> None:
    """Enable object lock, or replace the bucket's default retention. Existing versions stay as they are.

    Raises: InvalidBucketState (versioning is not enabled), InvalidRetentionPeriod, InvalidArgument, S3NotImplemented,
    NoSuchBucket.
    """
    require_engine(store)
    if new.retention is not None:
        object_lock.check_retention(new.retention)
    if bucket.versioning is not Versioning.ENABLED:
        raise InvalidBucketState("Versioning must be 'Enabled' on the bucket to apply a Object Lock configuration")
    store.metadata.put_document(bucket.name, DOCUMENT, object_lock.dump_configuration(new), new_op_id())


def put_retention(
    store: Store, version: Version, mode: str | None, until_ms: int | None, *, bypasses_governance: bool
) -> None:
    """Replace a version's retention, or remove it if `mode` is None.

    Raises: ObjectLocked if that would weaken a retention in force, InvalidArgument (a date in the past), NoSuchVersion.
    """
    if until_ms is not None:
        object_lock.check_until(until_ms, store.now_ms())

    def changed(old: Lock | None) -> Lock:
        new = Lock(mode, until_ms, None if old is None else old.legal_hold)
        date_ms = store.date_ms()
        try:
            object_lock.check_change(old, new, date_ms, bypasses_governance=bypasses_governance)
        except ObjectLocked:
            raise refusal(store.now_ms(), date_ms) from None
        return new

    _change(store, version, changed)


def put_legal_hold(store: Store, version: Version, *, is_on: bool) -> None:
    """Raises: NoSuchVersion."""
    _change(store, version, lambda old: (old or Lock())._replace(legal_hold=is_on))


def refusal(now_ms: int, date_ms: int) -> ObjectLocked:
    """Return the refusal by a lock. If the store's date lags, it says so: the retention may seem to be over."""
    behind_s = (now_ms - date_ms) // 1_000
    if not date_ms or behind_s < LAG_TOLD_S:
        return ObjectLocked()
    return ObjectLocked(
        f"{ObjectLocked.default} Retentions end by the store's date, which is {behind_s} s behind the server's clock: "
        "see `bleepstore clock`."
    )


def _change(store: Store, version: Version, changed: Callable[[Lock | None], Lock]) -> None:
    """Change a lock, and decide anew if another change came in between."""
    seen = version.lock
    for _ in range(CHANGE_ATTEMPTS_MAX):
        change = VersionChange(sequence=version.sequence, lock=LockChange(seen, changed(seen)))
        try:
            store.metadata.update_version(version.bucket, version.key, version.version_id, change, new_op_id())
        except ConditionalRequestConflict:
            now = store.metadata.look_up(version.bucket, version.key, version.version_id).version
            if now is None or now.sequence != version.sequence:
                raise NoSuchVersion(Key=version.key, VersionId=version.version_id) from None
            seen = now.lock
        else:
            return
    raise ConditionalRequestConflict


__all__ = ["configuration", "put_configuration", "put_legal_hold", "put_retention", "require", "require_engine"]
