"""Number literals, comparisons and arithmetic."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from bleepstore.domain.errors import UnsupportedSqlStructure
from bleepstore.select.sql import dates, decimals
from bleepstore.select.sql.statement import CONDITIONS_MAX, JSON_CONDITIONS_MAX
from bleepstore.select.sql.values import (
    NUMERIC,
    Digits,
    Type,
    Value,
    as_number,
    call,
    common_type,
    convert,
    literal,
    numeric_type,
)

_ARITHMETIC: Final = {"add": "+", "sub": "-", "mul": "*", "div": "//", "mod": "%"}  # `//` truncates only integers
_SHORT_CONSTANT: Final = re.compile(r"'-?[0-9.]{1,15}'::[\w(, )]+")  # a FLOAT holds 15 digits exactly
_QUOTED_NUMBER: Final = re.compile(r"'-?[0-9]+(\.[0-9]+)?'")
_STRING_CONSTANT: Final = re.compile("'(?:[^']|'')*'")
# A string constant that cannot be the text of a JSON value of another type.
_PLAIN_STRING: Final = re.compile(r"(?!'(?i:[-0-9\[{]|true|false|nan|inf))" + _STRING_CONSTANT.pattern)


def number(text: str) -> Value:
    if re.fullmatch("-?[0-9]{1,19}", text) and -(1 << 63) <= int(text) < 1 << 63:
        type_ = Type.INT
    else:
        type_ = Type.DECIMAL if re.fullmatch(r"-?[0-9]{0,28}(\.[0-9]{0,10})?", text) else Type.FLOAT
    found = re.fullmatch(r"-?0*+([0-9]*+)\.?([0-9]*+)", text)
    digits = Digits(len(found[1]), len(found[2].rstrip("0"))) if found else None
    is_exact = digits is not None and sum(digits) <= decimals.DIGITS_MAX
    return Value(f"{literal(text)}::{type_.value}", type_, digits=digits if is_exact else None)


def unify(values: Sequence[Value]) -> list[Value]:
    """Convert values to one type that can hold any of them."""
    values = _beside_decimals(values)
    type_ = common_type(values)
    if type_ is not Type.DECIMAL:
        return [Value(convert(each, type_), type_) for each in values]
    whole, scale = decimals.fitted(*decimals.digits_of(*values))
    return [decimals.decimal(decimals.cast(each, scale).sql, scale, whole) for each in values]


def calculate(operation: str, left: Value, right: Value) -> Value:
    if operation in ("add", "sub"):
        left, right = _beside_decimals([left, right])
    type_ = numeric_type(left, right)
    if type_ is Type.DECIMAL:
        if result := decimals.calculate(_ARITHMETIC[operation], left, right):
            return result
        type_ = Type.FLOAT
    a, b = as_number(left, type_), as_number(right, type_)
    if type_ is Type.NUMBER:
        return Value(call(f"number_{operation}", a, b), type_)
    if operation in ("div", "mod"):
        b = call("divisor", b)
    return Value(f"({a}::{type_.value} {_ARITHMETIC[operation]} {b}::{type_.value})::{type_.value}", type_)


def compare(operator: str, left: Value, right: Value) -> str:
    left, right = _exactly([left, right])
    type_ = _comparison_type(left, right)
    if type_ is Type.TIMESTAMP:
        return dates.compare(operator, left, right)
    a, b = _operands([left, right], type_)
    if type_ is Type.JSON and operator in ("=", "<>"):
        if left.text and _PLAIN_STRING.fullmatch(right.sql):  # the usual case, which DuckDB plans much faster
            return f"({left.text} {operator} {right.sql})"
        if _STRING_CONSTANT.fullmatch(right.sql):
            return f"({call('json_equals_string', a, right.sql)} {operator} true)"
        return f"({call('json_equal', a, b)} {operator} true)"
    if type_ in (Type.JSON, Type.NUMBER):
        return f"({call(f'{type_.name.lower()}_compare', a, b)} {operator} 0)"
    return f"({a} {operator} {b})"


def is_in(value: Value, candidates: Sequence[Value]) -> str:
    """Return the SQL for IN. Constants of one type become a single lookup, so their list may be long."""
    value, *candidates = _exactly([value, *candidates])
    types = {_comparison_type(value, each) for each in candidates}
    type_ = types.pop()
    if type_ is Type.JSON and all(_STRING_CONSTANT.fullmatch(each.sql) for each in candidates):
        return f"({value.sql}::VARCHAR IN ({', '.join(f'to_json({each.sql})::VARCHAR' for each in candidates)}))"
    if type_ is Type.JSON and all(_SHORT_CONSTANT.fullmatch(each.sql) for each in candidates):
        return f"({call('json_float_or_nan', value.sql)} IN ({', '.join(each.sql for each in candidates)}))"
    if types or type_ in (Type.JSON, Type.NUMBER):
        if len(candidates) > (limit := JSON_CONDITIONS_MAX if value.type is Type.JSON else CONDITIONS_MAX):
            raise UnsupportedSqlStructure(
                f"A list of more than {limit:,} values must have only strings, or only numbers of up to 15 digits."
            )
        return f"({' OR '.join(compare('=', value, each) for each in candidates)})"
    first, *rest = _operands([value, *candidates], type_)
    return f"({first} IN ({', '.join(rest)}))"


def _beside_decimals(values: Sequence[Value]) -> Sequence[Value]:
    """If any value is a decimal field, convert long literals to decimals, so that they keep all their digits."""
    return [decimals.exact(each) for each in values] if _has_decimal_field(values) else values


def _exactly(values: Sequence[Value]) -> Sequence[Value]:
    """As `_beside_decimals`, for a comparison, in which a number may also be written as a string."""
    if _has_decimal_field(values):
        values = [number(each.sql[1:-1]) if _QUOTED_NUMBER.fullmatch(each.sql) else each for each in values]
    return _beside_decimals(values)


def _has_decimal_field(values: Sequence[Value]) -> bool:
    return any(each.type is Type.DECIMAL and each.columns for each in values)


def _comparison_type(left: Value, right: Value) -> Type:
    types = {left.type, right.type} - {Type.NULL}
    if len(types) <= 1:
        return types.pop() if types else Type.BOOL
    if Type.DATE in types:
        return Type.TIMESTAMP
    for dominant in (Type.TIMESTAMP, Type.TIME, Type.JSON):
        if dominant in types:
            return dominant
    if types.isdisjoint(NUMERIC):
        return Type.BOOL
    type_ = numeric_type(left, right)
    is_short = _SHORT_CONSTANT.fullmatch(left.sql) or _SHORT_CONSTANT.fullmatch(right.sql)
    return Type.FLOAT if type_ is Type.NUMBER and is_short else type_


def _operands(values: Sequence[Value], type_: Type) -> list[str]:
    if type_ is Type.DECIMAL:
        return decimals.comparable(values)
    return dates.equatable(values) if type_ is Type.TIMESTAMP else [as_number(each, type_) for each in values]
