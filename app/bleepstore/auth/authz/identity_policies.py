"""What an identity's own policies allow. `identity.py` puts this together with the policies of buckets.

Source: "Policy evaluation logic", AWS IAM user guide; specs/identities.md.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from bleepstore.domain.policy.model import Policy, Ruling, Verdict
from bleepstore.domain.policy.patterns import Values
from bleepstore.domain.principals import Principal
from bleepstore.runtime import paced

S3_ARN = "arn:aws:s3:::"
_KNOWN_MAX = 64  # of each identity, and a process may know thousands
AT_ONCE_MAX_CHARS = 32_768  # of an identity's policies. If they are longer, other requests run between two of them

# From a resource's ARN, and the values of keys that were not known yet.
Decide = Callable[[str, Values | None], Verdict]


class Rights:
    """The policies of an identity, which add up, and limits.

    Without `policies` (None), the identity may do whatever its account may do. A limit is a set of policies: a session's,
    an access key's, or the boundary of a user. What a limit does not allow is denied.
    """

    __slots__ = ("_known", "asks_request", "is_long", "limits", "policies")

    def __init__(self, policies: Sequence[Policy] | None, limits: Sequence[Sequence[Policy]] = ()) -> None:
        self.policies = policies
        self.limits = limits
        every = [one for each in self._sets() for one in each]
        self.is_long = sum(one.size_chars for one in every) > AT_ONCE_MAX_CHARS
        self.asks_request = any(one.asks_request for one in every)
        self._known: dict[tuple[str, str], bool] = {}

    def verdict(
        self, principal: Principal, action: str, arn: str, values: Values, late: tuple[str, ...] = ()
    ) -> Verdict:
        """Return the verdict for one resource; with `late` keys, the most favourable that they could lead to."""
        return self.ruling(principal, action, values, late)(arn, None)

    def ruling(self, principal: Principal, action: str, values: Values, late: tuple[str, ...] = ()) -> Decide:
        """Return the verdicts on one action for any number of resources. The arguments are as for `policy.Ruling`."""

        rule = _RulingInTurns if self.is_long else _ruling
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
        """Return whether a statement denies the action. That a limit does not allow it is no denial in this sense."""
        rule = _RulingInTurns if self.is_long else _ruling
        return any(
            rule(policies, principal, action, values, late).verdict(arn) is Verdict.DENIED for policies in self._sets()
        )

    def allow_below(self, principal: Principal, action: str, bucket: str) -> bool:
        """Return whether the action is certainly allowed on all objects of a bucket, whatever the request is like."""
        known = self._known.get((action, bucket))
        if known is None:
            if len(self._known) >= _KNOWN_MAX:
                self._known.clear()
            known = self._known[action, bucket] = all(
                _allow_below(self.each(policies), principal, action.lower(), f"{S3_ARN}{bucket}/")
                for policies in self._sets()
            )
        return known

    def might_deny(self, principal: Principal, action: str) -> bool:
        """Return whether a statement denies the action on some resource. The action is not one of S3's."""
        known = self._known.get((action, ""))
        if known is None:
            statements = (each for policies in self._sets() for one in self.each(policies) for each in one.statements)
            lower = action.lower()
            known = self._known[action, ""] = any(
                each.denies and each.is_about(principal, lower) for each in statements
            )
        return known

    def might_allow(self, principal: Principal, action: str) -> bool:
        """Return whether the action could be allowed on some resource. For requests that name keys in the body."""
        return all(any(one.might_allow(principal, action) for one in self.each(policies)) for policies in self._sets())

    def each(self, policies: Sequence[Policy]) -> Iterable[Policy]:
        """Return some of the identity's policies to iterate over. If it has long ones, other requests run in between."""
        return paced(policies) if self.is_long else policies

    def _sets(self) -> Sequence[Sequence[Policy]]:
        """Return the identity's policies and each of its limits: all of them have to allow an action."""
        return self.limits if self.policies is None else (self.policies, *self.limits)


def _ruling(
    policies: Sequence[Policy], principal: Principal, action: str, values: Values, late: tuple[str, ...]
) -> Ruling:
    lower = action.lower()
    asked = [each for one in policies for each in one.statements if each.is_about(principal, lower)]
    return Ruling(asked, values, late)


class _RulingInTurns:
    """Like `_ruling`, but other requests run between two policies."""

    def __init__(
        self, policies: Sequence[Policy], principal: Principal, action: str, values: Values, late: tuple[str, ...]
    ) -> None:
        self._rulings = [one.ruling(principal, action, values, late) for one in paced(policies)]

    def verdict(self, arn: str, late_values: Values | None = None) -> Verdict:
        found = {each.verdict(arn, late_values) for each in paced(self._rulings)}
        return next((each for each in (Verdict.DENIED, Verdict.ALLOWED) if each in found), Verdict.SILENT)


def _allow_below(policies: Iterable[Policy], principal: Principal, action: str, arn: str) -> bool:
    allows = False
    for one in policies:
        for each in one.statements:
            if each.is_about(principal, action):
                if each.denies:
                    return False
                allows = allows or (not each.conditions and each.resources.holds_below(arn))
    return allows
