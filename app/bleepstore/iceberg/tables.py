"""Creates, checks and completes the metadata of tables in formats 1 to 3. Source: Iceberg's table specification."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final
from uuid import uuid4

from bleepstore.domain.names import shown
from bleepstore.iceberg import commits, schemas
from bleepstore.iceberg.commits import LAST_ADDED, Draft
from bleepstore.iceberg.errors import BadRequestException
from bleepstore.iceberg.shapes import (
    COUNT,
    FLAG,
    INT,
    LONG,
    NAME,
    PROPERTIES,
    TEXT,
    UUID,
    Json,
    checked,
    list_of,
    map_of,
    record,
)
from bleepstore.iceberg.table_steps import FORMAT, IN_USE, KEY, MAIN, REF, RULES

FORMAT_DEFAULT: Final = 2
_LAST_ID_WITHOUT_PARTITIONS: Final = 999
_LOG_LENGTH: Final = "write.metadata.previous-versions-max", 100
_NEW_PROPERTIES: Final = {"write.parquet.compression-codec": "zstd"}  # without it, Java writes gzip

_OF_SNAPSHOTS: Final = list_of(record({"snapshot-id": LONG}))
# What a commit relies on in a file that somebody else may have written. Format 1 may lack most of it.
_STORED: Final = record({
    "format-version": FORMAT, "table-uuid?": UUID, "location": NAME, "last-updated-ms": COUNT, "last-column-id": INT,
    "schema?": schemas.SCHEMA, "schemas?": list_of(record({"schema-id": INT})), "current-schema-id?": INT,
    "partition-spec?": schemas.PARTITION_FIELDS, "partition-specs?": list_of(record({"spec-id": INT})),
    "default-spec-id?": INT, "last-partition-id?": INT, "sort-orders?": list_of(record({"order-id": INT})),
    "default-sort-order-id?": INT, "properties?": PROPERTIES, "last-sequence-number?": COUNT, "next-row-id?": COUNT,
    "current-snapshot-id?": LONG, "refs?": map_of(record(REF)), "snapshots?": _OF_SNAPSHOTS,
    "snapshot-log?": list_of(record({"snapshot-id": LONG, "timestamp-ms": LONG})),
    "metadata-log?": list_of(record({"metadata-file": TEXT})), "statistics?": _OF_SNAPSHOTS,
    "partition-statistics?": _OF_SNAPSHOTS, "encryption-keys?": list_of(KEY),
})  # fmt: skip
_DEFINITIONS: Final = record(
    {
        "schemas": list_of(schemas.SCHEMA),
        "partition-specs": list_of(schemas.SPEC),
        "sort-orders": list_of(schemas.ORDER),
    }
)
CREATE: Final = record({
    "name": NAME, "location?": TEXT, "schema": schemas.SCHEMA, "partition-spec?": schemas.SPEC,
    "write-order?": schemas.ORDER, "stage-create?": FLAG, "properties?": PROPERTIES,
})  # fmt: skip


def read(stored: Json) -> Json:
    """Check a metadata file, and add the fields that early writers left out. Raises: BadRequestException."""
    table = dict(checked(stored, _STORED, "The table's metadata"))
    if "schemas" not in table and "schema" in table:
        table["schemas"] = [{"schema-id": 0, **table["schema"]}]
        table["current-schema-id"] = table["schemas"][0]["schema-id"]
    if "partition-specs" not in table:
        first = _LAST_ID_WITHOUT_PARTITIONS + 1
        fields = [{"field-id": at, **each} for at, each in enumerate(table.get("partition-spec", ()), first)]
        table |= {"partition-specs": [{"spec-id": 0, "fields": fields}], "default-spec-id": 0}
    if "sort-orders" not in table:
        table |= {"sort-orders": [{"order-id": 0, "fields": []}], "default-sort-order-id": 0}
    checked(table, _DEFINITIONS, "The table's metadata")
    ids = [field.get("field-id", 0) for spec in table["partition-specs"] for field in spec["fields"]]
    table.setdefault("last-partition-id", max([_LAST_ID_WITHOUT_PARTITIONS, *ids]))
    if (current := table.get("current-snapshot-id", -1)) != -1:
        table["refs"] = {MAIN: {"snapshot-id": current, "type": "branch"}, **table.get("refs", {})}
    _in_use(Draft(table, 0))
    return table


def creation(request: Json) -> Json:
    """Return the commit that creates the table which a request describes. Raises: BadRequestException."""
    properties = _NEW_PROPERTIES | request.get("properties", {})
    version = properties.pop("format-version", str(FORMAT_DEFAULT))
    if version not in ("1", "2", "3"):
        raise BadRequestException(f'The format-version must be 1, 2 or 3, and not "{shown(version)}".')
    spec, order = (request.get(name, {"fields": []}) for name in ("partition-spec", "write-order"))
    schemas.renumber(request["schema"], spec, order)
    updates = [
        {"action": "upgrade-format-version", "format-version": int(version)},
        {"action": "add-schema", "schema": request["schema"]},
        {"action": "set-current-schema", "schema-id": LAST_ADDED},
        {"action": "add-spec", "spec": spec},
        {"action": "set-default-spec", "spec-id": LAST_ADDED},
        {"action": "add-sort-order", "sort-order": order},
        {"action": "set-default-sort-order", "sort-order-id": LAST_ADDED},
        {"action": "set-properties", "updates": properties},
    ]
    return {"updates": updates}


def is_creation(request: Json) -> bool:
    return any(each["type"] == "assert-create" for each in request.get("requirements", ()))


def create(request: Json, now_ms: int, location: Callable[[str], str]) -> Json:
    """Apply a commit to a table that does not exist yet. `location` gives the default for the table's UUID."""
    versions = (each["format-version"] for each in request["updates"] if each["action"] == "upgrade-format-version")
    empty: Json = {
        "format-version": next(versions, FORMAT_DEFAULT), "last-updated-ms": now_ms, "last-column-id": 0,
        "last-partition-id": _LAST_ID_WITHOUT_PARTITIONS, "properties": {}, "refs": {}, "snapshots": [],
        "snapshot-log": [], "metadata-log": [],
    }  # fmt: skip
    draft = Draft(empty, now_ms)
    RULES.run(draft, request)
    for field, name in (("partition-specs", "spec-id"), ("sort-orders", "order-id")):
        if not draft.entries(field):
            draft.entries(field)[0] = {name: 0, "fields": []}
            draft.fields[IN_USE[field]] = 0
    table = _finish(draft)
    table.setdefault("location", location(table["table-uuid"]))
    return table


