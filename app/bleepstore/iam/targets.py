"""Finds the entity that an IAM call targets, and checks that the caller may perform the action on it.

An unauthorised caller gets AccessDenied whether or not the entity exists.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from bleepstore.core.identities.condition_keys import BOUNDARY_KEY, keys_of
from bleepstore.core.identities.directory import Identities
from bleepstore.core.identities.policies import policy_by_arn
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.identities import ARN_PREFIX, Group, IdentityRecord, ManagedPolicy, Provider, Role, User
from bleepstore.domain.identity_errors import NoSuchEntity, UnmodifiableEntity, ValidationError
from bleepstore.domain.names import ACCOUNT_ID, shown
from bleepstore.domain.principals import ROOT
from bleepstore.domain.types import Tags
from bleepstore.iam.call import NO_KEYS, Call, Keys

PARAMETERS: Final[Mapping[type[IdentityRecord], str]] = {User: "UserName", Group: "GroupName", Role: "RoleName"}
_POLICY_ARN = re.compile(r"arn:aws:iam::(?:aws|[0-9]{12}):policy/(?:[!-~]*/)?[^/]+")
_PROVIDER_PREFIX = f"{ARN_PREFIX}oidc-provider/"


TAGS_KEY: Final = "aws:tagkeys"


def target[R: IdentityRecord](call: Call, of: type[R], keys: Keys = NO_KEYS, *, or_caller: bool = False) -> R:
    """Return the user, group or role that an IAM request names, after authorising the request.

    With `or_caller`, a missing UserName defaults to the caller. The parameter `keys` holds the request's values for
    policy condition keys.

    Raises: AccessDenied, NoSuchEntity, ValidationError.
    """
    name = call.get(PARAMETERS[of]) or (_own_name(call) if or_caller else call.need(PARAMETERS[of]))
    found = find(call.identities, of, name)
    arn = f"{ARN_PREFIX}{of.kind}/{name}"
    call.require(
        call.action, arn if found is None else found.arn, {**keys_of(call.identities, found), **keys}, named=arn
    )
    if name == ROOT and of is User and call.request.enforces_access and not call.principal.is_root:
        raise AccessDenied("Only the root user can manage the root user.")
    if found is None:
        raise NoSuchEntity(f"The {of.kind} with name {shown(name)} cannot be found.")
    return found


def find[R: IdentityRecord](identities: Identities, of: type[R], name: str) -> R | None:
    """Return the user, group or role called `name`, or None if it does not exist.

    For users, the search includes the root user and the users defined in the server configuration.
    """
    if of is not User:
        return identities.find(of, name)
    if name != ROOT:
        return identities.user(name)  # type: ignore[return-value]  # `of` is User
    return replace(identities.root_user(), id=ACCOUNT_ID)  # type: ignore[return-value]


def _own_name(call: Call) -> str:
    """Return the caller's user name. Raises: ValidationError if the caller is not a user."""
    caller = call.principal
    name = caller.name if caller.member is None else caller.member.user
    if caller.is_anonymous or not name:
        raise ValidationError("Must specify userName when calling with non-User credentials.")
    return name


def new(call: Call, of: type[IdentityRecord], *, tags: Tags = (), boundary: str = "") -> tuple[str, str]:
    """Check that the caller may create the requested user, group or role, and return its name and IAM path.

    Raises: AccessDenied, ValidationError.
    """
    name, path = call.need(PARAMETERS[of]), call.get("Path", "/")
    keys = {BOUNDARY_KEY: (boundary,)} if boundary else {}
    call.require(call.action, f"{of.kind}{path}{name}", {**keys_of_tags(tags), **keys})
    return name, path


def keys_of_tags(tags: Tags) -> Keys:
    """Return the values of the condition keys aws:RequestTag/* and aws:TagKeys for the tags in a request."""
    found = {f"aws:requesttag/{key.lower()}": (value,) for key, value in tags}
    return {**found, TAGS_KEY: tuple(key for key, _ in tags)} if tags else found


# -- policies and providers, which are named by their ARN ------------------------------------------------------------


def policy(call: Call, keys: Keys = NO_KEYS) -> ManagedPolicy:
    """Return the managed policy that PolicyArn names. Raises: AccessDenied, NoSuchEntity, ValidationError."""
    arn = call.need("PolicyArn")
    found = _find_policy(call.identities, arn)
    call.require(call.action, arn, {**keys_of(call.identities, found), **keys})
    if found is None:
        raise NoSuchEntity(f"Policy {shown(arn)} was not found.")
    return found


def own_policy(call: Call, keys: Keys = NO_KEYS) -> ManagedPolicy:
    """Return the managed policy that the call's PolicyArn parameter names, and check that it can be modified.

    Raises: UnmodifiableEntity if the policy is built in, and the same errors as the function `policy`.
    """
    found = policy(call, keys)
    if found.is_builtin:
        raise UnmodifiableEntity(f"The policy {found.name} comes with the server and cannot be changed.")
    return found


def need_policy(identities: Identities, arn: str) -> ManagedPolicy:
    """Return the managed policy with this ARN.

    This function checks no permissions, so call it only after the request has been authorised.
    Raises: NoSuchEntity, ValidationError.
    """
    found = _find_policy(identities, arn)
    if found is None:
        raise NoSuchEntity(f"Policy {shown(arn)} does not exist or is not attachable.")
    return found


def _find_policy(identities: Identities, arn: str) -> ManagedPolicy | None:
    """Return the managed policy with exactly this ARN, or None. Raises: ValidationError if it is not a policy ARN."""
    if not _POLICY_ARN.fullmatch(arn):
        raise ValidationError(f"ARN {shown(arn)} is not valid. The ARN of a policy is {ARN_PREFIX}policy/NAME.")
    return policy_by_arn(identities, arn)


def provider(call: Call, keys: Keys = NO_KEYS) -> Provider:
    """Return the identity provider that the call names. Raises: AccessDenied, NoSuchEntity, ValidationError."""
    arn = call.need("OpenIDConnectProviderArn")
    found = call.identities.find(Provider, arn.removeprefix(_PROVIDER_PREFIX))
    call.require(call.action, arn, {**keys_of(call.identities, found), **keys})
    if found is None or found.arn != arn:
        raise NoSuchEntity(f"OpenIDConnect Provider not found for arn {shown(arn)}")
    return found
