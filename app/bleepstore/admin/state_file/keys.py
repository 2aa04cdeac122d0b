"""The section `keys`. A key is written in one commit, so that its secret never works without its restrictions."""

from __future__ import annotations

import json
from functools import partial
from typing import Final

from bleepstore.admin.state_file.identities import find, names_of, text_of
from bleepstore.admin.state_file.sections import WHOLE, Field, InvalidState, Section
from bleepstore.admin.state_file.workspace import Workspace
from bleepstore.config.state_file.schema import Entry
from bleepstore.core.identities import users
from bleepstore.domain.dates import iso_date, parse_date
from bleepstore.domain.identities import AccessKey, frozen
from bleepstore.domain.identity_errors import EntityAlreadyExists


def remarks(space: Workspace, name: str, entry: Entry) -> str:
    """Return remarks for the report: whether an access key has inherited a policy, and when it expires."""
    key = space.identities.need(AccessKey, name)
    inherits = (key.inherited and not entry.get("inherited_policies")) or (key.policy and not entry.get("policy"))
    policy = "; inherits the policy of the key that applies the file" if inherits else ""
    return f"{policy}; expires {iso_date(key.expires_ms)}" if key.expires_ms else policy


def _read(space: Workspace, name: str) -> Entry:
    key = space.identities.need(AccessKey, name)
    entry = {
        "access_key": name,
        "user": key.user,
        "secret_key": space.identities.secret_of(key),
        "policy": key.policy and json.loads(key.policy),
        "inherited_policies": [list(each) for each in key.inherited],
        "expires": key.expires_ms is not None and iso_date(key.expires_ms),
        "label": key.label,
        "description": key.description,
    }
    return {field: value for field, value in entry.items() if value} | ({} if key.is_enabled else {"enabled": False})


def _create(space: Workspace, name: str, entry: Entry) -> None:
    if not entry.get("secret_key"):
        raise InvalidState("the key is new, so give either secret_key or secret_key_file")
    users.create_key(space.identities, space.by, entry["user"], space.store.now_ms(), key_id=name, **_arguments(entry))


def _update(space: Workspace, name: str, entry: Entry) -> None:
    if (owner := space.identities.need(AccessKey, name).user) != entry["user"]:
        raise EntityAlreadyExists(f"the access key {name} belongs to {owner}, not to {entry['user']}")
    never_expires = "expires" in entry and entry["expires"] is None
    users.update_key(space.identities, space.by, name, never_expires=never_expires, **_arguments(entry))


def _arguments(entry: Entry) -> Entry:
    return {
        "secret": entry.get("secret_key") or "",
        "policy": text_of(entry.get("policy")),
        "inherited": frozen(entry.get("inherited_policies") or []),
        "expires_ms": entry.get("expires") and (parse_date(entry["expires"]) or 0) * 1_000,
        **({"is_enabled": entry["enabled"]} if "enabled" in entry else {}),
        **{field: entry[field] or "" for field in ("label", "description") if field in entry},
    }


KEYS: Final = Section(
    noun="key",
    names=partial(names_of, AccessKey),
    find=partial(find, AccessKey),
    create=_create,
    delete=lambda space, name: users.delete_key(space.identities, space.by, name),
    fields={
        WHOLE: Field(_read, _update, public=lambda entry: {key: entry[key] for key in entry if key != "secret_key"})
    },
)
