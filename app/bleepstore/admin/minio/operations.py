"""The table of supported operations of MinIO's admin API, and advice for the unsupported ones.

Source: minio/minioadmin.py of minio-py; the requests that `mc` sends; "mc admin policy", MinIO documentation.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from bleepstore.admin.minio import groups, keys, policies, quotas, replication, server, space, targets, trace, users
from bleepstore.admin.minio.call import NO_GROUP, NO_KEY, NO_POLICY, NO_USER, Call
from bleepstore.admin.permissions import ATTACHES
from bleepstore.core.mode import Effect
from bleepstore.s3.request import S3Response
from bleepstore.watching.question import ACTION


class Operation(NamedTuple):
    """One operation of MinIO's admin API.

    The caller must have permission for at least one of the policy actions in `actions`. For some operations, the
    request's parameters determine which of these actions is required, and the view makes that further check.

    The field `absent` is the error code to return if the request names a user, group, policy or key that does not
    exist.
    """

    method: str
    effect: Effect
    view: Callable[[Call], S3Response]
    actions: tuple[str, ...]
    absent: str = NO_USER


_NONE, _READ, _WRITE = Effect.NONE, Effect.READ, Effect.WRITE

OPERATIONS: Final[Mapping[str, Operation]] = {
    "add-user": Operation("PUT", _WRITE, users.add, ("admin:CreateUser",)),
    "list-users": Operation("GET", _READ, users.list_all, ("admin:ListUsers",)),
    "user-info": Operation("GET", _READ, users.info, ("admin:GetUser",)),
    "remove-user": Operation("DELETE", _WRITE, users.remove, ("admin:DeleteUser",)),
    "set-user-status": Operation("PUT", _WRITE, users.set_status, ("admin:EnableUser", "admin:DisableUser")),
    "update-group-members": Operation(
        "PUT", _WRITE, groups.update, ("admin:AddUserToGroup", "admin:RemoveUserFromGroup"), NO_GROUP
    ),
    "groups": Operation("GET", _READ, groups.list_all, ("admin:ListGroups",), NO_GROUP),
    "group": Operation("GET", _READ, groups.info, ("admin:GetGroup",), NO_GROUP),
    "set-group-status": Operation(
        "PUT", _WRITE, groups.set_status, ("admin:EnableGroup", "admin:DisableGroup"), NO_GROUP
    ),
    "add-canned-policy": Operation("PUT", _WRITE, policies.put, ("admin:CreatePolicy",), NO_POLICY),
    "remove-canned-policy": Operation("DELETE", _WRITE, policies.remove, ("admin:DeletePolicy",), NO_POLICY),
    "list-canned-policies": Operation(
        "GET", _READ, policies.list_all, ("admin:ListUserPolicies", "admin:GetPolicy"), NO_POLICY
    ),
    "info-canned-policy": Operation("GET", _READ, policies.info, ("admin:GetPolicy",), NO_POLICY),
    "set-user-or-group-policy": Operation("PUT", _WRITE, policies.replace, ATTACHES),
    "idp/builtin/policy/attach": Operation("POST", _WRITE, policies.attach, ATTACHES),
    "idp/builtin/policy/detach": Operation("POST", _WRITE, policies.detach, ATTACHES),
    "idp/builtin/policy-entities": Operation("GET", _READ, policies.entities, ("admin:ListUserPolicies",)),
    "add-service-account": Operation("PUT", _WRITE, keys.add, ("admin:CreateServiceAccount",)),
    "update-service-account": Operation("POST", _WRITE, keys.update, ("admin:UpdateServiceAccount",), NO_KEY),
    "delete-service-account": Operation("DELETE", _WRITE, keys.delete, ("admin:RemoveServiceAccount",), NO_KEY),
    "info-service-account": Operation("GET", _READ, keys.info, ("admin:ListServiceAccounts",), NO_KEY),
    "info-access-key": Operation("GET", _READ, keys.info, ("admin:ListServiceAccounts",), NO_KEY),
    "list-service-accounts": Operation("GET", _READ, keys.list_of_user, ("admin:ListServiceAccounts",)),
    "list-access-keys-bulk": Operation("GET", _READ, keys.list_all, ("admin:ListServiceAccounts",)),
    "temporary-account-info": Operation(
        "GET", _READ, keys.info_of_session, ("admin:ListTemporaryAccounts", "admin:ListServiceAccounts"), NO_KEY
    ),
    "set-bucket-quota": Operation("PUT", _WRITE, quotas.put, ("admin:SetBucketQuota",)),
    "get-bucket-quota": Operation("GET", _READ, quotas.info, ("admin:GetBucketQuota",)),
    "set-remote-target": Operation("PUT", _WRITE, replication.put, ("admin:SetBucketTarget",)),
    "list-remote-targets": Operation("GET", _READ, replication.list_all, ("admin:GetBucketTarget",)),
    "remove-remote-target": Operation("DELETE", _WRITE, replication.remove, ("admin:SetBucketTarget",)),
    "info": Operation("GET", _NONE, server.info, ("admin:ServerInfo",)),
    "trace": Operation("GET", _NONE, trace.respond, (ACTION,)),
    "datausageinfo": Operation("GET", _READ, space.usage, ("admin:DataUsageInfo",)),
    "set-config-kv": Operation("PUT", _WRITE, targets.put, ("admin:ConfigUpdate",)),
    "get-config-kv": Operation("GET", _READ, targets.info, ("admin:ConfigUpdate",)),
    "del-config-kv": Operation("DELETE", _WRITE, targets.reset, ("admin:ConfigUpdate",)),
    "service": Operation("POST", _WRITE, server.service, ("admin:ServiceRestart", "admin:ServiceStop")),
}

_ADVICE: Final = (
    (("config", "help-config", "list-config", "restore-config"),
     "Settings are in its configuration file and in environment variables. For notify_KIND, see docs/tasks/targets.md."),
    (("heal", "background-heal"), "To check the stored data, run: bleepstore fsck"),
    (("update",), "Install a newer package or image instead."),
    (("log",), "Its errors are in its log."),
    (("kms", "key"), "Its master keys are in the setting encryption.keys."),
    (("idp/ldap", "idp-config"), "Its users are its own, or come from an OpenID Connect provider."),
)  # fmt: skip


def name_of(path: str) -> str:
    """Return an operation's name for logs and metrics, such as MinioAddUser for add-user."""
    return "Minio" + path.title().replace("/", "").replace("-", "")


def advice(name: str) -> str:
    """Return the advice to include in the error message for an unsupported operation."""
    return next(
        (text for names, text in _ADVICE if name.startswith(names)),
        "See docs/start/minio-clients.md for the supported operations.",
    )
