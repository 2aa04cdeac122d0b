"""What the planner must know about a section of the state file, and about each key of its entries."""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final, NamedTuple

from bleepstore.admin.state_file.workspace import Workspace
from bleepstore.config.kinds import Size
from bleepstore.config.state_file.schema import Entry
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.domain.quotas import LIMIT_MAX, Quota

WHOLE: Final = "options"  # the only field of a section whose entries are written in one piece


class InvalidState(S3Error):
    code, status = "InvalidState", 400


class Omitted(enum.Enum):
    """What happens to a value if the entry does not have its key."""

    KEPT = enum.auto()
    PRUNED = enum.auto()  # removed only by --prune
    REMOVED = enum.auto()


class Field(NamedTuple):
    """One key of an entry. The functions get the entry's name, and None stands for the default value.

    `public` returns a value without its secrets. `prepare` makes the part of a change that has to come early.
    `is_stale` says whether a value has to be written again although it reads the same.
    """

    read: Callable[[Workspace, str], Any]
    write: Callable[[Workspace, str, Any], object]
    omitted: Omitted = Omitted.PRUNED
    public: Callable[[Any], Any] = lambda value: value
    prepare: Callable[[Workspace, str, Any], object] | None = None
    is_stale: Callable[[Workspace, str], bool] = lambda _space, _name: False


class Section(NamedTuple):
    """A kind of entry. `names` omits built-in and configured entries, but `find` finds them too."""

    noun: str
    names: Callable[[Workspace], Iterable[str]]
    find: Callable[[Workspace, str], object | None]
    create: Callable[[Workspace, str, Entry], object]
    delete: Callable[[Workspace, str], object]
    fields: Mapping[str, Field]


def fixed_field(read: Callable[[Workspace, str], Any], default: str) -> Field:
    """Return a field that is set at creation, and refuses another value later."""

    def confirm(space: Workspace, name: str, value: str) -> None:
        if value != (stored := read(space, name) or default):
            raise InvalidState(f"it is {stored}, and is set only at creation; correct or remove this key")

    return Field(read, confirm, Omitted.KEPT)


def quota_field(get: Callable[[Store, str], Quota], put: Callable[[Store, str, int | None, int | None], None]) -> Field:
    def read(space: Workspace, name: str) -> Entry | None:
        found = get(space.store, name)._asdict()
        return {key: found[key] for key in ("max_bytes", "max_objects") if found.get(key) is not None} or None

    def write(space: Workspace, name: str, value: Entry | None) -> None:
        if value and not space.prunes:
            value = (read(space, name) or {}) | value
        size, count = (value or {}).get("max_bytes"), (value or {}).get("max_objects")
        put(space.store, name, None if size is None else Size(0, LIMIT_MAX).parse(size), count)

    return Field(read, write)
