"""The table of IAM and STS actions. An action's module is imported on first use."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Final, NamedTuple

from bleepstore.core.mode import Effect
from bleepstore.iam.call import Call
from bleepstore.util.lazy_import import LazyModule

# A view returns the XML content of the result element, or None if the action has no result.
View = Callable[[Call], str | None]


_WORDS = re.compile("(?<=[a-z])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])")


class Action(NamedTuple):
    service: str  # iam or sts
    effect: Effect
    view: View


def _of(service: str, module: str, effect: Effect, *names: str) -> Iterator[tuple[str, Action]]:
    """Yield a (name, `Action`) entry of the ACTIONS table for each action name.

    Each action is handled by the function in `module` that has the action's name in snake_case.
    """
    code = LazyModule(f"bleepstore.iam.{module}")
    for name in names:
        yield name, Action(service, effect, partial(_call, code, _snake(name)))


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
            "sts", "sts", Effect.NONE,
            "DecodeAuthorizationMessage", "GetAccessKeyInfo", "GetCallerIdentity", "GetFederationToken",
            "GetSessionToken",
        ),
        *_of("sts", "sts", Effect.READ, "AssumeRole", "AssumeRoleWithWebIdentity"),
        *_of("iam", "users", Effect.READ, "GetUser", "ListUsers", "ListGroupsForUser"),
        *_of("iam", "users", Effect.WRITE, "CreateUser", "UpdateUser", "DeleteUser"),
        *_of("iam", "access_keys", Effect.READ, "ListAccessKeys", "GetAccessKeyLastUsed"),
        *_of("iam", "access_keys", Effect.WRITE, "CreateAccessKey", "UpdateAccessKey", "DeleteAccessKey"),
        *_of("iam", "groups", Effect.READ, "GetGroup", "ListGroups"),
        *_of(
            "iam", "groups", Effect.WRITE,
            "CreateGroup", "UpdateGroup", "DeleteGroup", "AddUserToGroup", "RemoveUserFromGroup",
        ),
        *_of("iam", "roles", Effect.READ, "GetRole", "ListRoles", "ListInstanceProfilesForRole"),
        *_of(
            "iam", "roles", Effect.WRITE,
            "CreateRole", "UpdateRole", "UpdateRoleDescription", "UpdateAssumeRolePolicy", "DeleteRole",
        ),
        *_of(
            "iam", "policies", Effect.READ,
            "GetPolicy", "ListPolicies", "GetPolicyVersion", "ListPolicyVersions", "ListEntitiesForPolicy",
        ),
        *_of(
            "iam", "policies", Effect.WRITE,
            "CreatePolicy", "DeletePolicy", "CreatePolicyVersion", "SetDefaultPolicyVersion", "DeletePolicyVersion",
        ),
        *_of(
            "iam", "attachments", Effect.READ,
            "ListAttachedUserPolicies", "ListAttachedGroupPolicies", "ListAttachedRolePolicies", "GetUserPolicy",
            "GetGroupPolicy", "GetRolePolicy", "ListUserPolicies", "ListGroupPolicies", "ListRolePolicies",
        ),
        *_of(
            "iam", "attachments", Effect.WRITE,
            "AttachUserPolicy", "AttachGroupPolicy", "AttachRolePolicy", "DetachUserPolicy", "DetachGroupPolicy",
            "DetachRolePolicy", "PutUserPolicy", "PutGroupPolicy", "PutRolePolicy", "DeleteUserPolicy",
            "DeleteGroupPolicy", "DeleteRolePolicy", "PutUserPermissionsBoundary", "PutRolePermissionsBoundary",
            "DeleteUserPermissionsBoundary", "DeleteRolePermissionsBoundary",
        ),
        *_of(
            "iam", "tags", Effect.READ,
            "ListUserTags", "ListRoleTags", "ListPolicyTags", "ListOpenIDConnectProviderTags",
        ),
        *_of(
            "iam", "tags", Effect.WRITE,
            "TagUser", "TagRole", "TagPolicy", "TagOpenIDConnectProvider", "UntagUser", "UntagRole", "UntagPolicy",
            "UntagOpenIDConnectProvider",
        ),
        *_of("iam", "providers", Effect.READ, "GetOpenIDConnectProvider", "ListOpenIDConnectProviders"),
        *_of(
            "iam", "providers", Effect.WRITE,
            "CreateOpenIDConnectProvider", "DeleteOpenIDConnectProvider", "AddClientIDToOpenIDConnectProvider",
            "RemoveClientIDFromOpenIDConnectProvider", "UpdateOpenIDConnectProviderThumbprint",
        ),
        *_of("iam", "account", Effect.READ, "GetAccountSummary", "GetAccountAuthorizationDetails"),
        *_of("iam", "simulation", Effect.READ, "SimulatePrincipalPolicy", "SimulateCustomPolicy"),
        *_of(
            "iam", "empty_lists", Effect.READ,
            "ListAccountAliases", "GetAccountPasswordPolicy", "ListInstanceProfiles", "ListVirtualMFADevices",
            "ListMFADevices", "ListSSHPublicKeys", "ListSigningCertificates", "ListServiceSpecificCredentials",
            "GetLoginProfile", "ListServerCertificates", "ListSAMLProviders",
        ),
        *_of("iam", "empty_lists", Effect.WRITE, "DeleteLoginProfile"),
    ]
)
# fmt: on
