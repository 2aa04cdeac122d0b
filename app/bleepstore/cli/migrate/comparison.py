"""Decides what to do with the versions of one key. Nothing here does I/O."""

from __future__ import annotations

import enum
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from bleepstore.cli.migrate.journal import Copied
from bleepstore.cli.migrate.versions import Listed
from bleepstore.domain.types import NULL_VERSION


class Action(enum.Enum):
    NONE = enum.auto()  # the version is here
    KEEP = enum.auto()  # something newer is here
    COPY = enum.auto()
    REPLACE = enum.auto()  # the version "null" here is older than the source's
    UPDATE = enum.auto()  # the tags or the lock may differ
    FOREIGN = enum.auto()  # only BleepStore has the version, and the journal does not know it
    MISPLACED = enum.auto()  # the source's latest version is here, but below an older one
    DELETE = enum.auto()  # a run has copied the version, and the source no longer lists it


class Task(NamedTuple):
    action: Action
    version: Listed
    here: Listed | None = None
    copied: Copied | None = None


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
    source: Sequence[Listed], here: Sequence[Listed], copies: Mapping[str, Copied], *, rechecks: bool
) -> Iterator[Task]:
    """Yield the tasks in the order in which they must run. The versions are given oldest first."""
    others, has_passed_latest = {each.id: each for each in here}, False
    for version in source:
        twin, copied = others.pop(version.id, None), copies.get(version.id)
        action = Action.COPY if twin is None else _action(version, twin, copied, rechecks)
        if twin is not None and action in (Action.NONE, Action.UPDATE):
            action = Action.MISPLACED if version is source[-1] and has_passed_latest else action
            has_passed_latest |= twin.is_latest
        yield Task(action, version, twin, copied)
    for each in others.values():
        if _is_copy(each, copies.get(each.id)):
            yield Task(Action.DELETE, each, each)
        elif source and each.is_latest and _second(each) >= _second(source[-1]):
            yield Task(Action.KEEP, source[-1], each)
        else:
            yield Task(Action.FOREIGN, each)


def _action(version: Listed, twin: Listed, copied: Copied | None, rechecks: bool) -> Action:
    is_equal = (twin.etag, twin.size_bytes) == (version.etag.lower(), version.size_bytes)
    if version.id != NULL_VERSION:
        if (twin.is_marker, twin.size_bytes) != (version.is_marker, version.size_bytes):
            return Action.COPY  # which the server refuses, and says why
    elif copied is not None and _is_copy(twin, copied):
        if copied.content != version.content:
            return Action.REPLACE
    elif _second(twin) > _second(version) or (copied is not None and copied.content == version.content):
        return Action.KEEP
    elif not is_equal or _second(twin) < _second(version):
        return Action.REPLACE
    if version.is_marker:
        return Action.NONE
    has_changed = copied is None or (
        rechecks if version.properties is None else version.properties != copied.properties
    )
    return Action.UPDATE if has_changed else Action.NONE


def _is_copy(here: Listed, copied: Copied | None) -> bool:
    """Return whether a run has stored this version. The version "null" may have been overwritten since."""
    if copied is None:
        return False
    return here.id != NULL_VERSION or (here.etag, _second(here)) == (copied.etag_here, copied.modified_s)


def _second(version: Listed) -> int:
    """BleepStore lists whole seconds."""
    return version.modified_ms // 1_000
