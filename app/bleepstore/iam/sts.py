"""STS actions: caller identity and temporary credentials. See specs/sts.md.

Source: AWS STS API reference; "AssumeRole" and "AssumeRoleWithWebIdentity", MinIO's documentation.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from bleepstore.core.identities.issuing import SessionSpec, origin_of
from bleepstore.domain.errors import AccessDenied, S3Error
from bleepstore.domain.identities import SESSION_ARN_PREFIX, Role
from bleepstore.domain.identity_errors import InvalidIdentityToken, ValidationError
from bleepstore.domain.names import ACCOUNT_ID, account_id_of
from bleepstore.domain.xml_text import element
from bleepstore.iam import openid
from bleepstore.iam.call import Call
from bleepstore.iam.sts_sessions import (
    DAY_S,
    HOUR_S,
    issue,
    read_duration,
    read_limits,
    read_session,
    read_tags,
    read_text,
    reject_federated,
    require_user,
    tags_of_token,
)
from bleepstore.iam.sts_trust import may_assume, may_federate, refusal, warn_of_useless_session

_ROLE_ARN = re.compile(r"arn:aws[a-z-]*:iam::([0-9]*):role/(?:[!-~]*/)?([\w+=,.@-]+)", re.ASCII)
_SESSION_NAME = re.compile(r"[\w+=,.@-]{2,64}", re.ASCII)
_FEDERATED_NAME = re.compile(r"[\w+=,.@-]{2,32}", re.ASCII)
_ACCESS_KEY = re.compile(r"\w{16,128}", re.ASCII)
_WITHOUT_ROLE_MAX_S: Final = 7 * DAY_S  # the longest session without a role, as with MinIO


class InvalidAuthorizationMessage(S3Error):
    code, status = "InvalidAuthorizationMessageException", 400
    default = "The message was not encoded by this server, which reports denials in plain text."


def get_caller_identity(call: Call) -> str:
    """Return the caller's identity. As at AWS, no permission is needed. Raises: AccessDenied for anonymous callers."""
    caller = call.principal
    if caller.is_anonymous:
        raise AccessDenied
    ids = None if caller.member is None else caller.member.values.get("aws:userid")
    user_id = ids[0] if ids else ACCOUNT_ID if caller.is_root else caller.id
    account = account_id_of(caller.id)
    return f"{_own(call, 'Arn', call.arn)}{_own(call, 'UserId', user_id)}{element('Account', account)}"


def _own(call: Call, name: str, text: str) -> str:
    """Return an element with an ARN or a federated user's id, which has a tenant's own number if a tenant calls."""
    return element(name, text.replace(f"{ACCOUNT_ID}:", f"{account_id_of(call.principal.id)}:", 1))


def get_access_key_info(call: Call) -> str:
    """Return the account id for an access key.

    Any key but the caller's own counts as the store's, so that the result does not reveal which keys exist.
    """
    if call.principal.is_anonymous:
        raise AccessDenied
    reject_federated(call)
    if not _ACCESS_KEY.fullmatch(call.need("AccessKeyId")):
        raise ValidationError("AccessKeyId must have 16 to 128 letters, digits and underscores.")
    is_own = call.need("AccessKeyId") == call.principal.access_key
    return element("Account", account_id_of(call.principal.id) if is_own else ACCOUNT_ID)


def decode_authorization_message(call: Call) -> str:  # noqa: ARG001 - as for all actions
    raise InvalidAuthorizationMessage


def get_session_token(call: Call) -> str:
    """Issue temporary credentials that have the caller's own permissions, except that they cannot call IAM actions.

    As at AWS, the caller needs no permission to request them.
    """
    origin = require_user(call)
    return issue(call, SessionSpec(_user_duration(call), origin, user=call.principal.name, may_call_iam=False))


