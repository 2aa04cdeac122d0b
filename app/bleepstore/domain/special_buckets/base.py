"""The questions that features ask about a bucket, with the answers for an ordinary one."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from bleepstore.domain.config.forks import Fork
    from bleepstore.domain.config.origins import Attachment
    from bleepstore.domain.types import Version


class BucketRules:
    """Unless a method says otherwise, a refusal is InvalidBucketState, and names the command that lifts it."""

    fork: Fork | None = None
    attachment: Attachment | None = None  # None once the bucket is detached
    policy_binds_owner = False  # the owner's restricted credentials may not override the bucket policy

    def require_complete(self) -> None:
        """Call this before listing the bucket, or reporting a key as missing. Raises: ServiceUnavailable."""

    def require_deletable(self) -> None:
        pass

    def require_versioning_allowed(self) -> None:
        pass

    def require_lifecycle_allowed(self) -> None:
        pass

    def require_locks_allowed(self) -> None:
        pass

    def require_encryption_allowed(self) -> None:
        pass

    def require_quota_allowed(self) -> None:
        pass

    def require_history_allowed(self) -> None:
        """Call this before rewinding or forking the bucket."""

    def require_trash_allowed(self) -> None:
        pass

    def require_configurable(self) -> None:
        """Call this before changing any of the bucket's settings."""

    def withholds(self, version: Version) -> bool:
        """Return whether a version belongs to another account than its row says, so that nobody may read it here."""
        return False

    def may_be_stale(self, version: Version) -> bool:
        """Return whether only the origin can tell if a version is still its object's present state."""
        return False

    def has_origins_date(self, version: Version) -> bool:
        """Return whether a scan has written the version, as far as its row tells."""
        return False


class RecoveredRules(BucketRules):
    policy_binds_owner = True  # or root's restricted credentials could delete the policy that keeps them out
