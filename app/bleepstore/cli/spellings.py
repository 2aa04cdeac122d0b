"""The flags and values that several commands share, so that each has one spelling (docs/reference/commands.md)."""

from __future__ import annotations

from argparse import ArgumentParser, ArgumentTypeError
from contextlib import suppress
from typing import Final

from bleepstore.domain import past_times

ENDPOINT_URL: Final = "--endpoint-url"
DURATION: Final = "a number of seconds, or a duration such as 30m, 7d or 1d12h"


def add_dry_run(parser: ArgumentParser, text: str) -> None:
    parser.add_argument("--dry-run", action="store_true", help=text)


def add_confirm(parser: ArgumentParser) -> None:
    text = "this store replaces the original, so let replication, events and scheduled backups start without waiting"
    parser.add_argument("--confirm", action="store_true", dest="confirms", help=text)


def add_endpoint_url(parser: ArgumentParser, text: str) -> None:
    parser.add_argument(ENDPOINT_URL, default="", metavar="URL", help=text)


def whole_seconds(text: str) -> int:
    """Parse a whole number of seconds, or a duration with units. Raises: ArgumentTypeError."""
    with suppress(ValueError):
        return int(text)
    if (found := duration_s(text)) is None:
        raise ArgumentTypeError(f"expected {DURATION}, not {text}")
    return found


def seconds(text: str) -> float:
    """Like `whole_seconds`, but also accept a fraction."""
    with suppress(ValueError):
        return float(text)
    return whole_seconds(text)


def duration_s(text: str) -> int | None:
    """Return the length of a duration with units, as the age of a rewind is written, or None for any other text."""
    with suppress(ValueError):
        if isinstance(age_ms := past_times.parse(text), int):
            return age_ms // 1_000
    return None
