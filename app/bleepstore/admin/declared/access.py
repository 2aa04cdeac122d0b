"""Who may apply a state. Administrators other than root need the permissions of the equivalent single operations."""

from __future__ import annotations

from typing import Final

from bleepstore.admin.declared.identities import POLICIES, USERS
from bleepstore.admin.declared.workspace import Workspace
from bleepstore.admin.permissions import Permissions
from bleepstore.admin.serializers import ATTACHES
from bleepstore.config.state.schema import Entry, State
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.identities import AccessKey, User


def require_root(permissions: Permissions, what: str) -> None:
    if not permissions.is_root:
        raise AccessDenied(f"Only the root user and the admin token may {what}.")


def authorise(permissions: Permissions, space: Workspace, state: State) -> None:
    """Raises: AccessDenied."""
    for section, entries in () if permissions.is_root else state.items():
        for entry in entries:
            if section not in _DELEGATED:
                require_root(permissions, f"apply {section}")
            check, known = _DELEGATED[section]
            for key in entry.keys() - known:
                require_root(permissions, f"apply {key} of {section}")
            check(permissions, space, entry)


def _policy(permissions: Permissions, space: Workspace, entry: Entry) -> None:
    name = entry["name"]
    permissions.require("admin:GetPolicy")
    permissions.read_policy(name)
    if POLICIES.find(space, name) is None or POLICIES.fields["document"].read(space, name) != entry["document"]:
        permissions.require("admin:CreatePolicy")
        permissions.put_policy(name)


def _user(permissions: Permissions, space: Workspace, entry: Entry) -> None:
    name = entry["name"]
    permissions.require("admin:GetUser")
    permissions.as_iam("GetUser", User, name)
    user = USERS.find(space, name)
    if user is None:
        permissions.require("admin:CreateUser")
        permissions.as_iam("CreateUser", User, name)
    old, new = set(user.policies if isinstance(user, User) else ()), set(entry.get("policies") or ())
    if old != new:
        permissions.require(*ATTACHES)
        permissions.change_policies(User, name, added=new - old, removed=old - new)


def _key(permissions: Permissions, space: Workspace, entry: Entry) -> None:
    """Check an unchanged key too, because the result would reveal whether the caller has guessed its secret."""
    permissions.require("admin:ListServiceAccounts")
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
    "policies": (_policy, {"name", "document"}),
    "users": (_user, {"name", "policies"}),
    "keys": (_key, {"access_key", "user", "secret_key", "policy"}),
}
