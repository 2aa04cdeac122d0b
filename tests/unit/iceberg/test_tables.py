"""Each requirement and update of a table's commit, against Iceberg's specifications."""

from copy import deepcopy

import pytest

from bleepstore.iceberg import commits, schemas, shapes, table_steps, tables
from bleepstore.iceberg.errors import BadRequestException, CommitFailedException
from tests.support.cases import for_each
from tests.support.iceberg import SCHEMA, append, set_properties

NOW = 1_000_000
BY_ID = {"fields": [{"source-id": 1, "name": "part", "transform": "bucket[4]"}]}
SORTED = {"fields": [{"source-id": 2, "transform": "identity", "direction": "asc", "null-order": "nulls-last"}]}


def column(number, kind, name=None, **more):
    return {"id": number, "name": name or f"c{number}", "required": False, "type": kind, **more}


def struct(*fields):
    return {"type": "struct", "fields": list(fields)}


def new(version=2, schema=SCHEMA, **fields):
    request = deepcopy({"name": "t", "schema": schema, "properties": {"format-version": str(version)}, **fields})
    return tables.create(tables.creation(shapes.checked(request, tables.CREATE, "It")), NOW, lambda _: "s3://b/t")


def commit(table, request, now_ms=NOW):
    return tables.commit(
        table, shapes.checked(deepcopy(request), table_steps.RULES.shape, "It"), now_ms, "s3://b/old.json"
    )


def do(action, **fields):
    return {"action": action} | {name.replace("_", "-"): value for name, value in fields.items()}


def update(table, *updates):
    return commit(table, {"updates": list(updates)})


def with_snapshots(*ids, version=2):
    table = new(version)
    for each in ids:
        table = commit(table, append(table, each))
    return table


def logged(table):
    return [each["snapshot-id"] for each in table["snapshot-log"]]


def test_a_new_table_has_the_fields_that_its_format_requires():
    shared = {"format-version", "table-uuid", "location", "last-updated-ms", "last-column-id", "schemas"}
    shared |= {"current-schema-id", "partition-specs", "default-spec-id", "last-partition-id", "sort-orders"}
    own = {"schema", "partition-spec", "last-sequence-number", "next-row-id"}
    assert all(new(version).keys() >= shared for version in (1, 2, 3))
    assert [new(version).keys() & own for version in (1, 2, 3)] == [
        {"schema", "partition-spec"},
        {"last-sequence-number"},
        {"last-sequence-number", "next-row-id"},
    ]
    assert "format-version" not in new(3)["properties"]


def test_a_new_table_numbers_its_columns_from_one_and_everything_follows():
    nested = {"type": "list", "element-id": 7, "element": "int", "element-required": True}
    schema = struct(column(50, nested), column(1, "long", required=True), column(2, "string"))
    table = new(schema=schema | {"identifier-field-ids": [1]}, **{"partition-spec": BY_ID, "write-order": SORTED})
    (stored,) = table["schemas"]
    assert [each["id"] for each in stored["fields"]] == [1, 2, 3]
    assert (stored["fields"][0]["type"]["element-id"], table["last-column-id"]) == (4, 4)
    assert stored["identifier-field-ids"] == [2]
    assert table["partition-specs"][0]["fields"] == [BY_ID["fields"][0] | {"source-id": 2, "field-id": 1000}]
    assert (table["sort-orders"][0]["fields"][0]["source-id"], table["default-sort-order-id"]) == (3, 1)


def nested(levels):
    return "int" if not levels else struct(column(100 + levels, nested(levels - 1), "n"))


@for_each(
    "case",
    [
        (struct(column(1, "integer")), r"fields\[0\].type must be an Iceberg type"),
        (struct(column(1, "decimal(39,0)")), "must be an Iceberg type"),
        (struct(column(1, "int"), column(1, "int", "other")), "id or the name of another"),
        (struct(column(1, "int", "a"), column(2, "int", "a")), "id or the name of another"),
        (struct(column(True, "int")), "id must be an integer"),
        (struct(column(1, "variant")), "needs format-version 3"),
        (struct(column(1, "int", **{"initial-default": 1})), "needs format-version 3"),
        (struct(column(1, "int")) | {"identifier-field-ids": [1]}, "must be a required"),
        (struct(column(1, nested(schemas.DEPTH_MAX + 1))), "nested at most"),
        (struct(column(1, nested(1), "x" * 2_000)), "exceeds 1,024 characters"),
    ],
)
def test_an_invalid_schema_is_refused_with_its_fault(case):
    with pytest.raises(BadRequestException, match=case[1]):
        new(schema=case[0])


