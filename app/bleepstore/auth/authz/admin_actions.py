"""Decides whether an identity's policies allow an `admin:` action. See specs/identities.md.

Admin actions have no resources, so a statement that was written for S3, or one that uses NotAction, could match them by
accident. A statement therefore allows an admin action in only two cases: it names the action with the `admin:` prefix,
or it has both "Action": "*" and "Resource": "*".
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from bleepstore.auth.authz.identity_policies import IdentityPolicies
from bleepstore.auth.authz.requirements import S3_ARN
from bleepstore.domain.policy.model import Policy, Statement
from bleepstore.domain.policy.patterns import Pattern, Values, no_values

PREFIX: Final = "admin:"
_ALL_OF_S3: Final = f"{S3_ARN}*"  # the resource that MinIO's policies use for admin actions, if they name one


def allow(own_policies: IdentityPolicies, action: str, values: Values) -> bool:
    """Return whether an identity may perform an admin action.

    The identity's policies must allow the action. So must each set of policies that restricts the identity, such as a
    session policy or a permissions boundary. A Deny in any of them rejects the action.
    """
    return all(_allow(own_policies.each(policies), action.lower(), values) for policies in own_policies.sets())


def applying(policy: Policy, action: str, values: Values) -> Iterator[Statement]:
    """Yield the statements that allow or deny an admin action, which is given in lower case."""
    for each in policy.statements:
        if (
            each.actions.holds(action)
            and _covers(each, action, values)
            and all(condition.holds(values) for condition in each.conditions)
        ):
            yield each


def _allow(policies: Iterable[Policy], action: str, values: Values) -> bool:
    found = [each for policy in policies for each in applying(policy, action, values)]
    return bool(found) and not any(each.denies for each in found)


def _covers(statement: Statement, action: str, values: Values) -> bool:
    """Return whether a statement applies to an admin action, given that its Action or NotAction element matches.

    That match alone is not enough, because a wildcard in a statement written for S3 can match an admin action by
    accident. The result therefore also depends on the statement's resources, and on whether it names the action with
    the `admin:` prefix. To be safe, an Allow statement applies in fewer cases than a Deny statement.
    """
    actions, resources = statement.actions, statement.resources
    is_named = not actions.negated and any(
        text.startswith(PREFIX) and Pattern(text).matches(action, no_values) for text in actions.texts
    )
    is_everywhere = resources.asked_by(values)(_ALL_OF_S3)
    if statement.denies:
        return is_named or is_everywhere
    if is_named:
        return is_everywhere
    return not actions.negated and not resources.negated and "*" in resources.texts
