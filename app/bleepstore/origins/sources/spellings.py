"""Some origins take names that differ only in case, or in Unicode's normal form, for the same name."""

from __future__ import annotations

from typing import Final
from unicodedata import normalize

MERGED: Final = "the origin takes its name for another, which differs only in case or Unicode normalisation"


def other_spellings(name: str) -> list[str]:
    """Return the names with which to probe whether an origin merges spellings of this one."""
    ascii_swapped = name.encode().swapcase().decode()  # not every origin knows the case of other letters
    forms = (normalize(form, name) for form in ("NFC", "NFD", "NFKC"))
    return sorted({ascii_swapped, name.swapcase(), *forms} - {name})


def folded(name: str) -> str:
    """Return a text that is equal for all names that an origin may merge."""
    return normalize("NFKD", name).casefold()
