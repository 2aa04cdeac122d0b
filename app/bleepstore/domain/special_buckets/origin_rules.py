"""What other features must observe in a bucket with an origin (docs/tasks/origins.md)."""

from __future__ import annotations

from bleepstore.domain.config.names import ORIGIN_WRITES
from bleepstore.domain.config.origins import Attachment, Copy, State, attachment_of
from bleepstore.domain.errors import InvalidBucketState, ServiceUnavailable
from bleepstore.domain.special_buckets.base import BucketRules
from bleepstore.domain.types import NULL_VERSION, Bucket, Version


def rules_for(bucket: Bucket) -> BucketRules:
    found = attachment_of(bucket)
    assert found is not None
    if found.is_scanned and ORIGIN_WRITES in bucket.documents:
        return WritableRules(bucket.name, found)
    return DetachedRules(found) if found.state is State.DETACHED else AttachedRules(bucket.name, found)


class DetachedRules(BucketRules):
    """Only the dates of its objects still tell of the origin."""

    def __init__(self, attachment: Attachment) -> None:
        self._found = attachment

    def has_origins_date(self, version: Version) -> bool:
        if version.version_id != NULL_VERSION or version.is_delete_marker:
            return False
        newest_ms = self._found.taken_over.newest_ms if self._found.taken_over else 0
        return bool(self._found.is_scanned or version.content.origin_ref or version.modified_ms <= newest_ms)


class AttachedRules(DetachedRules):
    def __init__(self, name: str, attachment: Attachment) -> None:
        self._name = name
        self._found = self.attachment = attachment

    def require_complete(self) -> None:
        if self._found.state is State.INDEXING:
            raise ServiceUnavailable(f"The bucket {self._name} is still indexing its origin. Try again later.")

    def require_deletable(self) -> None:
        if self._found.is_scanned:
            raise InvalidBucketState(
                f"The bucket follows an origin. To delete it, run `bleepstore admin origin discard {self._name}`."
            )

    def require_versioning_allowed(self) -> None:
        self._require_taken_over("versioning")

    def require_lifecycle_allowed(self) -> None:
        self._require_taken_over("lifecycle rules")

    def require_locks_allowed(self) -> None:
        raise InvalidBucketState(
            "Object Lock cannot protect the bytes in the bucket's origin. "
            f"Run `bleepstore admin origin detach {self._name}` first."
        )

    def require_encryption_allowed(self) -> None:
        if self._found.copy is not Copy.NEVER:
            raise InvalidBucketState(
                "The bucket copies objects from its origin, and these copies would not be encrypted. Attach it again "
                f"with --copy never, or run `bleepstore admin origin detach {self._name}` first."
            )

    def require_history_allowed(self) -> None:
        raise InvalidBucketState(
            f"The bucket {self._name} needs its origin. Run `bleepstore admin origin detach {self._name}` first."
        )

    def require_trash_allowed(self) -> None:
        raise InvalidBucketState(
            f"A bucket with an origin cannot have a trash. Run `bleepstore admin origin detach {self._name}` first."
        )

    def may_be_stale(self, version: Version) -> bool:
        return self._found.is_scanned and bool(version.content.origin_ref or not version.size_bytes)

    def _require_taken_over(self, setting: str) -> None:
        if self._found.is_scanned:
            raise InvalidBucketState(
                f"A bucket that follows an origin cannot have {setting}. "
                f"Run `bleepstore admin origin take-over {self._name}` first."
            )


class WritableRules(AttachedRules):
    """The origin has only each key's present bytes, and nothing may reject a row once the origin has changed."""

    def require_deletable(self) -> None:
        raise InvalidBucketState(
            "The bucket follows a writable origin. To delete it, restart without `writable`, and run `bleepstore admin "
            f"origin discard {self._name}`."
        )

    def require_versioning_allowed(self) -> None:
        raise _lacks("versioning")

    def require_lifecycle_allowed(self) -> None:
        raise _lacks("lifecycle rules")

    def require_locks_allowed(self) -> None:
        raise _lacks("Object Lock")

    def require_encryption_allowed(self) -> None:
        raise _lacks("encryption")

    def require_quota_allowed(self) -> None:
        raise _lacks("a quota")

    def require_history_allowed(self) -> None:
        raise _lacks("rewinds or forks")

    def require_trash_allowed(self) -> None:
        raise _lacks("a trash")


def _lacks(feature: str) -> InvalidBucketState:
    return InvalidBucketState(f"A bucket with a writable origin cannot have {feature}. Only an ordinary bucket can.")
