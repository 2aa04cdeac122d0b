"""Data types for RenameObject, which moves an object to another key in the same bucket. Source: specs/rename.md."""

from __future__ import annotations

from typing import NamedTuple

from bleepstore.domain.object_lock import Lock
from bleepstore.domain.types import Condition, Guard

TOKEN_WINDOW_MS = 3_600_000  # an idempotency token is kept for between one and two of these windows


class Token(NamedTuple):
    """The idempotency token of a RenameObject request, by which the server recognises a retry.

    The field `text` is the token that the client sent. The field `request` is a digest of the request's parameters.
    """

    text: str
    request: str


class Rename(NamedTuple):
    """The arguments of RenameObject, which moves the current object from one key (`source`) to another (`key`).

    In a versioned bucket, the rename creates a new version with the id `version_id`, and leaves a delete marker at the
    source key. The fields `marker_id` and `owner_id` are that marker's id and owner. The field `retention` is the
    bucket's default retention for new versions.

    The field `seen` makes the rename fail if the source object has changed since the request was authorised. It holds
    the sequence number that the object had at that time, or 0 if the object did not exist. None disables the check.

    The fields `replication` and `marker_replication` are the replication states of the new version and of the marker.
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
    replication: str = ""
    marker_replication: str = ""
    guard: Guard | None = None  # of the new key


def inherited_lock(lock: Lock | None, retention: Lock | None) -> Lock | None:
    """Return the Object Lock settings for the new version that a rename or an append creates.

    `lock` holds the original version's settings, and `retention` holds the bucket's default settings. The new version
    inherits the original's settings. If those include no retention period, it gets the bucket's default period.
    """
    if retention is None or (lock is not None and lock.mode is not None):
        return lock
    return retention._replace(legal_hold=None if lock is None else lock.legal_hold)
