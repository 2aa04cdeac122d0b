"""The operations behind `mc admin group`."""

from __future__ import annotations

from bleepstore.admin.minio.call import NO_USER, Call, MinioError, absent, json_response, status
from bleepstore.core.identities import groups, minio_users
from bleepstore.domain.dates import iso_date
from bleepstore.domain.identities import Group
from bleepstore.domain.identity_errors import DeleteConflict, NoSuchEntity
from bleepstore.s3.request import S3Response


def update(call: Call) -> S3Response:
    """Add members to a group, remove members from it, or delete the group.

    Adding members creates the group if necessary. A removal request that names no members means "delete the group", and
    fails if the group still has members.
    """
    fields = call.fields()
    name, members = fields.text("group"), fields.texts("members")
    if not fields.values.get("isRemove"):
        if fields.text("groupStatus") != "enabled":
            fields.refuse("groupStatus")
        call.permissions.require("admin:AddUserToGroup")
        if call.identities.find(Group, name) is None:
            call.permissions.as_iam("CreateGroup", Group, name)
        call.permissions.as_iam("AddUserToGroup", Group, name)
        try:
            minio_users.add_members(call.identities, call.by, name, members, call.now_ms)
        except NoSuchEntity as error:
            raise absent(NO_USER, error.message) from None
        return json_response()
    call.permissions.require("admin:RemoveUserFromGroup")
    if members:
        call.permissions.as_iam("RemoveUserFromGroup", Group, name)
        call.identities.need(Group, name)
        try:
            minio_users.remove_members(call.identities, call.by, name, members)
        except NoSuchEntity as error:
            raise absent(NO_USER, error.message) from None
        return json_response()
    call.permissions.delete(Group, name)
    try:
        groups.delete_group(call.identities, call.by, name, with_policies=True)
    except DeleteConflict:
        raise MinioError(
            "XMinioAdminGroupNotEmpty", 400, f"The group {name} still has members. Remove them first."
        ) from None
    return json_response()


def list_all(call: Call) -> S3Response:
    call.permissions.as_iam("ListGroups", Group)
    return json_response([group.name for group in call.identities.all(Group)])


def info(call: Call) -> S3Response:
    call.permissions.as_iam("GetGroup", Group, call.need("group"))
    group = call.identities.need(Group, call.need("group"))
    return json_response(
        {
            "name": group.name,
            "status": status(group.is_enabled),
            "members": [user.name for user in groups.members_of(call.identities, group.name)],
            "policy": ",".join(group.policies),
            "updatedAt": iso_date(group.created_ms),
        }
    )


def set_status(call: Call) -> S3Response:
    is_enabled = call.is_enabled()
    call.permissions.require("admin:EnableGroup" if is_enabled else "admin:DisableGroup")
    call.permissions.switch_group(call.need("group"), is_enabled=is_enabled)
    groups.enable_group(call.identities, call.by, call.need("group"), is_enabled=is_enabled)
    return json_response()
