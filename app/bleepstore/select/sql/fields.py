"""The fields of JSON and Parquet records, at any depth: their values, and the steps into them.

A path into a Parquet column follows the column's type. A detour through JSON would round decimals and lose types.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final

from bleepstore.domain.errors import InvalidKeyPath
from bleepstore.select.sql.names import find_name, no_such_column
from bleepstore.select.sql.statement import Name, Path, Step, Wildcard, path_text
from bleepstore.select.sql.values import Digits, Type, Value, bind, call, convert, json_key, literal

_INT96: Final = 'STRUCT(date DATE, "time" TIME_NS)'  # with int96_as = 'struct', which keeps both range and precision
# A pattern for the kind of a shape, our type, and the conversion.
_SCALARS: Final = (
    ("boolean", Type.BOOL, "{}"),
    ("varchar", Type.STRING, "{}"),
    ("uuid", Type.STRING, "{}::VARCHAR"),
    ("blob", Type.STRING, "coalesce(try(decode({0})), {0}::VARCHAR)"),  # older writers do not mark their strings
    ("u?(tinyint|smallint|integer)|bigint", Type.INT, "{}::BIGINT"),
    ("ubigint", Type.DECIMAL, "{}::DECIMAL(20)"),
    ("decimal", Type.DECIMAL, "{}"),
    ("double", Type.FLOAT, "nullif({}, 'nan')"),  # DuckDB takes NaN for the greatest number
    ("float", Type.FLOAT, "nullif({}, 'nan')::VARCHAR::DOUBLE"),  # so that 0.1 stays 0.1
    ("date", Type.DATE, "{}"),
    ("time|time with time zone", Type.TIME, "{}::TIME::TIME_NS"),
    ("time_ns", Type.TIME, "{}"),
    ("int96", Type.TIMESTAMP, "int96_timestamp({})"),
    ("timestamp(tz)?_ns", Type.TIMESTAMP, "nano_timestamp({}::TIMESTAMP_NS)"),
    ("timestamp.*", Type.TIMESTAMP, "utc_timestamp({})"),
)
_IN_MICROSECONDS: Final = ("date", "timestamp", "timestamp with time zone")
_CHANGED_BY_TO_JSON: Final = "blob|float|int96|timestamp.*|time with time zone"


@dataclass(frozen=True, slots=True)
class Shape:
    """The type of a field. `kind` is DuckDB's name for it, "int96", or "any" if only the values tell."""

    kind: str
    names: tuple[str, ...] = ()
    children: tuple[Shape, ...] = ()  # a struct's members, a list's element, or a map's key and value
    digits: Digits | None = None

    @classmethod
    def of(cls, type_: Any, *, has_int96: bool) -> Shape:
        """Convert a type of DuckDB."""
        if has_int96 and str(type_) == _INT96:
            return cls("int96")
        if type_.id in ("struct", "list", "map"):
            children = tuple(cls.of(child, has_int96=has_int96) for _, child in type_.children)
            return cls(type_.id, tuple(name for name, _ in type_.children), children)
        if type_.id == "decimal":
            (_, precision), (_, scale) = type_.children
            return cls(type_.id, digits=Digits(precision - scale, scale))
        if type_.id in ("variant", "null") or str(type_) == "JSON":
            return cls("any")
        return cls(type_.id, digits=Digits(20, 0) if type_.id == "ubigint" else None)

    def has(self, kinds: str) -> bool:
        return bool(re.fullmatch(kinds, self.kind)) or any(child.has(kinds) for child in self.children)


@dataclass(frozen=True, slots=True)
class JsonField:
    sql: str
    text: str | None = None  # see `Value`

    def value(self) -> Value:
        return Value(call("json_known", self.sql), Type.JSON, f"({self.sql} IS NULL)", text=self.text)

    def child(self, step: Step) -> Field:
        if not isinstance(step, Name):
            return JsonField(f"json_extract({self.sql}, '$[{step}]')")
        key = "{1}" if step.is_exact else "json_key_any_case({0}, {1})"
        if "~" in step.text or "/" in step.text:  # a JSON pointer needs escapes for these
            key = f"replace(replace({key}, '~', '~0'), '/', '~1')"
        arguments = self.sql, literal(step.text)
        return JsonField(*(bind(f"{macro}({{0}}, {key})", *arguments) for macro in ("json_member", "json_member_text")))

    def each(self, wildcard: Wildcard | None, function: Callable[[Field], str]) -> str:
        """Return a list of the function's results for the children that a wildcard selects.

        Without a wildcard, these are the elements of an array, and any other value stands for itself.
        """
        known = self.value().sql
        children = f"json_extract({known}, '${wildcard.value}')" if wildcard else call("json_elements", known)
        return _transform(children, function(JsonField("item")))