def get_federation_token(call: Call) -> str:
    """Issue temporary credentials with the caller's permissions, restricted by the session policies."""
    origin, name = require_user(call), call.need("Name")
    if not _FEDERATED_NAME.fullmatch(name):
        raise ValidationError("Name must have 2 to 32 characters: letters, digits or any of _+=,.@-")
    arn = f"{SESSION_ARN_PREFIX}federated-user/{name}"
    tags = read_tags(call)
    if call.principal.member is not None:
        call.require("sts:GetFederationToken", arn, tags.request_values())
    if tags.added:
        call.require("sts:TagSession", arn, tags.request_values())
    spec = SessionSpec(
        _user_duration(call),
        origin,
        user=call.principal.name,
        name=name,
        limits=read_limits(call) or ((),),
        values=tags.values(),
        may_call_iam=False,
    )
    who = _own(call, "Arn", arn) + _own(call, "FederatedUserId", f"{ACCOUNT_ID}:{name}")
    return f"{issue(call, spec)}<FederatedUser>{who}</FederatedUser>"


def assume_role(call: Call) -> str:
    """Issue temporary credentials for a role whose trust policy allows the caller to assume it.

    MinIO clients omit RoleArn, or send a dummy value if their library requires one. If RoleArn is not an AWS-style ARN,
    this action therefore behaves as in MinIO: it issues credentials with the caller's own permissions.
    """
    if call.principal.is_anonymous:
        raise AccessDenied
    if not _names_role(call):
        return _session_without_role(call)
    reject_federated(call)
    previous, tags = read_session(call), read_tags(call)
    role = _role(call)
    name = _session_name(call)
    source = _source_identity(call, previous.values if previous else {})
    if previous is not None:
        tags = tags.after(previous.transitive)
    values = {
        "sts:externalid": read_text(call, "ExternalId", 1_224),
        "sts:rolesessionname": (name,),
        "sts:sourceidentity": source,
        **tags.request_values(),
    }
    needed = ["sts:AssumeRole"]
    if tags.added:
        needed.append("sts:TagSession")
    if source is not None and call.get("SourceIdentity"):
        needed.append("sts:SetSourceIdentity")
    denied = next((each for each in needed if role is None or not may_assume(call, role, each, values)), None)
    # A missing role and a denied role get the same error, so that callers cannot discover which roles exist.
    if role is None or denied is not None:
        message = f"User: {call.arn} is not authorized to perform: {denied} on resource: {call.get('RoleArn')}"
        raise refusal(call, role, denied or needed[0], values, message)
    warn_of_useless_session(call)
    is_chained = previous is not None and bool(previous.role)
    spec = SessionSpec(
        read_duration(call, HOUR_S, HOUR_S if is_chained else role.session_max_s),
        origin_of(call.identities, call.principal),
        role=role,
        name=name,
        limits=read_limits(call),
        values={**tags.values(), **({} if source is None else {"aws:sourceidentity": source})},
        transitive=tags.transitive,
    )
    return f"{issue(call, spec)}{_assumed(role, name)}{'' if source is None else element('SourceIdentity', source[0])}"


def assume_role_with_web_identity(call: Call) -> str:
    """Exchange an identity provider's token for temporary credentials. The request is not signed.

    If RoleArn is missing or is not an AWS-style ARN, no role is assumed. Instead, as in MinIO, the credentials get the
    policies that a claim in the token lists.
    Raises: InvalidIdentityToken, ExpiredIdentityToken, IDPCommunicationError, AccessDenied.
    """
    identity = openid.verify(call.need("WebIdentityToken"), call.identities)
    values = identity.values()
    if not _names_role(call):
        spec = _session_from_claim(call, identity)
        about = ""
    else:
        role, name = _role(call), _session_name(call)
        tags = tags_of_token(identity.claims)
        request_values = {**identity.all_values(), "sts:rolesessionname": (name,), **tags.request_values()}
        action = "sts:AssumeRoleWithWebIdentity"
        if role is None or not may_federate(call, role, action, identity.provider_names, request_values):
            raise refusal(call, role, action, request_values, f"Not authorized to perform {action}")
        if tags.added and not may_federate(call, role, "sts:TagSession", identity.provider_names, request_values):
            message = (
                f"Not authorized to perform {action}: the token has session tags, and the role's trust policy does not "
                "allow sts:TagSession for them."
            )
            raise refusal(call, role, "sts:TagSession", request_values, message)
        spec = SessionSpec(
            read_duration(call, HOUR_S, role.session_max_s),
            role=role,
            name=name,
            limits=read_limits(call),
            values={**values, **tags.values()},
            transitive=tags.transitive,
        )
        about = _assumed(role, name)
    subject = element("SubjectFromWebIdentityToken", identity.subject)
    more = f"{element('Audience', identity.audience[0])}{element('Provider', identity.provider)}"
    spec = replace(spec, origin=call.identities.origin_without_user())
    return f"{issue(call, spec, by=identity.subject)}{about}{subject}{more}"


