"""The order of the steps: protect first, destroy last (I17). An apply may end after any step."""

from __future__ import annotations

import json
from collections.abc import Iterable
from enum import IntEnum, auto
from typing import Any, Final, NamedTuple

from bleepstore.admin.state_file import trash
from bleepstore.admin.state_file.catalogue import SECTIONS
from bleepstore.admin.state_file.sections import WHOLE
from bleepstore.admin.state_file.steps import CREATE, REMOVE, Step
from bleepstore.admin.state_file.workspace import Workspace
from bleepstore.config.state_file.schema import Entry, State
from bleepstore.core.buckets.policy import canned
from bleepstore.domain.policy.conditions import as_list
from bleepstore.runtime import Yielder


class Phase(IntEnum):
    PROTECT = auto()  # new entries, versioning, locks, encryption, trashes, and the flags that override public access
    RESTRICT = auto()  # takes access away, and gives none
    CONFIGURE = auto()
    ADD_DENY = auto()  # this and the next two both give and take access
    EXCHANGE = auto()
    REMOVE_DENY = auto()
    GRANT = auto()  # gives access, and takes none away
    ADMIT = auto()  # lets in a key, a user or the public, whose policies are complete by now
    REGISTER = auto()  # remote targets, whose servers may be down
    REPLICATE = auto()
    RELEASE = auto()  # ends a protection
    EXPIRE = auto()
    PRUNE = auto()


# The phase in which a field is set, and the one in which it is removed.
_PHASES: Final = {
    CREATE: (Phase.PROTECT, Phase.PROTECT),
    "encryption": (Phase.PROTECT, Phase.RELEASE),
    "logging": (Phase.CONFIGURE, Phase.RELEASE),
    "notifications": (Phase.CONFIGURE, Phase.RELEASE),
    "public_access_block": (Phase.ADMIT, Phase.ADMIT),
    "replication": (Phase.REPLICATE, Phase.RELEASE),
    "remote_targets": (Phase.RELEASE, Phase.RELEASE),  # its preparation registers, so the step itself only removes
    "lifecycle": (Phase.EXPIRE, Phase.PROTECT),
    REMOVE: (Phase.PRUNE, Phase.PRUNE),
}
_PREPARATIONS: Final = {"public_access_block": Phase.PROTECT, "remote_targets": Phase.REGISTER}
_ACCESS_FIELDS: Final = (
    "document", "trust", "policy", "inline_policies", "policies", "groups", "enabled", "boundary", "acl", "ownership",
)  # fmt: skip
_KEY_LIMITS: Final = ("policy", "inherited_policies", "expires")


class Term(NamedTuple):
    """Something that gives or denies access, such as a statement. Terms are only compared, never evaluated."""

    denies: bool
    text: str


def terms_of(policies: Iterable[Entry | None]) -> set[Term]:
    """Return the statements of policies, which need not be valid."""
    found = set()
    for policy in filter(None, policies):
        statements = policy.get("Statement")
        for each in as_list(statements):
            if isinstance(each, dict):
                found.add(Term(each.get("Effect") != "Allow", json.dumps(each, sort_keys=True)))
    return found


class Order:
    """Assigns each step to a phase, by comparing the step with the store before any step has run."""

    def __init__(self, space: Workspace, state: State) -> None:
        self._space, self._yielder = space, Yielder()
        self._declared = {(key, each["name"]): each for key in ("policies", "groups") for each in state.get(key, ())}
        self._references: dict[tuple[str, str], set[Term]] = {}

    def phase_of(self, step: Step) -> Phase:
        section, action = str(step.at[0]), step.action
        if step.is_preparation:
            return _PREPARATIONS[action]
        if section == "keys" and action != REMOVE:
            return _key_phase(self._stored(section, step.name, WHOLE), step.entry)
        if section == "keys" and not self._space.prunes:
            return Phase.RESTRICT  # a key that its manager has withdrawn
        if action == "versioning":
            return Phase.PROTECT if step.value in (True, "Enabled") else Phase.RELEASE
        if action == "trash":
            return Phase.RELEASE if trash.weakens(self._space, step.name, step.entry[action]) else Phase.PROTECT
        if action == "object_lock":
            return _lock_phase(self._stored(section, step.name, action), step.value)
        if (section, action) == ("users", "enabled"):
            return Phase.ADMIT if step.value else Phase.RESTRICT
        if action in _ACCESS_FIELDS:
            old = self._stored(section, step.name, action)
            if action in ("policy", "trust") and old and old == step.value:
                return Phase.GRANT  # the step can only bind the policy to new users
            return _access_phase(self._terms(step.name, action, old), self._terms(step.name, action, step.value))
        return _PHASES[action][step.value is None] if action in _PHASES else Phase.CONFIGURE

    def _stored(self, key: str, name: str, field: str) -> Any:
        section = SECTIONS[key]
        return None if section.find(self._space, name) is None else section.fields[field].read(self._space, name)

    def _terms(self, name: str, field: str, value: Any) -> set[Term]:
        match field:
            case "enabled":
                return set() if value is False else self._reference("groups", name)
            case _ if not value:
                return set()
            case "policies" | "groups":
                return {term for each in value for term in self._reference(field, each)}
            case "inline_policies":
                return terms_of(value.values())
            case "acl":
                return {Term(False, json.dumps(each, sort_keys=True)) for each in value}
            case "boundary" | "ownership":
                return {Term(True, str(value))}
            case _:
                return terms_of([json.loads(canned(value, name)) if isinstance(value, str) else value])

    def _reference(self, key: str, name: str) -> set[Term]:
        """Return a term for each effect that a policy or group has now, or will have."""
        self._yielder.pause()
        if (key, name) not in self._references:
            self._references[key, name] = {
                Term(term.denies, name)
                for field in (("document",) if key == "policies" else ("policies", "inline_policies"))
                for value in (self._stored(key, name, field), self._declared.get((key, name), {}).get(field))
                for term in self._terms(name, field, value)
            }
        return self._references[key, name]


def _access_phase(old: set[Term], new: set[Term]) -> Phase:
    adds_deny, removes_deny = (any(each.denies for each in terms) for terms in (new - old, old - new))
    adds_allow, removes_allow = (any(not each.denies for each in terms) for terms in (new - old, old - new))
    if not (adds_allow or removes_deny):
        return Phase.RESTRICT
    if not (adds_deny or removes_allow):
        return Phase.GRANT
    if adds_deny == removes_deny:
        return Phase.EXCHANGE
    return Phase.ADD_DENY if adds_deny else Phase.REMOVE_DENY


def _key_phase(old: Entry | None, entry: Entry) -> Phase:
    if old is None or not old.get("enabled", True):
        return Phase.ADMIT
    if entry.get("enabled") is False:
        return Phase.RESTRICT
    new = {"expires": old.get("expires"), **entry, "secret_key": entry.get("secret_key") or old.get("secret_key", "")}

    def terms(key: Entry) -> set[Term]:
        return {
            Term(False, key.get("secret_key", "")),
            *(Term(True, str(key[each])) for each in _KEY_LIMITS if key.get(each)),
        }

    return _access_phase(terms(old), terms(new))


def _lock_phase(old: Entry | None, new: object) -> Phase:
    def strength(lock: object) -> tuple[bool, int]:
        default = lock.get("Rule", {}).get("DefaultRetention", {}) if isinstance(lock, dict) else {}
        return default.get("Mode") == "COMPLIANCE", default.get("Days", 0) + 365 * default.get("Years", 0)

    is_weaker = any(after < before for before, after in zip(strength(old), strength(new), strict=True))
    return Phase.RELEASE if is_weaker else Phase.PROTECT
