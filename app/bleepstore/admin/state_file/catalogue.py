"""All sections of the state file, and the description of a store in their terms."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from bleepstore.admin.state_file.buckets import BUCKETS
from bleepstore.admin.state_file.identities import GROUPS, POLICIES, ROLES, USERS
from bleepstore.admin.state_file.keys import KEYS
from bleepstore.admin.state_file.sections import WHOLE, Section
from bleepstore.admin.state_file.targets import TARGETS
from bleepstore.admin.state_file.workspace import Workspace
from bleepstore.config.state_file.schema import Entry, State
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.identity_errors import NoSuchEntity
from bleepstore.runtime import paced

# In the order in which they are applied, so that a key never works before its user has all restrictions.
SECTIONS: Final = {
    "policies": POLICIES, "groups": GROUPS, "users": USERS, "roles": ROLES, "keys": KEYS, "targets": TARGETS,
    "buckets": BUCKETS,
}  # fmt: skip


def dump(space: Workspace, *, with_secrets: bool) -> State:
    state: State = {key: [] for key in SECTIONS}
    for key, section in SECTIONS.items():
        for name in paced(section.names(space)):
            with suppress(NoSuchBucket, NoSuchEntity):  # deleted meanwhile
                state[key].append(describe(space, section, name, with_secrets=with_secrets))
    configured = (describe(space, USERS, name) for name in paced(sorted(space.identities.fixed)))
    state["users"] += [each for each in configured if "quota" in each]
    return state


def describe(space: Workspace, section: Section, name: str, *, with_secrets: bool = False) -> Entry:
    """Return an entry, without the keys that have their default values."""
    entry: Entry = {"name": name}
    for key, field in section.fields.items():
        value = field.read(space, name)
        entry[key] = value if value is None or with_secrets else field.public(value)
    return entry.get(WHOLE) or {key: value for key, value in entry.items() if value is not None}
