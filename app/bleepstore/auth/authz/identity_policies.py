"""Evaluates an identity's own policies. `identity.py` combines the result with bucket policies.

Source: "Policy evaluation logic", AWS IAM user guide; specs/identities.md.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from bleepstore.domain.policy.model import Policy, PolicyEvaluator, Verdict
from bleepstore.domain.policy.patterns import Values
from bleepstore.domain.principals import Principal
from bleepstore.runtime import paced

S3_ARN = "arn:aws:s3:::"
_CACHE_MAX = 64  # cached decisions per identity; small, because a process may cache thousands of identities
# If an identity's policies are longer than this in total, evaluation yields to other requests between policies.
YIELD_ABOVE_CHARS = 32_768

# Takes a resource's ARN and the values of the late condition keys, which were unknown when the ruling was created.
Decide = Callable[[str, Values | None], Verdict]


class IdentityPolicies:
    """An identity's policies, whose permissions add up, and the limits that restrict them.

    If `policies` is None, the identity has all the permissions of its account. A limit is a set of policies: session
    policies, an access key's policy or a user's permissions boundary. Any action that a limit does not allow is denied.
    """

    __slots__ = ("_cache", "asks_request", "is_long", "limits", "policies")

    def __init__(self, policies: Sequence[Policy] | None, limits: Sequence[Sequence[Policy]] = ()) -> None:
        self.policies = policies
        self.limits = limits
        all_policies = [policy for each in self._sets() for policy in each]
        self.is_long = sum(policy.size_chars for policy in all_policies) > YIELD_ABOVE_CHARS
        self.asks_request = any(policy.asks_request for policy in all_policies)
        self._cache: dict[tuple[str, str], bool] = {}

    def verdict(
        self, principal: Principal, action: str, arn: str, values: Values, late: tuple[str, ...] = ()
    ) -> Verdict:
        """Return the verdict for one resource.

        `late` names condition keys whose values are not known yet. The verdict assumes their most favourable values.
        """
        return self.ruling(principal, action, values, late)(arn, None)

    def ruling(self, principal: Principal, action: str, values: Values, late: tuple[str, ...] = ()) -> Decide:
        """Return a function that decides one action for any resource. The arguments are those of `PolicyEvaluator`."""

        rule = _YieldingRuling if self.is_long else _ruling
        own = None if self.policies is None else rule(self.policies, principal, action, values, late)
        limits = [rule(limit, principal, action, values, late) for limit in self.limits]

        def decide(arn: str, late_values: Values | None) -> Verdict:
            verdict = Verdict.ALLOWED if own is None else own.verdict(arn, late_values)
            if verdict is not Verdict.DENIED and any(
                limit.verdict(arn, late_values) is not Verdict.ALLOWED for limit in limits
            ):
                return Verdict.DENIED
            return verdict

        return decide

    def deny(self, principal: Principal, action: str, arn: str, values: Values, late: tuple[str, ...] = ()) -> bool:
        """Return whether a statement explicitly denies the action. A limit that merely omits it does not count."""
        rule = _YieldingRuling if self.is_long else _ruling
        return any(
            rule(policies, principal, action, values, late).verdict(arn) is Verdict.DENIED for policies in self._sets()
        )

    def allow_below(self, principal: Principal, action: str, bucket: str) -> bool:
        """Return whether the action is certainly allowed on every object in the bucket, in any request context."""
        cached = self._cache.get((action, bucket))
        if cached is None:
            if len(self._cache) >= _CACHE_MAX:
                self._cache.clear()
            cached = self._cache[action, bucket] = all(
                _allow_below(self.each(policies), principal, action.lower(), f"{S3_ARN}{bucket}/")
                for policies in self._sets()
            )
        return cached

    def might_deny(self, principal: Principal, action: str) -> bool:
        """Return whether any statement denies a non-S3 action on any resource."""
        cached = self._cache.get((action, ""))
        if cached is None:
            statements = (
                each for policies in self._sets() for policy in self.each(policies) for each in policy.statements
            )
            lower = action.lower()
            cached = self._cache[action, ""] = any(
                each.denies and each.is_about(principal, lower) for each in statements
            )
        return cached

    def might_allow(self, principal: Principal, action: str) -> bool:
        """Return whether the action could be allowed on some resource. Used for requests that list keys in the body."""
        return all(
            any(policy.might_allow(principal, action) for policy in self.each(policies)) for policies in self._sets()
        )

    def each(self, policies: Sequence[Policy]) -> Iterable[Policy]:
        """Iterate over `policies`, yielding to other requests between them if the identity's policies are long."""
        return paced(policies) if self.is_long else policies

    def _sets(self) -> Sequence[Sequence[Policy]]:
        """Return the policy sets that must all allow an action: the identity's policies and each of its limits."""
        return self.limits if self.policies is None else (self.policies, *self.limits)


def _ruling(
    policies: Sequence[Policy], principal: Principal, action: str, values: Values, late: tuple[str, ...]
) -> PolicyEvaluator:
    lower = action.lower()
    matching = [each for policy in policies for each in policy.statements if each.is_about(principal, lower)]
    return PolicyEvaluator(matching, values, late)


class _YieldingRuling:
    """A ruling over several policies, like the result of `_ruling`, that yields to other requests between policies."""

    def __init__(
        self, policies: Sequence[Policy], principal: Principal, action: str, values: Values, late: tuple[str, ...]
    ) -> None:
        self._rulings = [policy.ruling(principal, action, values, late) for policy in paced(policies)]

    def verdict(self, arn: str, late_values: Values | None = None) -> Verdict:
        found = {each.verdict(arn, late_values) for each in paced(self._rulings)}
        return next((each for each in (Verdict.DENIED, Verdict.ALLOWED) if each in found), Verdict.SILENT)


def _allow_below(policies: Iterable[Policy], principal: Principal, action: str, arn: str) -> bool:
    allows = False
    for policy in policies:
        for each in policy.statements:
            if each.is_about(principal, action):
                if each.denies:
                    return False
                allows = allows or (not each.conditions and each.resources.holds_below(arn))
    return allows
