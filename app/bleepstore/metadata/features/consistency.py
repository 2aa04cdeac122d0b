"""Tells a metadata engine whether a read may return stale data, as `cluster.read_consistency` allows.

Only an S3 client's GET or HEAD may. A write depends on what its request has read before the commit, such as the
bucket's policy or the source of a copy, and the commit may not check those again. Background work is no different: a
stale lifecycle rule would delete objects, and a stale listing would leave objects out of an export.
"""

from __future__ import annotations

from contextvars import ContextVar
from typing import Final

from bleepstore.domain.types import Bucket

# False only while the calling greenlet handles an S3 request that cannot write.
NEEDS_CURRENT: Final = ContextVar("needs_current", default=True)
# Set while a request relies on the result of `last_seen_bucket`. If the bucket has another generation by now, `publish`
# raises ConditionalRequestConflict.
ASSUMED_BUCKET: Final[ContextVar[Bucket | None]] = ContextVar("assumed_bucket", default=None)
