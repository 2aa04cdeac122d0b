"""Breaks a declared state into steps. Each creates or removes an entry, or sets one of its fields."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from bleepstore.admin.state_file.catalogue import SECTIONS
from bleepstore.admin.state_file.sections import WHOLE, Omitted, Section
from bleepstore.admin.state_file.workspace import Workspace
from bleepstore.config.state_file.schema import Entry, Invalid, Location, State, name_of
from bleepstore.runtime import paced

CREATE, REMOVE = "create", "remove"

_LAST_ENTRY_WINS: Final = ("policies", "users", "keys")
_FILES: Final = ("seed", "secret_key_file")  # the reader of a state file resolves these


class Step(NamedTuple):
    """`action` is CREATE, REMOVE, or the name of a field. A preparation runs the field's `prepare`."""

    at: Location
    name: str
    action: str
    entry: Entry
    is_preparation: bool = False

    @property
    def section(self) -> Section:
        return SECTIONS[str(self.at[0])]

    @property
    def value(self) -> object:
        value = self.entry if self.action == WHOLE else self.entry.get(self.action)
        return (
            None if value in ([], {}) and self.action not in ("policy", "document", "trust", "object_lock") else value
        )

    def run(self, space: Workspace) -> None:
        """Raises: S3Error, ValueError; Invalid, with a location within the step's value."""
        if self.action == CREATE:
            self.section.create(space, self.name, self.entry)
        elif self.action == REMOVE:
            self.section.delete(space, self.name)
        else:
            field = self.section.fields[self.action]
            write = field.prepare if self.is_preparation and field.prepare else field.write
            write(space, self.name, self.value)


def steps_of(state: State, *, prunes: bool) -> list[Step]:
    """Return the steps for all entries, whether or not they change anything. Raises: Invalid."""
    steps = []
    for key, section in SECTIONS.items():
        for name, (at, entry) in paced(_entries(state, key).items()):
            parts = [entry, *(entry.get("remote_targets") or ())] if key == "buckets" else [entry]
            if any(part.get(each) for part in parts for each in _FILES):
                raise Invalid(at, f"the server reads no files; {' and '.join(_FILES)} need `bleepstore admin apply`")
            steps.append(Step(at, name, CREATE, entry))
            for action, field in section.fields.items():
                is_removed = field.omitted is Omitted.REMOVED or (prunes and field.omitted is Omitted.PRUNED)
                if action in entry or action == WHOLE or is_removed:
                    step = Step(at if action == WHOLE else (*at, action), name, action, entry)
                    steps += [step._replace(is_preparation=True), step] if field.prepare else [step]
    return steps


def overridden(state: State) -> Iterator[tuple[str, str]]:
    """Yield the kind and name of each entry that has no effect, because a different one with its name follows."""
    for key in _LAST_ENTRY_WINS:
        last = _entries(state, key)
        for entry in paced(state.get(key, ())):
            if entry != last[name := name_of(key, entry)][1]:
                yield SECTIONS[key].noun, name


def removals(space: Workspace, state: State) -> Iterator[Step]:
    """Yield the steps that prune the sections that the state has."""
    for key in filter(state.__contains__, reversed(SECTIONS)):
        named = set(_entries(state, key))
        if key == "users":
            named |= {each["user"] for each in state.get("keys", ())}
        yield from (Step((key,), name, REMOVE, {}) for name in SECTIONS[key].names(space) if name not in named)


def _entries(state: State, key: str) -> dict[str, tuple[Location, Entry]]:
    entries: dict[str, tuple[Location, Entry]] = {}
    for index, entry in enumerate(state.get(key, ())):
        name = name_of(key, entry)
        if name in entries and key not in _LAST_ENTRY_WINS:
            raise Invalid((key, index), f"{name} is given twice")
        entries[name] = (key, index), {"versioning": True, **entry} if entry.get("object_lock") else entry
    return entries
