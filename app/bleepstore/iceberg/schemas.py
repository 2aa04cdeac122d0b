"""Schemas, partition specs and sort orders: their shapes, their rules and their ids.

Source: "Schemas and Data Types", "Partitioning", "Sorting" and appendix C, Iceberg's table specification.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import count
from typing import Any, Final, NamedTuple

from bleepstore.domain.names import shown
from bleepstore.iceberg.errors import BadRequestException
from bleepstore.iceberg.shapes import (
    FLAG,
    INT,
    INT_MAX,
    NAME,
    TEXT,
    Json,
    Mismatch,
    Shape,
    integer,
    list_of,
    matching,
    one_of,
    record,
    tagged,
)

DEPTH_MAX: Final = 32  # of nested types. Each takes up to three levels of JSON, and some parsers stop at 128
PATH_MAX_CHARS: Final = 1_024  # each column inside a struct repeats the name of that struct
PATHS_MAX_CHARS: Final = 16 << 20  # of all columns of a schema
TRANSFORMS_MAX: Final = 1_000  # the fields of a partition spec or a sort order
_POSITIVE: Final = "[1-9][0-9]{0,8}"
_TIMESTAMPS: Final = frozenset({"timestamp", "timestamptz", "timestamp_ns", "timestamptz_ns"})
_TRUNCATED: Final = frozenset({"int", "long", "decimal", "string", "binary"})
_HASHED: Final = _TRUNCATED | _TIMESTAMPS | {"date", "time", "uuid", "fixed"}
_COMPARABLE: Final = _HASHED | {"boolean", "float", "double", "unknown"}
_OF_FORMAT_3: Final = frozenset({"unknown", "timestamp_ns", "timestamptz_ns", "variant", "geometry", "geography"})
# The types that each transform accepts. Readers ignore a transform that they do not know, so we accept it too.
_SOURCE_TYPES: Final = {
    "identity": _COMPARABLE, "bucket": _HASHED, "truncate": _TRUNCATED, "hour": _TIMESTAMPS,
    **dict.fromkeys(("year", "month", "day"), _TIMESTAMPS | {"date"}),
}  # fmt: skip
_WORD: Final = re.compile(r"\w*")
_PRIMITIVE: Final = matching(
    rf"(?i){'|'.join((_COMPARABLE | _OF_FORMAT_3) - {'decimal', 'fixed'})}|fixed\[ *{_POSITIVE} *\]"
    r"|decimal\( *([1-9]|[12][0-9]|3[0-8]) *, *[0-9]{1,9} *\)|(geometry|geography) *\(.*\)",
    'an Iceberg type, such as "long" or "decimal(10, 2)"',
)
_ID: Final = integer(0, INT_MAX - 200)  # the higher ones are reserved


def _too_deep(_: Any) -> None:
    raise Mismatch(f"nested at most {DEPTH_MAX} levels deep")


def _struct(inner: Shape) -> Shape:
    return list_of(record({"id": _ID, "name": NAME, "required": FLAG, "type": inner, "doc?": TEXT}))


def _type(levels: int) -> Shape:
    inner = _type(levels - 1) if levels else _too_deep
    nested = tagged(
        "type",
        {
            "struct": record({"fields": _struct(inner)}),
            "list": record({"element-id": _ID, "element": inner, "element-required": FLAG}),
            "map": record({"key-id": _ID, "key": inner, "value-id": _ID, "value": inner, "value-required": FLAG}),
        },
    )
    return lambda value: nested(value) if type(value) is dict else _PRIMITIVE(value)


SCHEMA: Final = record(
    {
        "type": one_of("struct"),
        "fields": _struct(_type(DEPTH_MAX)),
        "schema-id?": INT,
        "identifier-field-ids?": list_of(_ID),
    }
)
_TRANSFORM: Final = matching(
    rf"(bucket|truncate)\[{_POSITIVE}\]|(?!(bucket|truncate)\b)\w.*", 'a transform, such as "day" or "bucket[16]"'
)
_SOURCE: Final = {"source-id?": _ID, "source-ids?": list_of(_ID), "transform": _TRANSFORM}
PARTITION_FIELDS: Final = list_of(record({**_SOURCE, "name": NAME, "field-id?": _ID}))
SPEC: Final = record({"fields": PARTITION_FIELDS, "spec-id?": INT})
_SORT_FIELD: Final = {**_SOURCE, "direction": one_of("asc", "desc"), "null-order": one_of("nulls-first", "nulls-last")}
ORDER: Final = record({"fields": list_of(record(_SORT_FIELD)), "order-id?": INT})


class Column(NamedTuple):
    """A field at any depth, or the element, key or value of a collection."""

    id: int
    name: str  # the names from the top, joined by dots
    kind: str  # the type, without parameters
    is_required: bool  # together with all structs around it
    is_repeated: bool  # it is inside a list or a map
    has_default: bool


def columns(schema: Json, version: int = 3) -> dict[int, Column]:
    """Return a schema's columns by id. Raises: BadRequestException unless the schema is valid in this format version."""
    found: dict[int, Column] = {}
    names: set[str] = set()
    chars = 0
    for column in _walk(schema, "", is_required=True, is_repeated=False):
        if (chars := chars + len(column.name)) > PATHS_MAX_CHARS:
            raise BadRequestException(f"The columns' names, with their parents, exceed {PATHS_MAX_CHARS:,} characters.")
        problem = ""
        if column.id in found or column.name in names:
            problem = "has the id or the name of another"
        elif version < 3 and (column.kind in _OF_FORMAT_3 or column.has_default):
            problem = f"needs format-version 3 for its {'initial default' if column.has_default else 'type'}"
        if problem:
            raise BadRequestException(f"The column {shown(column.name)} {problem}.")
        found[column.id] = column
        names.add(column.name)
    for each in schema.get("identifier-field-ids", ()):
        key = found.get(each)
        if key is None or key.is_repeated or not key.is_required or key.kind not in _HASHED | {"boolean"}:
            raise BadRequestException(
                f"The identifier field {each} must be a required primitive column outside lists and maps, and no float."
            )
    return found