def test_format_3_has_more_types_and_types_may_be_nested_to_the_limit():
    kinds = [
        "variant",
        "unknown",
        "timestamp_ns",
        "geometry",
        "geography(srid:4326, karney)",
        nested(schemas.DEPTH_MAX),
    ]
    assert new(3, struct(*(column(at, each) for at, each in enumerate(kinds))))["last-column-id"] == 38


@for_each(
    "case",
    [
        ({"type": "assert-create"}, None),
        ({"type": "assert-table-uuid", "uuid": "other"}, None),
        ({"type": "assert-ref-snapshot-id", "ref": "main", "snapshot-id": None}, {"snapshot-id": 7}),
        ({"type": "assert-ref-snapshot-id", "ref": "main", "snapshot-id": 8}, {"snapshot-id": 7}),
        ({"type": "assert-ref-snapshot-id", "ref": "new", "snapshot-id": 7}, {"snapshot-id": None}),
        ({"type": "assert-last-assigned-field-id", "last-assigned-field-id": 1}, {"last-assigned-field-id": 2}),
        ({"type": "assert-current-schema-id", "current-schema-id": 1}, {"current-schema-id": 0}),
        (
            {"type": "assert-last-assigned-partition-id", "last-assigned-partition-id": 1000},
            {"last-assigned-partition-id": 999},
        ),
        ({"type": "assert-default-spec-id", "default-spec-id": 1}, {"default-spec-id": 0}),
        ({"type": "assert-default-sort-order-id", "default-sort-order-id": 1}, {"default-sort-order-id": 0}),
    ],
)
def test_a_requirement_fails_unless_it_holds(case):
    wrong, correction = case
    table = with_snapshots(7)
    with pytest.raises(CommitFailedException):
        commit(table, {"requirements": [wrong], "updates": [set_properties(a="b")]})
    right = wrong | correction if correction else {"type": "assert-table-uuid", "uuid": table["table-uuid"].upper()}
    assert commit(table, {"requirements": [right], "updates": [set_properties(a="b")]})["properties"]["a"] == "b"


@for_each(
    "wrong",
    [
        do("set-colour"),
        do("add-view-version"),
        do("assign-uuid", uuid="00000000-0000-4000-8000-000000000000"),
        do("upgrade-format-version", format_version=1),
        do("upgrade-format-version", format_version=4),
        do("set-current-schema", schema_id=-1),
        do("set-default-spec", spec_id=5),
        do("set-default-sort-order", sort_order_id=5),
        do("remove-schemas", schema_ids=[0]),
        do("remove-partition-specs", spec_ids=[0]),
        do("add-spec", spec={"fields": BY_ID["fields"] * 2}),
        do("add-spec", spec={"fields": [BY_ID["fields"][0] | {"transform": "bucket[0]"}]}),
        do("add-snapshot", snapshot={"snapshot-id": 9, "timestamp-ms": 1, "manifest-list": "s3://b/m"}),
        append(with_snapshots(7), 7)["updates"][0],
        do("set-snapshot-ref", ref_name="x", type="branch", snapshot_id=8),
        do("set-snapshot-ref", ref_name="main", type="tag", snapshot_id=7),
        do("set-snapshot-ref", ref_name="x", type="tag", snapshot_id=7, min_snapshots_to_keep=2),
        do("set-properties", updates={"a": 1}),
        set_properties(**{"write.metadata.previous-versions-max": "many"}),
    ],
)
def test_an_invalid_update_is_refused_and_leaves_the_table_alone(wrong):
    table = with_snapshots(7)
    before = deepcopy(table)
    with pytest.raises(BadRequestException):
        update(table, set_properties(first="yes"), wrong)
    assert table == before


