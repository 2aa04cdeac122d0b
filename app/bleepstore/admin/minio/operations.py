"""The table of supported operations of MinIO's admin API, and advice for the unsupported ones.

Source: minio/minioadmin.py of minio-py; the requests that `mc` sends; "mc admin policy", MinIO documentation.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from bleepstore.admin.minio import groups, keys, policies, quotas, replication, server, space, targets, users
from bleepstore.admin.minio.call import NO_GROUP, NO_KEY, NO_POLICY, NO_USER, Call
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
    actions: tuple[str, ...]
    view: Callable[[Call], S3Response]
    absent: str = NO_USER


def _all(*operations: tuple[str, str, Callable[[Call], S3Response], str, tuple[str, ...]]) -> dict[str, Operation]:
    return {
        path: Operation(f"Minio{_title(path)}", method, tuple(f"admin:{each}" for each in actions), view, absent)
        for path, method, view, absent, actions in operations
    }


def _title(path: str) -> str:
    return "".join(part.title() for part in path.replace("/", "-").split("-"))


_ATTACHES: Final = ("AttachUserOrGroupPolicy", "UpdatePolicyAssociation")

OPERATIONS: Final[Mapping[str, Operation]] = _all(
    ("add-user", "PUT", users.add, NO_USER, ("CreateUser",)),
    ("list-users", "GET", users.list_all, NO_USER, ("ListUsers",)),
    ("user-info", "GET", users.info, NO_USER, ("GetUser",)),
    ("remove-user", "DELETE", users.remove, NO_USER, ("DeleteUser",)),
    ("set-user-status", "PUT", users.set_status, NO_USER, ("EnableUser", "DisableUser")),
    ("update-group-members", "PUT", groups.update, NO_GROUP, ("AddUserToGroup", "RemoveUserFromGroup")),
    ("groups", "GET", groups.list_all, NO_GROUP, ("ListGroups",)),
    ("group", "GET", groups.info, NO_GROUP, ("GetGroup",)),
    ("set-group-status", "PUT", groups.set_status, NO_GROUP, ("EnableGroup", "DisableGroup")),
    ("add-canned-policy", "PUT", policies.put, NO_POLICY, ("CreatePolicy",)),
    ("remove-canned-policy", "DELETE", policies.remove, NO_POLICY, ("DeletePolicy",)),
    ("list-canned-policies", "GET", policies.list_all, NO_POLICY, ("ListUserPolicies", "GetPolicy")),
    ("info-canned-policy", "GET", policies.info, NO_POLICY, ("GetPolicy",)),
    ("set-user-or-group-policy", "PUT", policies.replace, NO_USER, _ATTACHES),
    ("idp/builtin/policy/attach", "POST", policies.attach, NO_USER, _ATTACHES),
    ("idp/builtin/policy/detach", "POST", policies.detach, NO_USER, _ATTACHES),
    ("idp/builtin/policy-entities", "GET", policies.entities, NO_USER, ("ListUserPolicies",)),
    ("add-service-account", "PUT", keys.add, NO_USER, ("CreateServiceAccount",)),
    ("update-service-account", "POST", keys.update, NO_KEY, ("UpdateServiceAccount",)),
    ("delete-service-account", "DELETE", keys.delete, NO_KEY, ("RemoveServiceAccount",)),
    ("info-service-account", "GET", keys.info, NO_KEY, ("ListServiceAccounts",)),
    ("info-access-key", "GET", keys.info, NO_KEY, ("ListServiceAccounts",)),
    ("list-service-accounts", "GET", keys.list_of_user, NO_USER, ("ListServiceAccounts",)),
    ("list-access-keys-bulk", "GET", keys.list_all, NO_USER, ("ListServiceAccounts",)),
    (
        "temporary-account-info",
        "GET",
        keys.info_of_session,
        NO_KEY,
        ("ListTemporaryAccounts", "ListServiceAccounts"),
    ),
    ("set-bucket-quota", "PUT", quotas.put, NO_USER, ("SetBucketQuota",)),
    ("get-bucket-quota", "GET", quotas.info, NO_USER, ("GetBucketQuota",)),
    ("set-remote-target", "PUT", replication.put, NO_USER, ("SetBucketTarget",)),
    ("list-remote-targets", "GET", replication.list_all, NO_USER, ("GetBucketTarget",)),
    ("remove-remote-target", "DELETE", replication.remove, NO_USER, ("SetBucketTarget",)),
    ("info", "GET", server.info, NO_USER, ("ServerInfo",)),
    ("datausageinfo", "GET", space.usage, NO_USER, ("DataUsageInfo",)),
    ("set-config-kv", "PUT", targets.put, NO_USER, ("ConfigUpdate",)),
    ("get-config-kv", "GET", targets.info, NO_USER, ("ConfigUpdate",)),
    ("del-config-kv", "DELETE", targets.reset, NO_USER, ("ConfigUpdate",)),
    ("service", "POST", server.service, NO_USER, ("ServiceRestart", "ServiceStop")),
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
