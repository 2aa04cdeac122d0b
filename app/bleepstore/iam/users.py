"""IAM actions on users.

Users defined in the server configuration appear in listings, but these actions cannot change them.
"""

from __future__ import annotations

from bleepstore.core.identities import users
from bleepstore.domain.identities import Group, User
from bleepstore.iam import responses, targets
from bleepstore.iam.call import Call


def create_user(call: Call) -> str:
    tags, boundary = call.tags(), call.get("PermissionsBoundary")
    name, path = targets.new(call, User, tags=tags, boundary=boundary)
    limit = targets.need_policy(call.identities, boundary).name if boundary else ""
    now_ms = call.request.store.now_ms()
    found = users.create_user(call.identities, call.by, name, now_ms, path=path, tags=tags, boundary=limit)
    return f"<User>{responses.in_full(found, call.identities)}</User>"


def get_user(call: Call) -> str:
    return f"<User>{responses.in_full(targets.target(call, User, or_caller=True), call.identities)}</User>"


def list_users(call: Call) -> str:
    prefix = call.get("PathPrefix", "/")
    call.require(call.action, f"user{prefix}")
    found = (user for user in call.identities.users(call.get("Marker")) if user.path.startswith(prefix))
    return responses.page(call, "Users", found, responses.summary)


def update_user(call: Call) -> None:
    """Rename or move a user. As at AWS, the caller needs permission for both the old and the new ARN."""
    user = targets.target(call, User, or_caller=True)
    new_name, path = call.get("NewUserName"), call.get("NewPath")
    if new_name or path:
        call.require(call.action, f"user{path or user.path}{new_name or user.name}")
    users.update_user(call.identities, call.by, user.name, new_name=new_name, path=path)


def delete_user(call: Call) -> None:
    users.delete_user(call.identities, call.by, targets.target(call, User).name)


def list_groups_for_user(call: Call) -> str:
    names = responses.after(call, targets.target(call, User).groups)
    found = (group for name in names if (group := call.identities.find(Group, name)) is not None)
    return responses.page(call, "Groups", found, responses.summary)
