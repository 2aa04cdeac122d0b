"""The hook through which other features learn what is different in a bucket that has an origin, is a fork or a
trash, or holds recovered objects.

Ask `rules_of(bucket)` instead of looking for these buckets' documents. A server without them imports only `base.py`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from bleepstore.domain.config.names import FORK, ORIGIN, ORIGIN_FINDINGS, ORIGIN_WRITES, RECOVERED, TRASH, TRASH_OF
from bleepstore.domain.special_buckets.base import BucketRules, RecoveredRules
from bleepstore.domain.types import Bucket
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.domain.special_buckets import fork_rules, origin_rules, trash_rules
else:
    fork_rules = LazyModule("bleepstore.domain.special_buckets.fork_rules")
    origin_rules = LazyModule("bleepstore.domain.special_buckets.origin_rules")
    trash_rules = LazyModule("bleepstore.domain.special_buckets.trash_rules")

DOCUMENTS: Final = (ORIGIN, ORIGIN_FINDINGS, ORIGIN_WRITES, FORK, TRASH, TRASH_OF)

_ORDINARY: Final = BucketRules()
_RECOVERED: Final = RecoveredRules()


def rules_of(bucket: Bucket) -> BucketRules:
    if ORIGIN in bucket.documents:
        return origin_rules.rules_for(bucket)
    if FORK in bucket.documents:
        return fork_rules.ForkRules(bucket)
    if TRASH_OF in bucket.documents:
        return trash_rules.TrashRules(bucket)
    return _RECOVERED if RECOVERED in bucket.documents else _ORDINARY
