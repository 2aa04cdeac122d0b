"""Admin API views for users. Users that are defined in the server's configuration can only be changed there."""

from __future__ import annotations

from collections.abc import Iterator
from heapq import merge
from operator import attrgetter
from typing import Any

import flask

from bleepstore.admin import serializers
from bleepstore.admin.call import PAGED, Paging, allowed, call
from bleepstore.admin.permissions import ATTACHES, find_identity
from bleepstore.core.identities import attachments, minio_users, users
from bleepstore.core.identities.directory import Identities
from bleepstore.core.mode import Effect
from bleepstore.domain.identities import Group, User
from bleepstore.domain.identity_errors import NoSuchEntity
from bleepstore.domain.principals import ROOT

bp = flask.Blueprint("users", __name__, url_prefix="/users")


@bp.get("")
@allowed(Effect.READ, "admin:ListUsers")
def list_users() -> dict[str, Any]:
    call().permissions.as_iam("ListUsers", User)
    paging = Paging.of(call().query(*PAGED))
    return paging.page("users", _all_users(call().identities, paging.after), serializers.user)


@bp.post("")
@allowed(Effect.WRITE, "admin:CreateUser")
def create_user() -> tuple[dict[str, Any], int]:
    """Create a user with the requested policies and groups, in one commit."""
    fields = call().fields("name", "path", "policies", "groups")
    name, path = fields.need("name"), fields.text("path") or "/"
    policies, groups = fields.texts("policies"), fields.texts("groups")
    permissions = call().permissions
    permissions.as_iam("CreateUser", User, name, path=path)
    if policies:
        permissions.require(*ATTACHES)
        permissions.change_policies(User, name, added=policies[: attachments.POLICIES_MAX], path=path)
    if groups:
        permissions.require("admin:AddUserToGroup")
        for group in groups[: users.GROUPS_MAX]:  # `users.create_user` rejects a longer list
            permissions.as_iam("AddUserToGroup", Group, group)
    made = users.create_user(
        call().identities, call().by, name, call().store.now_ms(), path=path, policies=policies, groups=groups
    )
    return serializers.user(made), 201


@bp.get("/<name>")
@allowed(Effect.READ, "admin:GetUser")
def get_user(name: str) -> dict[str, Any]:
    call().permissions.as_iam("GetUser", User, name)
    return _described(name)


@bp.patch("/<name>")
@allowed(Effect.WRITE, "admin:EnableUser", "admin:DisableUser")
def update_user(name: str) -> dict[str, Any]:
    call().permissions.switch_user(name)
    is_enabled = call().fields("enabled").flag("enabled")
    if is_enabled is not None:
        call().permissions.require("admin:EnableUser" if is_enabled else "admin:DisableUser")
        users.enable_user(call().identities, call().by, name, is_enabled=is_enabled)
    return _described(name)


@bp.delete("/<name>")
@allowed(Effect.WRITE, "admin:DeleteUser")
def delete_user(name: str) -> tuple[str, int]:
    """Delete a user and their access keys. Their buckets and objects belong to the account and are kept."""
    call().permissions.delete(User, name)
    minio_users.delete_account(call().identities, call().by, name)
    return "", 204


@bp.delete("/<name>/sessions")
@allowed(Effect.WRITE, "admin:DisableUser", "admin:RemoveServiceAccount")
def revoke_user_sessions(name: str) -> tuple[str, int]:
    """Revoke all temporary credentials issued to a user so far, including role sessions."""
    call().permissions.as_iam("UpdateAccessKey", User, name)
    call().permissions.protect_root(name)
    users.revoke_sessions(call().identities, call().by, name)
    return "", 204


@bp.put("/<name>/policies/<policy>")
@allowed(Effect.WRITE, *ATTACHES)
def attach_user_policy(name: str, policy: str) -> dict[str, Any]:
    call().permissions.change_policies(User, name, added=[policy])
    attachments.attach_policy(call().identities, call().by, User, name, policy)
    return _described(name)


@bp.delete("/<name>/policies/<policy>")
@allowed(Effect.WRITE, *ATTACHES)
def detach_user_policy(name: str, policy: str) -> dict[str, Any]:
    call().permissions.change_policies(User, name, removed=[policy])
    attachments.detach_policy(call().identities, call().by, User, name, policy)
    return _described(name)


def need_user(name: str) -> User:
    """Return a stored or configured user, or the root user. Raises: NoSuchEntity."""
    user = find_identity(call().identities, User, name)
    if not isinstance(user, User):
        raise NoSuchEntity(f"The user with name {name} cannot be found.")
    return user


def _described(name: str) -> dict[str, Any]:
    return serializers.user(need_user(name))


def _all_users(identities: Identities, after: str) -> Iterator[User]:
    """Yield all users in name order, starting after `after`. The root user is included."""
    root = [identities.root_user()] if after < ROOT else []
    return merge(root, identities.users(after), key=attrgetter("name"))
