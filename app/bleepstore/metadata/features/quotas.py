"""The engine interface for quotas. Each commit updates the usage counters, and rejects a write that exceeds a limit."""

from __future__ import annotations

from abc import ABC, abstractmethod

from bleepstore.domain.quotas import Limits, Quota
from bleepstore.domain.types import Bucket


class Quotas(ABC):
    """The engine methods for quotas.

    A commit raises QuotaExceeded if it would take a bucket or a user over its limit on bytes or objects. This applies
    to writing an object, completing an upload, appending and renaming. A commit that only deletes is never rejected.
    Quotas are exact, even for a user who writes to several buckets concurrently.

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

    @abstractmethod
    def limit_user(self, user_id: str, limits: Limits) -> None:
        """Set a user's limits. They apply from the next commit."""
