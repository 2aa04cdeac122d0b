"""The table of IAM and STS actions. An action's module is imported on first use."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Final, NamedTuple

from bleepstore.iam.call import Call
from bleepstore.util.lazy_import import LazyModule

# A view returns the XML content of the result element, or None if the action has no result.
View = Callable[[Call], str | None]


_WORDS = re.compile("(?<=[a-z])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])")


class Action(NamedTuple):
    service: str  # iam or sts
    view: View


def _of(service: str, module: str, *names: str) -> Iterator[tuple[str, Action]]:
    """Yield a (name, `Action`) entry of the ACTIONS table for each action name.

    Each action is handled by the function in `module` that has the action's name in snake_case.
    """
    code = LazyModule(f"bleepstore.iam.{module}")
    for name in names:
        yield name, Action(service, partial(_call, code, _snake(name)))


def _call(code: LazyModule, name: str, call: Call) -> str | None:
    result: str | None = getattr(code, name)(call)
    return result


def _snake(name: str) -> str:
    """Convert a name to snake_case, for example OpenIDConnectProvider to open_id_connect_provider."""
    return _WORDS.sub("_", name).lower()


# The formatter would put each of about a hundred actions on its own line.
# fmt: off
ACTIONS: Final[Mapping[str, Action]] = dict(
    [
        *_of(
            "sts", "sts",
            "AssumeRole", "AssumeRoleWithWebIdentity", "DecodeAuthorizationMessage", "GetAccessKeyInfo",
            "GetCallerIdentity", "GetFederationToken", "GetSessionToken",
        ),
        *_of("iam", "users", "CreateUser", "GetUser", "ListUsers", "UpdateUser", "DeleteUser", "ListGroupsForUser"),
        *_of(
            "iam", "access_keys",
            "CreateAccessKey", "ListAccessKeys", "UpdateAccessKey", "DeleteAccessKey", "GetAccessKeyLastUsed",
        ),
        *_of(
            "iam", "groups",
            "CreateGroup", "GetGroup", "ListGroups", "UpdateGroup", "DeleteGroup", "AddUserToGroup",
            "RemoveUserFromGroup",
        ),
        *_of(
            "iam", "roles",
            "CreateRole", "GetRole", "ListRoles", "UpdateRole", "UpdateRoleDescription", "UpdateAssumeRolePolicy",
            "DeleteRole", "ListInstanceProfilesForRole",
        ),
        *_of(
            "iam", "policies",
            "CreatePolicy", "GetPolicy", "ListPolicies", "DeletePolicy", "CreatePolicyVersion", "GetPolicyVersion",
            "ListPolicyVersions", "SetDefaultPolicyVersion", "DeletePolicyVersion", "ListEntitiesForPolicy",
        ),
        *_of(
            "iam", "attachments",
            "AttachUserPolicy", "AttachGroupPolicy", "AttachRolePolicy", "DetachUserPolicy", "DetachGroupPolicy",
            "DetachRolePolicy", "ListAttachedUserPolicies", "ListAttachedGroupPolicies", "ListAttachedRolePolicies",
            "PutUserPolicy", "PutGroupPolicy", "PutRolePolicy", "GetUserPolicy", "GetGroupPolicy", "GetRolePolicy",
            "DeleteUserPolicy", "DeleteGroupPolicy", "DeleteRolePolicy", "ListUserPolicies", "ListGroupPolicies",
            "ListRolePolicies", "PutUserPermissionsBoundary", "PutRolePermissionsBoundary",
            "DeleteUserPermissionsBoundary", "DeleteRolePermissionsBoundary",
        ),
        *_of(
            "iam", "tags",
            "TagUser", "TagRole", "TagPolicy", "TagOpenIDConnectProvider", "UntagUser", "UntagRole", "UntagPolicy",
            "UntagOpenIDConnectProvider", "ListUserTags", "ListRoleTags", "ListPolicyTags",
            "ListOpenIDConnectProviderTags",
        ),
        *_of(
            "iam", "providers",
            "CreateOpenIDConnectProvider", "GetOpenIDConnectProvider", "ListOpenIDConnectProviders",
            "DeleteOpenIDConnectProvider", "AddClientIDToOpenIDConnectProvider",
            "RemoveClientIDFromOpenIDConnectProvider", "UpdateOpenIDConnectProviderThumbprint",
        ),
        *_of("iam", "account", "GetAccountSummary", "GetAccountAuthorizationDetails"),
        *_of("iam", "simulation", "SimulatePrincipalPolicy", "SimulateCustomPolicy"),
        *_of(
            "iam", "empty_lists",
            "ListAccountAliases", "GetAccountPasswordPolicy", "ListInstanceProfiles", "ListVirtualMFADevices",
            "ListMFADevices", "ListSSHPublicKeys", "ListSigningCertificates", "ListServiceSpecificCredentials",
            "GetLoginProfile", "DeleteLoginProfile", "ListServerCertificates", "ListSAMLProviders",
        ),
    ]
)
# fmt: on
