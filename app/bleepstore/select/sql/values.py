"""Typed fragments of DuckDB's SQL, and the conversions between the types. macros.sql has the functions they call."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from enum import Enum
from typing import Final, NamedTuple

from bleepstore.domain.errors import InvalidDataType


class Type(Enum):
    """The types of expressions, each with its representation in DuckDB."""

    NULL = "INTEGER"
    BOOL = "BOOLEAN"
    STRING = "VARCHAR"
    INT = "BIGINT"
    DECIMAL = "DECIMAL(38, 10)"  # or any other precision and scale (see decimals.py)
    FLOAT = "DOUBLE"
    # A number whose type is known only at run time. `i` is NULL unless it is an integer.
    NUMBER = "STRUCT(f DOUBLE, i BIGINT)"
    # DuckDB's TIMESTAMP has microseconds, and its TIMESTAMP_NS ends in 2262. `nanos` adds the last three digits.
    TIMESTAMP = "STRUCT(utc TIMESTAMP, nanos SMALLINT, offset_min BIGINT)"
    DATE = "DATE"  # this and TIME come only from Parquet
    TIME = "TIME_NS"
    JSON = "JSON"  # any value, whose type is known only at run time


NUMERIC: Final = (Type.INT, Type.DECIMAL, Type.NUMBER, Type.FLOAT)  # an operation on two of these gives the later one

TEMPORAL: Final = (Type.TIMESTAMP, Type.DATE, Type.TIME)


class Digits(NamedTuple):
    """The most digits that a number can have before and after its point."""

    whole: int
    scale: int


class Value(NamedTuple):
    """An expression. `sql` is NULL for both NULL and MISSING, and the condition `is_missing` tells them apart."""

    sql: str
    type: Type
    is_missing: str = "false"
    digits: Digits | None = None  # known for every decimal, and for literals without an exponent
    columns: tuple[str, ...] = ()  # those that it is computed from
    utc: str | None = None  # a stored date or timestamp without nanoseconds, as a plain TIMESTAMP that compares fast
    text: str | None = None  # a part of a JSON value, extracted directly as a string

    @property
    def origin(self) -> str:
        """The words that name the columns in an error message, as an SQL literal."""
        return literal(f" from column {' or '.join(self.columns)}" if self.columns else "")


NULL: Final = Value("NULL", Type.NULL)
MISSING: Final = Value("NULL", Type.NULL, "true")

# The macro for each conversion. An empty name stands for DuckDB's own cast. decimals.py converts to DECIMAL.
_CONVERSIONS: Final = {
    Type.BOOL: {Type.STRING: "", Type.INT: "", Type.FLOAT: "", Type.JSON: "to_json"},
    Type.STRING: {
        Type.BOOL: "parse_bool", Type.INT: "parse_int", Type.FLOAT: "parse_float", Type.NUMBER: "parse_number",
        Type.TIMESTAMP: "parse_timestamp", Type.TIME: "parse_time", Type.JSON: "to_json",
    },
    Type.INT: {Type.BOOL: "", Type.STRING: "", Type.FLOAT: "", Type.NUMBER: "int_number", Type.JSON: "to_json"},
    Type.DECIMAL: {
        Type.BOOL: "", Type.STRING: "decimal_text", Type.INT: "truncated", Type.FLOAT: "", Type.NUMBER: "float_number",
        Type.JSON: "decimal_json",
    },
    Type.FLOAT: {
        Type.BOOL: "", Type.STRING: "", Type.INT: "truncated", Type.NUMBER: "float_number", Type.JSON: "float_json",
    },
    Type.NUMBER: {
        Type.STRING: "number_text", Type.INT: "number_int", Type.FLOAT: "number_float", Type.JSON: "number_json",
    },
    Type.TIMESTAMP: {Type.STRING: "timestamp_text", Type.JSON: "timestamp_json"},
    Type.DATE: {Type.STRING: "", Type.TIMESTAMP: "utc_timestamp", Type.JSON: "to_json"},
    Type.TIME: {Type.STRING: "", Type.JSON: "to_json"},
    Type.JSON: {Type.STRING: "json_text", Type.INT: "json_int"},
}  # fmt: skip
_CAN_FAIL: Final = ("parse_", "truncated", "number_int", "json_int")  # these macros also take the value's origin
_ATOM: Final = re.compile(r"\w+|'[^']*'(::\w+)?")


def literal(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def json_key(name: str) -> str:
    return literal(json.dumps(name, ensure_ascii=False) + ":")


def call(macro: str, *arguments: str) -> str:
    return bind(f"{macro}({', '.join('{}' for _ in arguments)})", *arguments)


def bind(template: str, *arguments: str) -> str:
    """Fill a template so that each argument is evaluated once.

    DuckDB expands a macro by copying its arguments, so nested calls would grow exponentially. A lambda binds them.
    `invoke` would be simpler than a list, but a comparison of JSON values then needs two thirds more memory.
    """
    bound = {index: each for index, each in enumerate(arguments) if not _ATOM.fullmatch(each)}
    if len(bound) == 1:
        name, (item,) = "arg", bound.values()
    else:
        name, item = "arg.a{}", "{" + ", ".join(f"a{index}: {each}" for index, each in bound.items()) + "}"
    body = template.format(*(name.format(index) if index in bound else each for index, each in enumerate(arguments)))
    return f"list_transform([{item}], lambda arg: {body})[1]" if bound else body


def convert(value: Value, to: Type) -> str:
    """Return the SQL for a value in another type. Raises: InvalidDataType."""
    if value.type is to:
        return value.sql
    if value.text and to is Type.STRING:
        return value.text
    macro = "" if value.type is Type.NULL else _CONVERSIONS[value.type].get(to)
    if macro and macro.startswith(_CAN_FAIL):
        return call(macro, value.sql, value.origin)
    if macro is not None:
        return call(macro, value.sql) if macro else f"CAST({value.sql} AS {to.value})"
    if value.type in (Type.JSON, Type.NUMBER):
        return convert(Value(convert(value, Type.STRING), Type.STRING, columns=value.columns), to)
    raise InvalidDataType(f"A value of type {value.type.name} cannot be used as {to.name}.")


def numeric_type(*values: Value) -> Type:
    """Return the type in which to calculate with these values."""
    return max((each.type if each.type in NUMERIC else Type.NUMBER for each in values), key=NUMERIC.index)


def as_number(value: Value, to: Type) -> str:
    """Convert an operand that has no CAST. An empty string counts as NULL."""
    if value.type is Type.STRING and to is Type.FLOAT:
        return call("parse_optional_float", value.sql, value.origin)
    return convert(value, to)


def common_type(values: Sequence[Value]) -> Type:
    """Return a type that can hold any of the values."""
    types = {each.type for each in values} - {Type.NULL}
    if len(types) <= 1:
        return types.pop() if types else Type.NULL
    if types == {Type.DATE, Type.TIMESTAMP}:
        return Type.TIMESTAMP
    return max(types, key=NUMERIC.index) if types.issubset(NUMERIC) else Type.JSON
