"""Explains a denial: which statement has decided, or which permission is missing. Nothing here decides a request.

Source: "Troubleshoot access denied (403 Forbidden) errors in Amazon S3", AWS S3 user guide; specs/access.md.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Final, NamedTuple, cast

from bleepstore.auth.authz import resource as access
from bleepstore.auth.authz.requirements import ALSO_NEEDS, S3_ARN
from bleepstore.domain.errors import AccessDenied, Denial
from bleepstore.domain.names import ACCOUNT_ID, shown
from bleepstore.domain.principals import Principal
from bleepstore.domain.types import Bucket, Version

if TYPE_CHECKING:
    from bleepstore.auth.authz.identity import IamIdentity
    from bleepstore.auth.authz.identity_policies import IdentityPolicies, Match
    from bleepstore.domain.policy.model import Policy, Statement
    from bleepstore.domain.policy.patterns import Values

NOT_AUTHORIZED: Final = " is not authorized to perform: "
_RESOURCE_BASED: Final = "resource-based policy"
_OF_THE_BUCKET: Final = "the bucket's policy"


class Reason(NamedTuple):
    """`told` ends AWS's message, and names only a kind of policy. `logged` also names the policy and its statement."""

    action: str
    told: str
    logged: str
    is_explicit: bool = False  # a statement denies the action


def arn_of(caller: Principal) -> str:
    """Return the caller's ARN, as GetCallerIdentity reports it."""
    if caller.member is not None:
        return caller.member.arn
    return f"arn:aws:iam::{ACCOUNT_ID}:{'root' if caller.is_root else f'user/{caller.name}'}"


def s3_arn(bucket: str, key: str | None) -> str:
    return f"{S3_ARN}{bucket or '*'}" if key is None else f"{S3_ARN}{bucket}/{key}"


def error_for(message: str | None, reason: Reason, resource: str) -> AccessDenied:
    """Return an error that gives the caller `message`, and the logs the reason."""
    error = AccessDenied(message)
    error.denial = Denial(reason.action, resource, reason.logged)
    return error


def of_s3(
    principal: Principal,
    action: str,
    bucket: Bucket | None,
    version: Version | None,
    key: str | None,
    context: access.RequestContext,
) -> Reason | None:
    """Return why policies refuse an action, or None if they do not. The arguments are those of `resource.permits`."""
    member = cast("IamIdentity | None", principal.member)
    policy = (
        None if bucket is None or access.is_above_policy(principal, action, bucket) else access.bucket_policy(bucket)
    )
    own, matches = None, []
    if member is not None or policy is not None:
        name = context.bucket_name() if bucket is None else bucket.name
        path = name if key is None else f"{name}/{key}"
        values, late = access.values_of(bucket, version, context, on_object=key is not None), context.late_keys()
        if policy is not None:
            matches = list(policy.applying(principal, action, path, values, late))
        if denying := next((each for each in matches if each.denies), None):
            return _explicit(action, _RESOURCE_BASED, denying, _OF_THE_BUCKET)
        if member is not None:
            is_granted = bool(matches) and bucket is not None and bucket.owner_id == principal.id
            applying = lambda each: each.applying(principal, action, S3_ARN + path, values, late)  # noqa: E731
            own = _of_identity(member.own_policies, action, applying, is_granted=is_granted)
            own = own and _with_near_miss(own, member.own_policies, principal, S3_ARN + path, values)
    if own is not None or bucket is None:
        return own
    if policy is not None and access.is_blocked(principal, bucket, policy):
        return Reason(action, "", "the bucket's policy is public, and RestrictPublicBuckets is set")
    if action in ALSO_NEEDS and (also := of_s3(principal, ALSO_NEEDS[action], bucket, version, key, context)):
        return also
    if bucket.owner_id != principal.id and not matches:
        who = "anonymous callers" if principal.is_anonymous else "the caller's account"
        imagined = None if key is None else access.imagined_version(bucket, key)
        if not access.permits(principal, action, bucket, version or imagined, key, context):
            return Reason(action, "", f"neither the bucket's policy nor an ACL allows it to {who}")
    return None


def of_other(principal: Principal, action: str, arn: str, values: Values) -> Reason:
    """Return why the caller may not perform an action that is not on a bucket, such as one of IAM or `admin:`."""
    member = cast("IamIdentity | None", principal.member)
    if member is None or not member.account.is_root:
        who = "anonymous callers" if principal.is_anonymous else "users of the server's configuration"
        return Reason(action, "", f"{who} cannot do this")
    found = _of_identity(member.own_policies, action, applying_to(principal, action, arn, values))
    return found or Reason(action, "", "the resource does not allow it")


def applying_to(principal: Principal, action: str, arn: str, values: Values) -> Callable[[Policy], Iterable[Statement]]:
    """Return a function that finds the statements of an identity's policy that apply to a request."""
    from bleepstore.auth.authz import admin_actions  # only identities with policies get here

    if action.lower().startswith(admin_actions.PREFIX):
        return lambda policy: admin_actions.applying(policy, action.lower(), values)
    return lambda policy: policy.applying(principal, action, arn, values)


def _of_identity(
    own: IdentityPolicies, action: str, applying: Callable[[Policy], Iterable[Statement]], *, is_granted: bool = False
) -> Reason | None:
    """`is_granted` means that a bucket's policy allows the action, so that only limits and denials count."""
    found = [(each, list(own.matches(each, applying))) for each in own.sets()]
    for policies, matches in found:
        if denying := next((each for each in matches if each.statement.denies), None):
            return _explicit(action, own.kind_of(policies), denying.statement, denying.source.described)
    for policies, matches in found:
        if not matches and not (is_granted and policies is own.policies):
            kind = own.kind_of(policies)
            return Reason(action, f" because no {kind} allows the {action} action", f"no {kind} allows it")
    return None


def _with_near_miss(reason: Reason, own: IdentityPolicies, principal: Principal, arn: str, values: Values) -> Reason:
    """Add the first statement, if any, that would allow the action but for its condition."""

    def conditional(policy: Policy) -> Iterator[Statement]:
        for each in policy.naming(reason.action):
            is_about = each.conditions and not each.denies and each.resources.asked_by(values)(arn)
            if is_about and each.covers(principal) and not each.applies_to(arn, values):
                yield each

    near: Match | None = None
    if own.asks_request and not reason.is_explicit:
        near = next((each for policies in own.sets() for each in own.matches(policies, conditional)), None)
    if near is None:
        return reason
    where = named(near.statement, near.source.described)
    return reason._replace(logged=f"{reason.logged}; the condition of {where} is false")


def _explicit(action: str, kind: str, statement: Statement, source: str) -> Reason:
    article = "an" if kind[0] == "i" else "a"
    told = f" with an explicit deny in {article} {kind}"
    return Reason(action, told, f"denied by {named(statement, source)}", is_explicit=True)


def named(statement: Statement, source: str) -> str:
    return f"statement {statement.number}{f' ({shown(statement.sid)})' if statement.sid else ''} of {source}"
