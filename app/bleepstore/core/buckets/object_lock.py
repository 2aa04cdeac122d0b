"""Object Lock: the bucket configuration, and changes to a version's retention and legal hold."""

from __future__ import annotations

from collections.abc import Callable

from bleepstore.core.buckets import documents
from bleepstore.core.feed.describe import update_op_id
from bleepstore.core.store import Store
from bleepstore.domain import object_lock
from bleepstore.domain.errors import (
    ConditionalRequestConflict,
    InvalidBucketState,
    InvalidRequest,
    NoSuchVersion,
    ObjectLocked,
)
from bleepstore.domain.names import new_op_id
from bleepstore.domain.object_lock import DOCUMENT, Configuration, Lock, LockChange
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import Bucket, Version, VersionChange, Versioning

CHANGE_ATTEMPTS_MAX = 10
LAG_REPORTED_MIN_S = 5  # the ObjectLocked message mentions the lag if the store's date is this far behind


configuration = documents.reader(DOCUMENT, object_lock.load_configuration, "object lock")


def require(bucket: Bucket) -> None:
    """Raise InvalidRequest unless Object Lock is enabled on the bucket."""
    if DOCUMENT not in bucket.documents:
        raise InvalidRequest("Bucket is missing Object Lock Configuration")


def put_configuration(store: Store, bucket: Bucket, new: Configuration) -> None:
    """Enable Object Lock, or replace the bucket's default retention. Existing versions are not affected.

    Raises: InvalidBucketState (versioning is not enabled), InvalidRetentionPeriod, InvalidArgument,
    NoSuchBucket.
    """
    rules_of(bucket).require_locks_allowed()
    if new.retention is not None:
        object_lock.check_retention(new.retention)
    if bucket.versioning is not Versioning.ENABLED:
        raise InvalidBucketState("Versioning must be 'Enabled' on the bucket to apply a Object Lock configuration")
    store.metadata.put_document(bucket.name, DOCUMENT, object_lock.dump_configuration(new), new_op_id())


def put_retention(
    store: Store, version: Version, mode: str | None, until_ms: int | None, *, bypasses_governance: bool
) -> None:
    """Replace a version's retention, or remove it if `mode` is None.

    Raises: ObjectLocked (the change would weaken an active retention), InvalidArgument (the date is in the past),
    NoSuchVersion.
    """
    if until_ms is not None:
        object_lock.check_until(until_ms, store.now_ms())

    def changed(old: Lock | None) -> Lock:
        new = Lock(mode, until_ms, None if old is None else old.legal_hold)
        date_ms = store.date_ms()
        try:
            object_lock.check_change(old, new, date_ms, bypasses_governance=bypasses_governance)
        except ObjectLocked:
            raise locked_error(store.now_ms(), date_ms) from None
        return new

    _change(store, version, "retention", changed)


def put_legal_hold(store: Store, version: Version, *, is_on: bool) -> None:
    """Set or clear a version's legal hold. Raises: NoSuchVersion."""
    _change(store, version, "legal_hold", lambda old: (old or Lock())._replace(legal_hold=is_on))


def locked_error(now_ms: int, date_ms: int) -> ObjectLocked:
    """Build the ObjectLocked error to send to a client.

    Retention is checked against `date_ms`, a conservative estimate of the current time. This estimate can lag behind
    the server's clock (`now_ms`), so a client may see a retention period enforced after it seems to have ended. To
    explain this, the error message reports any significant lag.
    """
    lag_s = (now_ms - date_ms) // 1_000
    if not date_ms or lag_s < LAG_REPORTED_MIN_S:
        return ObjectLocked()
    return ObjectLocked(
        f"{ObjectLocked.default} Retention is checked against the store's date, which is {lag_s} s behind the "
        "server's clock: see `bleepstore clock`."
    )


def _change(store: Store, version: Version, subject: str, changed: Callable[[Lock | None], Lock]) -> None:
    """Replace a version's retention and legal hold with the result of calling `changed` on the current values.

    If another request changes them concurrently, read them again and retry.
    """
    seen, operation = version.lock, update_op_id(store, version, subject)
    for _ in range(CHANGE_ATTEMPTS_MAX):
        change = VersionChange(sequence=version.sequence, lock=LockChange(seen, changed(seen)))
        try:
            store.metadata.update_version(version.bucket, version.key, version.version_id, change, operation)
        except ConditionalRequestConflict:
            now = store.metadata.look_up(version.bucket, version.key, version.version_id).version
            if now is None or now.sequence != version.sequence:
                raise NoSuchVersion(Key=version.key, VersionId=version.version_id) from None
            seen = now.lock
        else:
            return
    raise ConditionalRequestConflict
