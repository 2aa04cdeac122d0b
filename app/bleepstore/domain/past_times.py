"""Parses the time that a person gives to a rewind, a fork or a trash."""

from __future__ import annotations

import re
import time
from contextlib import suppress
from datetime import UTC, datetime, timedelta, timezone
from typing import Final

_UNITS_MS: Final = {"w": 604_800_000, "d": 86_400_000, "h": 3_600_000, "m": 60_000, "s": 1_000}
_TERM: Final = r"([0-9]{1,9})([wdhms])"
# Python alone would read "14.30" as 14:00, and the offset in "2026-03-01+01:00" as a time of day.
_TIME: Final = (
    r"(?P<day>\d{4}-?\d\d-?\d\d)"
    r"([T ](?P<clock>\d\d(:?\d\d(:?\d\d([.,]\d+)?)?)?) ?(?P<zone>Z|UTC|[+-]\d\d(:?[0-5]\d)?)?)?"
)
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_YEAR_MAX: Final = 9_000
EXPECTED: Final = "a time such as 2026-03-01T14:30:00Z, or an age such as 2h or 1d12h"


def parse(text: str) -> datetime | int:
    """Return a time, which may lack a zone, or an age in milliseconds. Raises: ValueError."""
    text = _bare(text)
    if (age := age_ms(text)) is not None:
        return age
    if not text.isdigit() and (match := re.fullmatch(_TIME, text.upper())):
        with suppress(ValueError):
            zone = (match["zone"] or "").replace("UTC", "Z")
            moment = datetime.fromisoformat(f"{match['day']}T{match['clock'] or '00'}{zone}")
            if _EPOCH.year <= moment.year <= _YEAR_MAX:
                return moment
    raise ValueError(f"expected {EXPECTED}, not {text[:50]!r}")


def age_ms(text: str) -> int | None:
    """Return the length of an age such as "1d12h", or None for any other text."""
    if not re.fullmatch(f"({_TERM}){{1,5}}", text):
        return None
    return sum(int(count) * _UNITS_MS[unit] for count, unit in re.findall(_TERM, text))


def parse_local(text: str) -> datetime | int:
    """Do what `parse` does, but also accept the names of this process's zone, which `mc ls` prints.

    Other names are ambiguous: CST, for example, is used in both China and America. Raises: ValueError.
    """
    match = re.fullmatch(r"(.*:\d\d(?:[.,]\d+)?) ([A-Za-z]{3,6})", _bare(text))
    if match is None or (name := match[2].upper()) == "UTC":
        return parse(text)
    moment = parse(match[1])
    if not isinstance(moment, datetime) or moment.tzinfo:
        return parse(text)
    for fold in (0, 1):  # the zone may have had another offset at that time
        local = moment.replace(fold=fold).astimezone()
        if (local.replace(tzinfo=None), str(local.tzname()).upper()) == (moment, name):
            return local
    for own, west_s in zip(time.tzname, (time.timezone, time.altzone), strict=True):
        if own.upper() == name:
            return moment.replace(tzinfo=timezone(timedelta(seconds=-west_s)))
    names = ", ".join(dict.fromkeys(("UTC", *time.tzname)))
    raise ValueError(f"{match[2]} is not this machine's time zone: use {names} or an offset such as +01:00")


def in_local_zone(moment: datetime) -> datetime:
    """Give a time this process's zone. Raises: ValueError if the clocks skipped or repeated that time."""
    first, second = sorted(moment.replace(fold=fold).astimezone() for fold in (0, 1))
    if first != second:
        what = "occurred twice" if first.replace(tzinfo=None) == moment else "did not occur"
        raise ValueError(
            f"{moment.isoformat()} {what} in this time zone, because the clocks were changed: "
            f"use {first.isoformat()} or {second.isoformat()}"
        )
    return first


def moment_ms(text: str, now_ms: int) -> int:
    """Return the time that `text` stands for. It must be an age or have a zone. Raises: ValueError."""
    found = parse(text)
    if isinstance(found, int):
        return max(now_ms - found, 0)
    if found.tzinfo is None:
        raise ValueError(f"{text.strip()[:50]!r} has no time zone: add Z for UTC, or an offset such as +01:00")
    return max((found - _EPOCH) // timedelta(milliseconds=1), 0)


def _bare(text: str) -> str:
    """Remove the spaces around a time, and the square brackets in which `mc ls` prints it."""
    text = text.strip()
    return text[1:-1].strip() if text.startswith("[") and text.endswith("]") else text
