"""Builds the CSV cells of reports so that a spreadsheet never evaluates a user's text as a formula.

Quotation marks do not prevent that, because a spreadsheet removes them before it looks at the cell's first character.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final
from urllib.parse import quote

_FORMULA: Final = re.compile(r"[\t\r\n]|\s*[-=+@]")
_UNRESERVED: Final = re.compile(r"[A-Za-z0-9._~/-]*")


def key_cell(key: str) -> str:
    """Return an object key or a version id in URL encoding, as AWS's reports have it. Any URL decoder restores it.

    The encoding removes every character that starts a formula except "-", so a leading "-" is encoded as well.
    """
    encoded = key if _UNRESERVED.fullmatch(key) else quote(key, safe="/")
    return f"%2D{encoded[1:]}" if encoded.startswith("-") else encoded


def text_cell(text: str) -> str:
    """Return free text, with an apostrophe in front if a spreadsheet would otherwise take it for a formula."""
    return f"'{text}" if _FORMULA.match(text) else text


def line(cells: Iterable[str]) -> str:
    """Return one CSV record with its line feed. Every cell is quoted."""
    cells = tuple(cells)
    if '"' in "".join(cells):
        cells = [cell.replace('"', '""') for cell in cells]
    return '"' + '","'.join(cells) + '"\n'
