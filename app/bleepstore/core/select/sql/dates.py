"""The date functions. Source: "Date functions", AWS S3 user guide."""

from __future__ import annotations

import re
from typing import Final

from bleepstore.core.select.sql.values import Type, Value, call, convert, literal
from bleepstore.domain.errors import EvaluatorInvalidArguments, EvaluatorInvalidTimestampFormatPattern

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
    "n": "(microsecond(t.utc) % 1000000 * 1000)",
    **{"S" * width: f"left(strftime(t.utc, '%f000'), {width})" for width in range(1, 10)},
    **{letter * width: f"offset_text(t, {width}, {letter == 'X'})" for letter in "Xx" for width in range(1, 6)},
}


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
