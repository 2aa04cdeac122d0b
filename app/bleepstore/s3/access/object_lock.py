"""Object Lock checks for requests: setting a lock, reading it, and bypassing governance mode."""

from __future__ import annotations

from bleepstore.core.buckets import object_lock
from bleepstore.domain.dates import iso_date
from bleepstore.domain.errors import ObjectLocked
from bleepstore.domain.object_lock import Lock, check_until
from bleepstore.domain.types import Version
from bleepstore.s3.access.authorize import denied, may
from bleepstore.s3.parsing.lock_headers import HOLD, MODE, UNTIL, lock_in_headers
from bleepstore.s3.request import S3Request

BYPASS = "x-amz-bypass-governance-retention"


def requested_lock(request: S3Request) -> Lock | None:
    """Validate and return the lock that a write requests.

    Raises: InvalidRequest (Object Lock is not enabled on the bucket), InvalidArgument.
    """
    lock = lock_in_headers(request.headers)
    if lock is not None:
        object_lock.require(request.bucket)
        if lock.until_ms is not None and not request.is_replica:  # the original's retention may have ended
            check_until(lock.until_ms, request.store.now_ms())
    return lock


def lock_headers(request: S3Request, version: Version) -> list[tuple[str, str]]:
    """Return the response headers for a version's retention and legal hold.

    Each header is included only if the caller has permission to read that setting.
    """
    lock = version.lock
    if lock is None:
        return []
    headers = []
    if (
        lock.mode is not None
        and lock.until_ms is not None
        and may(request, "s3:GetObjectRetention", request.key, version)
    ):
        headers += [(MODE, lock.mode), (UNTIL, iso_date(lock.until_ms))]
    if lock.legal_hold is not None and may(request, "s3:GetObjectLegalHold", request.key, version):
        headers.append((HOLD, "ON" if lock.legal_hold else "OFF"))
    return headers


def asks_to_bypass(request: S3Request) -> bool:
    return (request.headers.get(BYPASS) or "").lower() == "true"


def explain_lock(request: S3Request, error: ObjectLocked, key: str) -> None:
    """Tell the logs if the caller asked to bypass governance mode without the permission."""
    if asks_to_bypass(request) and not may(request, "s3:BypassGovernanceRetention", key):
        error.denial = denied(request, "s3:BypassGovernanceRetention", key).denial


def bypasses_governance(request: S3Request) -> bool:
    """Return whether the request asks to bypass governance mode and the caller has permission to do so."""
    return asks_to_bypass(request) and may(request, "s3:BypassGovernanceRetention", request.key)
