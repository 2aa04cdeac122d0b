"""Reads and sets the byte and object quotas of buckets and users. Source: specs/quotas.md."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from bleepstore.core.store import Store
from bleepstore.domain import quotas
from bleepstore.domain.config.names import TRASH
from bleepstore.domain.errors import InvalidArgument, QuotaExceeded
from bleepstore.domain.identity_errors import NoSuchEntity
from bleepstore.domain.names import new_op_id
from bleepstore.domain.quotas import LIMIT_MAX, NO_LIMITS, Growth, Limits, Quota
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import Bucket, Upload
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.trash import settings as trash
else:
    trash = LazyModule("bleepstore.core.trash.settings")

PRECHECK_MIN_BYTES: Final = 1 << 20  # for bodies of this size or more, the quota is checked before the body is received
UPLOADS_MAX: Final = 10_000  # unfinished uploads under one limit on bytes; each write under that limit reads them


def bucket_quota(store: Store, bucket: str) -> Quota:
    """Return a bucket's limits and usage. Raises: NoSuchBucket, NotImplemented (if the engine has no quotas)."""
    return store.metadata.bucket_quota(store.metadata.bucket(bucket))


def set_bucket_quota(store: Store, bucket: str, max_bytes: int | None, max_objects: int | None) -> None:
    """Set a bucket's quota in bytes and in objects. None means no limit.

    Raises: NoSuchBucket, InvalidArgument, NotImplemented.
    """
    limits = _limits(max_bytes, max_objects)
    bucket_quota(store, bucket)  # raises if the engine has no quotas, so that no unenforced limit is stored
    rules = rules_of(store.metadata.bucket(bucket))
    rules.require_configurable()
    if limits != NO_LIMITS:
        rules.require_quota_allowed()
    text = None if limits == NO_LIMITS else quotas.dump(limits)
    store.metadata.put_document(bucket, quotas.DOCUMENT, text, new_op_id())


def user_quota(store: Store, user: str) -> Quota:
    """Return a user's quota limits, and the amount that the user stores across all buckets.

    `user` is the name of an IAM user or of a user defined in the configuration. Raises: NoSuchEntity, NotImplemented.
    """
    return store.metadata.user_quota(_user_id(store, user))


def set_user_quota(store: Store, user: str, max_bytes: int | None, max_objects: int | None) -> None:
    """Set a user's quota in bytes and in objects. None means no limit.

    Raises: NoSuchEntity, InvalidArgument, NotImplemented.
    """
    store.metadata.limit_user(_user_id(store, user), _limits(max_bytes, max_objects))


def require_room(store: Store, bucket: Bucket, key: str, user_id: str | None, size_bytes: int) -> None:
    """Raise QuotaExceeded if an object of this size would exceed the bucket's or the user's quota.

    This is only an early check, which avoids receiving a body that would be rejected. The metadata engine enforces the
    quotas when it commits the write, as it does every precondition of a write (invariant I7 in DESIGN.md).

    `user_id` is the user whose quota is charged for the object. It is None for the root user, who has no quota.

    Raises: QuotaExceeded, NoSuchBucket.
    """
    for whose in _limited(store, bucket, user_id):
        quota = _quota(store, bucket, whose)
        limits, used = Limits(quota.max_bytes), (quota.size_bytes + quota.reserved_bytes, quota.objects)
        if quotas.admits(limits, used, (size_bytes, 0)):
            continue
        replaced = store.metadata.look_up(bucket.name, key).version
        if not quotas.admits(limits, used, (size_bytes - (0 if replaced is None else replaced.size_bytes), 0)):
            raise quotas.error_for(whose)


def require_room_for_part(store: Store, bucket: Bucket, upload: Upload, number: int, size_bytes: int | None) -> None:
    """Check early, like `require_room`, whether a large part would exceed a quota. Raises: QuotaExceeded."""
    if size_bytes is None or size_bytes < PRECHECK_MIN_BYTES:
        return
    for whose in _limited(store, bucket, quotas.counted(upload.writer, upload.owner_id)):
        replaced = store.metadata.parts(upload.upload_id, number, number, 1)
        growth = Growth(bucket, upload.key, size_bytes - sum(part.size_bytes for part in replaced))
        if growth.size_bytes > 0 and not quotas.admits_parts(store.metadata.quota_after(growth, whose)):
            raise quotas.error_for(whose)


def require_room_for_upload(store: Store, bucket: Bucket, user_id: str | None) -> None:
    """Raise QuotaExceeded if a limit on bytes has UPLOADS_MAX unfinished uploads. Concurrent requests may add a few."""
    for whose in _limited(store, bucket, user_id):
        if _quota(store, bucket, whose).uploads >= UPLOADS_MAX:
            raise QuotaExceeded(
                f"A {'bucket' if whose is None else 'user'} with a quota can have at most {UPLOADS_MAX:,} unfinished "
                "multipart uploads. Complete or abort some."
            )


def _limited(store: Store, bucket: Bucket, user_id: str | None) -> Iterator[str | None]:
    """Yield None if the bucket has a limit on bytes, and then `user_id` if that user has one.

    Raises: QuotaExceeded if the bucket's trash, or the user's share of all trashes, is too large.
    """
    if TRASH in bucket.documents:
        trash.require_room(store, bucket, user_id)
    if quotas.limits_of(bucket).max_bytes is not None:
        yield None
    if user_id is not None and store.metadata.user_limits(user_id).max_bytes is not None:
        yield user_id


def _quota(store: Store, bucket: Bucket, user_id: str | None) -> Quota:
    return store.metadata.bucket_quota(bucket) if user_id is None else store.metadata.user_quota(user_id)


def _user_id(store: Store, name: str) -> str:
    user = store.identities().user(name)
    if user is None:
        raise NoSuchEntity(f"The user with name {name} cannot be found.")
    return user.id


def _limits(max_bytes: int | None, max_objects: int | None) -> Limits:
    for name, limit in (("max_bytes", max_bytes), ("max_objects", max_objects)):
        if limit is not None and not 0 <= limit <= LIMIT_MAX:
            raise InvalidArgument(
                f"A quota is a number between 0 and {LIMIT_MAX}.", ArgumentName=name, ArgumentValue=str(limit)
            )
    return Limits(max_bytes, max_objects)
