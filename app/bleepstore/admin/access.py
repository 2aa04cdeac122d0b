"""The admin API view that tells whether a user may perform an action, and why."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import partial
from typing import Any, Final, NamedTuple

import flask

from bleepstore.admin.call import allowed, call
from bleepstore.admin.fields import Fields
from bleepstore.admin.permissions import Permissions
from bleepstore.admin.users import need_user
from bleepstore.auth.authz import reasons, resource as access, trust
from bleepstore.auth.authz.identity import IamIdentity
from bleepstore.auth.authz.identity_policies import BOUNDARY, Source
from bleepstore.auth.authz.requirements import ACTIONS, ALSO_NEEDS, OBJECT_REQUIREMENTS, S3_ARN
from bleepstore.core import lookup
from bleepstore.core.mode import Effect
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.identities import Group, ManagedPolicy, Role, User
from bleepstore.domain.identity_errors import NoSuchEntity, ValidationError
from bleepstore.domain.names import check_key, shown
from bleepstore.domain.policy import spelling
from bleepstore.domain.policy.actions import ON_BUCKETS, ON_OBJECTS
from bleepstore.domain.policy.conditions import as_list
from bleepstore.domain.policy.model import Policy, Statement
from bleepstore.domain.types import Bucket, Lookup, Version
from bleepstore.s3.access.authorize import PolicyContext
from bleepstore.s3.access.kms import DECRYPT, require_kms
from bleepstore.s3.request import S3Request
from bleepstore.s3.slashes import stored_key

bp = flask.Blueprint("access", __name__)

_S3_ACTIONS: Final = {each.lower(): each for each in spelling.S3_ACTIONS} | {
    # No request needs these names.
    "s3:headbucket": "s3:ListBucket",
    "s3:selectobjectcontent": "s3:GetObject",
}
_DECRYPTING: Final = ("s3:GetObject", "s3:GetObjectVersion", *ALSO_NEEDS)
_OTHER_ACTION: Final = re.compile("(admin|iam|sts|kms):[A-Za-z0-9]+")
_LISTINGS: Final = ("s3:ListBucket", "s3:ListBucketVersions", "s3:ListBucketMultipartUploads")
_WITHOUT_BUCKET: Final = ("s3:CreateBucket", "s3:ListAllMyBuckets", "s3:ListenNotification")
_ON_ROLES: Final = ("sts:assumerole", "sts:tagsession", "sts:setsourceidentity")
_ALWAYS_ALLOWED: Final = ("sts:getcalleridentity", "sts:getsessiontoken")

Applying = Callable[[Policy], Iterable[Statement]]


class _Quote(NamedTuple):
    source: str
    denies: bool
    statement: object  # as it was written, or None if the caller may not read its policy


class _Decision(NamedTuple):
    is_allowed: bool
    applying: Applying  # finds the statements in the user's own policies
    of_resource: tuple[_Quote, ...] = ()
    otherwise: str = ""  # the reason, unless the user's own policies give one


@bp.get("/users/<name>/access")
@allowed(Effect.READ, "admin:GetUser")
def check_user_access(name: str) -> dict[str, Any]:
    """Decide with the code that authorises requests. The listed statements only explain that decision."""
    call().permissions.as_iam("SimulatePrincipalPolicy", User, name)
    query = call().query("bucket", "key", "action", "resource")
    action, user = _action(query.text("action") or "s3:GetObject"), need_user(name)
    principal = call().identities.principal_of_user(name)
    if principal is None:
        return {"allowed": False, "reason": "The user is disabled.", "statements": []}

    request = replace(call().permissions.request, principal=principal)
    is_on_bucket = action in ON_BUCKETS or action in ON_OBJECTS or action in _WITHOUT_BUCKET
    decision = (_on_bucket if is_on_bucket else _on_other)(request, action, query)
    granting, boundary = list(decision.of_resource), list[_Quote]()
    if isinstance(principal.member, IamIdentity):
        own = principal.member.own_policies
        for policies in own.sets():
            is_boundary = own.kind_of(policies) == BOUNDARY
            found = [_quoted(*each, is_boundary=is_boundary) for each in own.matches(policies, decision.applying)]
            (boundary if is_boundary else granting)[:0] = found
    if decision.is_allowed:
        reason = f"It is allowed by {granting[0].source}." if granting else decision.otherwise
    elif denial := next((each for each in granting + boundary if each.denies), None):
        reason = f"It is denied by {denial.source}. A denial overrides every permission."
    elif user.boundary and not boundary and not action.startswith("kms:"):
        reason = f"The user's permissions boundary, {user.boundary}, does not allow it."
    else:
        reason = decision.otherwise
    statements = [each._asdict() for each in granting + boundary]
    return {"allowed": decision.is_allowed, "reason": reason, "statements": statements}


def _action(text: str) -> str:
    """Return an action in the spelling that requests use. Raises: ValidationError."""
    if text.lower() == "s3:renameobject":
        raise ValidationError(
            "action: a rename needs s3:GetObject and s3:DeleteObject, and s3:PutObject on the new key"
        )
    if action := _S3_ACTIONS.get(text.lower()) or (_OTHER_ACTION.fullmatch(text) and text):
        return action
    problem = spelling.ACTIONS.warning(shown(text)) or "expected one action of s3:, admin:, iam:, sts: or kms:"
    raise ValidationError(f"action: {problem}")


def _on_bucket(request: S3Request, action: str, query: Fields) -> _Decision:
    principal, store, bucket, key, version = request.principal, request.store, None, None, None
    name = (query.need("bucket") if action == "s3:CreateBucket" else "") if action in _WITHOUT_BUCKET else None
    if name is None:
        bucket = lookup.bucket(store, name := query.need("bucket"))
    if bucket is not None and action in ON_OBJECTS:
        check_key(key := stored_key(store, name, query.need("key")))
        version = _version(bucket, key) if ACTIONS.get(action) in OBJECT_REQUIREMENTS else None
    listing = {"s3:prefix": (query.text("key") or "",), "s3:delimiter": ("/",)} if action in _LISTINGS else {}
    request = replace(request, target=request.target._replace(bucket=name))
    context = access.ContextOverride(PolicyContext(request), listing)
    values = access.values_of(bucket, version, context, on_object=key is not None)
    path = name if key is None else f"{name}/{key}"

    def applying(prefix: str, policy: Policy) -> Iterator[Statement]:
        for each in filter(None, (action, ALSO_NEEDS.get(action))):
            yield from policy.applying(principal, each, prefix + path, values)

    quotes: tuple[_Quote, ...] = ()
    if bucket is not None and (policy := access.bucket_policy(bucket)):
        mine = call().permissions.request
        is_readable = access.permits(mine.principal, "s3:GetBucketPolicy", bucket, None, None, PolicyContext(mine))
        text = bucket.documents[access.POLICY_DOCUMENT] if is_readable else ""
        found = () if access.is_above_policy(principal, action, bucket) else applying("", policy)
        quotes = tuple(_quote("the bucket's policy", each, text) for each in found)
    is_allowed = access.permits(principal, action, bucket, version, key, context)
    if is_allowed and bucket and version and action in _DECRYPTING:
        try:
            require_kms(replace(request, looked_up=Lookup(bucket, None)), version, DECRYPT)
        except AccessDenied:
            return _Decision(False, lambda _: (), (), f"A policy denies {DECRYPT} on the object's master key.")
    if is_allowed:
        otherwise = "An ACL grants it."
        if bucket is None or access.owns(principal, bucket):
            otherwise = "The user needs no permission for it." if bucket is None else "The user owns the bucket."
    elif (why := reasons.of_s3(principal, action, bucket, version, key, context)) and why.told:
        needed = "it" if why.action == action else f"{why.action}, which it also needs"
        otherwise = f"No policy of the user, of their groups or of the bucket allows {needed}."
    else:
        otherwise = "The bucket or the object belongs to another account, whose settings do not allow it."
    return _Decision(is_allowed, partial(applying, S3_ARN), quotes, otherwise)


def _on_other(request: S3Request, action: str, query: Fields) -> _Decision:
    principal, lower, arn = request.principal, action.lower(), query.text("resource") or "*"
    member, values = principal.member, access.values_of(None, None, PolicyContext(request))
    applying = reasons.applying_to(principal, action, arn, values)
    if lower in _ON_ROLES:
        return _on_role(request, action, query.need("resource"))
    if lower in _ALWAYS_ALLOWED:
        return _Decision(True, lambda _: (), (), "The user needs no permission for it.")
    if lower.startswith("kms:"):
        is_denied = isinstance(member, IamIdentity) and member.own_policies.deny(principal, action, arn, values)
        return _Decision(not is_denied, applying, (), "Only a Deny statement keeps a user from a master key.")
    if lower.startswith("admin:"):
        is_allowed = Permissions(request).may(action)
    else:
        is_allowed = principal.is_root if member is None else member.may(principal, action, arn, values)
    otherwise = "Root may do everything." if is_allowed else "No policy of the user or of their groups allows it."
    return _Decision(is_allowed, applying, (), otherwise)


def _on_role(request: S3Request, action: str, arn: str) -> _Decision:
    identities, principal, name = call().identities, request.principal, arn.rpartition("/")[2]
    call().permissions.as_iam("GetRole", Role, name)
    role = identities.find(Role, name)
    if role is None:
        raise NoSuchEntity(f"The role {shown(name)} cannot be found.")
    policy, values = identities.trust_of(role), access.values_of(None, None, PolicyContext(request))
    text = role.trust if call().permissions.may("admin:GetPolicy") else ""
    found = policy.applying(principal, action, trust.ROLE, values)
    return _Decision(
        trust.permits(principal, identities.root, policy, action, role.arn, values),
        reasons.applying_to(principal, action, role.arn, values),
        tuple(_quote("the role's trust policy", each, text) for each in found),
        "The role's trust policy must name the user, or else their account while a policy of the user allows it.",
    )


def _version(bucket: Bucket, key: str) -> Version:
    found = lookup.version(call().store, bucket.name, key, None).version
    return access.imagined_version(bucket, key) if found is None or found.is_delete_marker else found


def _quoted(source: Source, statement: Statement, *, is_boundary: bool) -> _Quote:
    permissions, identities, text = call().permissions, call().identities, ""
    if source.is_inline:
        kind: type[User | Group] = Group if source.holder_kind == Group.kind else User
        holder = identities.find(kind, source.holder)
        if holder and not permissions.is_denied(f"Get{kind.kind.title()}Policy", kind, holder.name):
            text = holder.inline.get(source.name, "")
    elif not any(permissions.is_denied(each, ManagedPolicy, source.name) for each in ("GetPolicy", "GetPolicyVersion")):
        text = found.document if (found := identities.policy(source.name)) else ""
    named = f"{source.described}, the permissions boundary" if is_boundary else source.described
    return _quote(named, statement, text if permissions.may("admin:GetPolicy") else "")


def _quote(source: str, statement: Statement, text: str) -> _Quote:
    """`text` is the whole policy, which may have lost the statement since it was compiled."""
    written = as_list(json.loads(text)["Statement"])[statement.number - 1 :] if text else []
    return _Quote(source, statement.denies, written[0] if written else None)