def _user_duration(call: Call) -> int:
    return read_duration(call, 12 * HOUR_S, HOUR_S if call.principal.is_root else 36 * HOUR_S)


# -- Roles -------------------------------------------------------------------------------------------------------


def _names_role(call: Call) -> bool:
    return call.get("RoleArn").startswith("arn:aws")


def _role(call: Call) -> Role | None:
    """Return the role named by RoleArn, or None if it does not exist. Raises: ValidationError."""
    arn = _ROLE_ARN.fullmatch(call.need("RoleArn"))
    if arn is None:
        raise ValidationError(f"RoleArn is not the ARN of a role, which is arn:aws:iam::{ACCOUNT_ID}:role/NAME.")
    return call.identities.find(Role, arn[2]) if arn[1] == ACCOUNT_ID else None


def _session_name(call: Call) -> str:
    name = call.need("RoleSessionName")
    if not _SESSION_NAME.fullmatch(name):
        raise ValidationError("RoleSessionName must have 2 to 64 characters: letters, digits or any of _+=,.@-")
    return name


def _source_identity(call: Call, previous: Mapping[str, tuple[str, ...]]) -> tuple[str, ...] | None:
    """Return the SourceIdentity for the new session, or None if it has none.

    If the caller's current session has a source identity, the new session inherits it, and the request cannot change
    it.
    """
    given, known = read_text(call, "SourceIdentity", 64), previous.get("aws:sourceidentity")
    if given is not None and known is not None and given != known:
        raise AccessDenied("The source identity of these credentials is already set and cannot be changed.")
    return known or given


def _assumed(role: Role, name: str) -> str:
    arn = f"{SESSION_ARN_PREFIX}assumed-role/{role.name}/{name}"
    return f"<AssumedRoleUser>{element('Arn', arn)}{element('AssumedRoleId', f'{role.id}:{name}')}</AssumedRoleUser>"


# -- Without a role, as with MinIO -------------------------------------------------------------------------------


def _session_without_role(call: Call) -> str:
    origin, duration_s = require_user(call), read_duration(call, HOUR_S, _WITHOUT_ROLE_MAX_S)
    return issue(call, SessionSpec(duration_s, origin, user=call.principal.name, limits=read_limits(call)))


def _session_from_claim(call: Call, identity: openid.WebIdentity) -> SessionSpec:
    """Return the session specification for an AssumeRoleWithWebIdentity request that names no role.

    The session gets the policies whose names are listed in a claim of the identity provider's token.

    Raises: AccessDenied if none of those policies exists, InvalidIdentityToken if the provider's tokens can only be
    used to assume a role.
    """
    identities, provider = call.identities, identity.configured
    if provider is None:
        raise InvalidIdentityToken("Tokens from this provider can only be used to assume a role. Send a RoleArn.")
    claim = identity.claims.get(provider.claim_name)
    named = claim.split(",") if isinstance(claim, str) else claim if isinstance(claim, list) else []
    names = [each.strip() for each in named if isinstance(each, str)]
    policies = tuple(each for each in names if each and identities.policy(each) is not None)
    elsewhere = identity.claims.get("_claim_names")  # OpenID Connect Core 1.0, section 5.6.2
    if not policies and isinstance(elsewhere, dict) and provider.claim_name in elsewhere:
        raise AccessDenied(
            f"The identity provider has left the claim {provider.claim_name} out of the token, as Entra ID does above "
            "200 groups. Have it send only the groups that this server needs."
        )
    if not policies:
        raise AccessDenied(f"The token's claim {provider.claim_name} names no policy of this server.")
    return SessionSpec(
        read_duration(call, HOUR_S, _WITHOUT_ROLE_MAX_S),
        name=identity.subject,
        policies=policies,
        limits=read_limits(call),
        values=identity.values(),
    )
