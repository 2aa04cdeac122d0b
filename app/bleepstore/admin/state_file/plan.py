"""Rehearses a declared state on a copy of the store's settings, then repeats the effective steps on the store."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field, replace
from typing import Any, Final, NamedTuple

from bleepstore.admin.state_file import keys, origins
from bleepstore.admin.state_file.buckets import BUCKETS, destinations, has_objects
from bleepstore.admin.state_file.catalogue import describe
from bleepstore.admin.state_file.order import Order, Phase
from bleepstore.admin.state_file.sections import WHOLE, InvalidState
from bleepstore.admin.state_file.steps import CREATE, REMOVE, Step, overridden, removals, steps_of
from bleepstore.admin.state_file.workspace import Workspace
from bleepstore.config.state_file.schema import Entry, Invalid, Location, State
from bleepstore.domain.errors import S3Error
from bleepstore.runtime import paced

ROUNDS_MAX: Final = 20  # attempts at a step in one phase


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


def apply(
    space: Workspace, state: State, *, prunes: bool = False, revoked: Collection[str] = (), is_dry: bool = False
) -> Result:
    """Make the store agree with `state`, and remove the keys in `revoked`. If the rehearsal fails, nothing changes.

    A problem that appears only afterwards, such as an outage, ends the work. The result then lists what was changed.
    """
    try:
        steps = steps_of(state, prunes=prunes)
    except Invalid as error:
        return Result([], [Problem(error.location, InvalidState.code, str(error))])
    space = replace(space, prunes=prunes)
    result = Result([Change(*each, "given twice; only the last entry counts") for each in overridden(state)])
    if prunes:
        steps += _removals(space, state, result)
    if not (prunes and "keys" in state):
        steps += [Step(("keys",), name, REMOVE, {}) for name in revoked]
    if not steps:
        return result
    positions = {step.at: index for index, step in enumerate(paced(steps))}  # the report follows the file
    with space.rehearsal(each.name for each in steps if each.at[0] == "users" and each.action == "quota") as copy:
        effects, problems = _rehearse(copy, steps, Order(copy, state))
        if problems:
            return Result([], sorted(problems, key=lambda each: positions.get(each.at[:3], 0)))
        done: dict[tuple[Location, str], _Effect] = {}  # a field that takes two steps is reported once
        for effect in paced([*_paused_expiry(effects), *effects]):
            step = effect.step
            try:
                if not is_dry:
                    step.run(space)
            except (S3Error, ValueError, Invalid) as error:
                result.problems.append(Problem.of(step, error))
                break
            done[step.at, step.name] = done.get((step.at, step.name), effect)._replace(after=effect.after)
        created = {each.step.at for each in effects if each.step.action == CREATE}
        for effect in paced(sorted(done.values(), key=lambda each: positions[each.step.at])):
            if effect.step.action == CREATE or effect.step.at[:2] not in created:
                result.changes += _changes(copy, effect)
    return result


def _paused_expiry(effects: list[_Effect]) -> Iterator[_Effect]:
    """Yield steps that remove the lifecycle rules that will change or be deleted. They run before all others.

    New rules are set last. Until then, an old rule could delete versions that a removed replication rule protected.
    """
    for step, before, after in paced(effects if len(effects) > 1 else ()):
        if step.action == "lifecycle" and before and after:
            wanted = {rule["ID"]: rule for rule in after["Rules"]}
            if (kept := [rule for rule in before["Rules"] if wanted.get(rule["ID"]) == rule]) != before["Rules"]:
                value = before | {"Rules": kept} if kept else None
                yield _Effect(step._replace(entry={"lifecycle": value}), before, value)


def _removals(space: Workspace, state: State, result: Result) -> Iterator[Step]:
    needed = destinations(space, state["buckets"]) if "buckets" in state else set()
    for step in paced(removals(space, state)):
        if step.section is BUCKETS and origins.is_attached(space, step.name):
            result.changes.append(Change("bucket", step.name, "kept, because it has an origin"))
        elif step.section is BUCKETS and has_objects(space, step.name):
            result.changes.append(Change("bucket", step.name, "kept, because it has objects"))
        elif step.section is BUCKETS and step.name in needed:
            result.changes.append(Change("bucket", step.name, "kept, because a bucket's settings name it"))
        else:
            yield step


def _rehearse(copy: Workspace, steps: list[Step], order: Order) -> tuple[list[_Effect], list[Problem]]:
    """Return the steps that have an effect, in an order that works, and the problems of those that never work."""
    phases: dict[Phase, list[Step]] = defaultdict(list)
    for step in paced(steps):
        phases[order.phase_of(step)].append(step)
    effects: list[_Effect] = []
    waiting: list[Step] = []
    for phase in sorted(phases):
        waiting, problems = _rehearse_phase(copy, waiting + phases[phase], effects)
    return effects, list(dict.fromkeys(problems))


def _rehearse_phase(copy: Workspace, steps: list[Step], effects: list[_Effect]) -> tuple[list[Step], list[Problem]]:
    """Add to `effects`, and return the steps that have to wait for a later phase, with their problems.

    A failed step is tried again after the others. A role may trust a later one, for example, and versioning can be
    suspended only after the replication rules have gone.
    """
    for _ in range(ROUNDS_MAX):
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
            break
        steps = waiting
    return waiting, problems


def _effect(copy: Workspace, step: Step) -> _Effect | None:
    if step.action in (CREATE, REMOVE):
        if step.action == CREATE and step.section.find(copy, step.name) is not None:
            return None
        removed = describe(copy, step.section, step.name) if step.action == REMOVE else None
        step.run(copy)
        return _Effect(step, removed)
    setting = step.section.fields[step.action]
    before, is_stale = setting.read(copy, step.name), setting.is_stale(copy, step.name)
    if before == step.value and not is_stale:
        return None
    step.run(copy)
    after = setting.read(copy, step.name)
    return None if after == before and not is_stale else _Effect(step, before, after)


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
        if before == after and step.action in ("policy", "trust"):
            text += "; the same names mean other users or roles now"
        elif before == after:
            text += "; the same rules have another destination now"
        elif after and step.action in (WHOLE, "object_lock", "quota", "trash") and (lost := _lost(before, after)):
            text += f"; does not have {lost} any more"
        shown = [each and public(each) for each in (before, after)]
        yield Change(*about, text, *(each if step.action == WHOLE else {step.action: each} for each in shown))


def _lost(before: Entry | None, after: Entry) -> str:
    """Name the keys of `before` that `after` lacks, except `enabled`, whose absence means true."""
    gone = (key for key in before or () if key not in after and key != "enabled")
    return ", ".join("a default retention" if key == "Rule" else key for key in gone)
