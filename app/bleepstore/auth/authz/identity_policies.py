"""Evaluates the IAM policies that apply to a user or role. `identity.py` combines the result with bucket policies.

Source: "Policy evaluation logic", AWS IAM user guide; specs/identities.md.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import repeat
from typing import Final, NamedTuple

from bleepstore.auth.authz.requirements import S3_ARN
from bleepstore.domain.policy.model import (
    ALLOWED,
    DENIED,
    SILENT,
    Policy,
    PolicyEvaluator,
    Statement,
    Verdict,
    verdict_of,
)
from bleepstore.domain.policy.patterns import Values
from bleepstore.domain.policy.replicas import ReplicaSender
from bleepstore.domain.principals import Principal
from bleepstore.runtime import paced

_CACHE_MAX = 64  # cached decisions per identity; small, because a process may cache thousands of identities
# If an identity's policies are longer than this in total, evaluation yields to other requests between policies.
YIELD_ABOVE_CHARS = 32_768

# Takes a resource's ARN, and a lookup function for the condition keys whose values were not known in advance.
Decide = Callable[[str, Values | None], Verdict]


# The kinds of policy sets, as AWS's messages call them. An access key's own policy counts as a session policy.
IDENTITY_BASED: Final = "identity-based policy"
SESSION: Final = "session policy"
BOUNDARY: Final = "permissions boundary"


class Source(NamedTuple):
    """Where a policy is stored. A policy that is part of a credential has no name."""

    name: str = ""
    holder_kind: str = ""  # user, group or role
    holder: str = ""
    is_inline: bool = False

    @property
    def described(self) -> str:
        if not self.name:
            return "the policy of the access key or session"
        whose = f" of the group {self.holder}" if self.holder_kind == "group" else ""
        return f"the {'inline ' if self.is_inline else ''}policy {self.name}{whose}"


class Match(NamedTuple):
    source: Source
    statement: Statement


class PolicySet(list[Policy]):
    """Policies with their sources. A compiled policy has no name, because all policies with its text share it."""

    __slots__ = ("kind", "sources")

    def __init__(self, kind: str, named: Iterable[tuple[Source, Policy]]) -> None:
        pairs = list(named)
        super().__init__(policy for _, policy in pairs)
        self.kind, self.sources = kind, [source for source, _ in pairs]


class IdentityPolicies:
    """The policies that grant an identity its permissions, and the `limits` that restrict those permissions.

    The identity has the combined permissions of all its `policies`. If `policies` is None, it has all the permissions
    of its account.

    Each entry in `limits` is a set of policies: the session policies, an access key's policy, or a user's permissions
    boundary. An action is denied unless every entry allows it.
    """

    __slots__ = ("_cache", "asks_request", "is_long", "limits", "policies")

    def __init__(self, policies: Sequence[Policy] | None, limits: Sequence[Sequence[Policy]] = ()) -> None:
        self.policies = policies
        self.limits = limits
        all_policies = self.all_policies()
        self.is_long = sum(policy.size_chars for policy in all_policies) > YIELD_ABOVE_CHARS
        self.asks_request = any(policy.asks_request for policy in all_policies)
        self._cache: dict[tuple[str, str], bool] = {}

    def verdict(
        self, principal: Principal, action: str, arn: str, values: Values, late: tuple[str, ...] = ()
    ) -> Verdict:
        """Evaluate the identity's policies for an action on the resource `arn`, and return the verdict.

        The parameter `late` lists the prefixes of the condition keys whose values are not known yet. These keys are
        assumed to have the values that are most favourable to the caller.
        """
        if self.is_long or (late and self.asks_request):
            return self.ruling(principal, action, values, late)(arn, None)
        for limit in self.limits:
            if verdict_of(limit, principal, action, arn, values) is not ALLOWED:
                return DENIED
        return ALLOWED if self.policies is None else verdict_of(self.policies, principal, action, arn, values)

    def ruling(self, principal: Principal, action: str, values: Values, late: tuple[str, ...] = ()) -> Decide:
        """Return a function that evaluates the policies for `action` on one resource.

        The callback `values` looks up the request's value for a condition key. It is not used for "late" keys, whose
        values depend on the resource or are not known yet (see `PolicyEvaluator`). `late` lists their prefixes.

        Call the returned function as `decide(arn, late_values)`. Its second argument is a callback that looks up any
        key, late or not. Pass None instead to assume the late values that are most favourable to `principal`.
        """

        rule = _YieldingRuling if self.is_long else _ruling
        own = None if self.policies is None else rule(self.policies, principal, action, values, late)
        limits = [rule(limit, principal, action, values, late) for limit in self.limits]

        def decide(arn: str, late_values: Values | None) -> Verdict:
            verdict = ALLOWED if own is None else own.verdict(arn, late_values)
            if verdict is not DENIED and any(limit.verdict(arn, late_values) is not ALLOWED for limit in limits):
                return DENIED
            return verdict

        return decide

    def deny(self, principal: Principal, action: str, arn: str, values: Values, late: tuple[str, ...] = ()) -> bool:
        """Return whether an explicit Deny statement applies to the action on the resource `arn`.

        Implicit denials do not count. For example, the result is False if a session policy merely fails to allow the
        action.
        """
        rule = _YieldingRuling if self.is_long else _ruling
        return any(rule(policies, principal, action, values, late).verdict(arn) is DENIED for policies in self.sets())

    def allow_below(self, principal: Principal, action: str, bucket: str) -> bool:
        """Return whether the action is certainly allowed on every object in the bucket, in any request context."""
        if isinstance(principal, ReplicaSender):
            return False  # the identity's ordinary requests share the cache
        cached = self._cache.get((action, bucket))
        if cached is None:
            if len(self._cache) >= _CACHE_MAX:
                self._cache.clear()
            cached = self._cache[action, bucket] = all(
                _allow_below(self.each(policies), principal, action.lower(), f"{S3_ARN}{bucket}/")
                for policies in self.sets()
            )
        return cached

    def might_deny(self, principal: Principal, action: str) -> bool:
        """Return whether any Deny statement matches the caller and the action, ignoring resources and conditions.

        This is a quick preliminary check for actions outside S3, such as KMS actions.
        """
        cached = self._cache.get((action, ""))
        if cached is None:
            statements = (
                each for policies in self.sets() for policy in self.each(policies) for each in policy.statements
            )
            lower = action.lower()
            cached = self._cache[action, ""] = any(
                each.denies and each.is_about(principal, lower) for each in statements
            )
        return cached

    def might_allow(self, principal: Principal, action: str) -> bool:
        """Return whether the identity's policies could allow the action on at least one resource.

        Some requests, such as DeleteObjects, list their object keys in the body. This is a preliminary check for such a
        request, while the object keys are still unknown.
        """
        return all(
            any(policy.might_allow(principal, action) for policy in self.each(policies)) for policies in self.sets()
        )

    def matches(self, policies: Sequence[Policy], applying: Callable[[Policy], Iterable[Statement]]) -> Iterator[Match]:
        """Yield the statements that `applying` finds in one of the `sets`."""
        sources = policies.sources if isinstance(policies, PolicySet) else repeat(Source())
        for source, policy in zip(sources, self.each(policies), strict=False):
            yield from (Match(source, each) for each in applying(policy))

    def kind_of(self, policies: Sequence[Policy]) -> str:
        return policies.kind if isinstance(policies, PolicySet) else IDENTITY_BASED

    def all_policies(self) -> list[Policy]:
        """Return the policies that grant permissions, and those that limit them."""
        return [policy for each in self.sets() for policy in each]

    def each(self, policies: Sequence[Policy]) -> Iterable[Policy]:
        """Return an iterable over `policies`.

        Long policies take time to evaluate. If the identity has long policies (`is_long`), the iteration pauses between
        policies so that other requests can run.
        """
        return paced(policies) if self.is_long else policies

    def sets(self) -> Sequence[Sequence[Policy]]:
        """Return the sets of policies to evaluate. An action is allowed only if every set allows it.

        Each entry in `limits` is one set. If `policies` is not None, it is a further set.
        """
        return self.limits if self.policies is None else (self.policies, *self.limits)


def _ruling(
    policies: Sequence[Policy], principal: Principal, action: str, values: Values, late: tuple[str, ...]
) -> PolicyEvaluator:
    lower = action.lower()
    matching = [each for policy in policies for each in policy.statements if each.is_about(principal, lower)]
    return PolicyEvaluator(matching, values, late)


class _YieldingRuling:
    """Evaluates several policies for one caller and action, on any number of resources.

    It is used instead of `PolicyEvaluator` when an identity's policies exceed YIELD_ABOVE_CHARS in total. It pauses
    between policies so that other requests can run.
    """

    def __init__(
        self, policies: Sequence[Policy], principal: Principal, action: str, values: Values, late: tuple[str, ...]
    ) -> None:
        self._rulings = [policy.ruling(principal, action, values, late) for policy in paced(policies)]

    def verdict(self, arn: str, late_values: Values | None = None) -> Verdict:
        found = {each.verdict(arn, late_values) for each in paced(self._rulings)}
        return next((each for each in (DENIED, ALLOWED) if each in found), SILENT)


def _allow_below(policies: Iterable[Policy], principal: Principal, action: str, arn: str) -> bool:
    allows = False
    for policy in policies:
        for each in policy.statements:
            if each.is_about(principal, action):
                if each.denies:
                    return False
                allows = allows or (not each.conditions and each.resources.holds_below(arn))
    return allows
