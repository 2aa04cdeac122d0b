"""Matches the names in a statement with those of a header or a schema."""

from __future__ import annotations

from collections.abc import Sequence

from bleepstore.domain.errors import AmbiguousFieldName, MissingHeaderName
from bleepstore.select.sql.statement import Name


def find_name(step: Name, names: Sequence[str]) -> int | None:
    found = [index for index, name in enumerate(names) if step.matches(name)]
    found = found or [index for index, name in enumerate(names) if step.matches(visible(name))]
    if len(found) > 1:
        raise AmbiguousFieldName(f"{step.text} matches more than one column. Quote the name, or use a position.")
    return found[0] if found else None


def visible(name: str) -> str:
    """Drop spaces around a name, and the byte order mark that a conversion from CSV may have left in it."""
    return name.lstrip("\ufeff").strip()


def no_such_column(step: Name, hint: str) -> MissingHeaderName:
    if step.is_quoted:
        hint += " If you mean a string, write it in straight single quotes."
    return MissingHeaderName(f"There is no column {step.text!r}. {hint}")
