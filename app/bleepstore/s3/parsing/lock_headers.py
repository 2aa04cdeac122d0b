"""Parses the Object Lock headers of a write."""

from __future__ import annotations

from bleepstore.domain.dates import parse_date
from bleepstore.domain.errors import InvalidArgument, S3NotImplemented
from bleepstore.domain.object_lock import MODES, Lock
from bleepstore.s3.request import Headers

PREFIX = "x-amz-object-lock-"
EVENT_HOLD = f"{PREFIX}event-hold"
MODE, UNTIL, HOLD = f"{PREFIX}mode", f"{PREFIX}retain-until-date", f"{PREFIX}legal-hold"


def lock_in_headers(headers: Headers) -> Lock | None:
    """Return the Object Lock retention and legal hold that a write request's headers specify, or None if neither.

    Raises: InvalidArgument, S3NotImplemented.
    """
    names = headers.beginning_with(PREFIX)
    if not names:
        return None
    unsupported = next((name for name in names if name.startswith(EVENT_HOLD)), None)
    if unsupported is not None:
        raise S3NotImplemented("Event holds are not implemented.", Header=unsupported)
    mode, until, hold = headers.get(MODE), headers.get(UNTIL), headers.get(HOLD)
    if (mode is None) != (until is None):
        raise InvalidArgument.about(MODE if mode is None else UNTIL, "", f"{UNTIL} and {MODE} must both be supplied")
    if mode is not None and mode not in MODES:
        raise InvalidArgument.about(MODE, mode, "Unknown wormMode directive.")
    if hold not in (None, "ON", "OFF"):
        raise InvalidArgument.about(HOLD, hold or "", "Legal Hold must be either of 'ON' or 'OFF'")
    if mode is None and hold is None:
        return None
    return Lock(mode, None if until is None else until_ms(until), None if hold is None else hold == "ON")


def until_ms(text: str) -> int:
    """Parse a retain-until date into a timestamp in milliseconds. Raises: InvalidArgument.

    The time is moved to the end of its second, so 12:00:05 becomes 12:00:05.999.
    """
    moment_s = parse_date(text)
    if moment_s is None:
        raise InvalidArgument.about(UNTIL, text, "The retain until date must be provided in ISO 8601 format")
    return moment_s * 1_000 + 999
