"""Checks the callers of STS against a role's trust policy, and logs why they are refused."""

from __future__ import annotations

import logging

from bleepstore.auth.authz import reasons, trust
from bleepstore.auth.authz.identity import IamIdentity
from bleepstore.auth.authz.identity_policies import IdentityPolicies
from bleepstore.core.identities import bindings
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.identities import Role
from bleepstore.domain.names import ACCOUNT_ID, shown
from bleepstore.domain.policy import identity as identity_policies
from bleepstore.domain.policy.model import Verdict
from bleepstore.domain.policy.patterns import Values
from bleepstore.domain.principals import Principal
from bleepstore.iam.call import ARN_SHOWN_MAX, Call, Keys
from bleepstore.s3.access import policy_context

_log = logging.getLogger("bleepstore.identities")


def may_assume(call: Call, role: Role, action: str, values: Keys) -> bool:
    """Return whether the caller may perform `action`, such as "sts:AssumeRole", on the role.

    The mapping `values` gives the values of policy condition keys, by lower-case key name.
    """
    if not call.request.enforces_access:
        return True
    policy, known = call.identities.trust_of(role), _with_request(call, values)
    return trust.permits(call.principal, call.identities.root, policy, action, role.arn, known)


def may_federate(call: Call, role: Role, action: str, provider_names: frozenset[str], values: Keys) -> bool:
    """Return whether the role's trust policy lets an identity provider's users perform `action`.

    The trust policy must name the provider explicitly, by one of the names in `provider_names`. Each name has the form
    ":provider/NAME", as in `Principals.roles`.
    """
    account = call.identities.root
    identity = IamIdentity("", account, IdentityPolicies(()), roles=provider_names)
    caller = Principal(account.id, member=identity)
    known = _with_request(call, values)
    policy = identity_policies.load_trust(role.trust)
    if policy.verdict(caller, action, trust.ROLE, known) is Verdict.DENIED:
        return False
    return trust.any_allows(
        [each for each in policy.statements if not provider_names.isdisjoint(each.principals.roles)],
        caller,
        action,
        known,
    )


def refusal(call: Call, role: Role | None, action: str, values: Keys, message: str) -> AccessDenied:
    """Log why the caller may not assume a role, and return the error.

    The response omits the reason, because the reason would reveal which roles exist.
    """
    reason = f"the trust policy or a policy of the caller does not allow {action}"
    if role is None:
        reason = f"there is no such role in this store, whose account is {ACCOUNT_ID}"
    elif denial := _explicit_denial(call, role, action, _with_request(call, values)):
        reason = denial
    elif others := identity_policies.other_accounts(role.trust):
        reason += f"; the trust policy names the account {others[0]}, but this store is {ACCOUNT_ID}"
    elif bindings.renewed(call.identities, bindings.of_role(call.identities, role)) is not None:
        reason += "; a name in the trust policy has changed hands, and counts only once the policy is stored again"
    _log.info("role.refused", extra={**_fields(call), "reason": reason})
    return reasons.error_for(message, reasons.Reason(action, "", reason), _fields(call)["target"])


def _explicit_denial(call: Call, role: Role, action: str, values: Values) -> str:
    for each in call.identities.trust_of(role).applying(call.principal, action, trust.ROLE, values):
        if each.denies:
            return f"denied by {reasons.named(each, "the role's trust policy")}"
    own = reasons.of_other(call.principal, action, role.arn, values)
    return own.logged if own.is_explicit else ""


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


def _with_request(call: Call, values: Keys) -> Values:
    """Return a function that looks up a condition key in `values` first, and then in the request context."""

    def value(name: str) -> tuple[str, ...] | None:
        lower = name.lower()
        return values[lower] if lower in values else policy_context.value(call.request, name, None)

    return value
