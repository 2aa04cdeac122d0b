"""Decides what to do with the versions of one key. Nothing here does I/O."""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from bleepstore.domain.types import NULL_VERSION
from bleepstore.migration.journal import Copied
from bleepstore.migration.versions import Listed, time_in

FEW_KEYS: Final = 10  # a source that still has some of a bucket's keys may lose this many without a question


class Action(enum.Enum):
    NONE = enum.auto()  # the version is here
    KEEP = enum.auto()  # something newer is here
    COPY = enum.auto()
    REPLACE = enum.auto()  # the version "null" here is not the source's
    UPDATE = enum.auto()  # the metadata, the tags or the lock may differ
    FOREIGN = enum.auto()  # only BleepStore has the version, and the journal does not know it
    MISPLACED = enum.auto()  # the source's latest version is here, but below an older one
    DELETE = enum.auto()  # a run has copied the version, and the source no longer lists it


class Task(NamedTuple):
    action: Action
    version: Listed
    here: Listed | None = None
    copied: Copied | None = None
    hides: bool = False  # the version would go above one that no run has copied
    removes: bool = False  # the task follows a deletion at the source


@dataclass(slots=True)
class Losses:
    """Counts the destination's keys by whether the source still has them, hides them or has deleted them."""

    kept: int = 0
    hidden: int = 0  # by a delete marker
    gone: int = 0

    def count(self, source: Sequence[Listed], tasks: Sequence[Task]) -> None:
        removals = {each.action for each in tasks if each.removes}
        if source and not source[-1].is_marker:
            self.kept += 1
        elif all(each.is_marker for each in source):
            self.gone += bool(removals)
        else:
            self.hidden += bool(removals - {Action.DELETE})

    @property
    def is_emptied(self) -> bool:
        if self.kept:
            return self.gone + self.hidden > max(self.kept, FEW_KEYS)
        return self.gone > 0 or self.hidden > 1


def side_by_side(
    source: Iterator[list[Listed]], here: Iterator[list[Listed]]
) -> Iterator[tuple[list[Listed], list[Listed]]]:
    """Join two listings by key. Python orders text as S3 orders its UTF-8."""
    ours = next(here, [])
    for theirs in source:
        while ours and ours[0].key < theirs[0].key:
            yield [], ours
            ours = next(here, [])
        if ours and ours[0].key == theirs[0].key:
            same, ours = ours, next(here, [])
            yield theirs, same
        else:
            yield theirs, []
    while ours:
        yield [], ours
        ours = next(here, [])


def tasks_for(
    source: Sequence[Listed], here: Sequence[Listed], copies: Mapping[str, Copied], rechecks: Callable[[Listed], bool]
) -> Iterator[Task]:
    """Yield the tasks in the order in which they must run. The versions are given oldest first."""
    others, has_passed_latest, earliest_ms = {each.id: each for each in here}, False, 0
    own, is_reported = own_write(source, here, copies), False
    for version in source:
        twin, copied = others.pop(version.id, None), copies.get(version.id)
        task = Task(Action.COPY, version) if twin is None else _compared(version, twin, copied, rechecks(version))
        if task.action in (Action.COPY, Action.REPLACE):
            task = _placed(task, earliest_ms, here, own)
            earliest_ms = task.version.modified_ms + 1
        elif twin is not None and task.action is not Action.KEEP:
            task = task._replace(action=Action.MISPLACED) if version is source[-1] and has_passed_latest else task
            has_passed_latest |= twin.is_latest
            earliest_ms = (task.copied or twin).modified_ms + 1
        is_reported |= task.hides
        yield task
    for each in others.values():
        if is_copy(each, copies.get(each.id)):
            yield Task(Action.DELETE, each, each, removes=True)
        elif each is own and is_reported:
            continue
        elif source and each.is_latest and each.second >= source[-1].second:
            yield Task(Action.KEEP, source[-1], each)
        else:
            yield Task(Action.FOREIGN, each)


def own_write(source: Sequence[Listed], here: Sequence[Listed], copies: Mapping[str, Copied]) -> Listed | None:
    """Return the key's latest version at the destination, or None if that version came from the source."""
    if not here or is_copy(latest := here[-1], copies.get(latest.id)):
        return None
    twins = (each for each in source if each.id == latest.id)
    return None if any(each.id != NULL_VERSION or _is_alike(each, latest) for each in twins) else latest


def is_copy(here: Listed, copied: Copied | None) -> bool:
    """Return whether a run has stored this version. The version "null" may have been overwritten since."""
    if copied is None:
        return False
    return here.id != NULL_VERSION or (here.etag, here.second) == (copied.etag_here, copied.modified_s)


def _compared(version: Listed, twin: Listed, copied: Copied | None, rechecks: bool) -> Task:
    if version.id != NULL_VERSION:
        etag = copied.etag_here if copied and copied.etag == version.etag else version.etag.lower()
        if (twin.etag, twin.size_bytes) != (etag, version.size_bytes):
            return Task(Action.COPY, version, twin)  # the server refuses it, unless the bytes are the same
    elif copied is not None and is_copy(twin, copied):
        if copied.content != version.content:
            return Task(Action.REPLACE, version, twin, copied)
    elif _is_alike(version, twin):
        copied = None  # it describes an earlier object
    else:
        return Task(Action.KEEP if twin.second > version.second else Action.REPLACE, version, twin, copied)
    is_settled = copied and version.properties in (None, copied.properties) and not (copied.earlier or copied.differs)
    action = Action.NONE if version.is_marker or (is_settled and not rechecks) else Action.UPDATE
    return Task(action, version, twin, copied)


def _placed(task: Task, earliest_ms: int, here: Sequence[Listed], own: Listed | None) -> Task:
    """Date a task's version no earlier than `earliest_ms`, and record whether it hides or removes an object."""
    version = task.version
    if version.id != NULL_VERSION:
        version = version._replace(modified_ms=max(version.modified_ms, earliest_ms))
    affected = task.here or (here[-1] if here and version.is_latest else None)
    return task._replace(
        version=version,
        hides=own is not None and own is not task.here and _goes_above(version, own),
        removes=version.is_marker and affected is not None and not affected.is_marker,
    )


def _goes_above(version: Listed, own: Listed) -> bool:
    """Return whether a copy would hide `own`. Listings have whole seconds, so its id supplies the exact time."""
    exact_ms = time_in(own.id) if time_in(own.id) // 1_000 == own.second else own.modified_ms
    return version.modified_ms >= exact_ms and not (version.is_marker and own.is_marker)


def _is_alike(version: Listed, twin: Listed) -> bool:
    return (twin.etag, twin.size_bytes, twin.second) == (version.etag.lower(), version.size_bytes, version.second)
