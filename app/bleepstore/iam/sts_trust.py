"""Decides who may assume a role, based on the role's trust policy and the caller's own policies.

A trust policy that names the caller is sufficient. If it names only the account, the caller's own policies must also
allow the action.
Source: "Policy evaluation logic" and "Granting a user permissions to switch roles", AWS IAM user guide.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import Final

from bleepstore.auth.authz.identity import IamIdentity
from bleepstore.auth.authz.identity_policies import IdentityPolicies
from bleepstore.core.identities import bindings
from bleepstore.domain.identities import Role
from bleepstore.domain.names import ACCOUNT_ID, shown
from bleepstore.domain.policy import identity as identity_policies
from bleepstore.domain.policy.model import PolicyEvaluator, Statement, Verdict
from bleepstore.domain.policy.patterns import Values
from bleepstore.domain.principals import Principal
from bleepstore.iam.call import ARN_SHOWN_MAX, Call, Keys
from bleepstore.s3.access import policy_context

# The resource to evaluate against. It is empty because a trust policy has no Resource: it applies only to its role.
_ROLE: Final = ""

_log = logging.getLogger("bleepstore.identities")


def may_assume(call: Call, role: Role, action: str, values: Keys) -> bool:
    """Return whether the caller may perform `action`, such as "sts:AssumeRole", on the role.

    The mapping `values` gives the values of policy condition keys, by lower-case key name.
    """
    if not call.request.enforces_access:
        return True
    caller, known = call.principal, _with_request(call, values)
    trust = call.identities.trust_of(role)
    verdict = trust.verdict(caller, action, _ROLE, known)
    if verdict is Verdict.DENIED:
        return False
    if caller.member is None:  # root and users from the server configuration have no identity policies
        return verdict is Verdict.ALLOWED
    own = caller.member.verdict(caller, action, role.arn, known)
    if own is Verdict.DENIED:
        return False
    if verdict is Verdict.ALLOWED:
        return True
    return own is Verdict.ALLOWED and _allow(trust.statements, call.identities.root, action, known)


def may_federate(call: Call, role: Role, action: str, provider_names: frozenset[str], values: Keys) -> bool:
    """Return whether the role's trust policy lets an identity provider's users perform `action`.

    The trust policy must name the provider explicitly, by one of the names in `provider_names`. Each name has the form
    ":provider/NAME", as in `Principals.roles`.
    """
    account = call.identities.root
    identity = IamIdentity("", account, IdentityPolicies(()), roles=provider_names)
    caller = Principal(account.id, member=identity)
    known = _with_request(call, values)
    trust = identity_policies.load_trust(role.trust)
    if trust.verdict(caller, action, _ROLE, known) is Verdict.DENIED:
        return False
    return _allow(
        [each for each in trust.statements if not provider_names.isdisjoint(each.principals.roles)],
        caller,
        action,
        known,
    )


def log_denial(call: Call, role: Role | None, action: str) -> None:
    """Log why the caller may not assume a role.

    The response omits the reason, because the reason would reveal which roles exist.
    """
    reason = f"the trust policy or a policy of the caller does not allow {action}"
    if role is None:
        reason = f"there is no such role in this store, whose account is {ACCOUNT_ID}"
    elif others := identity_policies.other_accounts(role.trust):
        reason += f"; the trust policy names the account {others[0]}, but this store is {ACCOUNT_ID}"
    elif bindings.renewed(call.identities, bindings.of_role(call.identities, role)) is not None:
        reason += "; a name in the trust policy has changed hands, and counts only once the policy is stored again"
    _log.info("role.refused", extra={**_fields(call), "reason": reason})


def warn_of_useless_session(call: Call) -> None:
    """Log a warning if the caller's access key has a policy that allows only STS actions.

    A role session inherits the access key's policy, so the session could do nothing except assume other roles.
    """
    for limit in call.principal.origin.limits:
        if all(
            each.startswith("{") and identity_policies.allows_only_sts(identity_policies.load(each)) for each in limit
        ):
            reason = (
                "the access key's policy also limits its sessions and allows only STS; add the role's actions to it"
            )
            _log.warning("session.without_rights", extra={**_fields(call), "reason": reason})
            return


def _fields(call: Call) -> dict[str, str]:
    role = shown(call.get("RoleArn"), ARN_SHOWN_MAX)
    return {"target": role, "access_key": call.by.access_key, "request_id": call.by.request_id}


def _allow(statements: Sequence[Statement], principal: Principal, action: str, values: Values) -> bool:
    """Return whether any of the statements allows the action, ignoring Deny statements."""
    about = [each for each in statements if not each.denies and each.is_about(principal, action.lower())]
    return PolicyEvaluator(about, values).verdict(_ROLE) is Verdict.ALLOWED


def _with_request(call: Call, values: Keys) -> Values:
    """Return a function that looks up a condition key in `values` first, and then in the request context."""

    def value(name: str) -> tuple[str, ...] | None:
        lower = name.lower()
        return values[lower] if lower in values else policy_context.value(call.request, name, None)

    return value
