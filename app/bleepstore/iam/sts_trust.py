"""Decides who may assume a role, by the role's trust policy and the caller's own policies.

A trust policy that names the caller is enough. One that names the account leaves it to the policies of the account's
identities. Source: "Policy evaluation logic" and "Granting a user permissions to switch roles", AWS IAM user guide.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import Final

from bleepstore.auth.authz.identity import IamIdentity
from bleepstore.auth.authz.identity_policies import IdentityPolicies
from bleepstore.domain.identities import Role
from bleepstore.domain.names import ACCOUNT_ID, shown
from bleepstore.domain.policy import identity as identity_policies
from bleepstore.domain.policy.model import PolicyEvaluator, Statement, Verdict
from bleepstore.domain.policy.patterns import Values
from bleepstore.domain.principals import Principal
from bleepstore.iam.call import ARN_SHOWN_MAX, Call, Keys
from bleepstore.s3.access import policy_context

_ROLE: Final = ""  # the resource: a trust policy names none, for it is about its role only

_log = logging.getLogger("bleepstore.identities")


def may_assume(call: Call, role: Role, action: str, values: Keys) -> bool:
    """Return whether the caller may do `action`, such as "sts:AssumeRole". `values` are condition keys in lower case."""
    if not call.request.enforces_access:
        return True
    caller, known = call.principal, _with_request(call, values)
    trust = identity_policies.load_trust(role.trust)
    verdict = trust.verdict(caller, action, _ROLE, known)
    if verdict is Verdict.DENIED:
        return False
    if caller.member is None:  # root, or a user of the configuration: they have no policies
        return verdict is Verdict.ALLOWED
    own = caller.member.verdict(caller, action, role.arn, known)
    if own is Verdict.DENIED:
        return False
    if verdict is Verdict.ALLOWED:
        return True
    return own is Verdict.ALLOWED and _allow(trust.statements, call.identities.root, action, known)


def may_federate(call: Call, role: Role, action: str, places: frozenset[str], values: Keys) -> bool:
    """Return whether users of an identity provider may do `action`. The trust policy has to name the provider.

    `places` are the provider's names, as in `Principals.roles`.
    """
    account = call.identities.root
    member = IamIdentity("", account, IdentityPolicies(()), roles=places)
    caller = Principal(account.id, member=member)
    known = _with_request(call, values)
    trust = identity_policies.load_trust(role.trust)
    if trust.verdict(caller, action, _ROLE, known) is Verdict.DENIED:
        return False
    return _allow(
        [each for each in trust.statements if not places.isdisjoint(each.principals.roles)], caller, action, known
    )


def log_refusal(call: Call, role: Role | None, action: str) -> None:
    """Log why a role was refused. The caller is not told, so that nobody learns which roles there are."""
    reason = f"the trust policy or a policy of the caller does not allow {action}"
    if role is None:
        reason = f"there is no such role in this store, whose account is {ACCOUNT_ID}"
    elif others := identity_policies.other_accounts(role.trust):
        reason += f"; the trust policy names the account {others[0]}, but this store is {ACCOUNT_ID}"
    _log.info("role.refused", extra={**_fields(call), "reason": reason})


def warn_of_useless_session(call: Call) -> None:
    """Log it if the policy of the caller's access key leaves the role nothing to do but to assume others."""
    for limit in call.principal.origin.limits:
        if all(
            each.startswith("{") and identity_policies.allows_only_sts(identity_policies.load(each)) for each in limit
        ):
            reason = "the access key's policy limits its sessions too, and allows only STS; add what the role is to do"
            _log.warning("session.without_rights", extra={**_fields(call), "reason": reason})
            return


def _fields(call: Call) -> dict[str, str]:
    role = shown(call.get("RoleArn"), ARN_SHOWN_MAX)
    return {"target": role, "access_key": call.by.access_key, "request_id": call.by.request_id}


def _allow(statements: Sequence[Statement], principal: Principal, action: str, values: Values) -> bool:
    """Return whether one of the statements allows the action, whatever others deny."""
    about = [each for each in statements if not each.denies and each.is_about(principal, action.lower())]
    return PolicyEvaluator(about, values).verdict(_ROLE) is Verdict.ALLOWED


def _with_request(call: Call, values: Keys) -> Values:
    """Return the values of all condition keys: those given, and those that every request has."""

    def value(name: str) -> tuple[str, ...] | None:
        lower = name.lower()
        return values[lower] if lower in values else policy_context.value(call.request, name, None)

    return value
