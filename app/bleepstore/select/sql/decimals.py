"""Exact operations on decimals. DuckDB has 38 digits, so each operation decides how many go after the point."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from bleepstore.select.sql.values import Digits, Type, Value, bind, call, convert

DIGITS_MAX: Final = 38
DEFAULT_SCALE: Final = 10
KEPT_SCALE: Final = 18  # only places beyond these give way to digits before the point


def digits_of(*values: Value) -> Digits:
    """Return the digits that hold any of the values. There may be more than DIGITS_MAX."""
    digits = [each.digits or Digits(19 if each.type is Type.INT else 1, 0) for each in values]
    return Digits(max(each.whole for each in digits), max(each.scale for each in digits))


def fitted(whole: int, scale: int) -> Digits:
    """Reduce the scale to make room for `whole` digits, as when a DECIMAL(38, 38) is added to 100."""
    return Digits(whole, min(scale, max(DIGITS_MAX - whole, KEPT_SCALE)))


def decimal(sql: str, scale: int, whole: int = DIGITS_MAX) -> Value:
    return Value(sql, Type.DECIMAL, digits=Digits(min(whole, DIGITS_MAX - scale), scale))


def cast(value: Value, scale: int | None) -> Value:
    """Round to the scale. Without one, a decimal stays as it is."""
    if scale is None:
        return value if value.type is Type.DECIMAL else cast(value, DEFAULT_SCALE)
    type_, digits = _type(scale), digits_of(value)
    if value.type in (Type.NULL, Type.BOOL, Type.INT, Type.DECIMAL):
        whole = digits.whole + (scale < digits.scale)  # rounding may carry
        if whole + scale <= DIGITS_MAX:
            return decimal(f"CAST({value.sql} AS {type_})", scale, whole)
        sql, attempt = value.sql, f"TRY_CAST({{0}} AS {type_})"
    elif value.type is Type.FLOAT and scale <= DEFAULT_SCALE and not value.digits:
        # The first cast removes the binary error, so that 1.005 is rounded up.
        sql, attempt = value.sql, f"TRY_CAST({{0}} AS {_type(DEFAULT_SCALE)})::{type_}"
    else:
        sql = convert(exact(value), Type.STRING)
        attempt = f"CASE WHEN NOT contains({{0}}, '_') THEN TRY_CAST({{0}} AS {type_}) END"
    return decimal(bind(f"coalesce({attempt}, cast_failed({{0}}, {{1}}, '{type_}'))", sql, value.origin), scale)


def exact(value: Value) -> Value:
    """Convert a long number literal, which is normally a FLOAT, to a decimal. Return other values unchanged."""
    if value.type is not Type.FLOAT or value.digits is None:
        return value
    return value._replace(sql=value.sql.replace(Type.FLOAT.value, _type(value.digits.scale)), type=Type.DECIMAL)


def comparable(values: Sequence[Value]) -> list[str]:
    """Return integers and decimals in one type that orders them, without rounding or overflow."""
    whole, scale = digits_of(*values)
    if whole + scale > DIGITS_MAX:
        return [call("decimal_parts", each.sql) for each in values]
    return [f"CAST({each.sql} AS DECIMAL({max(1, whole + scale)}, {scale}))" for each in values]


def calculate(operator: str, left: Value, right: Value) -> Value | None:
    """Return the result, or None if the operation has to be done in FLOAT."""
    if operator == "//":
        return None
    if operator == "*":
        return _multiply(left, right)
    whole, scale = fitted(*digits_of(left, right))
    a, b = cast(left, scale).sql, cast(right, scale).sql
    return decimal(f"({a} {operator} {call('divisor', b) if operator == '%' else b})", scale, whole + 1)


def _multiply(left: Value, right: Value) -> Value | None:
    """A product that might not fit is rounded to the larger scale of its factors, and at least to DEFAULT_SCALE."""
    whole = digits_of(left).whole + digits_of(right).whole
    first, second = (fitted(whole, digits_of(each).scale) for each in (left, right))
    scale = first.scale + second.scale
    if scale > DIGITS_MAX:
        return None
    a, b = cast(left, first.scale).sql, cast(right, second.scale).sql
    kept = max(first.scale, second.scale, DEFAULT_SCALE)
    if whole + scale <= DIGITS_MAX or scale <= kept:
        return decimal(f"({a} * {b})", scale, whole)
    if kept == DEFAULT_SCALE:
        return decimal(f"({a} * {b})::{_type(kept)}", kept)
    # The full scale would leave few digits before the point. Only the product of the two fractions needs it.
    terms = "trunc({0}) * {1}", "fraction({0}) * trunc({1})", "fraction({0}) * fraction({1})"
    return decimal(bind(f"({' + '.join(f'({term})::{_type(kept)}' for term in terms)})", a, b), kept)


def _type(scale: int) -> str:
    return f"DECIMAL({DIGITS_MAX}, {scale})"