def check_length(definition: Json) -> None:
    """Raise BadRequestException if a new partition spec or sort order has too many fields."""
    if len(definition["fields"]) > TRANSFORMS_MAX:
        raise BadRequestException(f"A partition spec or a sort order can have at most {TRANSFORMS_MAX:,} fields.")


def check_sources(definition: Json, known: dict[int, Column]) -> None:
    """Raise BadRequestException unless each transform of a partition spec or sort order suits its columns."""
    for field in definition["fields"]:
        transform = _first_word(field["transform"])
        ids = sources(field)
        if not ids:
            raise BadRequestException("A partition field or sort field has no source-id.")
        for source in () if transform == "void" else ids:
            column = known.get(source)
            if column is None:
                raise BadRequestException(f"A partition field or sort field refers to the missing column {source}.")
            if column.is_repeated or column.kind not in _SOURCE_TYPES.get(transform, (column.kind,)):
                raise BadRequestException(
                    f"The transform {shown(transform)} does not apply to the column {shown(column.name)}."
                )


def renumber(schema: Json, *definitions: Json) -> None:
    """Give a new table's columns the ids from 1, in place. Its partition spec and sort order follow.

    The columns of a struct come before those inside them. Clients expect this order.
    """
    known = columns(schema)
    ids, new_ids = count(1), dict[int, int]()

    def visit(parent: Any) -> None:
        children = list(_children(parent))
        for holder, prefix, _ in children:
            new_ids[holder[f"{prefix}id"]] = holder[f"{prefix}id"] = next(ids)
        for _, _, inner in children:
            visit(inner)

    visit(schema)
    if "identifier-field-ids" in schema:
        schema["identifier-field-ids"] = [new_ids[each] for each in schema["identifier-field-ids"]]
    for definition in definitions:
        check_sources(definition, known)
        for field in definition["fields"]:
            field.pop("field-id", None)
            renumbered = [new_ids.get(each, each) for each in sources(field)]
            field |= {"source-id": renumbered[0]} if "source-id" in field else {"source-ids": renumbered}


def sources(field: Json) -> list[int]:
    return [field["source-id"]] if "source-id" in field else field.get("source-ids", [])


def _children(parent: Any) -> Iterator[tuple[Json, str, Any]]:
    """Yield for each child of a type the object that describes it, the prefix of its fields there, and its type."""
    if type(parent) is not dict:
        return
    if parent["type"] == "struct":
        yield from ((field, "", field["type"]) for field in parent["fields"])
    else:
        yield from (
            (parent, f"{name}-", parent[name])
            for name in (("element",) if parent["type"] == "list" else ("key", "value"))
        )


def _walk(parent: Any, path: str, *, is_required: bool, is_repeated: bool) -> Iterator[Column]:
    for holder, prefix, inner in _children(parent):
        column = Column(
            id=holder[f"{prefix}id"],
            name=path + (prefix[:-1] or holder["name"]),
            kind=inner["type"] if type(inner) is dict else _first_word(inner),
            is_required=is_required and holder.get(f"{prefix}required", True),
            is_repeated=is_repeated or bool(prefix),
            has_default=holder.get("initial-default") is not None,
        )
        yield column
        if type(inner) is dict:
            if len(column.name) > PATH_MAX_CHARS:
                raise BadRequestException(
                    f"A nested column's name, with its parents, exceeds {PATH_MAX_CHARS:,} characters."
                )
            yield from _walk(inner, f"{column.name}.", is_required=column.is_required, is_repeated=column.is_repeated)


def _first_word(text: str) -> str:
    found = _WORD.match(text)
    return found[0].lower() if found else ""
