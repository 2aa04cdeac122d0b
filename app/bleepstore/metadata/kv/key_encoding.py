"""A text encoding of binary keys that preserves their sort order, for databases that accept only string keys.

Listings depend on that order (invariant I6 in app/DESIGN.md).
"""

from __future__ import annotations

import base64
from typing import Final

_BASE64: Final = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
_ORDERED: Final = b"-0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz"
_TO_ORDERED: Final = bytes.maketrans(_BASE64, _ORDERED)
_FROM_ORDERED: Final = bytes.maketrans(_ORDERED, _BASE64)


def to_text(key: bytes) -> str:
    """Return the key in base64, using an alphabet in ASCII order so that the strings sort like the bytes."""
    return base64.b64encode(key).rstrip(b"=").translate(_TO_ORDERED).decode()


def from_text(text: str) -> bytes:
    encoded = text.encode().translate(_FROM_ORDERED)
    return base64.b64decode(encoded + b"=" * (-len(encoded) % 4))
