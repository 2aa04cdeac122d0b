"""Treats keys as paths. A folder is a prefix that ends with a slash."""

from __future__ import annotations

from itertools import pairwise
from typing import Final

ANCESTORS_MAX: Final = 32
SEGMENTS_MAX: Final = 5


def parent(key: str) -> str:
    """Return the folder that contains an object or a folder, or "" at the top of the bucket."""
    return key[: key.removesuffix("/").rfind("/") + 1]


def basename(key: str) -> str:
    return key[len(parent(key)) :].removesuffix("/") or "/"


def ancestors(key: str) -> list[str]:
    """Return the nearest ANCESTORS_MAX folders above a key, outermost first. The limit avoids quadratic output."""
    ends = [at + 1 for at, character in enumerate(key[:-1]) if character == "/"]
    return [key[:end] for end in ends[-ANCESTORS_MAX:]]


def segments(key: str, folder: str) -> list[tuple[str, str]]:
    """Split what follows a folder in a key into up to SEGMENTS_MAX parts. Return each with the path that it ends."""
    ends = [at + 1 for at in range(len(folder), len(key) - 1) if key[at] == "/"][: SEGMENTS_MAX - 1]
    return [(key[start:end], key[:end]) for start, end in pairwise([len(folder), *ends, len(key)]) if start < end]
