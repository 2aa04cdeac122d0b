"""The metadata of views, and the updates of their commits.

Source: Iceberg's view specification, and `ViewUpdate` in its REST specification.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Final
from uuid import uuid4

from bleepstore.domain.names import shown
from bleepstore.iceberg import commits, schemas
from bleepstore.iceberg.commits import LAST_ADDED, Draft, Rules, Step
from bleepstore.iceberg.errors import BadRequestException, IllegalArgumentException
from bleepstore.iceberg.shapes import (
    COUNT,
    INT,
    NAME,
    PROPERTIES,
    TEXT,
    TEXTS,
    UUID,
    Json,
    all_of,
    checked,
    integer,
    list_of,
    record,
    tagged,
)

_HISTORY_LENGTH: Final = "version.history.num-entries", 10
_FORMAT: Final = integer(1, 1)
_VERSION: Final = record({
    "version-id": INT, "timestamp-ms": COUNT, "schema-id": INT, "summary": PROPERTIES, "default-catalog?": TEXT,
    "default-namespace": TEXTS, "representations": list_of(tagged("type", {"sql": record({"sql": TEXT, "dialect": NAME})})),
})  # fmt: skip
_STORED: Final = record({
    "view-uuid": UUID, "format-version": _FORMAT, "location": NAME, "current-version-id": INT,
    "versions": list_of(_VERSION), "version-log": list_of(record({"version-id": INT})), "properties?": PROPERTIES,
    "schemas": list_of(all_of(schemas.SCHEMA, record({"schema-id": INT}))),
})  # fmt: skip
CREATE: Final = record(
    {"name": NAME, "location?": TEXT, "schema": schemas.SCHEMA, "view-version": _VERSION, "properties?": PROPERTIES}
)


def read(stored: Json) -> Json:
    """Check a metadata file. Raises: BadRequestException."""
    view = checked(stored, _STORED, "The view's metadata")
    Draft(view, 0).existing_id("versions", view["current-version-id"])
    return view


def creation(request: Json) -> Json:
    """Return the commit that creates the view which a request describes."""
    updates = [
        {"action": "add-schema", "schema": request["schema"]},
        {"action": "add-view-version", "view-version": request["view-version"] | {"schema-id": LAST_ADDED}},
        {"action": "set-current-view-version", "view-version-id": LAST_ADDED},
        {"action": "set-properties", "updates": request.get("properties", {})},
    ]
    return {"updates": updates}


def create(request: Json, now_ms: int, location: Callable[[str], str]) -> Json:
    """Apply a commit to a view that does not exist yet. `location` gives the default for the view's UUID."""
    uuid = str(uuid4())
    empty = {"view-uuid": uuid, "format-version": 1, "location": location(uuid), "properties": {}, "version-log": []}
    return commit(empty, request, now_ms, "")


def commit(base: Json, request: Json, now_ms: int, _base_file: str) -> Json:
    """Return the next metadata, or `base` if nothing changes. Raises: CommitFailedException, BadRequestException."""
    draft = Draft(base, now_ms)
    RULES.run(draft, request)
    if draft.result() == base:
        return base
    versions, current, log = draft.entries("versions"), draft.fields["current-version-id"], base["version-log"]
    added = versions.keys() - {each["version-id"] for each in base.get("versions", ())}
    if current != base.get("current-version-id"):
        logged_ms = versions[current]["timestamp-ms"] if current in added else now_ms
        log = [*log, {"timestamp-ms": logged_ms, "version-id": current}]
    kept_first = sorted(versions, key=lambda each: (each == current, each), reverse=True)
    draft.remove("versions", kept_first[max(draft.positive_property(*_HISTORY_LENGTH), len(added | {current})) :])
    draft.fields["version-log"] = commits.known_suffix(log, "version-id", versions)
    return draft.result()


def _add_version(draft: Draft, update: Json) -> None:
    version = update["view-version"]
    dialects = Counter(each["dialect"].lower() for each in version["representations"])
    if not dialects:
        raise BadRequestException("A view's version needs at least one query.")
    if repeated := [name for name, queries in dialects.items() if queries > 1]:
        raise IllegalArgumentException(
            f"Invalid view version: Cannot add multiple queries for dialect {shown(repeated[0])}"
        )
    version = version | {"schema-id": draft.existing_id("schemas", version["schema-id"])}
    draft.define("versions", version, lambda each: each | {"version-id": 0, "timestamp-ms": 0}, first_id=1)


def _use_version(draft: Draft, update: Json) -> None:
    draft.fields["current-version-id"] = draft.existing_id("versions", update["view-version-id"])


RULES: Final = Rules(
    {"assert-view-uuid": commits.assert_uuid("view-uuid")},
    {
        **commits.shared_updates("view-uuid"),
        "upgrade-format-version": Step({"format-version": _FORMAT}, lambda *_: None),
        "add-view-version": Step({"view-version": _VERSION}, _add_version),
        "set-current-view-version": Step({"view-version-id": INT}, _use_version),
    },
)
