"""Keeps the login of a URL, as in https://USER:PASSWORD@HOST, out of what people read.

The user is hidden too, because it may be a token. `urlsplit` is of no use here: it overlooks a password that contains
an unescaped /, ? or #, and such mistakes are the values that error messages quote.
"""

from __future__ import annotations

import re
from typing import Final

_MASK: Final = "********@"
_IN_VALUE: Final = re.compile(r"([\w+]+://)(?:[^/:]*:.*|[^/]*)@|[^/:]*:(?!//).*@", re.DOTALL)
# In free text, a colon that a port or a space follows does not begin a password.
_IN_TEXT: Final = re.compile(r"(?<=://)(?:[^\s/:\[]*:(?!\d+\b|\s)[^@\n]{0,256}@(?:[^\s/]*@)?|[^\s/]*@)")


def masked(value: str) -> str:
    """Mask the login of a value that is a URL or USER:PASSWORD@HOST. Return any other value as it is."""
    found = _IN_VALUE.match(value)
    return value if found is None else f"{found[1] or ''}{_MASK}{value[found.end() :]}"


def removed(url: str) -> str:
    return masked(url).replace(_MASK, "", 1)


def masked_in(text: str) -> str:
    """Mask the logins of all URLs in a message."""
    return _IN_TEXT.sub(_MASK, text) if "@" in text else text
