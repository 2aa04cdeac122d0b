"""The admin API view that tells whether a user may access an object, and why."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Final, NamedTuple

import flask

from bleepstore.admin.call import allowed, call
from bleepstore.admin.users import need_user
from bleepstore.auth.authz import resource as access
from bleepstore.auth.authz.identity_policies import S3_ARN
from bleepstore.core import lookup
from bleepstore.core.mode import Effect
from bleepstore.domain.identities import Group, ManagedPolicy, User
from bleepstore.domain.identity_errors import ValidationError
from bleepstore.domain.names import check_key
from bleepstore.domain.policy import identity as identity_policies
from bleepstore.domain.policy.conditions import as_list
from bleepstore.domain.policy.model import Policy, Verdict
from bleepstore.domain.types import Bucket, Version
from bleepstore.runtime import paced
from bleepstore.s3.access.authorize import PolicyContext
from bleepstore.s3.slashes import stored_key

bp = flask.Blueprint("access", __name__)

LIST: Final = "s3:ListBucket"
ACTIONS: Final = ("s3:GetObject", "s3:PutObject", "s3:DeleteObject", LIST)


class _Source(NamedTuple):
    """A policy that applies to the user."""

    name: str
    text: str
    policy: Policy
    is_readable: bool  # by the caller
    arn_prefix: str = S3_ARN  # a compiled bucket policy omits it from its resources


@bp.get("/users/<name>/access")
@allowed(Effect.READ, "admin:GetUser")
def check_user_access(name: str) -> dict[str, Any]:
    """Decide with the code that authorises S3 requests. The listed statements only explain that decision."""
    call().permissions.as_iam("SimulatePrincipalPolicy", User, name)
    query, identities = call().query("bucket", "key", "action"), call().identities
    action = query.text("action") or ACTIONS[0]
    if action not in ACTIONS:
        raise ValidationError(f"action has to be one of {', '.join(ACTIONS)}.")
    user = need_user(name)
    principal = identities.principal_of_user(name)
    if principal is None:
        return {"allowed": False, "reason": "The user is disabled.", "statements": []}

    bucket = lookup.bucket(call().store, query.need("bucket"))
    key = None if action == LIST else stored_key(call().store, bucket.name, query.need("key"))
    version = _version(bucket, key) if key and action == "s3:GetObject" else None
    listing = {"s3:prefix": (query.text("key") or "",), "s3:delimiter": ("/",)} if key is None else {}
    context = access.ContextOverride(PolicyContext(replace(call().permissions.request, principal=principal)), listing)
    path, values = bucket.name if key is None else f"{bucket.name}/{key}", access.values_of(bucket, version, context)

    def applying(source: _Source) -> Iterator[dict[str, Any]]:
        written = json.loads(source.text)["Statement"]
        for text, each in zip(as_list(written), source.policy.statements, strict=True):
            alone = replace(source.policy, statements=(each,))
            if alone.verdict(principal, action, source.arn_prefix + path, values) is not Verdict.SILENT:
                yield {"source": source.name, "denies": each.denies, "statement": text if source.is_readable else None}

    is_allowed = access.permits(principal, action, bucket, version, key, context)
    statements = [each for source in paced(_sources(user, bucket)) for each in applying(source)]
    boundary = [each for source in _managed(user.boundary, ", the permissions boundary") for each in applying(source)]
    if denial := next((each for each in statements + boundary if each["denies"]), None):
        reason = f"It is denied by {denial['source']}. A denial overrides every permission."
    elif user.boundary and not boundary:
        reason = f"The user's permissions boundary, {user.boundary}, does not allow it."
    else:
        reason = _reason(statements, is_allowed=is_allowed, is_owner=access.owns(principal, bucket))
    return {"allowed": is_allowed, "reason": reason, "statements": statements + boundary}


def _reason(allowing: list[dict[str, Any]], *, is_allowed: bool, is_owner: bool) -> str:
    if is_allowed and is_owner:
        return "The user owns the bucket."
    if is_allowed:
        return f"It is allowed by {allowing[0]['source']}." if allowing else "An ACL grants it."
    if allowing or is_owner:
        return "The bucket or the object belongs to another account, whose settings do not allow it."
    return "No policy of the user, of their groups or of the bucket allows it."


def _version(bucket: Bucket, key: str) -> Version:
    """Return the object, or one that the bucket's owner might store there."""
    check_key(key)
    found = lookup.version(call().store, bucket.name, key, None).version
    if found is not None and not found.is_delete_marker:
        return found
    return Version(
        bucket=bucket.name, key=key, version_id="null", sequence=0, is_current=True, is_delete_marker=False,
        owner_id=bucket.owner_id, modified_ms=0,
    )  # fmt: skip


def _sources(user: User, bucket: Bucket) -> Iterator[_Source]:
    permissions = call().permissions
    groups = (call().identities.find(Group, name) for name in user.groups)
    for holder in (user, *(each for each in groups if each is not None and each.is_enabled)):
        whose = "" if holder is user else f" of the group {holder.name}"
        for name in holder.policies:
            yield from _managed(name, whose)
        is_denied = permissions.is_denied(f"Get{holder.kind.title()}Policy", type(holder), holder.name)
        for name, text in holder.inline.items():
            is_readable = permissions.may("admin:GetPolicy") and not is_denied
            yield _Source(f"the inline policy {name}{whose}", text, identity_policies.load(text), is_readable)
    if (policy := access.bucket_policy(bucket)) is not None:
        context = PolicyContext(permissions.request)
        is_readable = access.permits(call().principal, "s3:GetBucketPolicy", bucket, None, None, context)
        yield _Source("the bucket's policy", bucket.documents[access.POLICY_DOCUMENT], policy, is_readable, "")


def _managed(name: str, remark: str) -> Iterator[_Source]:
    found, permissions = call().identities.policy(name) if name else None, call().permissions
    if found is not None:
        is_denied = any(permissions.is_denied(each, ManagedPolicy, name) for each in ("GetPolicy", "GetPolicyVersion"))
        is_readable = permissions.may("admin:GetPolicy") and not is_denied
        yield _Source(f"the policy {name}{remark}", found.document, identity_policies.load(found.document), is_readable)
