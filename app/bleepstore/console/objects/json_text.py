"""Indents JSON without parsing it, so that numbers stay as they were written and a document may be cut short."""

from __future__ import annotations

import io
import re
from typing import Final

from bleepstore.runtime import paced

DEPTH_MAX: Final = 20  # deeper levels are not indented further
INDENTED_MAX_CHARS: Final = 1 << 20
_TOKEN: Final = re.compile(r'"(?:[^"\\]|\\.)*+"?|\[\]|\{\}|[\[\]{}]|([,:]) *+|[^"\[\]{},:]++')


def indented(text: str) -> str:
    """Indent JSON that is on one line, unless it would grow too long. Any other text already has its layout."""
    if "\n" in text.strip():
        return text
    result, depth = io.StringIO(), 0
    for match in paced(_TOKEN.finditer(text)):
        token = match[1] or match[0]
        depth += (token in ("[", "{")) - (token in ("]", "}"))
        new_line = "\n" + "  " * min(depth, DEPTH_MAX)
        if token in ("]", "}"):
            result.write(new_line + token)
        else:
            result.write(token + (new_line if token in ("[", "{", ",") else " " * (token == ":")))
        if result.tell() > INDENTED_MAX_CHARS:
            return text
    return result.getvalue()
