"""The IAM policy simulator: SimulatePrincipalPolicy and SimulateCustomPolicy.

Bucket policies are not evaluated. AWS does not evaluate them either, unless the request supplies a ResourcePolicy.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from itertools import chain, count

from bleepstore.auth.authz.identity_policies import IdentityPolicies
from bleepstore.core.identities.attachments import checked
from bleepstore.core.identities.directory import Identities, tag_values
from bleepstore.domain.identities import ARN_PREFIX, Group, Role, User
from bleepstore.domain.identity_errors import InvalidInput, NoSuchEntity
from bleepstore.domain.names import shown
from bleepstore.domain.policy import identity as identity_policies
from bleepstore.domain.policy.model import Policy, Verdict
from bleepstore.domain.principals import ROOT, Principal
from bleepstore.domain.xml_text import element
from bleepstore.iam import responses, targets
from bleepstore.iam.call import Call
from bleepstore.runtime import Yielder, paced

_SOURCE = re.compile(rf"{ARN_PREFIX}(user|group|role)/(?:[!-~]*/)?([^/]+)")
_ACTION = re.compile("[A-Za-z0-9-]+:[A-Za-z0-9]+")
_KINDS: Mapping[str, type[User | Group | Role]] = {"user": User, "group": Group, "role": Role}


def simulate_principal_policy(call: Call) -> str:
    arn = call.need("PolicySourceArn")
    match = _SOURCE.fullmatch(arn)
    if match is None:
        raise InvalidInput(f"{shown(arn)} is not the ARN of a user, group or role.")
    found = targets.find(call.identities, _KINDS[match[1]], match[2])
    call.require(call.action, arn)
    if found is None or found.arn != arn:
        raise NoSuchEntity(f"The {match[1]} {shown(arn)} cannot be found.")
    if isinstance(found, User) and found.is_fixed:
        raise InvalidInput(f"The user {found.name} is in the server's configuration, and has no policies.")
    return _simulate(call, *_policies_of(call.identities, found))


def simulate_custom_policy(call: Call) -> str:
    call.require(call.action, "*")
    return _simulate(call, [], [], {})


def _policies_of(identities: Identities, found: User | Group | Role) -> tuple[list[Policy], list[list[Policy]], _Keys]:
    """Return what the simulator needs for an identity: its policies, permissions boundary and condition key values."""
    own = identities.policies_of_user(found) if isinstance(found, User) else identities.policies_of(found)
    policies, limits = [*own], []
    if not isinstance(found, Group) and found.boundary:
        boundary = identities.policy(found.boundary)
        limits.append([] if boundary is None else [identity_policies.load(boundary.document)])
    keys = tag_values(found.tags)
    if isinstance(found, User):
        keys |= {"aws:username": (found.name,), "aws:userid": (found.id,)}
    return policies, limits, {**keys, "aws:principalarn": (found.arn,)}


_Keys = Mapping[str, tuple[str, ...]]


def _simulate(call: Call, policies: list[Policy], limits: list[list[Policy]], keys: _Keys) -> str:
    """Simulate the policies for each action and resource in the request, and return one page of results as XML."""
    policies = [*policies, *_given(call, "PolicyInputList")]
    limits = [*limits, *([boundary] if (boundary := _given(call, "PermissionsBoundaryPolicyInputList")) else [])]
    actions, arns = call.members("ActionNames"), call.members("ResourceArns") or ["*"]
    if not actions or not all(map(_ACTION.fullmatch, actions)):
        raise InvalidInput("ActionNames must be actions such as s3:GetObject, without wildcards.")
    known = {**keys, **_context(call)}
    nobody = Principal(call.identities.root.id, ROOT)  # a placeholder: identity policies have no Principal
    pace = Yielder()

    def decide(action: str, arn: str) -> str:
        pace.pause()

        def values(name: str) -> tuple[str, ...] | None:
            return known.get(name.lower())

        if IdentityPolicies(policies, limits).verdict(nobody, action, arn, values) is Verdict.ALLOWED:
            return "allowed"
        verdicts = (each.verdict(nobody, action, arn, values) for each in paced(chain(policies, *limits)))
        return "explicitDeny" if Verdict.DENIED in verdicts else "implicitDeny"

    after = call.number("Marker", 0, 0, len(actions) * len(arns))
    pairs = [(action, arn) for action in actions for arn in arns][after:]
    found, is_truncated = responses.first(call, pairs)
    results = (
        f"{element('EvalActionName', action)}{element('EvalResourceName', arn)}"
        f"<EvalDecision>{decide(action, arn)}</EvalDecision><MatchedStatements/><MissingContextValues/>"
        for action, arn in found
    )
    marker = str(after + len(found)) if is_truncated else ""
    return f"{responses.members('EvaluationResults', results)}{responses.rest(marker)}"


def _given(call: Call, name: str) -> list[Policy]:
    return [identity_policies.load(checked(text)) for text in paced(call.members(name))]


def _context(call: Call) -> _Keys:
    """Return the condition keys from the ContextEntries parameter."""
    found: dict[str, tuple[str, ...]] = {}
    for number in count(1):
        entry = f"ContextEntries.member.{number}"
        name = call.get(f"{entry}.ContextKeyName")
        if not name:
            break
        found[name.lower()] = tuple(call.members(f"{entry}.ContextKeyValues"))
    return found
