"""Bucket and user quotas: the limits, and the rule that decides whether a write exceeds them.

Every metadata engine applies this rule when it commits a write. Source: specs/quotas.md.
"""

from __future__ import annotations

import json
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
    """

    max_bytes: int | None
    max_objects: int | None
    size_bytes: int
    objects: int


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


def error_for(user_id: str | None) -> QuotaExceeded:
    """Return the error for a write that exceeds this user's quota, or the bucket's quota if `user_id` is None.

    If a write exceeds both, engines report the bucket's quota.
    """
    return QuotaExceeded() if user_id is None else UserQuotaExceeded()
