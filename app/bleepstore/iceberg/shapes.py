"""Reads and writes JSON, and checks that a value has the shape which the specification gives it.

A shape is a function that raises `Mismatch`. Unknown fields pass, so that those of newer clients are kept.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping
from typing import Any, Final

from bleepstore.domain.names import shown
from bleepstore.iceberg.errors import BadRequestException

Json = dict[str, Any]
Shape = Callable[[Any], object]

DEPTH_MAX: Final = 128  # of objects and lists. Some parsers stop there

_ENCODER: Final = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"), check_circular=False)


class Mismatch(Exception):
    """`path` leads from the outermost value to the one that is not as `expected`."""

    def __init__(self, expected: str, path: str = "") -> None:
        self.expected, self.path = expected, path

    def within(self, step: str) -> Mismatch:
        self.path = step + self.path
        return self


def count_values(data: bytes, what: str, values_max: int) -> int:
    """Count the names and values of a text without parsing it. An object or a list counts twice.

    Punctuation inside strings counts too. Raises: BadRequestException.
    """
    count = data.count(b",") + data.count(b":") + 2 * (data.count(b"{") + data.count(b"["))
    if count > values_max:
        raise BadRequestException(f"{what} has more than {values_max:,} names and values.")
    return count


def check_depth(value: Json, what: str) -> None:
    """Raises: BadRequestException."""
    level: list[Any] = [value]
    for _ in range(DEPTH_MAX):
        inside = (inner for each in level for inner in (each.values() if type(each) is dict else each))
        level = [each for each in inside if type(each) in (dict, list)]
        if not level:
            return
    raise BadRequestException(f"{what} is nested more than {DEPTH_MAX} levels deep.")


def decode(data: bytes, what: str) -> Json:
    """Return the object in a JSON text. `what` names the text. Raises: BadRequestException."""
    try:
        value = json.loads(data.decode(), object_hook=lambda each: each)  # other threads can run during the hook
    except (ValueError, RecursionError) as error:
        raise BadRequestException(f"{what} is not valid JSON: {error}.") from None
    return checked(value, OBJECT, what)


def encode(value: object) -> bytes:
    """Raises: BadRequestException for what Python's parser accepts and others would not, such as NaN."""
    try:
        return _ENCODER.encode(value).encode()
    except (ValueError, RecursionError) as error:
        raise BadRequestException(f"A value cannot be written as JSON: {error}.") from None


def checked(value: Any, shape: Shape, what: str) -> Json:
    """Return `value`. Raises: BadRequestException, which names the field."""
    try:
        shape(value)
    except Mismatch as error:
        where = error.path.removeprefix(".") or "it"
        raise BadRequestException(f"{what} is invalid: {where} must be {error.expected}.") from None
    found: Json = value
    return found


def such_that(is_valid: Callable[[Any], object], expected: str) -> Shape:
    def check(value: Any) -> None:
        if not is_valid(value):
            raise Mismatch(expected)

    return check


def integer(lowest: int, highest: int) -> Shape:
    def check(value: Any) -> None:
        if type(value) is not int or not lowest <= value <= highest:
            raise Mismatch(f"an integer from {lowest} to {highest}")

    return check


def one_of(*choices: str) -> Shape:
    return such_that(choices.__contains__, f"one of {', '.join(choices)}")


def matching(pattern: str, expected: str) -> Shape:
    matches = re.compile(pattern, re.ASCII | re.DOTALL).fullmatch
    return such_that(lambda value: type(value) is str and matches(value), expected)


def all_of(*shapes: Shape) -> Shape:
    return lambda value: [each(value) for each in shapes]


def list_of(item: Shape) -> Shape:
    def check(value: Any) -> None:
        if type(value) is not list:
            raise Mismatch("a list")
        for index, each in enumerate(value):
            try:
                item(each)
            except Mismatch as error:
                raise error.within(f"[{index}]") from None

    return check


def map_of(item: Shape) -> Shape:
    def check(value: Any) -> None:
        OBJECT(value)
        for name, each in value.items():
            try:
                item(each)
            except Mismatch as error:
                raise error.within(f".{shown(name)}") from None

    return check


def record(fields: Mapping[str, Shape]) -> Shape:
    """A name that ends in "?" is optional. If such a field is null, it is removed, because some readers reject null."""
    entries = [(name.removesuffix("?"), name.endswith("?"), shape) for name, shape in fields.items()]

    def check(value: Any) -> None:
        if type(value) is not dict:
            raise Mismatch("an object")
        for name, is_optional, shape in entries:
            found = value.get(name)
            if found is None and is_optional:
                value.pop(name, None)
                continue
            try:
                shape(found)
            except Mismatch as error:
                raise error.within(f".{name}") from None

    return check


def tagged(tag: str, shapes: Mapping[str, Shape]) -> Shape:
    """An object whose field `tag` selects its shape."""

    def check(value: Any) -> None:
        OBJECT(value)
        name = value.get(tag)
        if type(name) is not str or name not in shapes:
            raise Mismatch(
                f"one of {', '.join(shapes)}, and not {shown(name) if type(name) is str else 'missing'}", f".{tag}"
            )
        shapes[name](value)

    return check


INT_MAX: Final = 2**31 - 1
LONG_MAX: Final = 2**63 - 1
OBJECT: Final = such_that(lambda value: type(value) is dict, "an object")
TEXT: Final = such_that(lambda value: type(value) is str, "a string")
NAME: Final = such_that(lambda value: type(value) is str and value, "a string that is not empty")
FLAG: Final = such_that(lambda value: type(value) is bool, "true or false")
INT: Final = integer(-INT_MAX - 1, INT_MAX)
LONG: Final = integer(-LONG_MAX - 1, LONG_MAX)
COUNT: Final = integer(0, LONG_MAX)
UUID: Final = matching(r"[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}", "a UUID")
TEXTS: Final = list_of(TEXT)
PROPERTIES: Final = map_of(TEXT)
