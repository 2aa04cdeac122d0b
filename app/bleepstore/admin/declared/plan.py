"""Rehearses a declared state on a copy of the store's settings, then repeats the effective steps on the store."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from bleepstore.admin.declared import keys
from bleepstore.admin.declared.buckets import BUCKETS, destinations, has_objects
from bleepstore.admin.declared.catalogue import describe
from bleepstore.admin.declared.sections import WHOLE, InvalidState
from bleepstore.admin.declared.steps import CREATE, REMOVE, Step, removals, steps_of
from bleepstore.admin.declared.workspace import Workspace
from bleepstore.config.state.schema import Invalid, Location, State
from bleepstore.domain.errors import S3Error
from bleepstore.runtime import paced


class Change(NamedTuple):
    """A line of the report. `before` and `after` have no secrets."""

    kind: str
    name: str
    change: str
    before: Any = None
    after: Any = None


class Problem(NamedTuple):
    at: Location
    code: str
    message: str

    @classmethod
    def of(cls, step: Step, error: Exception) -> Problem:
        about = f"cannot remove the {step.section.noun} {step.name}: " if step.action == REMOVE else ""
        at = (*step.at, *error.location) if isinstance(error, Invalid) else step.at
        return cls(at, (error if isinstance(error, S3Error) else InvalidState).code, f"{about}{error}")


@dataclass
class Result:
    changes: list[Change] = field(default_factory=list)
    problems: list[Problem] = field(default_factory=list)


class _Effect(NamedTuple):
    step: Step
    before: Any = None
    after: Any = None


def apply(space: Workspace, state: State, *, prunes: bool = False, is_dry: bool = False) -> Result:
    """Make the store agree with `state`. If the rehearsal finds a problem, nothing changes.

    A problem that appears only afterwards, such as an outage, ends the work. The result then lists what was changed.
    """
    try:
        steps = steps_of(state, prunes=prunes)
    except Invalid as error:
        return Result([], [Problem(error.location, InvalidState.code, str(error))])
    result = Result()
    if prunes:
        steps += _removals(space, state, result)
    with space.rehearsal(each.name for each in steps if each.at[0] == "users" and each.action == "quota") as copy:
        effects, problems = _rehearse(copy, steps)
        if problems:
            return Result([], problems)
        created = {each.step.at for each in effects if each.step.action == CREATE}
        for effect in paced(effects):
            step = effect.step
            try:
                if not is_dry:
                    step.run(space)
            except (S3Error, ValueError, Invalid) as error:
                result.problems.append(Problem.of(step, error))
                break
            if step.action == CREATE or step.at[:2] not in created:
                result.changes += _changes(copy, effect)
    return result


def _removals(space: Workspace, state: State, result: Result) -> Iterator[Step]:
    needed = destinations(space, state["buckets"]) if "buckets" in state else set()
    for step in paced(removals(space, state)):
        if step.section is BUCKETS and has_objects(space, step.name):
            result.changes.append(Change("bucket", step.name, "kept, because it has objects"))
        elif step.section is BUCKETS and step.name in needed:
            result.changes.append(Change("bucket", step.name, "kept, because a bucket's settings name it"))
        else:
            yield step


def _rehearse(copy: Workspace, steps: list[Step]) -> tuple[list[_Effect], list[Problem]]:
    """Return the steps that have an effect, in an order that works, and the problems of those that never work.

    A failed step is tried again after the others. A bucket may log to a later one, for example, and a policy can become
    public only after the public access block has gone.
    """
    effects = []
    while True:
        waiting, problems, absent = [], [], set()
        for step in paced(steps):
            if step.at[:2] in absent:
                waiting.append(step)
                continue
            try:
                if effect := _effect(copy, step):
                    effects.append(effect)
            except (S3Error, ValueError, Invalid) as error:
                waiting.append(step)
                problems.append(Problem.of(step, error))
                if step.action == CREATE:
                    absent.add(step.at)
        if len(waiting) in (0, len(steps)):
            return effects, problems
        steps = waiting


def _effect(copy: Workspace, step: Step) -> _Effect | None:
    if step.action in (CREATE, REMOVE):
        if step.action == CREATE and step.section.find(copy, step.name) is not None:
            return None
        removed = describe(copy, step.section, step.name) if step.action == REMOVE else None
        step.run(copy)
        return _Effect(step, removed)
    read = step.section.fields[step.action].read
    before = read(copy, step.name)
    if before == step.value:
        return None
    step.run(copy)
    after = read(copy, step.name)
    return None if after == before else _Effect(step, before, after)


def _changes(copy: Workspace, effect: _Effect) -> Iterator[Change]:
    (step, before, after), section = effect, effect.step.section
    about = section.noun, step.name
    if step.action == REMOVE:
        yield Change(*about, "removed", before)
        return
    remarks = keys.remarks(copy, step.name, step.entry) if section is keys.KEYS else ""
    if step.action == CREATE:
        owner = f" for {step.entry['user']}" if section is keys.KEYS else ""
        yield Change(*about, f"created{owner}{remarks}", None, describe(copy, section, step.name))
    elif step.action == "policies":
        old, new = set(before or ()), set(after or ())
        yield from (Change(*about, f"has the policy {each} now") for each in sorted(new - old))
        yield from (Change(*about, f"does not have the policy {each} any more") for each in sorted(old - new))
    else:
        public = section.fields[step.action].public
        verb = "removed" if after is None and step.action != "enabled" else "changed"
        text = {"key": f"set{remarks}", "policy": "changed"}.get(section.noun, f"{step.action} {verb}")
        shown = [each and public(each) for each in (before, after)]
        yield Change(*about, text, *(each if step.action == WHOLE else {step.action: each} for each in shown))
