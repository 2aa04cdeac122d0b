"""Parses the time that a person gives to a rewind or a fork."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta
from typing import Final

_UNITS_MS: Final = {"w": 604_800_000, "d": 86_400_000, "h": 3_600_000, "m": 60_000, "s": 1_000}
_TERM: Final = r"([0-9]{1,9})([wdhms])"
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_YEAR_MAX: Final = 9_000
EXPECTED: Final = "a time such as 2026-03-01T14:30:00Z, or an age such as 2h or 1d12h"


def parse(text: str) -> datetime | int:
    """Return a time, which may lack a zone, or an age in milliseconds. Raises: ValueError."""
    text = text.strip()
    if re.fullmatch(f"({_TERM}){{1,5}}", text):
        return sum(int(count) * _UNITS_MS[unit] for count, unit in re.findall(_TERM, text))
    try:
        moment = datetime.fromisoformat(re.sub(" ?(UTC|z)$", "Z", text))
    except ValueError:
        moment = None
    # Python would take the digits of a Unix time for a date and an hour.
    if moment is None or text.isdigit() or not _EPOCH.year <= moment.year <= _YEAR_MAX:
        raise ValueError(f"expected {EXPECTED}, not {text[:50]!r}")
    return moment


def moment_ms(text: str, now_ms: int) -> int:
    """Return the time that `text` stands for. It must be an age or have a zone. Raises: ValueError."""
    found = parse(text)
    if isinstance(found, int):
        return max(now_ms - found, 0)
    if found.tzinfo is None:
        raise ValueError(f"{text.strip()[:50]!r} has no time zone: add Z for UTC, or an offset such as +01:00")
    return max((found - _EPOCH) // timedelta(milliseconds=1), 0)
