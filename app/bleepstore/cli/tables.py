"""Formats command output as human-readable tables."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from bleepstore.domain.dates import iso_date
from bleepstore.observe.terminal import printable
from bleepstore.util.sizes import binary_size, exact_size

_TITLES: Final = {
    "noncurrent_versions": "old versions",
    "noncurrent_bytes": "old size",
    "upload_bytes": "upload size",
    "trash_bytes": "trash size",
}


def table(rows: Iterable[Mapping[str, Any]], columns: Sequence[str]) -> str:
    """Format rows as a table with a header line. Numbers are right-aligned."""
    cells = [[shown(row[column], column) for column in columns] for row in rows]
    titles = [_TITLES.get(column, column.removesuffix("_bytes")).replace("_", " ").upper() for column in columns]
    are_numbers = [
        column.endswith(("_bytes", "objects", "versions", "uploads", "count")) or column == "keys" for column in columns
    ]
    return aligned([titles, *cells], are_numbers)


def aligned(cells: Sequence[Sequence[str]], are_numbers: Sequence[bool]) -> str:
    """Format lines of printable cells in columns."""
    widths = [max(map(len, column)) for column in zip(*cells, strict=True)]

    def line(texts: Sequence[str]) -> str:
        padded = [
            text.rjust(width) if is_number else text.ljust(width)
            for text, width, is_number in zip(texts, widths, are_numbers, strict=True)
        ]
        return "  ".join(padded).rstrip() + "\n"

    return "".join(map(line, cells))


def record(row: Mapping[str, Any]) -> str:
    """Format one record as "name  value" lines, omitting empty fields."""
    fields = {name: text for name, value in row.items() if (text := shown(value, name)) not in ("", "-")}
    width = max(map(len, fields), default=0)
    return "".join(f"{name.replace('_', ' '):<{width}}  {text}\n" for name, text in fields.items())


def shown(value: object, name: str = "") -> str:
    """Format a value for display. A number is shown as a size if its field `name` ends in "_bytes".

    A quota is not rounded.
    """
    if value is None:
        return "-"
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, int) and name.endswith("_bytes"):
        return exact_size(value) if name == "max_bytes" else binary_size(value)
    if isinstance(value, list):
        value = ", ".join(map(str, value)) or "-"
    text = json.dumps(value, ensure_ascii=False) if isinstance(value, dict) else str(value)
    return printable(text)


def short_date(moment_ms: int) -> str:
    """Format a timestamp as ISO 8601 without fractional seconds: 2026-02-22T12:00:00Z."""
    return f"{iso_date(moment_ms)[:-5]}Z"
