"""Converts domain values to and from JSON-compatible values.

A dataclass or named tuple becomes an object keyed by field name, bytes become base64, and an enum becomes its value.
Fields that have their default value are omitted. Adding a field with a default is therefore compatible with stored
data, but renaming a field is not.
"""

from __future__ import annotations

import base64
import dataclasses
import enum
import typing
from collections.abc import Iterator, Mapping
from functools import cache
from types import UnionType
from typing import Any, Union


def to_plain(value: Any, *, without: frozenset[str] = frozenset()) -> Any:
    """Convert a value to JSON-compatible types. The top-level fields named in `without` are omitted."""
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    kind: Any = type(value)
    if _has_fields(kind):
        given = ((name, getattr(value, name), default) for name, default in _fields(kind) if name not in without)
        return {name: to_plain(each) for name, each, default in given if each != default}
    if isinstance(value, tuple | list):
        return [to_plain(each) for each in value]
    if isinstance(value, Mapping):
        return {name: to_plain(each) for name, each in value.items()}
    return value


def from_plain(kind: Any, value: Any) -> Any:
    """Rebuild a value of type `kind` from the output of `to_plain`. Raises: ValueError, TypeError, KeyError."""
    if isinstance(kind, typing.NewType):
        return from_plain(kind.__supertype__, value)
    origin, inner = typing.get_origin(kind), typing.get_args(kind)
    if origin in (Union, UnionType):
        return None if value is None else from_plain(next(each for each in inner if each is not type(None)), value)
    if origin is tuple:
        if inner[-1] is Ellipsis:
            return tuple(from_plain(inner[0], each) for each in value)
        return tuple(from_plain(each, part) for each, part in zip(inner, value, strict=True))
    if origin is not None:
        return dict(value)
    if kind is bytes:
        return base64.b64decode(value, validate=True)
    if _has_fields(kind):
        types = _types(kind)
        return kind(**{name: from_plain(types[name], each) for name, each in value.items()})
    if issubclass(kind, enum.Enum):
        return kind(value)
    if type(value) is not kind:
        raise TypeError(f"expected {kind.__name__}, not {value!r:.50}")
    return value


def _has_fields(kind: type) -> bool:
    return dataclasses.is_dataclass(kind) or hasattr(kind, "_fields")


@cache
def _types(kind: type) -> dict[str, Any]:
    return typing.get_type_hints(kind)


@cache
def _fields(kind: type) -> tuple[tuple[str, Any], ...]:
    return tuple(_defaults(kind))


def _defaults(kind: Any) -> Iterator[tuple[str, Any]]:
    """Yield each field's name and default value. A field without a default yields `dataclasses.MISSING`."""
    if dataclasses.is_dataclass(kind):
        for field in dataclasses.fields(kind):
            made = field.default if field.default_factory is dataclasses.MISSING else field.default_factory()
            yield field.name, made
    else:
        for name in kind._fields:
            yield name, kind._field_defaults.get(name, dataclasses.MISSING)
