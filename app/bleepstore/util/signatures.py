"""Keeps the secrets of presigned URLs out of everything that records requests.

A client that escapes the "?" or "&" of such a URL puts them into a key, or into another parameter. The URL is still
valid. Only values that have the form of a secret are masked, so a key such as `signature=missing/a.pdf` stays whole.
"""

from __future__ import annotations

import re
from typing import Final

MASK: Final = "XXXXXXXX"

_EQUALS: Final = "(?:=|%(?:25)*3d)"
_BASE64: Final = "(?:[a-z0-9+/]|%(?:25)*2[bf])"
_SECRET: Final = re.compile(
    rf"(signature{_EQUALS})(?:[0-9a-f]{{64}}|{_BASE64}{{27}}{_EQUALS})"  # of version 4, and of version 2
    rf"|(x-amz-security-token{_EQUALS})[\w+/=%.-]+",
    re.IGNORECASE,
)


def masked(text: str) -> str:
    return _SECRET.sub(rf"\1\2{MASK}", text) if "=" in text or "%" in text else text