def commit(base: Json, request: Json, now_ms: int, base_file: str) -> Json:
    """Return the next metadata, or `base` if nothing changes. Raises: CommitFailedException, BadRequestException."""
    draft = Draft(base, now_ms)
    RULES.run(draft, request)
    if draft.result() == base:
        return base
    table = _finish(draft)
    entry = {"timestamp-ms": base["last-updated-ms"], "metadata-file": base_file}
    table["metadata-log"] = [*base.get("metadata-log", ()), entry][-draft.positive_property(*_LOG_LENGTH) :]
    return table


def obsolete_files(base: Json, table: Json) -> list[str]:
    """Return the earlier metadata files that a commit has dropped from the log, if the table wants them deleted."""
    if table.get("properties", {}).get("write.metadata.delete-after-commit.enabled", "").lower() != "true":
        return []
    kept = {each["metadata-file"] for each in table["metadata-log"]}
    return [each["metadata-file"] for each in base.get("metadata-log", ()) if each["metadata-file"] not in kept]


def only_referenced(table: Json) -> Json:
    """Return the metadata without the snapshots that no branch or tag names."""
    named = {ref["snapshot-id"] for ref in table.get("refs", {}).values()}
    return table | {"snapshots": [each for each in table.get("snapshots", ()) if each["snapshot-id"] in named]}


def _in_use(draft: Draft) -> list[Json]:
    """Return the current schema, partition spec and sort order. Raises: BadRequestException."""
    for field, name in IN_USE.items():
        if draft.fields.get(name) not in draft.entries(field):
            raise BadRequestException(f"The table's {name} must name one of its {field}.")
    return [draft.entries(field)[draft.fields[name]] for field, name in IN_USE.items()]


def _finish(draft: Draft) -> Json:
    """Check the whole draft, and derive the fields that follow from others."""
    table, base = draft.fields, draft.base
    version = table["format-version"]
    schema, spec, order = _in_use(draft)
    if any(table[name] != base.get(name) for name in IN_USE.values()) or draft.result()["schemas"] != base["schemas"]:
        known = schemas.columns(schema, version)
        schemas.check_sources(spec, known)
        schemas.check_sources(order, known)
    draft.positive_property(*_LOG_LENGTH)
    table.setdefault("table-uuid", str(uuid4()))
    if version == 1:
        table |= {"schema": schema, "partition-spec": spec["fields"]}
    else:
        table.pop("schema", None)
        table.pop("partition-spec", None)
        table.setdefault("last-sequence-number", 0)
    if version >= 3:
        table.setdefault("next-row-id", 0)
    _finish_snapshots(draft)
    return draft.result()


def _finish_snapshots(draft: Draft) -> None:
    table, base, snapshots = draft.fields, draft.base, draft.entries("snapshots")
    refs, log = draft.entries("refs"), base.get("snapshot-log", [])
    draft.remove("refs", [name for name, ref in refs.items() if ref["snapshot-id"] not in snapshots])
    for field in ("statistics", "partition-statistics"):
        draft.remove(field, draft.entries(field).keys() - snapshots.keys())
    current = refs[MAIN]["snapshot-id"] if MAIN in refs else None
    # Readers reject a table whose times run backwards, and the clocks of clients and nodes differ.
    logged_ms = log[-1]["timestamp-ms"] if log else 0
    if current is not None and current != base.get("current-snapshot-id"):
        is_new = all(each["snapshot-id"] != current for each in base.get("snapshots", ()))
        logged_ms = max(logged_ms, snapshots[current]["timestamp-ms"] if is_new else draft.now_ms)
        log = [*log, {"timestamp-ms": logged_ms, "snapshot-id": current}]
    table["snapshot-log"] = commits.known_suffix(log, "snapshot-id", snapshots)
    table["last-updated-ms"] = max(draft.now_ms, base["last-updated-ms"], logged_ms)
    table["current-snapshot-id"] = -1 if current is None and table["format-version"] < 3 else current
