"""Reads and sets the byte and object quotas of buckets and users. Source: specs/quotas.md."""

from __future__ import annotations

from bleepstore.core.store import Store
from bleepstore.domain import quotas
from bleepstore.domain.errors import InvalidArgument
from bleepstore.domain.identity_errors import NoSuchEntity
from bleepstore.domain.names import new_op_id
from bleepstore.domain.quotas import LIMIT_MAX, NO_LIMITS, Limits, Quota
from bleepstore.domain.types import Bucket


def bucket_quota(store: Store, bucket: str) -> Quota:
    """Return a bucket's limits and usage. Raises: NoSuchBucket, NotImplemented (if the engine has no quotas)."""
    return store.metadata.bucket_quota(store.metadata.bucket(bucket))


def set_bucket_quota(store: Store, bucket: str, max_bytes: int | None, max_objects: int | None) -> None:
    """Set a bucket's quota in bytes and in objects. None means no limit.

    Raises: NoSuchBucket, InvalidArgument, NotImplemented.
    """
    limits = _limits(max_bytes, max_objects)
    bucket_quota(store, bucket)  # raises if the engine has no quotas, so that no unenforced limit is stored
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
    metadata = store.metadata
    has_limit = quotas.limits_of(bucket).max_bytes is not None
    checked: dict[str | None, Quota] = {None: metadata.bucket_quota(bucket)} if has_limit else {}
    if user_id is not None:
        checked[user_id] = metadata.user_quota(user_id)
    for whose, quota in checked.items():
        limits, used = Limits(quota.max_bytes), (quota.size_bytes, quota.objects)
        if quotas.admits(limits, used, (size_bytes, 0)):
            continue
        replaced = metadata.look_up(bucket.name, key).version
        if not quotas.admits(limits, used, (size_bytes - (0 if replaced is None else replaced.size_bytes), 0)):
            raise quotas.error_for(whose)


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
