"""Evaluates the conditions of a read, and has very long values for them and for ranges."""

from __future__ import annotations

from bleepstore.domain.conditions import evaluate_read
from bleepstore.domain.errors import NotModified, PreconditionFailed

ETAG = "9b2cf535f27731c974343645a3985328"
MODIFIED_MS = 1_771_761_600_500
LONG_CONDITIONS = [piece * (65_536 // len(piece)) for piece in (",", '"', 'W/"', " ,", '"a",', "*", "W/", "\\")]
LONG_RANGES = ["bytes=" + piece * (65_536 // len(piece)) for piece in ("bytes=0-1,", "-", "9", "bytes=", " ", "=-")]


def read(**headers: str) -> str:
    """Return the error code for a read with these headers, or "" if the object would be sent."""
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    try:
        evaluate_read(named.get, ETAG, MODIFIED_MS)
    except (NotModified, PreconditionFailed) as answer:
        return answer.code
    return ""
