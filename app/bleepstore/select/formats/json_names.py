"""Tells a mistaken name from an attribute that JSON records merely lack.

JSON has no schema, and a query for a rare attribute must also work on an object without it. A name is therefore an
error only if the first records suggest a particular mistake, and no record of the object has the name as written.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, Final

from bleepstore.domain.errors import MissingHeaderName
from bleepstore.select.sql.names import visible
from bleepstore.select.sql.statement import Name, Path, Statement, Step, matches, path_text

SAMPLE_RECORDS: Final = 100

_decode: Final = json.JSONDecoder(parse_int=len, parse_float=len).decode


def check(statement: Statement, first: Sequence[str], read_all: Callable[[], Iterable[str]]) -> None:
    """Check the names against the first records, and in doubt against all. Raises: MissingHeaderName."""
    written = [each for each in statement.references if not statement.expects_missing(each)]
    if written and first:  # usually, the first record already has every name
        sample = [_decode(first[0])]
        written = [each for each in written if not _any_has(sample, statement.without_alias(each))]
    sample = [_decode(record) for record in first] if written else []
    doubts = dict(doubt for each in written if sample and (doubt := _doubt(statement, each, sample)))
    if not doubts:
        return
    for record in map(_decode, read_all()):
        doubts = {path: hint for path, hint in doubts.items() if not _any_has([record], path)}
        if not doubts:
            return
    path, hint = next(iter(doubts.items()))
    raise MissingHeaderName(f"No record has the attribute {path_text(path)}. {hint}")


def _doubt(statement: Statement, written: Path, sample: Sequence[Any]) -> tuple[Path, str] | None:
    """If a reference looks mistaken, return the path that would prove it right, and advice."""
    path = statement.without_alias(written)
    if _any_has(sample, path):
        return None
    if _any_has(sample, path, _resembles):
        return path, "Some have it in another case, or with spaces or a byte order mark around it."
    if _any_has(sample, (0, *path)):
        return path, "The records are arrays. Select their elements with a path, such as FROM S3Object[*][*]."
    first, rest = path[0], path[1:]
    if path != written or not isinstance(first, Name) or _any_has(sample, (first,)):
        return None
    if rest and _any_has(sample, rest[:1], _resembles):
        return (first,), f"If it is meant as an alias, the FROM clause calls the record {statement.aliases[0]}."
    if not rest and first.is_quoted and path not in statement.lone_references:
        return path, "Write a string in straight single quotes, and an optional attribute after the alias."
    if statement.is_result_name(first):
        return (first,), "A name given with AS cannot be used in an expression."
    return None


def _any_has(values: Sequence[Any], path: Path, is_match: Callable[[Step, str | int], bool] = matches) -> bool:
    if not path:
        return bool(values)
    return any(
        is_match(path[0], key) and _any_has([child], path[1:], is_match)
        for value in values
        for key, child in _children(value)
    )


def _children(value: Any) -> Iterator[tuple[str | int, Any]]:
    if isinstance(value, dict):
        yield from value.items()
    elif isinstance(value, list):
        yield from enumerate(value)


def _resembles(step: Step, key: str | int) -> bool:
    if isinstance(step, Name) and isinstance(key, str):
        return visible(step.text).lower() == visible(key).lower()
    return matches(step, key)
