"""The IAM policy simulator: SimulatePrincipalPolicy and SimulateCustomPolicy.

Bucket policies are not evaluated. AWS does not evaluate them either, unless the request supplies a ResourcePolicy.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from itertools import chain, count

from bleepstore.auth.authz import reasons
from bleepstore.auth.authz.identity_policies import BOUNDARY, IDENTITY_BASED, IdentityPolicies, Match, PolicySet, Source
from bleepstore.auth.authz.requirements import ALSO_NEEDS
from bleepstore.core.identities.attachments import checked
from bleepstore.core.identities.directory import Identities, tag_values
from bleepstore.domain.identities import ARN_PREFIX, Group, Role, User
from bleepstore.domain.identity_errors import InvalidInput, NoSuchEntity
from bleepstore.domain.names import shown
from bleepstore.domain.policy import identity as identity_policies
from bleepstore.domain.policy.model import Policy
from bleepstore.domain.principals import ROOT, Principal
from bleepstore.domain.xml_text import element
from bleepstore.iam import responses, targets
from bleepstore.iam.call import Call
from bleepstore.runtime import Yielder, paced

_SOURCE = re.compile(rf"{ARN_PREFIX}(user|group|role)/(?:[!-~]*/)?([^/]+)")
_ACTION = re.compile("[A-Za-z0-9-]+:[A-Za-z0-9]+")
_ALSO_NEEDS = {action.lower(): other for action, other in ALSO_NEEDS.items()}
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
    return _simulate(call, PolicySet(IDENTITY_BASED, ()), [], {})


def _policies_of(identities: Identities, found: User | Group | Role) -> tuple[PolicySet, list[PolicySet], _Keys]:
    """Return what the simulator needs for an identity: its policies, permissions boundary and condition key values."""
    limits = [identities.boundary(found.boundary)] if not isinstance(found, Group) and found.boundary else []
    keys = tag_values(found.tags)
    if isinstance(found, User):
        keys |= {"aws:username": (found.name,), "aws:userid": (found.id,)}
    return identities.policies_of(found), limits, {**keys, "aws:principalarn": (found.arn,)}


_Keys = Mapping[str, tuple[str, ...]]


def _simulate(call: Call, attached: PolicySet, limits: list[PolicySet], keys: _Keys) -> str:
    """Simulate the policies for each action and resource in the request, and return one page of results as XML."""
    policies = PolicySet(
        IDENTITY_BASED, [*zip(attached.sources, attached, strict=True), *_given(call, "PolicyInputList")]
    )
    boundary = PolicySet(BOUNDARY, _given(call, "PermissionsBoundaryPolicyInputList"))
    own = IdentityPolicies(policies, [*limits, boundary] if boundary else limits)
    actions, arns = call.members("ActionNames"), call.members("ResourceArns") or ["*"]
    if not actions or not all(map(_ACTION.fullmatch, actions)):
        raise InvalidInput("ActionNames must be actions such as s3:GetObject, without wildcards.")
    known = {**keys, **_context(call)}
    nobody = Principal(call.identities.root.id, ROOT)  # a placeholder: identity policies have no Principal
    pace = Yielder()

    def values(name: str) -> tuple[str, ...] | None:
        return known.get(name.lower())

    def decide(action: str, arn: str) -> str:
        pace.pause()
        needed = filter(None, (action, _ALSO_NEEDS.get(action.lower())))
        found = [
            list(own.matches(policies, reasons.applying_to(nobody, each, arn, values)))
            for each in needed
            for policies in own.sets()
        ]
        matches = list({(each.source, each.statement.number): each for each in chain(*found)}.values())
        if denying := [each for each in matches if each.statement.denies]:
            decision, matches = "explicitDeny", denying
        elif all(found) or action.lower().startswith("kms:"):  # only a Deny keeps a caller from a master key
            decision = "allowed"
        else:
            decision, matches = "implicitDeny", []
        return (
            f"<EvalDecision>{decision}</EvalDecision>{responses.members('MatchedStatements', map(_matched, matches))}"
        )

    after = call.number("Marker", 0, 0, len(actions) * len(arns))
    pairs = [(action, arn) for action in actions for arn in arns][after:]
    found, is_truncated = responses.first(call, pairs)
    results = (
        f"{element('EvalActionName', action)}{element('EvalResourceName', arn)}"
        f"{decide(action, arn)}<MissingContextValues/>"
        for action, arn in found
    )
    marker = str(after + len(found)) if is_truncated else ""
    return f"{responses.members('EvaluationResults', results)}{responses.rest(marker)}"


def _given(call: Call, name: str) -> list[tuple[Source, Policy]]:
    numbered = enumerate(paced(call.members(name)), 1)
    return [
        (Source(f"{name}.{number}", "none", is_inline=True), identity_policies.load(checked(text)))
        for number, text in numbered
    ]


def _matched(match: Match) -> str:
    source, kind = match.source, match.source.holder_kind if match.source.is_inline else "user-managed"
    return f"{element('SourcePolicyId', source.name)}{element('SourcePolicyType', kind)}"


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
