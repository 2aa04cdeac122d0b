"""Who may apply a state. Administrators other than root need the permissions of the equivalent single operations."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from bleepstore.admin.permissions import ATTACHES, Permissions
from bleepstore.admin.state_file.catalogue import SECTIONS
from bleepstore.admin.state_file.identities import POLICIES, USERS
from bleepstore.admin.state_file.workspace import Workspace
from bleepstore.config.state_file.schema import Entry, State
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.identities import AccessKey, User
from bleepstore.runtime import paced


def require_root(permissions: Permissions, what: str) -> None:
    if not permissions.is_root:
        raise AccessDenied(f"Only the root user and the admin token may {what}.")


def authorise_sections(permissions: Permissions, document: Mapping[str, object]) -> None:
    """Check the permissions for whole sections, before any work is spent on their entries. Raises: AccessDenied."""
    for section in filter(document.get, SECTIONS):
        if section in _DELEGATED:
            permissions.require(_DELEGATED[section][0])
        else:
            require_root(permissions, f"apply {section}")


def authorise(permissions: Permissions, space: Workspace, state: State) -> None:
    """Check all rights that a state needs, whether or not its sections were checked early. Raises: AccessDenied."""
    authorise_sections(permissions, state)
    for section, entries in () if permissions.is_root else state.items():
        for entry in paced(entries):
            _, check, known = _DELEGATED[section]
            for key in entry.keys() - known:
                require_root(permissions, f"apply {key} of {section}")
            check(permissions, space, entry)


def _policy(permissions: Permissions, space: Workspace, entry: Entry) -> None:
    name = entry["name"]
    permissions.read_policy(name)
    if POLICIES.find(space, name) is None or POLICIES.fields["document"].read(space, name) != entry["document"]:
        permissions.require("admin:CreatePolicy")
        permissions.put_policy(name)


def _user(permissions: Permissions, space: Workspace, entry: Entry) -> None:
    name = entry["name"]
    permissions.as_iam("GetUser", User, name)
    user = USERS.find(space, name)
    if user is None:
        permissions.require("admin:CreateUser")
        permissions.as_iam("CreateUser", User, name)
    old, new = set(user.policies if isinstance(user, User) else ()), set(entry.get("policies") or ())
    if old != new:
        permissions.require(*ATTACHES)
        permissions.change_policies(User, name, added=paced(new - old), removed=old - new)


def _key(permissions: Permissions, space: Workspace, entry: Entry) -> None:
    """Authorise an access key's entry even if it is unchanged, because "no change" confirms a guessed secret."""
    key = space.identities.find(AccessKey, entry["access_key"])
    permissions.protect_root(entry["user"] if key is None else key.user)
    if key is None:
        permissions.require("admin:CreateServiceAccount")
        permissions.as_iam("CreateAccessKey", User, entry["user"])
    else:
        permissions.require("admin:UpdateServiceAccount")
        permissions.as_iam("ListAccessKeys", User, key.user)
        permissions.update_key(key.user, gives_access=True)


_DELEGATED: Final = {
    "policies": ("admin:GetPolicy", _policy, {"name", "document"}),
    "users": ("admin:GetUser", _user, {"name", "policies"}),
    "keys": ("admin:ListServiceAccounts", _key, {"access_key", "user", "secret_key", "policy"}),
}