def test_definitions_get_the_next_id_unless_an_equal_one_exists():
    wider = struct(*SCHEMA["fields"], column(9, "date")) | {"schema-id": 40}
    table = update(
        new(),
        *(do("add-schema", schema=wider), do("set-current-schema", schema_id=-1)),
        *(do("add-spec", spec=BY_ID), do("set-default-spec", spec_id=-1)),
        *(do("add-sort-order", sort_order=SORTED), do("set-default-sort-order", sort_order_id=-1)),
    )
    in_use = ("current-schema-id", "default-spec-id", "default-sort-order-id", "last-column-id", "last-partition-id")
    assert [table[name] for name in in_use] == [1, 1, 1, 9, 1000]
    table = update(
        table,
        *(do("add-schema", schema=SCHEMA), do("set-current-schema", schema_id=-1)),
        *(do("add-spec", spec={"fields": []}), do("set-default-spec", spec_id=-1)),
        *(do("add-sort-order", sort_order={"fields": []}), do("set-default-sort-order", sort_order_id=-1)),
    )
    assert [table[name] for name in in_use] == [0, 0, 0, 9, 1000]
    table = update(table, do("remove-schemas", schema_ids=[1]), do("remove-partition-specs", spec_ids=[1]))
    assert (len(table["schemas"]), len(table["partition-specs"])) == (1, 1)


def test_the_spec_in_use_must_suit_the_schema_in_use():
    without_id = (do("add-schema", schema=struct(SCHEMA["fields"][1])), do("set-current-schema", schema_id=-1))
    with pytest.raises(BadRequestException, match="missing column 1"):
        update(new(**{"partition-spec": BY_ID}), *without_id)
    with pytest.raises(BadRequestException, match="day does not apply to the column id"):
        new(**{"partition-spec": {"fields": [BY_ID["fields"][0] | {"transform": "day"}]}})


def test_one_commit_adds_a_limited_number_of_definitions():
    added = [do("add-schema", schema=struct(column(at, "int"))) for at in range(commits.DEFINITIONS_MAX + 1)]
    assert len(update(new(), *added[1:])["schemas"]) == commits.DEFINITIONS_MAX + 1
    with pytest.raises(BadRequestException, match="at most 100"):
        update(new(), *added)


def test_snapshots_advance_the_sequence_number_and_the_row_id():
    table = with_snapshots(7, 8, version=3)
    assert (table["current-snapshot-id"], table["last-sequence-number"], table["next-row-id"]) == (8, 2, 20)
    assert logged(table) == [7, 8]


@for_each("field", ["sequence-number", "first-row-id"])
def test_a_number_that_another_branch_has_used_is_a_conflict(field):
    table = with_snapshots(7, version=3)
    request = append(table, 8)
    request["updates"][0]["snapshot"][field] -= 1
    with pytest.raises(CommitFailedException, match=field):
        commit(table, request)


def test_only_the_last_state_of_main_in_a_commit_is_history():
    table = with_snapshots(7)
    first = append(table, 8)
    assert logged(update(table, *first["updates"], *append(commit(table, first), 9)["updates"])) == [7, 9]


def test_times_never_run_backwards_whatever_the_clocks_say():
    table = new()
    for number, clock_ms in ((1, NOW + 900_000), (2, 5)):
        request = append(table, number)
        request["updates"][0]["snapshot"]["timestamp-ms"] = clock_ms
        table = commit(table, request, now_ms=NOW - 900_000)
    times = [each["timestamp-ms"] for each in table["snapshot-log"]] + [table["last-updated-ms"]]
    assert times == [NOW + 900_000] * 3


