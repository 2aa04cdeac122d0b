"""Indents JSON without parsing it, so that numbers stay as they were written and a document may be cut short."""

from __future__ import annotations

import re
from typing import Final

DEPTH_MAX: Final = 20  # deeper levels are not indented further
_TOKEN: Final = re.compile(r'"(?:[^"\\]|\\.)*+"?|\[\]|\{\}|[\[\]{}]|[,:] *+')


def indented(text: str) -> str:
    """Indent JSON that is on one line. Any other text already has its layout."""
    depth = 0

    def spaced(match: re.Match[str]) -> str:
        nonlocal depth
        token = match[0].rstrip(" ")
        depth += (token in ("[", "{")) - (token in ("]", "}"))
        new_line = "\n" + "  " * min(depth, DEPTH_MAX)
        if token in ("]", "}"):
            return new_line + token
        return token + (new_line if token in ("[", "{", ",") else " " * (token == ":"))

    return text if "\n" in text.strip() else _TOKEN.sub(spaced, text)
