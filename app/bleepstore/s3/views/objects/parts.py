"""Parses part numbers."""

from __future__ import annotations

from bleepstore.domain.errors import InvalidArgument
from bleepstore.domain.multipart import PART_NUMBER_MAX


def part_number(text: str) -> int:
    """Parse a part number. Raises: InvalidArgument unless it is an integer from 1 to 10,000."""
    if text.isascii() and text.isdigit() and len(text) <= 6 and 1 <= int(text) <= PART_NUMBER_MAX:
        return int(text)
    raise InvalidArgument.about(
        "partNumber", text, f"Part number must be an integer between 1 and {PART_NUMBER_MAX}, inclusive"
    )
