"""What other features must observe in a fork (docs/tasks/rewind.md)."""

from __future__ import annotations

from bleepstore.domain.config.forks import fork_of
from bleepstore.domain.config.names import READ_ONLY
from bleepstore.domain.errors import InvalidBucketState, S3Error, ServiceUnavailable
from bleepstore.domain.special_buckets.base import BucketRules
from bleepstore.domain.types import Bucket


class ForkRules(BucketRules):
    policy_binds_owner = True  # nothing else keeps such credentials from reading what they are denied in the source

    def __init__(self, bucket: Bucket) -> None:
        self.fork, self._bucket = fork_of(bucket), bucket

    def require_complete(self) -> None:
        self.require_finished(ServiceUnavailable)

    def require_deletable(self) -> None:
        self._require_thawed("delete it")

    def require_versioning_allowed(self) -> None:
        self.require_finished()

    def require_lifecycle_allowed(self) -> None:
        self._require_thawed("give it lifecycle rules")

    def require_history_allowed(self) -> None:
        self.require_finished()

    def require_trash_allowed(self) -> None:
        self.require_finished()

    def require_finished(self, error: type[S3Error] = InvalidBucketState) -> None:
        if self.fork and not self.fork.is_finished:
            raise error(
                f"The bucket {self._bucket.name} is a fork that has not finished. If its job is not running, delete it "
                f"with `bleepstore admin buckets discard {self._bucket.name}`."
            )

    def _require_thawed(self, to: str) -> None:
        self.require_finished()
        if READ_ONLY in self._bucket.documents:
            raise InvalidBucketState(
                f"The bucket is a frozen fork. To {to}, run `bleepstore admin buckets thaw {self._bucket.name}` first."
            )
