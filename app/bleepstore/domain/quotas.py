"""Bucket and user quotas: the limits, and the rule that decides whether a write exceeds them.

Every metadata engine applies this rule when it commits a write. Source: specs/quotas.md.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from bleepstore.domain.errors import QuotaExceeded, UserQuotaExceeded
from bleepstore.domain.names import canonical_id
from bleepstore.domain.types import Bucket

DOCUMENT: Final = "quota"  # key in `Bucket.documents`
LIMIT_MAX: Final = (1 << 63) - 1
ROOT_ID: Final = canonical_id("root")


class Limits(NamedTuple):
    """The limits of a bucket or a user. None means no limit."""

    max_bytes: int | None = None
    max_objects: int | None = None


NO_LIMITS: Final = Limits()


class Quota(NamedTuple):
    """The quota limits of a bucket or a user, together with the current usage.

    `size_bytes` and `objects` are the usage. Noncurrent versions count towards `size_bytes`, but not towards `objects`.

    `uploads` counts the unfinished uploads, and `reserved_bytes` is what they take from `max_bytes`, in addition to
    `size_bytes`. Both are 0 without a limit on bytes.
    """

    max_bytes: int | None
    max_objects: int | None
    size_bytes: int
    objects: int
    uploads: int = 0
    reserved_bytes: int = 0


class Growth(NamedTuple):
    """The bytes that a part adds to the uploads to one key, less those of the part that it replaces."""

    bucket: Bucket
    key: str
    size_bytes: int


def dump(limits: Limits) -> str:
    return json.dumps(limits, separators=(",", ":"))


def load(text: str) -> Limits:
    return Limits(*json.loads(text))


def limits_of(bucket: Bucket) -> Limits:
    text = bucket.documents.get(DOCUMENT)
    return NO_LIMITS if text is None else load(text)


def counted(writer: str | None, owner_id: str) -> str | None:
    """Return the id of the user whose quota a version counts towards.

    This is the user who wrote the version or, if no writer is recorded, its owner. Return None if that user is root,
    because root has no quota.
    """
    user_id = writer or owner_id
    return None if user_id == ROOT_ID else user_id


def admits(limits: Limits, used: tuple[int, int], change: tuple[int, int]) -> bool:
    """Return whether a quota allows a change in usage. `used` and `change` are (bytes, objects).

    Each limit is checked only if the change increases that quantity, so usage that is already over a limit can still
    shrink. `exceeds` in metadata/sql/quota_steps.py implements the same rule in SQL, and a test checks that they agree.
    """
    (max_bytes, max_objects), (size_bytes, objects), (more_bytes, more_objects) = limits, used, change
    return (more_bytes <= 0 or max_bytes is None or size_bytes + more_bytes <= max_bytes) and (
        more_objects <= 0 or max_objects is None or objects + more_objects <= max_objects
    )


def reserved_bytes(uploads: Iterable[tuple[str, int]], replaceable: Mapping[str, int]) -> int:
    """Return what one bucket's unfinished uploads take from a quota. `uploads` yields their keys and sizes.

    `replaceable` has the bytes that an upload to a key would free. Only one upload can free them, so they are
    subtracted once for each key. metadata/sql/upload_usage.py implements the same rule in SQL.
    """
    by_key = Counter[str]()
    for key, size_bytes in uploads:
        by_key[key] += size_bytes
    return sum(max(0, size_bytes - replaceable.get(key, 0)) for key, size_bytes in by_key.items())


def admits_parts(quota: Quota) -> bool:
    """Return whether a quota allows the unfinished uploads to grow to `quota.reserved_bytes`.

    All reserved bytes must fit, not only the new ones. Otherwise a client could exceed the quota without bound, by
    renaming one object from key to key and uploading parts that would replace it each time.
    """
    return admits(Limits(quota.max_bytes), (quota.size_bytes, 0), (quota.reserved_bytes, 0))


def error_for(user_id: str | None) -> QuotaExceeded:
    """Return the error for a write that exceeds this user's quota, or the bucket's quota if `user_id` is None.

    If a write exceeds both, engines report the bucket's quota.
    """
    return QuotaExceeded() if user_id is None else UserQuotaExceeded()
