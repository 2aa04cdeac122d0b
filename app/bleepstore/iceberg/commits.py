"""What the commits of tables and views share: requirements, updates, and the draft that the updates change."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final, NamedTuple

from bleepstore.domain.names import shown
from bleepstore.iceberg import schemas
from bleepstore.iceberg.errors import BadRequestException, CommitFailedException
from bleepstore.iceberg.shapes import INT_MAX, NAME, PROPERTIES, TEXTS, UUID, Json, Shape, list_of, record, tagged

LAST_ADDED: Final = -1  # in place of an id: what the same commit has added last
DEFINITIONS_MAX: Final = 100  # schemas, specs, sort orders and view versions in one commit

# The lists whose items have an id, with the name of that id.
_IDS: Final = {
    "schemas": "schema-id", "partition-specs": "spec-id", "sort-orders": "order-id", "versions": "version-id",
    "snapshots": "snapshot-id", "statistics": "snapshot-id", "partition-statistics": "snapshot-id",
    "encryption-keys": "key-id",
}  # fmt: skip


class Draft:
    """The next metadata of a table or view. `base` is shared with a cache, so nothing in it is ever changed."""

    def __init__(self, base: Json, now_ms: int) -> None:
        self.base, self.now_ms = base, now_ms
        self.fields = dict(base)
        self._opened: dict[str, dict[Any, Any]] = {}
        self._last_added: dict[str, int] = {}
        self._definitions = 0
        self._by_essence: dict[str, dict[str, int]] = {}  # the ids of each list's items
        self.partition_ids: dict[object, int | None] = {}  # by a field's meaning, once a spec has been added

    def entries(self, field: str) -> dict[Any, Any]:
        """Return a map, or a list's items by their ids. Changes to the result become part of the draft."""
        if field not in self._opened:
            stored, name = self.base.get(field, ()), _IDS.get(field)
            self._opened[field] = dict(stored) if name is None else {each[name]: each for each in stored}
        return self._opened[field]

    def define(
        self, field: str, item: Json, essence: Callable[[Json], object], first_id: int = 0, new_id: int | None = None
    ) -> None:
        """Add an item under `new_id` if that is free, or else the next id, unless one with the same essence exists."""

        def digest(each: Json) -> str:
            return json.dumps(essence(each), sort_keys=True)

        self._definitions += 1
        if self._definitions > DEFINITIONS_MAX:
            raise BadRequestException(
                f"A commit can add at most {DEFINITIONS_MAX} schemas, specs, orders and versions."
            )
        items, wanted = self.entries(field), digest(item)
        if field not in self._by_essence:
            self._by_essence[field] = {digest(each): number for number, each in reversed(items.items())}
        found = self._by_essence[field].get(wanted)
        if found is None or found not in items or digest(items[found]) != wanted:  # the commit may have removed it
            found = max(max(items, default=-1) + 1, first_id) if new_id is None or new_id in items else new_id
            self._by_essence[field][wanted] = found
            if found > INT_MAX:
                raise BadRequestException(f"No id is left in {field}.")
            items[found] = {**item, _IDS[field]: found}
        self._last_added[field] = found

    def existing_id(self, field: str, number: int) -> int:
        """Resolve LAST_ADDED. Raises: BadRequestException if the list has no such item."""
        found = self._last_added.get(field, number) if number == LAST_ADDED else number
        if found not in self.entries(field):
            raise BadRequestException(f"The {_IDS[field]} {number} is unknown.")
        return found

    def remove(self, field: str, ids: Iterable[object]) -> None:
        items = self.entries(field)
        for each in ids:
            items.pop(each, None)

    def positive_property(self, name: str, default: int) -> int:
        text = self.entries("properties").get(name, str(default))
        if not (text.isascii() and text.isdigit() and len(text) < 10):
            raise BadRequestException(f'The property {name} must be a whole number, and not "{shown(text)}".')
        return max(1, int(text))

    def result(self) -> Json:
        for field, items in self._opened.items():
            if items or field in self.fields:
                self.fields[field] = list(items.values()) if field in _IDS else items
        return self.fields


class Step(NamedTuple):
    """A kind of requirement or update."""

    fields: Mapping[str, Shape]
    run: Callable[[Draft, Json], object]


class Rules:
    """The requirements and updates that a table or a view accepts. `shape` is that of a request to commit."""

    def __init__(self, requirements: Mapping[str, Step], updates: Mapping[str, Step]) -> None:
        self.requirements, self.updates = requirements, updates
        self.shape = record({"requirements?": _steps("type", requirements), "updates": _steps("action", updates)})

    def run(self, draft: Draft, request: Json) -> None:
        """Raises: CommitFailedException, BadRequestException."""
        for each in request.get("requirements", ()):
            self.requirements[each["type"]].run(draft, each)
        for each in request["updates"]:
            self.updates[each["action"]].run(draft, each)


def _steps(tag: str, steps: Mapping[str, Step]) -> Shape:
    return list_of(tagged(tag, {name: record(step.fields) for name, step in steps.items()}))


def failed(reason: str) -> CommitFailedException:
    return CommitFailedException(f"Requirement failed: {reason}.")


def assert_uuid(field: str) -> Step:
    def run(draft: Draft, requirement: Json) -> None:
        if (found := draft.base.get(field, "")).lower() != requirement["uuid"].lower():
            raise failed(f"UUID does not match, because it is {shown(found)}")

    return Step({"uuid": NAME}, run)


def add_schema(draft: Draft, schema: Json) -> None:
    draft.define("schemas", schema, lambda each: (each["fields"], sorted(set(each.get("identifier-field-ids", ())))))


def shared_updates(uuid_field: str) -> dict[str, Step]:
    def assign_uuid(draft: Draft, update: Json) -> None:
        if draft.fields.setdefault(uuid_field, update["uuid"].lower()).lower() != update["uuid"].lower():
            raise BadRequestException("A UUID cannot be changed.")

    def set_location(draft: Draft, update: Json) -> None:
        draft.fields["location"] = update["location"].rstrip("/") or "/"

    def check_and_add_schema(draft: Draft, update: Json) -> None:
        schemas.columns(update["schema"])
        add_schema(draft, update["schema"])

    return {
        "assign-uuid": Step({"uuid": UUID}, assign_uuid),
        "add-schema": Step({"schema": schemas.SCHEMA}, check_and_add_schema),
        "set-location": Step({"location": NAME}, set_location),
        "set-properties": Step(
            {"updates": PROPERTIES}, lambda draft, it: draft.entries("properties").update(it["updates"])
        ),
        "remove-properties": Step({"removals": TEXTS}, lambda draft, it: draft.remove("properties", it["removals"])),
    }


def known_suffix(log: list[Json], name: str, known: Mapping[int, object]) -> list[Json]:
    """Return the entries of a history after the last one that refers to something removed. A gap would mislead."""
    start = next((at + 1 for at in reversed(range(len(log))) if log[at][name] not in known), 0)
    return log[start:]
