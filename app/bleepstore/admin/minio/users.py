"""The operations behind `mc admin user`. In MinIO's model, a user's name is also their access key."""

from __future__ import annotations

from typing import Any

from bleepstore.admin.minio.call import Call, json_response, read_status, status
from bleepstore.core.identities import minio_users, users
from bleepstore.domain.dates import iso_date
from bleepstore.domain.identities import User
from bleepstore.domain.identity_errors import NoSuchEntity
from bleepstore.s3.request import S3Response


def add(call: Call) -> S3Response:
    """Create a user, or change an existing user's secret key."""
    name, fields = call.user_name(call.need("accessKey")), call.sealed_fields()
    fields.refuse("policy")
    is_enabled = read_status(fields.text("status") or "enabled")
    call.permissions.put_account(name, is_enabled=is_enabled)
    minio_users.put_account(
        call.identities, call.by, name, fields.text("secretKey"), call.now_ms, is_enabled=is_enabled
    )
    return json_response()


def remove(call: Call) -> S3Response:
    name = call.user_name(call.need("accessKey"))
    call.permissions.delete(User, name)
    minio_users.delete_account(call.identities, call.by, name)
    return json_response()


def set_status(call: Call) -> S3Response:
    is_enabled = call.is_enabled()
    call.permissions.require("admin:EnableUser" if is_enabled else "admin:DisableUser")
    name = call.user_name(call.need("accessKey"))
    call.permissions.switch_user(name)
    users.enable_user(call.identities, call.by, name, is_enabled=is_enabled)
    return json_response()


def info(call: Call) -> S3Response:
    name = call.need("accessKey")
    call.permissions.as_iam("GetUser", User, name)
    user = call.identities.user(name)
    if user is None:
        raise NoSuchEntity(f"There is no user {name}.")
    return json_response(_described(user))


def list_all(call: Call) -> S3Response:
    """List stored users and users from the server's configuration. The root user is not listed."""
    call.permissions.as_iam("ListUsers", User)
    identities = call.identities
    found = [identities.user(name) for name in identities.fixed]
    found += identities.all(User)
    return call.sealed({user.name: _described(user) for user in found if user is not None and user.id})


def _described(user: User) -> dict[str, Any]:
    return {
        "status": status(user.is_enabled),
        "policyName": ",".join(user.policies),
        "memberOf": list(user.groups),
        "updatedAt": iso_date(user.created_ms),
    }
