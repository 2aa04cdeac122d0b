"""Number literals, comparisons and arithmetic."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from bleepstore.core.select.sql.values import NUMERIC, Type, Value, as_number, call, convert, literal, numeric_type

_ARITHMETIC: Final = {"add": "+", "sub": "-", "mul": "*", "div": "//", "mod": "%"}  # `//` truncates only integers
_SHORT_CONSTANT: Final = re.compile(r"'-?[0-9.]{1,15}'::[\w(, )]+")  # a FLOAT holds 15 digits exactly
_STRING_CONSTANT: Final = re.compile("'(?:[^']|'')*'")


def number(text: str) -> Value:
    if re.fullmatch("-?[0-9]{1,19}", text) and -(1 << 63) <= int(text) < 1 << 63:
        type_ = Type.INT
    else:
        type_ = Type.DECIMAL if re.fullmatch(r"-?[0-9]{0,28}(\.[0-9]{0,10})?", text) else Type.FLOAT
    return Value(f"{literal(text)}::{type_.value}", type_)


def calculate(operation: str, left: Value, right: Value) -> Value:
    type_ = numeric_type(left, right)
    if type_ is Type.DECIMAL and operation == "div":
        type_ = Type.FLOAT
    a, b = as_number(left, type_), as_number(right, type_)
    if type_ is Type.NUMBER:
        return Value(call(f"number_{operation}", a, b), type_)
    if operation in ("div", "mod"):
        b = call("divisor", b)
    return Value(f"({a}::{type_.value} {_ARITHMETIC[operation]} {b}::{type_.value})::{type_.value}", type_)


def compare(operator: str, left: Value, right: Value) -> str:
    type_ = _comparison_type(left, right)
    a, b = _operand(left, type_), _operand(right, type_)
    if type_ is Type.JSON and operator in ("=", "<>"):
        return f"({call('json_equal', a, b)} {operator} true)"
    if type_ in (Type.JSON, Type.NUMBER):
        return f"({call(f'{type_.name.lower()}_compare', a, b)} {operator} 0)"
    return f"({a} {operator} {b})"


def is_in(value: Value, candidates: Sequence[Value]) -> str:
    """A list of similar constants becomes one lookup, so that it may be long."""
    types = {_comparison_type(value, each) for each in candidates}
    type_ = types.pop()
    if type_ is Type.JSON and all(_STRING_CONSTANT.fullmatch(each.sql) for each in candidates):
        return f"({value.sql}::VARCHAR IN ({', '.join(f'to_json({each.sql})::VARCHAR' for each in candidates)}))"
    if type_ is Type.JSON and all(_SHORT_CONSTANT.fullmatch(each.sql) for each in candidates):
        return f"({call('json_float_or_nan', value.sql)} IN ({', '.join(each.sql for each in candidates)}))"
    if types or type_ in (Type.JSON, Type.NUMBER):
        return f"({' OR '.join(compare('=', value, each) for each in candidates)})"
    return f"({_operand(value, type_)} IN ({', '.join(_operand(each, type_) for each in candidates)}))"


def _comparison_type(left: Value, right: Value) -> Type:
    types = {left.type, right.type} - {Type.NULL}
    if len(types) <= 1:
        return types.pop() if types else Type.BOOL
    for dominant in (Type.TIMESTAMP, Type.JSON):
        if dominant in types:
            return dominant
    if types.isdisjoint(NUMERIC):
        return Type.BOOL
    type_ = numeric_type(left, right)
    is_short = _SHORT_CONSTANT.fullmatch(left.sql) or _SHORT_CONSTANT.fullmatch(right.sql)
    return Type.FLOAT if type_ is Type.NUMBER and is_short else type_


def _operand(value: Value, type_: Type) -> str:
    return f"({convert(value, type_)}).utc" if type_ is Type.TIMESTAMP else as_number(value, type_)
