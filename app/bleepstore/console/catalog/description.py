"""Picks from an Iceberg metadata file what its page shows.

Any writer can put any JSON into that file. A value of the wrong type therefore counts as absent, and whatever comes out
is text of a limited length. Source: Iceberg's table and view specifications.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from itertools import islice
from typing import Final, NamedTuple

from bleepstore.console.errors import Failure

ROWS_MAX: Final = 1_000  # columns, properties, partition fields, or branches and tags
SNAPSHOTS_PAGE: Final = 50
DEPTH_MAX: Final = 20  # of nested types
TEXT_MAX_CHARS: Final = 1_100  # a location with the longest key fits
SQL_MAX_CHARS: Final = 100_000
DIALECTS_MAX: Final = 10
_MOMENTS_MS: Final = range(253_402_300_800_000)  # until the year 9999
_COUNTS: Final = ("added-records", "deleted-records", "total-records", "total-files-size")

type Record = dict[str, object]


class Column(NamedTuple):
    id: str
    parent: str  # such as "address." for a nested field
    name: str
    type: str
    is_required: bool
    doc: str


class Reference(NamedTuple):
    name: str
    type: str
    snapshot_id: str


class Snapshot(NamedTuple):
    id: str
    created_ms: int | None
    operation: str
    counts: dict[str, int | None]  # by the names in _COUNTS


class Description(NamedTuple):
    location: str
    metadata_location: str
    uuid: str
    format_version: str
    updated_ms: int | None
    columns: list[Column]
    partitioning: list[str]  # such as "day(created)"
    properties: dict[str, str]
    references: list[Reference]
    current_snapshot_id: str
    snapshots: list[Snapshot]  # one page, newest first
    snapshot_count: int
    queries: list[tuple[str, str]]  # a view's dialects, each with its SQL

    @property
    def is_cut(self) -> bool:
        return ROWS_MAX in (len(self.columns), len(self.partitioning), len(self.properties), len(self.references))


def describe(response: bytes, skipped_snapshots: int = 0) -> Description:
    """Read the catalogue's response to loadTable or loadView. Raises: Failure."""
    loaded = _parsed(response)
    metadata = _record(loaded.get("metadata"))
    version = _chosen(metadata.get("versions"), "version-id", metadata.get("current-version-id"))
    # Format 1 may have only `schema` and `partition-spec`.
    schema = _chosen(metadata.get("schemas"), "schema-id", version.get("schema-id", metadata.get("current-schema-id")))
    spec = _chosen(metadata.get("partition-specs"), "spec-id", metadata.get("default-spec-id"))
    columns = list(islice(_columns(schema or _record(metadata.get("schema"))), ROWS_MAX))
    names = {each.id: each.parent + each.name for each in columns}
    snapshots = _records(metadata.get("snapshots"))[::-1]
    snapshots.sort(key=lambda each: _moment_ms(each.get("timestamp-ms")) or 0, reverse=True)
    return Description(
        location=_text(metadata.get("location")),
        metadata_location=_text(loaded.get("metadata-location")),
        uuid=_text(metadata.get("table-uuid", metadata.get("view-uuid"))),
        format_version=_text(metadata.get("format-version")),
        updated_ms=_moment_ms(metadata.get("last-updated-ms", version.get("timestamp-ms"))),
        columns=columns,
        partitioning=[
            _partition(each, names) for each in _records(spec.get("fields", metadata.get("partition-spec")))[:ROWS_MAX]
        ],
        properties=_properties(metadata),
        references=[
            Reference(_text(name), _text(_record(each).get("type")), _text(_record(each).get("snapshot-id")))
            for name, each in islice(_record(metadata.get("refs")).items(), ROWS_MAX)
        ],
        current_snapshot_id=_text(metadata.get("current-snapshot-id")),
        snapshots=[_snapshot(each) for each in snapshots[skipped_snapshots:][:SNAPSHOTS_PAGE]],
        snapshot_count=len(snapshots),
        queries=[
            (_text(each.get("dialect")), _text(each.get("sql"), SQL_MAX_CHARS))
            for each in _records(version.get("representations"))[:DIALECTS_MAX]
        ],
    )


def _parsed(response: bytes) -> Record:
    try:
        return _record(json.loads(response))
    except ValueError, RecursionError:
        raise Failure("Its metadata file is not valid JSON.", 422) from None


def _columns(nested: Record, parent: str = "", depth: int = 0) -> Iterator[Column]:
    """Yield the fields of a struct, a list or a map, each followed by its own."""
    fields = _records(nested.get("fields")) or [
        {
            "id": nested.get(f"{name}-id"),
            "name": name,
            "type": nested[name],
            "required": nested.get(f"{name}-required", name == "key"),
        }
        for name in ("element", "key", "value")
        if name in nested
    ]
    for field in fields:
        name, kind = _text(field.get("name")), field.get("type")
        yield Column(
            id=_text(field.get("id")),
            parent=parent,
            name=name,
            type=_text(_record(kind).get("type", kind)),
            is_required=field.get("required") is True,
            doc=_text(field.get("doc")),
        )
        if depth < DEPTH_MAX:
            yield from _columns(_record(kind), _text(f"{parent}{name}."), depth + 1)


def _partition(field: Record, names: dict[str, str]) -> str:
    source, transform = names.get(_text(field.get("source-id"))), _text(field.get("transform"))
    if source is None:
        return _text(field.get("name"))
    return source if transform == "identity" else f"{transform}({source})"


def _properties(owner: Record) -> dict[str, str]:
    return {_text(name): _text(value) for name, value in islice(_record(owner.get("properties")).items(), ROWS_MAX)}


def _snapshot(snapshot: Record) -> Snapshot:
    summary = _record(snapshot.get("summary"))
    counts = {name: _text(summary.get(name)) for name in _COUNTS}
    return Snapshot(
        _text(snapshot.get("snapshot-id")),
        _moment_ms(snapshot.get("timestamp-ms")),
        _text(summary.get("operation")),
        {name: int(text) if text.isdecimal() and len(text) < 20 else None for name, text in counts.items()},
    )


def _chosen(records: object, id_name: str, wanted: object) -> Record:
    if not isinstance(wanted, int):
        return {}
    return next((each for each in _records(records) if each.get(id_name) == wanted), {})


def _record(value: object) -> Record:
    return value if isinstance(value, dict) else {}


def _records(value: object) -> list[Record]:
    return [each for each in value if isinstance(each, dict)] if isinstance(value, list) else []


def _moment_ms(value: object) -> int | None:
    return value if isinstance(value, int) and value in _MOMENTS_MS else None


def _text(value: object, max_chars: int = TEXT_MAX_CHARS) -> str:
    text = str(value) if isinstance(value, str | int | float) else ""
    # JSON can spell half of a surrogate pair, which UTF-8 cannot.
    return text[:max_chars].encode(errors="replace").decode() + "…" * (len(text) > max_chars)
