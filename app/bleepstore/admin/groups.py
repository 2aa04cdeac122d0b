"""Admin API views for groups. A group's policies apply to all its members."""

from __future__ import annotations

from typing import Any

import flask

from bleepstore.admin import serializers
from bleepstore.admin.call import PAGED, Paging, allowed, call
from bleepstore.admin.permissions import ATTACHES
from bleepstore.core.identities import attachments, groups
from bleepstore.core.mode import Effect
from bleepstore.domain.identities import Group

bp = flask.Blueprint("groups", __name__, url_prefix="/groups")


@bp.get("")
@allowed(Effect.READ, "admin:ListGroups")
def list_groups() -> dict[str, Any]:
    call().permissions.as_iam("ListGroups", Group)
    paging = Paging.of(call().query(*PAGED))
    return paging.page("groups", call().identities.all(Group, paging.after), serializers.group)


@bp.post("")
@allowed(Effect.WRITE, "admin:AddUserToGroup")
def create_group() -> tuple[dict[str, Any], int]:
    fields = call().fields("name", "path")
    name, path = fields.need("name"), fields.text("path") or "/"
    call().permissions.as_iam("CreateGroup", Group, name, path=path)
    made = groups.create_group(call().identities, call().by, name, call().store.now_ms(), path=path)
    return serializers.group(made), 201


@bp.get("/<name>")
@allowed(Effect.READ, "admin:GetGroup")
def get_group(name: str) -> dict[str, Any]:
    call().permissions.as_iam("GetGroup", Group, name)
    return _described(name)


@bp.get("/<name>/members")
@allowed(Effect.READ, "admin:GetGroup")
def list_group_members(name: str) -> dict[str, Any]:
    paging = Paging.of(call().query(*PAGED))
    call().permissions.as_iam("GetGroup", Group, name)
    call().identities.need(Group, name)
    return paging.page("members", groups.members_of(call().identities, name, paging.after), serializers.user)


@bp.patch("/<name>")
@allowed(Effect.WRITE, "admin:EnableGroup", "admin:DisableGroup")
def update_group(name: str) -> dict[str, Any]:
    is_enabled = call().fields("enabled").flag("enabled")
    if is_enabled is None:
        call().permissions.as_iam("GetGroup", Group, name)
    else:
        call().permissions.require("admin:EnableGroup" if is_enabled else "admin:DisableGroup")
        call().permissions.switch_group(name, is_enabled=is_enabled)
        groups.enable_group(call().identities, call().by, name, is_enabled=is_enabled)
    return _described(name)


@bp.delete("/<name>")
@allowed(Effect.WRITE, "admin:RemoveUserFromGroup")
def delete_group(name: str) -> tuple[str, int]:
    """Delete a group, which must have no members."""
    call().permissions.delete(Group, name)
    groups.delete_group(call().identities, call().by, name, with_policies=True)
    return "", 204


@bp.put("/<name>/members/<user>")
@allowed(Effect.WRITE, "admin:AddUserToGroup")
def add_group_member(name: str, user: str) -> dict[str, Any]:
    call().permissions.as_iam("AddUserToGroup", Group, name)
    groups.add_member(call().identities, call().by, name, user)
    return _described(name)


@bp.delete("/<name>/members/<user>")
@allowed(Effect.WRITE, "admin:RemoveUserFromGroup")
def remove_group_member(name: str, user: str) -> dict[str, Any]:
    call().permissions.as_iam("RemoveUserFromGroup", Group, name)
    groups.remove_member(call().identities, call().by, name, user)
    return _described(name)


@bp.put("/<name>/policies/<policy>")
@allowed(Effect.WRITE, *ATTACHES)
def attach_group_policy(name: str, policy: str) -> dict[str, Any]:
    call().permissions.change_policies(Group, name, added=[policy])
    attachments.attach_policy(call().identities, call().by, Group, name, policy)
    return _described(name)


@bp.delete("/<name>/policies/<policy>")
@allowed(Effect.WRITE, *ATTACHES)
def detach_group_policy(name: str, policy: str) -> dict[str, Any]:
    call().permissions.change_policies(Group, name, removed=[policy])
    attachments.detach_policy(call().identities, call().by, Group, name, policy)
    return _described(name)


def _described(name: str) -> dict[str, Any]:
    return serializers.group(call().identities.need(Group, name))
