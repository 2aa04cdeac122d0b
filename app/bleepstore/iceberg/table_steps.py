"""The requirements and updates of a table's commit. Source: Iceberg's REST specification."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from bleepstore.domain.names import shown
from bleepstore.iceberg import commits, schemas
from bleepstore.iceberg.commits import Draft, Rules, Step, failed
from bleepstore.iceberg.errors import BadRequestException, CommitFailedException
from bleepstore.iceberg.shapes import (
    COUNT,
    INT,
    INT_MAX,
    LONG,
    LONG_MAX,
    NAME,
    PROPERTIES,
    TEXT,
    TEXTS,
    Json,
    Shape,
    all_of,
    checked,
    integer,
    list_of,
    one_of,
    record,
)

MAIN: Final = "main"
# Each list of definitions, with the field that says which of them is in use.
IN_USE: Final = {
    "schemas": "current-schema-id", "partition-specs": "default-spec-id", "sort-orders": "default-sort-order-id",
}  # fmt: skip

FORMAT: Final = integer(1, 3)
_SUMMARY: Final = record({"operation": one_of("append", "replace", "overwrite", "delete")})
_SNAPSHOT: Final = record({
    "snapshot-id": LONG, "parent-snapshot-id?": LONG, "sequence-number?": COUNT, "timestamp-ms": COUNT,
    "manifest-list?": NAME, "manifests?": TEXTS, "summary?": all_of(_SUMMARY, PROPERTIES),
    "schema-id?": INT, "first-row-id?": COUNT, "added-rows?": COUNT, "key-id?": TEXT,
})  # fmt: skip
REF: Final = {
    "snapshot-id": LONG, "type": one_of("branch", "tag"), "max-ref-age-ms?": integer(1, LONG_MAX),
    "max-snapshot-age-ms?": integer(1, LONG_MAX), "min-snapshots-to-keep?": integer(1, INT_MAX),
}  # fmt: skip
_FILE: Final = {"snapshot-id": LONG, "statistics-path": NAME, "file-size-in-bytes": COUNT}
_BLOB: Final = record(
    {"type": TEXT, "snapshot-id": LONG, "sequence-number": LONG, "fields": list_of(INT), "properties?": PROPERTIES}
)
_STATISTICS: Final = record({**_FILE, "file-footer-size-in-bytes": COUNT, "blob-metadata": list_of(_BLOB)})
KEY: Final = record(
    {"key-id": NAME, "encrypted-key-metadata": TEXT, "encrypted-by-id?": TEXT, "properties?": PROPERTIES}
)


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
    schemas.check_length(update["spec"])

    def meaning(field: Json) -> object:
        return *schemas.sources(field), field["transform"]

    earlier = draft.partition_ids
    if not earlier:
        stored = draft.entries("partition-specs").values()
        earlier |= {meaning(field): field.get("field-id") for spec in stored for field in spec["fields"]}
    last_id, fields = draft.fields["last-partition-id"], []
    for field in update["spec"]["fields"]:
        fields.append({"field-id": earlier.get(meaning(field)) or last_id + 1, **field})
        last_id = max(last_id, fields[-1]["field-id"])
    if any(len({field[name] for field in fields}) < len(fields) for name in ("name", "field-id")):
        raise BadRequestException("Two fields of a partition spec have the same name or id.")
    spec = checked(update["spec"] | {"fields": fields}, schemas.SPEC, "The partition spec")
    draft.fields["last-partition-id"] = last_id
    earlier |= {meaning(field): field["field-id"] for field in fields}
    draft.define("partition-specs", spec, lambda each: [(meaning(field), field["name"]) for field in each["fields"]])


def _add_order(draft: Draft, update: Json) -> None:
    order = update["sort-order"]
    schemas.check_length(order)
    reserved = None if order["fields"] else 0  # for "unsorted"
    draft.define("sort-orders", order, lambda each: each["fields"], first_id=1, new_id=reserved)


def _use(field: str, name: str) -> Step:
    return Step({name: INT}, lambda draft, it: draft.fields.update({IN_USE[field]: draft.existing_id(field, it[name])}))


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
        "upgrade-format-version": Step({"format-version": FORMAT}, _upgrade),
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
        "set-snapshot-ref": Step({"ref-name": NAME, **REF}, _set_ref),
        "remove-snapshot-ref": _remove_one("refs", "ref-name", TEXT),
        "set-statistics": Step({"statistics": _STATISTICS}, _set_statistics("statistics")),
        "remove-statistics": _remove_one("statistics", "snapshot-id", LONG),
        "set-partition-statistics": Step(
            {"partition-statistics": record(_FILE)}, _set_statistics("partition-statistics")
        ),
        "remove-partition-statistics": _remove_one("partition-statistics", "snapshot-id", LONG),
        "add-encryption-key": Step({"encryption-key": KEY}, _add_key),
        "remove-encryption-key": _remove_one("encryption-keys", "key-id", TEXT),
    },
)
