"""Resolves references to the fields of a record. In DuckDB, the columns of a batch are named c0, c1 and so on."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from bleepstore.domain.errors import InvalidColumnIndex, InvalidDataType, InvalidKeyPath
from bleepstore.select.sql.fields import Field, JsonField, ParquetField, Shape, any_element
from bleepstore.select.sql.names import find_name, no_such_column
from bleepstore.select.sql.statement import Name, Path, Step
from bleepstore.select.sql.values import Type, Value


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
            raise no_such_column(step, hint)
        return self._column(index)

    def any_element(self, path: Path, test: Callable[[Value], str]) -> str:
        raise InvalidDataType("A CSV field is not an array. After IN, write a list in parentheses.")

    def columns(self) -> list[tuple[str, Value]]:
        names = dict(enumerate(self.names or ()))
        return [(names.get(index) or f"_{index + 1}", self._column(index)) for index in range(self.width)]

    def _column(self, index: int) -> Value:
        sql = f"c{index}" if index < self.width else "NULL::VARCHAR"
        return Value(sql, Type.STRING, f"({sql} IS NULL)")


@dataclass(frozen=True, slots=True)
class JsonTable:
    def resolve(self, path: Path) -> Value:
        return _descend(JsonField("c0" if path else "json(c0)"), path)

    def any_element(self, path: Path, test: Callable[[Value], str]) -> str:
        return any_element(JsonField("c0" if path else "json(c0)"), path, test)


@dataclass(eq=False, slots=True)
class ParquetTable:
    names: Sequence[str]
    shapes: Sequence[Shape]
    used: set[int] = field(default_factory=set)  # the columns that have been resolved

    def resolve(self, path: Path) -> Value:
        return _descend(self._find(path[0]), path[1:])

    def any_element(self, path: Path, test: Callable[[Value], str]) -> str:
        return any_element(self._find(path[0]), path[1:], test)

    def columns(self) -> list[tuple[str, Value]]:
        return [(name, self._column(index).value()) for index, name in enumerate(self.names)]

    def _find(self, step: Step) -> Field:
        if not isinstance(step, Name):
            raise InvalidKeyPath("A path into a Parquet record must begin with the name of a column.")
        index = _index(step, self.names)
        if index is None or index >= len(self.names):
            advice = "Check the alias and the name, or test an optional column with IS MISSING."
            raise no_such_column(step, f"{advice} The file has {list(self.names)}.")
        return self._column(index)

    def _column(self, index: int) -> Field:
        self.used.add(index)
        return ParquetField(f"c{index}", self.shapes[index])


Table = CsvTable | JsonTable | ParquetTable


def _index(step: Name, names: Sequence[str]) -> int | None:
    """Return the index of the column with this name or position."""
    found = find_name(step, names)
    if found is not None or not re.fullmatch("_[0-9]{1,9}", step.text):
        return found
    position = int(step.text[1:])
    if position == 0:
        raise InvalidColumnIndex
    return position - 1


def _descend(found: Field, path: Path) -> Value:
    for step in path:
        found = found.child(step)
    return found.value()
