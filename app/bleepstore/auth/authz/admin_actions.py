"""Decides whether an identity's policies allow an `admin:` action. See specs/identities.md.

Admin actions have no resources, so a statement written for S3, or one that uses NotAction, could match them by
accident. To allow an admin action, a statement must therefore name it with the `admin:` prefix, or allow `*` on `*`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from bleepstore.auth.authz.identity_policies import S3_ARN, IdentityPolicies
from bleepstore.domain.policy.model import Policy, Statement
from bleepstore.domain.policy.patterns import Pattern, Values, no_values

_PREFIX: Final = "admin:"
_ALL_OF_S3: Final = f"{S3_ARN}*"  # the resource that MinIO's policies use for admin actions, if they name one


def allow(own_policies: IdentityPolicies, action: str, values: Values) -> bool:
    """Return whether the identity's policies and each of its limits allow the action, and none of them denies it."""
    sets = own_policies.limits if own_policies.policies is None else (own_policies.policies, *own_policies.limits)
    return all(_allow(own_policies.each(policies), action.lower(), values) for policies in sets)


def _allow(policies: Iterable[Policy], action: str, values: Values) -> bool:
    applying = [
        statement
        for policy in policies
        for statement in policy.statements
        if statement.actions.holds(action)
        and _covers(statement, action, values)
        and all(condition.holds(values) for condition in statement.conditions)
    ]
    return bool(applying) and not any(statement.denies for statement in applying)


def _covers(statement: Statement, action: str, values: Values) -> bool:
    """Return whether a statement with a matching action applies to an admin action.

    An ambiguous statement applies only if it is a Deny.
    """
    actions, resources = statement.actions, statement.resources
    is_named = not actions.negated and any(
        text.startswith(_PREFIX) and Pattern(text).matches(action, no_values) for text in actions.texts
    )
    is_everywhere = resources.asked_by(values)(_ALL_OF_S3)
    if statement.denies:
        return is_named or is_everywhere
    if is_named:
        return is_everywhere
    return not actions.negated and not resources.negated and "*" in resources.texts


__all__ = ["allow"]
