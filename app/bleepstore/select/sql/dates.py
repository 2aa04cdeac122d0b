"""The date functions. Source: "Date functions", AWS S3 user guide."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from bleepstore.domain.errors import EvaluatorInvalidArguments, EvaluatorInvalidTimestampFormatPattern
from bleepstore.select.sql.values import Type, Value, bind, call, convert, literal

_PARTS: Final = ("year", "month", "day", "hour", "minute", "second")
_OFFSET_PARTS: Final = {"timezone_hour": "// 60", "timezone_minute": "% 60"}
_PATTERN_TOKEN: Final = re.compile(r"'(?:[^']|'')*'|([A-Za-z])\1*|.", re.DOTALL)
_STRFTIME: Final = {
    "yy": "%y", "yyyy": "%Y", "M": "%-m", "MM": "%m", "MMM": "%b", "MMMM": "%B", "d": "%-d", "dd": "%d", "a": "%p",
    "h": "%-I", "hh": "%I", "H": "%-H", "HH": "%H", "m": "%-M", "mm": "%M", "s": "%-S", "ss": "%S",
}  # fmt: skip
_COMPUTED: Final = {
    "y": "year(local_time(t))",
    "yyy": "printf('%03d', year(local_time(t)))",
    "MMMMM": "left(monthname(local_time(t)), 1)",
    "n": "(microsecond(t.utc) % 1000000 * 1000 + t.nanos)",
    **{"S" * width: f"left(strftime(t.utc, '%f') || nanos_text(t), {width})" for width in range(1, 10)},
    **{letter * width: f"offset_text(t, {width}, {letter == 'X'})" for letter in "Xx" for width in range(1, 6)},
}

# How to round b to microseconds without changing the result of `a operator b`, if a has no nanoseconds.
_ROUNDINGS: Final = {
    "=": "utc_if_whole", "<>": "utc_if_whole", "<": "utc_ceiling", ">=": "utc_ceiling", ">": "", "<=": "",
}  # fmt: skip
_MIRRORED: Final = {"<": ">", "<=": ">=", ">": "<", ">=": "<="}
_LITERAL_IN_MICROSECONDS: Final = re.compile(r"(parse_timestamp\()?'(?![^']*\.\d{7})[^']*'(, ''\))?")


def compare(operator: str, left: Value, right: Value) -> str:
    """Compare as plain TIMESTAMPs, which is fastest, unless both sides may have nanoseconds."""
    if a := _in_microseconds(left):
        return f"({a} {operator} {_rounded(right, operator)})"
    if _in_microseconds(right):
        return compare(_MIRRORED.get(operator, operator), right, left)
    utc, nanos = (f"{{0}}['{part}'] {operator} {{1}}['{part}']" for part in ("utc", "nanos"))
    template = f"(CASE WHEN {{0}}['utc'] = {{1}}['utc'] THEN {nanos} ELSE {utc} END)"
    return bind(template, convert(left, Type.TIMESTAMP), convert(right, Type.TIMESTAMP))


def equatable(values: Sequence[Value]) -> list[str]:
    """Convert timestamps to one SQL type, so that the first can be tested for equality with the others."""
    if _in_microseconds(values[0]) or all(map(_in_microseconds, values[1:])):
        return [_rounded(each, "=") for each in values]
    return [call("instant", convert(each, Type.TIMESTAMP)) for each in values]


def add(part: str, quantity: Value, moment: Value) -> Value:
    span = f"INTERVAL ({convert(quantity, Type.INT)}) {_checked(part)}"
    return Value(call("timestamp_add", convert(moment, Type.TIMESTAMP), span), Type.TIMESTAMP)


def difference(part: str, first: Value, second: Value) -> Value:
    moments = convert(first, Type.TIMESTAMP), convert(second, Type.TIMESTAMP)
    return Value(call("timestamp_diff", literal(_checked(part)), *moments), Type.INT)


def extract(part: str, moment: Value) -> Value:
    sql = convert(moment, Type.TIMESTAMP)
    if operation := _OFFSET_PARTS.get(part.lower()):
        return Value(f"(({sql}).offset_min {operation})", Type.INT)
    return Value(f"{_checked(part)}({call('local_time', sql)})", Type.INT)


def to_string(moment: Value, pattern: str) -> Value:
    pieces = ", ".join(["''", *(_format(token[0]) for token in _PATTERN_TOKEN.finditer(pattern))])
    body = f"CASE WHEN t IS NOT NULL THEN concat({pieces}) END"
    return Value(f"list_transform([{convert(moment, Type.TIMESTAMP)}], lambda t: {body})[1]", Type.STRING)


def _in_microseconds(value: Value) -> str | None:
    """Return a plain TIMESTAMP, or None if the value may have nanoseconds."""
    return f"({convert(value, Type.TIMESTAMP)}).utc" if _LITERAL_IN_MICROSECONDS.fullmatch(value.sql) else value.utc


def _rounded(value: Value, operator: str) -> str:
    macro, sql = _ROUNDINGS[operator], convert(value, Type.TIMESTAMP)
    return _in_microseconds(value) or (call(macro, sql) if macro else f"({sql}).utc")


def _checked(part: str) -> str:
    if part.lower() not in _PARTS:
        raise EvaluatorInvalidArguments(f"The date part must be one of {', '.join(_PARTS)}, not {part!r}.")
    return part.lower()


def _format(token: str) -> str:
    if token in _STRFTIME:
        return f"strftime(local_time(t), '{_STRFTIME[token]}')"
    if token in _COMPUTED:
        return _COMPUTED[token]
    if token == "'" or (token.isascii() and token.isalpha()):
        raise EvaluatorInvalidTimestampFormatPattern(f"{token} is not valid in a timestamp pattern.")
    return literal((token[1:-1].replace("''", "'") or "'") if token.startswith("'") else token)
