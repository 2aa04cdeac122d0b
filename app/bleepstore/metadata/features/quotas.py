"""The engine interface for quotas. Each commit updates the usage counters, and rejects a write that exceeds a limit."""

from __future__ import annotations

from abc import ABC, abstractmethod

from bleepstore.domain.quotas import Growth, Limits, Quota
from bleepstore.domain.types import Bucket


class Quotas(ABC):
    """The engine methods for quotas.

    A commit raises QuotaExceeded if it would take a bucket or a user over its limit on bytes or objects. This applies
    to writing an object or a part, completing an upload, appending and renaming. A commit that only deletes is never
    rejected. Quotas are exact, even for a user who writes to several buckets concurrently.

    The usage includes the bytes that unfinished uploads reserve (`quotas.reserved_bytes`). There are two exceptions:
    completing an upload ignores all of them, and an append ignores those of its own upload.

    A version counts against the quota of the user who wrote it (its `writer` field). If that field is not set, the
    version counts against its owner. The root user has no quota.

    A bucket's limits are stored in its "quota" configuration document (domain/quotas.py).
    """

    @abstractmethod
    def bucket_quota(self, bucket: Bucket) -> Quota:
        """Return a bucket's limits and current usage, including every acknowledged commit."""

    @abstractmethod
    def user_quota(self, user_id: str) -> Quota:
        """Return a user's limits and current usage. This also works for a user who has no limits and no objects."""

    def user_limits(self, user_id: str) -> Limits:
        """Return a user's limits. An engine overrides this if that is cheaper than reading the usage too."""
        return Limits(*self.user_quota(user_id)[:2])

    def quota_after(self, growth: Growth, user_id: str | None) -> Quota:
        """Return a user's quota, or the bucket's for None, as it would be after a part was added to an open upload.

        The default is for engines that do not count parts.
        """
        return self.bucket_quota(growth.bucket) if user_id is None else self.user_quota(user_id)

    def noncurrent_bytes(self, bucket: Bucket) -> int | None:
        """Return the size of a bucket's noncurrent versions, or None if the engine cannot tell.

        This may read all its versions, page by page. The result is exact only if the bucket does not change meanwhile.
        """
        return None

    @abstractmethod
    def limit_user(self, user_id: str, limits: Limits) -> None:
        """Set a user's limits. They apply from the next commit."""
