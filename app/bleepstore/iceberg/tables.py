"""The metadata of tables in formats 1 to 3, and the requirements and updates of their commits.

Source: Iceberg's table specification, and `TableRequirement` and `TableUpdate` in its REST specification.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final
from uuid import uuid4

from bleepstore.domain.names import shown
from bleepstore.iceberg import commits, schemas
from bleepstore.iceberg.commits import LAST_ADDED, Draft, Rules, Step, failed
from bleepstore.iceberg.errors import BadRequestException, CommitFailedException
from bleepstore.iceberg.shapes import (
    COUNT,
    FLAG,
    INT,
    INT_MAX,
    LONG,
    LONG_MAX,
    NAME,
    PROPERTIES,
    TEXT,
    TEXTS,
    UUID,
    Json,
    Shape,
    checked,
    integer,
    list_of,
    map_of,
    one_of,
    record,
)

FORMAT_DEFAULT: Final = 2
MAIN: Final = "main"
_LAST_ID_WITHOUT_PARTITIONS: Final = 999
_LOG_LENGTH: Final = "write.metadata.previous-versions-max", 100
_NEW_PROPERTIES: Final = {"write.parquet.compression-codec": "zstd"}  # without it, Java writes gzip

_FORMAT: Final = integer(1, 3)
_SUMMARY: Final = record({"operation": one_of("append", "replace", "overwrite", "delete")})
_SNAPSHOT: Final = record({
    "snapshot-id": LONG, "parent-snapshot-id?": LONG, "sequence-number?": COUNT, "timestamp-ms": COUNT,
    "manifest-list?": NAME, "manifests?": TEXTS, "summary?": lambda value: (_SUMMARY(value), PROPERTIES(value)),
    "schema-id?": INT, "first-row-id?": COUNT, "added-rows?": COUNT, "key-id?": TEXT,
})  # fmt: skip
_REF: Final = {
    "snapshot-id": LONG, "type": one_of("branch", "tag"), "max-ref-age-ms?": integer(1, LONG_MAX),
    "max-snapshot-age-ms?": integer(1, LONG_MAX), "min-snapshots-to-keep?": integer(1, INT_MAX),
}  # fmt: skip
_FILE: Final = {"snapshot-id": LONG, "statistics-path": NAME, "file-size-in-bytes": COUNT}
_BLOB: Final = record(
    {"type": TEXT, "snapshot-id": LONG, "sequence-number": LONG, "fields": list_of(INT), "properties?": PROPERTIES}
)
_STATISTICS: Final = record({**_FILE, "file-footer-size-in-bytes": COUNT, "blob-metadata": list_of(_BLOB)})
_KEY: Final = record(
    {"key-id": NAME, "encrypted-key-metadata": TEXT, "encrypted-by-id?": TEXT, "properties?": PROPERTIES}
)
_OF_SNAPSHOTS: Final = list_of(record({"snapshot-id": LONG}))
# What a commit relies on in a file that somebody else may have written. Format 1 may lack most of it.
_STORED: Final = record({
    "format-version": _FORMAT, "table-uuid?": UUID, "location": NAME, "last-updated-ms": COUNT, "last-column-id": INT,
    "schema?": schemas.SCHEMA, "schemas?": list_of(record({"schema-id": INT})), "current-schema-id?": INT,
    "partition-spec?": schemas.PARTITION_FIELDS, "partition-specs?": list_of(record({"spec-id": INT})),
    "default-spec-id?": INT, "last-partition-id?": INT, "sort-orders?": list_of(record({"order-id": INT})),
    "default-sort-order-id?": INT, "properties?": PROPERTIES, "last-sequence-number?": COUNT, "next-row-id?": COUNT,
    "current-snapshot-id?": LONG, "refs?": map_of(record(_REF)), "snapshots?": _OF_SNAPSHOTS,
    "snapshot-log?": list_of(record({"snapshot-id": LONG, "timestamp-ms": LONG})),
    "metadata-log?": list_of(record({"metadata-file": TEXT})), "statistics?": _OF_SNAPSHOTS,
    "partition-statistics?": _OF_SNAPSHOTS, "encryption-keys?": list_of(_KEY),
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

# Each list of definitions, with the field that says which of them is in use.
_IN_USE: Final = {
    "schemas": "current-schema-id", "partition-specs": "default-spec-id", "sort-orders": "default-sort-order-id",
}  # fmt: skip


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
    for field, add in (("partition-specs", _add_spec), ("sort-orders", _add_order)):
        if not draft.entries(field):
            add(draft, {"spec": {"fields": []}, "sort-order": {"fields": []}})
            draft.fields.setdefault(_IN_USE[field], 0)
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
    for field, name in _IN_USE.items():
        if draft.fields.get(name) not in draft.entries(field):
            raise BadRequestException(f"The table's {name} must name one of its {field}.")
    return [draft.entries(field)[draft.fields[name]] for field, name in _IN_USE.items()]


def _finish(draft: Draft) -> Json:
    """Check the whole draft, and derive the fields that follow from others."""
    table, base = draft.fields, draft.base
    version = table["format-version"]
    schema, spec, order = _in_use(draft)
    if any(table[name] != base.get(name) for name in _IN_USE.values()) or draft.result()["schemas"] != base["schemas"]:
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


# -- Requirements ------------------------------------------------------------------------------------------------


def _assert_create(draft: Draft, _: Json) -> None:
    if "location" in draft.base:
        raise failed("table already exists")


def _assert_ref(draft: Draft, requirement: Json) -> None:
    name, expected = requirement["ref"], requirement.get("snapshot-id")
    ref = draft.base.get("refs", {}).get(name)
    if ref is None and expected is not None:
        raise failed(f"branch or tag {shown(name)} is missing, and is not at snapshot {expected}")
    if ref is not None and ref["snapshot-id"] != expected:
        change = "was created concurrently" if expected is None else "has changed"
        raise failed(f"{ref['type']} {shown(name)} {change}: it is at snapshot {ref['snapshot-id']}")


def _assert_field(name: str, field: str, what: str) -> Step:
    def run(draft: Draft, requirement: Json) -> None:
        if (found := draft.base.get(field)) != requirement[name]:
            raise failed(f"{what} changed: expected id {requirement[name]} != {found}")

    return Step({name: INT}, run)


# -- Updates -----------------------------------------------------------------------------------------------------


def _upgrade(draft: Draft, update: Json) -> None:
    if update["format-version"] < draft.fields["format-version"]:
        raise BadRequestException(f"A table in format {draft.fields['format-version']} cannot be downgraded.")
    draft.fields["format-version"] = update["format-version"]


def _add_schema(draft: Draft, update: Json) -> None:
    ids = schemas.columns(update["schema"])
    draft.fields["last-column-id"] = max(draft.fields["last-column-id"], update.get("last-column-id", 0), *ids)
    commits.add_schema(draft, update["schema"])


def _add_spec(draft: Draft, update: Json) -> None:
    def meaning(field: Json) -> object:
        return *schemas.sources(field), field["transform"]

    stored = draft.entries("partition-specs").values()
    earlier = {meaning(field): field.get("field-id") for spec in stored for field in spec["fields"]}
    last_id, fields = draft.fields["last-partition-id"], []
    for field in update["spec"]["fields"]:
        fields.append({"field-id": earlier.get(meaning(field)) or last_id + 1, **field})
        last_id = max(last_id, fields[-1]["field-id"])
    if any(len({field[name] for field in fields}) < len(fields) for name in ("name", "field-id")):
        raise BadRequestException("Two fields of a partition spec have the same name or id.")
    spec = checked(update["spec"] | {"fields": fields}, schemas.SPEC, "The partition spec")
    draft.fields["last-partition-id"] = last_id
    draft.define("partition-specs", spec, lambda each: [(meaning(field), field["name"]) for field in each["fields"]])


def _add_order(draft: Draft, update: Json) -> None:
    order = update["sort-order"]
    if not order["fields"]:
        draft.entries("sort-orders").setdefault(0, order | {"order-id": 0})  # the id is reserved for "unsorted"
    draft.define("sort-orders", order, lambda each: each["fields"], first_id=1)


def _use(field: str, name: str) -> Step:
    return Step(
        {name: INT}, lambda draft, it: draft.fields.update({_IN_USE[field]: draft.existing_id(field, it[name])})
    )


def _add_snapshot(draft: Draft, update: Json) -> None:
    snapshot, table, snapshots = update["snapshot"], draft.fields, draft.entries("snapshots")
    version, number = table["format-version"], snapshot["snapshot-id"]
    needed = ["manifests" if version == 1 and "manifests" in snapshot else "manifest-list"]
    needed += ("sequence-number", "summary") * (version >= 2) + ("first-row-id", "added-rows") * (version >= 3)
    if missing := [name for name in needed if name not in snapshot]:
        raise BadRequestException(f"A snapshot in format {version} needs {' and '.join(missing)}.")
    if number in snapshots or number == -1:
        raise BadRequestException(f"The snapshot id {number} is taken.")
    # A commit to another branch may have used the same numbers, without failing a requirement of this one.
    if version >= 2:
        last = table.get("last-sequence-number", 0)
        if snapshot["sequence-number"] <= last and "parent-snapshot-id" in snapshot:
            raise CommitFailedException(f"The snapshot's sequence-number must be above the table's, {last}.")
        table["last-sequence-number"] = max(last, snapshot["sequence-number"])
    if version >= 3:
        if snapshot["first-row-id"] < table.get("next-row-id", 0):
            raise CommitFailedException(f"The snapshot's first-row-id must be at least {table['next-row-id']}.")
        table["next-row-id"] = snapshot["first-row-id"] + snapshot["added-rows"]
        checked(table["next-row-id"], COUNT, "The next row id")
    snapshots[number] = snapshot


def _set_ref(draft: Draft, update: Json) -> None:
    name, ref = update["ref-name"], {key: value for key, value in update.items() if key not in ("action", "ref-name")}
    draft.existing_id("snapshots", ref["snapshot-id"])
    if ref["type"] == "tag" and (name == MAIN or ref.keys() & {"max-snapshot-age-ms", "min-snapshots-to-keep"}):
        raise BadRequestException(f"A tag cannot be called {MAIN}, and retains no snapshot but its own.")
    draft.entries("refs")[name] = ref


def _set_statistics(field: str) -> Callable[[Draft, Json], None]:
    def run(draft: Draft, update: Json) -> None:
        draft.entries(field)[draft.existing_id("snapshots", update[field]["snapshot-id"])] = update[field]

    return run


def _add_key(draft: Draft, update: Json) -> None:
    key = update["encryption-key"]
    if draft.entries("encryption-keys").setdefault(key["key-id"], key) != key:
        raise BadRequestException(f"Another encryption key has the id {shown(key['key-id'])}.")


def _remove_all(field: str, name: str) -> Step:
    return Step({name: list_of(LONG)}, lambda draft, update: draft.remove(field, update[name]))


def _remove_one(field: str, name: str, shape: Shape) -> Step:
    return Step({name: shape}, lambda draft, update: draft.remove(field, [update[name]]))


RULES: Final = Rules(
    {
        "assert-create": Step({}, _assert_create),
        "assert-table-uuid": commits.assert_uuid("table-uuid"),
        "assert-ref-snapshot-id": Step({"ref": NAME, "snapshot-id?": LONG}, _assert_ref),
        "assert-last-assigned-field-id": _assert_field(
            "last-assigned-field-id", "last-column-id", "last assigned field id"
        ),
        "assert-current-schema-id": _assert_field("current-schema-id", "current-schema-id", "current schema"),
        "assert-last-assigned-partition-id": _assert_field(
            "last-assigned-partition-id", "last-partition-id", "last assigned partition id"
        ),
        "assert-default-spec-id": _assert_field("default-spec-id", "default-spec-id", "default partition spec"),
        "assert-default-sort-order-id": _assert_field(
            "default-sort-order-id", "default-sort-order-id", "default sort order"
        ),
    },
    {
        **commits.shared_updates("table-uuid"),
        "upgrade-format-version": Step({"format-version": _FORMAT}, _upgrade),
        "add-schema": Step({"schema": schemas.SCHEMA, "last-column-id?": INT}, _add_schema),
        "set-current-schema": _use("schemas", "schema-id"),
        "remove-schemas": _remove_all("schemas", "schema-ids"),
        "add-spec": Step({"spec": schemas.SPEC}, _add_spec),
        "set-default-spec": _use("partition-specs", "spec-id"),
        "remove-partition-specs": _remove_all("partition-specs", "spec-ids"),
        "add-sort-order": Step({"sort-order": schemas.ORDER}, _add_order),
        "set-default-sort-order": _use("sort-orders", "sort-order-id"),
        "add-snapshot": Step({"snapshot": _SNAPSHOT}, _add_snapshot),
        "remove-snapshots": _remove_all("snapshots", "snapshot-ids"),
        "set-snapshot-ref": Step({"ref-name": NAME, **_REF}, _set_ref),
        "remove-snapshot-ref": _remove_one("refs", "ref-name", TEXT),
        "set-statistics": Step({"statistics": _STATISTICS}, _set_statistics("statistics")),
        "remove-statistics": _remove_one("statistics", "snapshot-id", LONG),
        "set-partition-statistics": Step(
            {"partition-statistics": record(_FILE)}, _set_statistics("partition-statistics")
        ),
        "remove-partition-statistics": _remove_one("partition-statistics", "snapshot-id", LONG),
        "add-encryption-key": Step({"encryption-key": _KEY}, _add_key),
        "remove-encryption-key": _remove_one("encryption-keys", "key-id", TEXT),
    },
)
