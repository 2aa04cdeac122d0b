"""Fuzzes the requests that create and change Iceberg's tables and views, and the metadata files that they start from."""

from __future__ import annotations

import json
from copy import deepcopy

from bleepstore.iceberg import shapes
from bleepstore.iceberg.errors import BadRequestException, CommitFailedException
from bleepstore.iceberg.files import File
from bleepstore.iceberg.pointers import TABLE, VIEW
from tests.support.iceberg import SCHEMA, append, set_properties, view_version

UUID = "00000000-0000-4000-8000-000000000000"
_MAP = {"type": "map", "key-id": 5, "key": "string", "value-id": 6, "value": "decimal(9, 2)", "value-required": False}
_LIST = {"type": "list", "element-id": 4, "element": _MAP, "element-required": True}
_WIDER = {
    "type": "struct",
    "identifier-field-ids": [1],
    "fields": [*SCHEMA["fields"], {"id": 3, "name": "prices", "required": False, "type": _LIST}],
}
_SPEC = {"fields": [{"source-id": 1, "name": "part", "transform": "bucket[4]"}]}
_ORDER = {"fields": [{"source-id": 2, "transform": "identity", "direction": "asc", "null-order": "nulls-last"}]}
_FILE = {"snapshot-id": 7, "statistics-path": "s3://b/s", "file-size-in-bytes": 1}
_NEW_TABLE = {"name": "t", "schema": _WIDER, "partition-spec": _SPEC, "write-order": _ORDER}
_NEW_VIEW = {"name": "v", "schema": SCHEMA, "view-version": view_version()}
_CHANGES = {
    "requirements": [
        {"type": "assert-table-uuid", "uuid": UUID},
        {"type": "assert-ref-snapshot-id", "ref": "main", "snapshot-id": 7},
        {"type": "assert-current-schema-id", "current-schema-id": 0},
    ],
    "updates": [
        {"action": "upgrade-format-version", "format-version": 3},
        {"action": "add-schema", "schema": _WIDER},
        {"action": "set-current-schema", "schema-id": -1},
        {"action": "add-spec", "spec": _SPEC},
        {"action": "set-default-spec", "spec-id": -1},
        {"action": "add-sort-order", "sort-order": _ORDER},
        {"action": "set-default-sort-order", "sort-order-id": -1},
        {"action": "set-snapshot-ref", "ref-name": "v1", "type": "tag", "snapshot-id": 7},
        {"action": "set-partition-statistics", "partition-statistics": _FILE},
        {"action": "add-encryption-key", "encryption-key": {"key-id": "k", "encrypted-key-metadata": "AA=="}},
        {"action": "remove-schemas", "schema-ids": [0]},
        {"action": "remove-snapshots", "snapshot-ids": [7]},
        {"action": "set-location", "location": "s3://b/u"},
        set_properties(**{"write.metadata.previous-versions-max": "1"}),
    ],
}
_REPLACEMENT = {
    "updates": [
        {"action": "add-schema", "schema": _WIDER},
        {"action": "add-view-version", "view-version": view_version("select 2") | {"schema-id": -1}},
        {"action": "set-current-view-version", "view-version-id": -1},
        set_properties(**{"version.history.num-entries": "1"}),
    ]
}


def _created(kind, request):
    commit = kind.creation(shapes.checked(deepcopy(request), kind.create_shape, "The request"))
    return kind.create(commit, 1, lambda _: "s3://b/t") | {kind.uuid_field: UUID}


def _seeds():
    for version in "123":
        table = _created(TABLE, {"name": "t", "schema": SCHEMA, "properties": {"format-version": version}})
        table = TABLE.commit(table, append(table, 7), 2, "s3://b/t/0.json")
        yield from ([table, _CHANGES], [table, append(table, 8)])
    yield from ([_NEW_TABLE], [_NEW_VIEW], [_created(VIEW, _NEW_VIEW), _REPLACEMENT])
    staged = TABLE.creation(deepcopy(_NEW_TABLE)) | {"requirements": [{"type": "assert-create"}]}
    yield [staged]


SEEDS = ["\n".join(map(json.dumps, lines)).encode() for lines in _seeds()]
WORDS = (b"-1", b"2147483647", b"9223372036854775807", b'"void"', b'"variant"', b'"tag"', b'"struct"', b'"source-ids"')


def read_commit(data: bytes) -> bool:
    """The lines are a request to create, or a metadata file and a commit. Return whether they are accepted.

    A commit must leave its base alone, and its result must be a file from which the next commit can start.
    """
    kind = VIEW if b"view-" in data else TABLE
    try:
        first, *rest = (shapes.decode(line, "The line") for line in data.split(b"\n"))
        if rest:
            earlier = File.of(kind.read(first), kind)
            base, before = earlier.metadata(kind), deepcopy(earlier.metadata(kind))
            try:
                result = kind.commit(base, shapes.checked(rest[0], kind.rules.shape, "The commit"), 3, "s3://b/1.json")
            finally:
                assert base == before, "the commit has changed its base"
        elif "updates" in first and kind is TABLE:
            earlier, result = None, kind.create(shapes.checked(first, kind.rules.shape, "The commit"), 3, str)
        else:
            earlier, result = None, _created(kind, first)
        text = File.of(result, kind, earlier).text
    except BadRequestException, CommitFailedException:
        return False
    assert json.loads(text) == result, "the text differs from the metadata"
    kind.read(json.loads(text))
    return True