def test_removing_a_snapshot_removes_its_refs_its_statistics_and_the_history_before_it():
    def files(number):
        file = {"snapshot-id": number, "statistics-path": "s3://b/s", "file-size-in-bytes": 1}
        yield do("set-statistics", statistics=file | {"file-footer-size-in-bytes": 1, "blob-metadata": []})
        yield do("set-partition-statistics", partition_statistics=file)

    tag = do("set-snapshot-ref", ref_name="v1", type="tag", snapshot_id=2)
    table = update(update(with_snapshots(1, 2, 3), tag, *files(2), *files(3)), do("remove-snapshots", snapshot_ids=[2]))
    assert ([each["snapshot-id"] for each in table["snapshots"]], list(table["refs"]), logged(table)) == (
        [1, 3],
        ["main"],
        [3],
    )
    assert [each["snapshot-id"] for each in table["statistics"] + table["partition-statistics"]] == [3, 3]
    table = update(
        table,
        *(do("remove-statistics", snapshot_id=3), do("remove-partition-statistics", snapshot_id=3)),
        do("remove-snapshot-ref", ref_name="main"),
    )
    assert (table["statistics"], table["partition-statistics"], table["current-snapshot-id"]) == ([], [], -1)


def test_properties_locations_and_keys_are_set_and_removed():
    key = {"key-id": "k", "encrypted-key-metadata": "AA=="}
    added = (
        set_properties(a="1"),
        do("set-location", location="s3://b/u/"),
        do("add-encryption-key", encryption_key=key),
    )
    table = update(new(3), *added)
    assert (table["properties"]["a"], table["location"], table["encryption-keys"]) == ("1", "s3://b/u", [key])
    table = update(table, do("remove-properties", removals=["a", "b"]), do("remove-encryption-key", key_id="k"))
    assert ("a" in table["properties"], table["encryption-keys"]) == (False, [])


def test_a_commit_that_changes_nothing_returns_its_base():
    table = update(with_snapshots(7), set_properties(a="1"))
    assert update(table, set_properties(a="1"), do("remove-snapshots", snapshot_ids=[8])) is table


def test_unknown_fields_are_kept():
    table = with_snapshots(7) | {"from-the-future": [1.5]}
    request = append(table, 8)
    request["updates"][0]["snapshot"]["colour"] = "blue"
    table = commit(table, request)
    assert (table["from-the-future"], table["snapshots"][-1]["colour"]) == ([1.5], "blue")


def test_an_early_file_in_format_1_can_be_upgraded():
    early = {
        "format-version": 1, "location": "s3://b/t", "last-updated-ms": 5, "last-column-id": 2, "schema": SCHEMA,
        "partition-spec": BY_ID["fields"], "current-snapshot-id": 7,
        "snapshots": [{"snapshot-id": 7, "timestamp-ms": 5, "manifests": ["s3://b/m"]}],
    }  # fmt: skip
    table = update(tables.read(deepcopy(early)), do("upgrade-format-version", format_version=2))
    assert table["partition-specs"] == [{"spec-id": 0, "fields": [BY_ID["fields"][0] | {"field-id": 1000}]}]
    assert (table["schemas"], table["refs"]["main"]["snapshot-id"]) == ([SCHEMA | {"schema-id": 0}], 7)
    assert table.keys() ^ new().keys() == {"properties"}


def test_a_commit_reads_the_stored_specs_no_more_often_for_a_hundred_new_ones_than_for_one():
    reads = []

    class Counted(dict):
        def __getitem__(self, name):
            reads.append(name)
            return super().__getitem__(name)

    table, counts = new(), []
    table["partition-specs"].append({"spec-id": 1, "fields": [Counted(BY_ID["fields"][0], **{"field-id": 1_000})]})
    for count in (1, commits.DEFINITIONS_MAX):
        reads.clear()
        specs = [{"fields": [{"source-id": 2, "name": f"p{at}", "transform": "identity"}]} for at in range(count)]
        assert len(update(table, *(do("add-spec", spec=each) for each in specs))["partition-specs"]) == 2 + count
        counts.append(len(reads))
    assert counts[0] == counts[1] > 0


def test_a_definition_that_the_same_commit_has_removed_is_added_again():
    first, second = (do("add-schema", schema=struct(*SCHEMA["fields"], column(3, "int", name))) for name in "ab")
    table = update(new(), first, do("remove-schemas", schema_ids=[1]), second, first)
    assert [(each["schema-id"], each["fields"][-1]["name"]) for each in table["schemas"][1:]] == [(1, "b"), (2, "a")]
