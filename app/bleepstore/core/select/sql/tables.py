"""Resolves references to the fields of a record. In DuckDB, the columns of a batch are named c0, c1 and so on."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from bleepstore.core.select.sql.statement import Name, Path, Step
from bleepstore.core.select.sql.values import MISSING, Type, Value, call, literal
from bleepstore.domain.errors import AmbiguousFieldName, InvalidColumnIndex, InvalidKeyPath, MissingHeaderName

_CURLY_QUOTES: Final = ("\N{LEFT SINGLE QUOTATION MARK}", "\N{LEFT DOUBLE QUOTATION MARK}")
# A pattern for DuckDB's type of a Parquet column, our type, and the conversion. Nested columns are treated as JSON.
_PARQUET_TYPES: Final = (
    ("BOOLEAN", Type.BOOL, "{}"),
    ("VARCHAR", Type.STRING, "{}"),
    ("UUID|TIME", Type.STRING, "{}::VARCHAR"),
    ("BLOB", Type.STRING, "coalesce(try(decode({0})), {0}::VARCHAR)"),  # older writers do not mark their strings
    ("U?(TINYINT|SMALLINT|INTEGER)|BIGINT", Type.INT, "{}::BIGINT"),
    ("UBIGINT", Type.DECIMAL, "{}::DECIMAL(20)"),
    (r"DECIMAL\([\d, ]+\)", Type.DECIMAL, "{}"),
    ("DOUBLE", Type.FLOAT, "nullif({}, 'nan')"),  # DuckDB takes NaN for the greatest number
    ("FLOAT", Type.FLOAT, "nullif({}, 'nan')::VARCHAR::DOUBLE"),  # so that 0.1 stays 0.1
    (r"DATE|TIMESTAMP[\w ]*", Type.TIMESTAMP, "timestamp_at({}, 0)"),
    ("(?s).*(DOUBLE|FLOAT).*", Type.JSON, "json_finite(to_json({}))"),
)


@dataclass(frozen=True, slots=True)
class CsvTable:
    names: tuple[str, ...] | None  # None if a header was expected, but the object is empty
    width: int

    def resolve(self, path: Path) -> Value:
        step = path[0]
        if len(path) > 1 or not isinstance(step, Name):
            raise InvalidKeyPath("A CSV field has no parts. Check the alias, and quote a name that contains a dot.")
        if self.names is None:
            return self._column(self.width)
        index = _index(step, self.names)
        if index is None:
            hint = f"The header has {list(self.names)}." if self.names else "Set FileHeaderInfo to USE, or write _1."
            if step.is_exact or step.text.startswith(_CURLY_QUOTES):
                hint += " If you mean a string, write it in straight single quotes."
            raise MissingHeaderName(f"There is no column {step.text!r}. {hint}")
        return self._column(index)

    def columns(self) -> list[tuple[str, Value]]:
        names = dict(enumerate(self.names or ()))
        return [(names.get(index) or f"_{index + 1}", self._column(index)) for index in range(self.width)]

    def _column(self, index: int) -> Value:
        sql = f"c{index}" if index < self.width else "NULL::VARCHAR"
        return Value(sql, Type.STRING, f"({sql} IS NULL)")


@dataclass(frozen=True, slots=True)
class JsonTable:
    def resolve(self, path: Path) -> Value:
        return _descend("c0" if path else "json(c0)", path)


@dataclass(eq=False, slots=True)
class ParquetTable:
    names: Sequence[str]
    types: Sequence[str]
    used: set[int] = field(default_factory=set)  # the columns that have been resolved

    def resolve(self, path: Path) -> Value:
        index = _index(path[0], self.names)
        if index is None or index >= len(self.names):
            return MISSING
        column = self._column(index)
        if len(path) == 1:
            return column
        return _descend(column.sql, path[1:]) if column.type is Type.JSON else MISSING

    def columns(self) -> list[tuple[str, Value]]:
        return [(name, self._column(index)) for index, name in enumerate(self.names)]

    def _column(self, index: int) -> Value:
        self.used.add(index)
        for pattern, type_, template in _PARQUET_TYPES:
            if re.fullmatch(pattern, self.types[index]):
                return Value(template.format(f"c{index}"), type_)
        return Value(f"to_json(c{index})", Type.JSON)


Table = CsvTable | JsonTable | ParquetTable


def _index(step: Step, names: Sequence[str]) -> int | None:
    """Return the index of the column with this name or position."""
    if not isinstance(step, Name):
        return None
    found = [index for index, name in enumerate(names) if step.matches(name)]
    found = found or [index for index, name in enumerate(names) if step.matches(name.strip())]
    if len(found) > 1:
        raise AmbiguousFieldName(f"{step.text} matches more than one column. Quote the name, or use a position.")
    if found or not re.fullmatch("_[0-9]{1,9}", step.text):
        return found[0] if found else None
    position = int(step.text[1:])
    if position == 0:
        raise InvalidColumnIndex
    return position - 1


def _descend(sql: str, path: Path) -> Value:
    for step in path:
        if isinstance(step, Name):
            sql = call("json_member" if step.is_exact else "json_member_any_case", sql, literal(step.text))
        else:
            sql = f"json_extract({sql}, '$[{step}]')"
    return Value(call("json_known", sql), Type.JSON, f"({sql} IS NULL)")
