"""Tells a metadata engine that a request must not read stale data, whatever `cluster.read_consistency` allows.

A write depends on what its request has read before the commit, such as the bucket's policy, default encryption and
default retention, or the source of a copy. The commit does not check those again.
"""

from __future__ import annotations

from contextvars import ContextVar
from typing import Final

# True while the calling greenlet handles a request that may write. It applies to `bucket` and `look_up`.
NEEDS_CURRENT: Final = ContextVar("needs_current", default=False)

__all__ = ["NEEDS_CURRENT"]
