"""What other features must observe in the bucket that holds a trash (docs/tasks/trash.md)."""

from __future__ import annotations

from typing import NoReturn

from bleepstore.domain.errors import InvalidBucketState
from bleepstore.domain.special_buckets.base import BucketRules
from bleepstore.domain.trash import Kept
from bleepstore.domain.types import Bucket, Version


class TrashRules(BucketRules):
    policy_binds_owner = True

    def __init__(self, bucket: Bucket) -> None:
        self._bucket = bucket

    def withholds(self, version: Version) -> bool:
        # Sequence 0 is an imagined version, which has no entry.
        return bool(version.sequence) and Kept.of(version).tenant_id(self._bucket) is not None

    def _refuse(self) -> NoReturn:
        raise InvalidBucketState(
            f"The bucket {self._bucket.name} is a trash, and has no settings or history of its own. "
            "`bleepstore admin trash status` shows whose."
        )

    require_deletable = require_versioning_allowed = require_lifecycle_allowed = require_locks_allowed = _refuse
    require_encryption_allowed = require_quota_allowed = require_history_allowed = require_trash_allowed = _refuse
    require_configurable = _refuse
