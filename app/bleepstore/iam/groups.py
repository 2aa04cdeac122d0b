"""IAM actions on groups and their members."""

from __future__ import annotations

from bleepstore.core.identities import groups
from bleepstore.domain.identities import Group
from bleepstore.iam import responses, targets
from bleepstore.iam.call import Call


def create_group(call: Call) -> str:
    name, path = targets.new(call, Group)
    found = groups.create_group(call.identities, call.by, name, call.request.store.now_ms(), path=path)
    return f"<Group>{responses.summary(found)}</Group>"


def get_group(call: Call) -> str:
    group = targets.target(call, Group)
    members = groups.members_of(call.identities, group.name, call.get("Marker"))
    users = responses.page(call, "Users", members, responses.summary)
    return f"<Group>{responses.summary(group)}</Group>{users}"


def list_groups(call: Call) -> str:
    prefix = call.get("PathPrefix", "/")
    call.require(call.action, f"group{prefix}")
    found = (each for each in call.identities.all(Group, call.get("Marker")) if each.path.startswith(prefix))
    return responses.page(call, "Groups", found, responses.summary)


def update_group(call: Call) -> None:
    """Rename or move a group. As at AWS, the caller needs permission for both the old and the new ARN."""
    group = targets.target(call, Group)
    new_name, path = call.get("NewGroupName"), call.get("NewPath")
    if new_name or path:
        call.require(call.action, f"group{path or group.path}{new_name or group.name}")
    groups.update_group(call.identities, call.by, group.name, new_name=new_name, path=path)


def delete_group(call: Call) -> None:
    groups.delete_group(call.identities, call.by, targets.target(call, Group).name)


def add_user_to_group(call: Call) -> None:
    name = call.need("UserName")
    groups.add_member(call.identities, call.by, targets.target(call, Group).name, name)


def remove_user_from_group(call: Call) -> None:
    name = call.need("UserName")
    groups.remove_member(call.identities, call.by, targets.target(call, Group).name, name)
