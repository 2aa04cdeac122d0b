"""What a metadata engine does for quotas: it counts in each commit, and refuses writes that would pass a limit."""

from __future__ import annotations

from bleepstore.domain.errors import S3NotImplemented
from bleepstore.domain.quotas import Limits, Quota
from bleepstore.domain.types import Bucket

NO_QUOTAS = "This server's metadata engine has no quotas."


class Quotas:
    """The optional part of the contract for quotas. `has_quotas` says whether the engine has it.

    The limits of a bucket are its document of kind "quota" (domain/quotas.py). A commit that publishes, completes, appends
    or renames raises QuotaExceeded if it makes the bytes or the objects of a bucket or user grow beyond a limit. What only
    deletes is never refused.

    Quotas are exact, also for a user who writes to several buckets at the same moment.

    What counts for a user is what he has written, whoever owns it: `writer` of a version, or else its owner. Root has no
    quota.
    """

    has_quotas = False

    def bucket_quota(self, bucket: Bucket) -> Quota:
        """Return the limits of a bucket and what counts towards them, every acknowledged commit included."""
        raise S3NotImplemented(NO_QUOTAS)

    def user_quota(self, user_id: str) -> Quota:
        """Return the same for a user. One who has written nothing and has no limits is no error."""
        raise S3NotImplemented(NO_QUOTAS)

    def limit_user(self, user_id: str, limits: Limits) -> None:
        """Set the limits of a user. They hold for the next commit."""
        raise S3NotImplemented(NO_QUOTAS)


__all__ = ["Quotas"]