@dataclass(frozen=True, slots=True)
class ParquetField:
    sql: str
    shape: Shape
    is_missing: str = "false"

    def value(self) -> Value:
        for pattern, type_, template in _SCALARS:
            if re.fullmatch(pattern, self.shape.kind):
                # `try` accepts no argument that can raise an error of ours.
                sql = bind(template, self.sql) if self.shape.kind == "blob" else template.format(self.sql)
                utc = f"{self.sql}::TIMESTAMP" if self.shape.kind in _IN_MICROSECONDS else None
                return Value(sql, type_, self.is_missing, self.shape.digits, utc=utc)
        if self.shape.has(_CHANGED_BY_TO_JSON):
            return Value(f"({self._json_text()})::JSON", Type.JSON, self.is_missing)
        sql = f"to_json({self.sql})"
        return Value(f"json_finite({sql})" if self.shape.has("double") else sql, Type.JSON, self.is_missing)

    def child(self, step: Step) -> Field:
        """Raises: MissingHeaderName, InvalidKeyPath, if no value of this shape can have the child."""
        sql, shape = self.sql, self.shape
        match shape.kind, step:
            case "any", _:
                return JsonField(self.value().sql).child(step)
            case "list", int(index):
                return ParquetField(f"{sql}[{index + 1}]", shape.children[0], f"(coalesce(len({sql}), 0) <= {index})")
            case "struct", Name() as name:
                position = find_name(name, shape.names)
                if position is None:
                    raise no_such_column(name, f"The structure has {list(shape.names)}.")
                return self._members()[position]
            case "map", Name(text, is_exact):
                test = ("{} = {}" if is_exact else "lower({}) = lower({})").format(self._key(), literal(text))
                entry = f"only_match(list_filter(map_entries({sql}), lambda item: {test}), {literal(text)})"
                return ParquetField(f"{entry}['value']", shape.children[1], f"({entry} IS NULL)")
        raise self._lacks(step)

    def each(self, wildcard: Wildcard | None, function: Callable[[Field], str]) -> str:
        """As `JsonField.each`."""
        match self.shape.kind, wildcard:
            case "any", _:
                return JsonField(self.value().sql).each(wildcard, function)
            case "list", Wildcard.ELEMENTS | None:
                return _transform(self.sql, function(ParquetField("item", self.shape.children[0])))
            case "map", Wildcard.MEMBERS:
                return _transform(f"map_values({self.sql})", function(ParquetField("item", self.shape.children[1])))
            case "struct", Wildcard.MEMBERS:
                return f"CASE WHEN {self.sql} IS NOT NULL THEN [{', '.join(map(function, self._members()))}] END"
        if wildcard:
            raise self._lacks(wildcard)
        return f"[{function(self)}]"

    def _members(self) -> list[ParquetField]:
        return [
            ParquetField(f"struct_extract_at({self.sql}, {position})", shape, f"({self.sql} IS NULL)")
            for position, shape in enumerate(self.shape.children, 1)
        ]

    def _key(self) -> str:
        """Return the key of the map entry `item`, as a string."""
        return convert(ParquetField("item['key']", self.shape.children[0]).value(), Type.STRING)

    def _json_text(self) -> str:
        """Write a nested value so that each of its scalars looks as it would in a column of its own."""
        if self.shape.kind == "list":
            return call("enclose", "'['", self.each(None, _as_json), "']'")
        if self.shape.kind == "map":
            value = _as_json(ParquetField("item['value']", self.shape.children[1]))
            members = _transform(f"map_entries({self.sql})", f"concat(to_json({self._key()}), ':', {value})")
            return call("enclose", "'{'", members, "'}'")
        pairs = zip(self.shape.names, self._members(), strict=True)
        members = ", ',', ".join(f"{json_key(name)}, {_as_json(member)}" for name, member in pairs)
        return f"CASE WHEN {self.sql} IS NOT NULL THEN concat('{{', {members}, '}}') END"

    def _lacks(self, step: Step) -> InvalidKeyPath:
        return InvalidKeyPath(f"A Parquet value of type {self.shape.kind} has no part {path_text((step,))}.")


Field = JsonField | ParquetField


def any_element(field: Field, path: Path, test: Callable[[Value], str], *, is_inner: bool = False) -> str:
    """Return whether a test holds for any element of the arrays at a path, with SQL's rules for NULL.

    `is_inner` means that the field comes from a wildcard. It is then skipped if it lacks the rest of the path.
    """
    while path and not isinstance(path[0], Wildcard):
        field, path = field.child(path[0]), path[1:]
    wildcard, rest = (Wildcard(path[0]) if path else None), path[1:]
    results = field.each(
        wildcard, lambda child: any_element(child, rest, test, is_inner=True) if rest else test(child.value())
    )
    found = call("any_true", results)
    return f"({found} AND NOT {field.value().is_missing})" if is_inner else found


def _transform(items: str, body: str) -> str:
    return f"list_transform({items}, lambda item: {body})"


def _as_json(field: Field) -> str:
    return f"coalesce({convert(field.value(), Type.JSON)}::VARCHAR, 'null')"
