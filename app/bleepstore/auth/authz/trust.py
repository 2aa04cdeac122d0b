"""Decides who may assume a role, based on the role's trust policy and the caller's own policies.

A trust policy that names the caller is sufficient. If it names only the account, the caller's own policies must also
allow the action.
Source: "Policy evaluation logic" and "Granting a user permissions to switch roles", AWS IAM user guide.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from bleepstore.domain.policy.model import ALLOWED, DENIED, Policy, PolicyEvaluator, Statement
from bleepstore.domain.policy.patterns import Values
from bleepstore.domain.principals import Principal

# The resource to evaluate against. It is empty because a trust policy has no Resource: it applies only to its role.
ROLE: Final = ""


def permits(caller: Principal, account: Principal, trust: Policy, action: str, role_arn: str, values: Values) -> bool:
    """Return whether the caller may perform `action`, such as "sts:AssumeRole", on a role of `account`."""
    verdict = trust.verdict(caller, action, ROLE, values)
    if verdict is DENIED:
        return False
    if caller.member is None:  # root and users from the server configuration have no identity policies
        return verdict is ALLOWED
    own = caller.member.verdict(caller, action, role_arn, values)
    if own is DENIED:
        return False
    return verdict is ALLOWED or (own is ALLOWED and any_allows(trust.statements, account, action, values))


def any_allows(statements: Sequence[Statement], principal: Principal, action: str, values: Values) -> bool:
    """Return whether any of the statements allows the action, ignoring Deny statements."""
    about = [each for each in statements if not each.denies and each.is_about(principal, action.lower())]
    return PolicyEvaluator(about, values).verdict(ROLE) is ALLOWED
