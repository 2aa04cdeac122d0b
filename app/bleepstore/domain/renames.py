"""Data types for RenameObject, which moves an object to another key in the same bucket. Source: specs/rename.md."""

from __future__ import annotations

from typing import NamedTuple

from bleepstore.domain.object_lock import Lock
from bleepstore.domain.types import Condition

TOKEN_WINDOW_MS = 3_600_000  # an idempotency token is kept for between one and two of these windows


class Token(NamedTuple):
    """A client's idempotency token, which identifies a retried request. `request` is a digest of the parameters."""

    text: str
    request: str


class Rename(NamedTuple):
    """The arguments of RenameObject, which moves the current object of `source` to a different `key`.

    In a versioned bucket, `version_id` is the id of the new version, and `marker_id` and `owner_id` belong to the
    delete marker left at `source`. `retention` is the bucket's default retention for new versions. `seen` is the
    sequence of the object for which the caller was authorised, or 0 if there was no object.
    """

    bucket: str
    source: str
    key: str
    version_id: str
    marker_id: str
    owner_id: str
    created_ms: int
    condition: Condition | None = None
    source_condition: Condition | None = None
    retention: Lock | None = None
    seen: int | None = None
    token: Token | None = None


def inherited_lock(lock: Lock | None, retention: Lock | None) -> Lock | None:
    """Return the lock of a derived version: the source's lock, plus the bucket's default retention if it had none."""
    if retention is None or (lock is not None and lock.mode is not None):
        return lock
    return retention._replace(legal_hold=None if lock is None else lock.legal_hold)
