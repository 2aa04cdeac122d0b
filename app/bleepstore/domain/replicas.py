"""The rules for a replica's time, its place among a key's versions, and its lock. Source: specs/replicas.md."""

from __future__ import annotations

from typing import Final

from bleepstore.domain.dates import iso_date
from bleepstore.domain.errors import InvalidArgument
from bleepstore.domain.names import VERSION_TIME_DIGITS, has_version_time, is_seed_id
from bleepstore.domain.object_lock import COMPLIANCE, Lock
from bleepstore.domain.types import NULL_VERSION, Condition

# The most versions that one replica can be placed below. It bounds the rows that the write renumbers (I5).
NEWER_MAX: Final = 1_000
AHEAD_MAX_MS: Final = 15 * 60_000  # the difference between two clocks that a signature tolerates


def rank(modified_ms: int, version_id: str) -> tuple[bool, int, str]:
    """Return a value that is greater for the newer of two versions, and that is the same on every server.

    The time decides. Within one millisecond, ids that begin with a timestamp decide, and rank above all other ids.
    A seed is only a placeholder, so it ranks below every other version, however late it was stored (I17).
    """
    return not is_seed_id(version_id), modified_ms, version_id if has_version_time(version_id) else ""


def check_origin(version_id: str, modified_ms: int, now_ms: int) -> None:
    """Raise InvalidArgument if a replica's time, or the timestamp in its id, is too far in the future.

    A key's later versions never have an earlier time or id, so they would all inherit the error.
    """
    latest_ms = now_ms + AHEAD_MAX_MS
    if not 0 <= modified_ms <= latest_ms:
        raise InvalidArgument(
            f"A replica's time must be between 1970 and {iso_date(latest_ms)}. Check the clocks of both servers."
        )
    if has_version_time(version_id) and int(version_id[:VERSION_TIME_DIGITS]) // 1_000 > latest_ms:
        raise InvalidArgument.about(
            "versionId",
            version_id,
            "The version id begins with a time in the future. Check the clocks of both servers.",
        )


def is_replacement(version_id: str, condition: Condition | None) -> bool:
    """Return whether a replica asks to replace the version that has its id (I11)."""
    return version_id == NULL_VERSION and condition is not None and condition.if_match is not None


def stronger_retention(old: Lock, new: Lock, now_ms: int) -> Lock:
    """Return `old` with the retention of `new`, unless that would shorten or weaken a retention that is active."""
    is_weaker = (new.until_ms or 0) < (old.until_ms or 0) or (old.mode == COMPLIANCE and new.mode != COMPLIANCE)
    return old if old.retains(now_ms) and is_weaker else old._replace(mode=new.mode, until_ms=new.until_ms)
