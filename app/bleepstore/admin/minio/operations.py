"""The table of supported operations of MinIO's admin API, and advice for the unsupported ones.

Source: minio/minioadmin.py of minio-py; the requests that `mc` sends; "mc admin policy", MinIO documentation.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from bleepstore.admin.minio import groups, keys, policies, quotas, replication, server, space, targets, users
from bleepstore.admin.minio.call import NO_GROUP, NO_KEY, NO_POLICY, NO_USER, Call
from bleepstore.core.mode import Effect
from bleepstore.s3.request import S3Response


class Operation(NamedTuple):
    """One operation of MinIO's admin API.

    The caller must have permission for at least one of the policy actions in `actions`. For some operations, the
    request's parameters determine which of these actions is required, and the view makes that further check.

    The field `absent` is the error code to return if the request names a user, group, policy or key that does not
    exist.
    """

    name: str
    method: str
    effect: Effect
    actions: tuple[str, ...]
    view: Callable[[Call], S3Response]
    absent: str = NO_USER


def _all(
    *operations: tuple[str, str, Effect, Callable[[Call], S3Response], str, tuple[str, ...]],
) -> dict[str, Operation]:
    return {
        path: Operation(
            name=f"Minio{_title(path)}",
            method=method,
            effect=effect,
            actions=tuple(f"admin:{each}" for each in actions),
            view=view,
            absent=absent,
        )
        for path, method, effect, view, absent, actions in operations
    }


def _title(path: str) -> str:
    return "".join(part.title() for part in path.replace("/", "-").split("-"))


_NONE, _READ, _WRITE = Effect.NONE, Effect.READ, Effect.WRITE
_ATTACHES: Final = ("AttachUserOrGroupPolicy", "UpdatePolicyAssociation")

OPERATIONS: Final[Mapping[str, Operation]] = _all(
    ("add-user", "PUT", _WRITE, users.add, NO_USER, ("CreateUser",)),
    ("list-users", "GET", _READ, users.list_all, NO_USER, ("ListUsers",)),
    ("user-info", "GET", _READ, users.info, NO_USER, ("GetUser",)),
    ("remove-user", "DELETE", _WRITE, users.remove, NO_USER, ("DeleteUser",)),
    ("set-user-status", "PUT", _WRITE, users.set_status, NO_USER, ("EnableUser", "DisableUser")),
    ("update-group-members", "PUT", _WRITE, groups.update, NO_GROUP, ("AddUserToGroup", "RemoveUserFromGroup")),
    ("groups", "GET", _READ, groups.list_all, NO_GROUP, ("ListGroups",)),
    ("group", "GET", _READ, groups.info, NO_GROUP, ("GetGroup",)),
    ("set-group-status", "PUT", _WRITE, groups.set_status, NO_GROUP, ("EnableGroup", "DisableGroup")),
    ("add-canned-policy", "PUT", _WRITE, policies.put, NO_POLICY, ("CreatePolicy",)),
    ("remove-canned-policy", "DELETE", _WRITE, policies.remove, NO_POLICY, ("DeletePolicy",)),
    ("list-canned-policies", "GET", _READ, policies.list_all, NO_POLICY, ("ListUserPolicies", "GetPolicy")),
    ("info-canned-policy", "GET", _READ, policies.info, NO_POLICY, ("GetPolicy",)),
    ("set-user-or-group-policy", "PUT", _WRITE, policies.replace, NO_USER, _ATTACHES),
    ("idp/builtin/policy/attach", "POST", _WRITE, policies.attach, NO_USER, _ATTACHES),
    ("idp/builtin/policy/detach", "POST", _WRITE, policies.detach, NO_USER, _ATTACHES),
    ("idp/builtin/policy-entities", "GET", _READ, policies.entities, NO_USER, ("ListUserPolicies",)),
    ("add-service-account", "PUT", _WRITE, keys.add, NO_USER, ("CreateServiceAccount",)),
    ("update-service-account", "POST", _WRITE, keys.update, NO_KEY, ("UpdateServiceAccount",)),
    ("delete-service-account", "DELETE", _WRITE, keys.delete, NO_KEY, ("RemoveServiceAccount",)),
    ("info-service-account", "GET", _READ, keys.info, NO_KEY, ("ListServiceAccounts",)),
    ("info-access-key", "GET", _READ, keys.info, NO_KEY, ("ListServiceAccounts",)),
    ("list-service-accounts", "GET", _READ, keys.list_of_user, NO_USER, ("ListServiceAccounts",)),
    ("list-access-keys-bulk", "GET", _READ, keys.list_all, NO_USER, ("ListServiceAccounts",)),
    (
        "temporary-account-info",
        "GET",
        _READ,
        keys.info_of_session,
        NO_KEY,
        ("ListTemporaryAccounts", "ListServiceAccounts"),
    ),
    ("set-bucket-quota", "PUT", _WRITE, quotas.put, NO_USER, ("SetBucketQuota",)),
    ("get-bucket-quota", "GET", _READ, quotas.info, NO_USER, ("GetBucketQuota",)),
    ("set-remote-target", "PUT", _WRITE, replication.put, NO_USER, ("SetBucketTarget",)),
    ("list-remote-targets", "GET", _READ, replication.list_all, NO_USER, ("GetBucketTarget",)),
    ("remove-remote-target", "DELETE", _WRITE, replication.remove, NO_USER, ("SetBucketTarget",)),
    ("info", "GET", _NONE, server.info, NO_USER, ("ServerInfo",)),
    ("datausageinfo", "GET", _READ, space.usage, NO_USER, ("DataUsageInfo",)),
    ("set-config-kv", "PUT", _WRITE, targets.put, NO_USER, ("ConfigUpdate",)),
    ("get-config-kv", "GET", _READ, targets.info, NO_USER, ("ConfigUpdate",)),
    ("del-config-kv", "DELETE", _WRITE, targets.reset, NO_USER, ("ConfigUpdate",)),
    ("service", "POST", _WRITE, server.service, NO_USER, ("ServiceRestart", "ServiceStop")),
)

_ADVICE: Final = (
    (("config", "help-config", "list-config", "restore-config"),
     "Settings are in its configuration file and in environment variables. For notify_KIND, see docs/tasks/targets.md."),
    (("heal", "background-heal"), "To check the stored data, run: bleepstore fsck"),
    (("update",), "Install a newer package or image instead."),
    (("trace", "log"), "Its requests and errors are in its log."),
    (("kms", "key"), "Its master keys are in the setting encryption.keys."),
    (("idp/ldap", "idp-config"), "Its users are its own, or come from an OpenID Connect provider."),
)  # fmt: skip


def advice(name: str) -> str:
    """Return the advice to include in the error message for an unsupported operation."""
    return next(
        (text for names, text in _ADVICE if name.startswith(names)),
        "See docs/start/minio.md for the supported operations.",
    )
