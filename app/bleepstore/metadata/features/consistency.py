"""Tells a metadata engine whether a read may return stale data, as `cluster.read_consistency` allows.

Only an S3 client's GET or HEAD may. A write depends on what its request has read before the commit, such as the
bucket's policy or the source of a copy, and the commit does not check those again. Background work is no different: a
stale lifecycle rule would delete objects, and a stale listing would leave objects out of an export.
"""

from __future__ import annotations

from contextvars import ContextVar
from typing import Final

# False only while the calling greenlet handles an S3 request that cannot write.
NEEDS_CURRENT: Final = ContextVar("needs_current", default=True)

__all__ = ["NEEDS_CURRENT"]
