"""Evaluates the conditions and resources of a statement that depend on a tenant's account number.

A tenant is a user of the configuration. It has a number of its own, but policies may date from the time when it shared
the store's. A request's condition keys hold that old number, and this module derives the new one. A Deny applies if it
would with either. An Allow needs both, unless it spells out the new number. Source: specs/policies.md.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from typing import Final

from bleepstore.domain.names import ACCOUNT_ID, account_id_of
from bleepstore.domain.policy.condition_keys import CALLER_ID, OWNER_ID
from bleepstore.domain.policy.conditions import Clause, Condition
from bleepstore.domain.policy.model import PatternSet
from bleepstore.domain.policy.patterns import Pattern, Values

# The source of an access log or a report has the same owner as its destination.
_OF_OWNER: Final = ("aws:resourceaccount", "s3:resourceaccount", "aws:sourceaccount")
_OF_CALLER: Final = ("aws:principalaccount", "aws:principalarn", "kms:calleraccount")
_KEYS: Final = (*_OF_OWNER, *_OF_CALLER)
_USER_ID: Final = "aws:userid"  # that of a federated user begins with the account's number
_USER_ARN: Final = f"arn:aws:iam::{ACCOUNT_ID}:user/"
_OLD_NUMBER: Final = re.compile(rf"^(arn:aws:(?:iam|sts)::|){ACCOUNT_ID}(?=:|$)")


def clauses(conditions: Iterable[Condition], *, denies: bool) -> tuple[Clause, ...]:
    """Return what has to hold for a statement with these conditions to apply."""
    plain: list[Clause] = []
    numbered: list[Condition] = []
    for each in conditions:
        is_federated = each.key == _USER_ID and any(ACCOUNT_ID in text or ":" in text for text in each.texts)
        (numbered if is_federated or each.asks(_KEYS) else plain).append(each)
    groups = [numbered] if denies and numbered else [[each] for each in numbered]
    return (*plain, *(AccountConditions(each, denies=denies) for each in groups))


def resources(patterns: Sequence[Pattern], *, negated: bool, denies: bool) -> PatternSet:
    """Return the resources of a statement."""
    if not any(each.asks(_KEYS) for each in patterns):
        return PatternSet(patterns, negated=negated)
    return (_WithEitherNumber if denies else _WithBothNumbers)(patterns, negated=negated)


class AccountConditions:
    """Conditions that are evaluated together, with the old and with the new numbers."""

    __slots__ = ("_conditions", "_denies", "is_narrow")

    def __init__(self, conditions: Sequence[Condition], *, denies: bool) -> None:
        self._conditions, self._denies = conditions, denies
        self.is_narrow = any(each.is_narrow for each in conditions)

    def asks(self, names: tuple[str, ...]) -> bool:
        return any(each.asks(names) for each in self._conditions)

    def holds(self, values: Values) -> bool:
        with_old = all(each.holds(values) for each in self._conditions)
        numbers = _NewNumbers(values)
        if not numbers.of_tenants or (with_old and self._denies):
            return with_old
        if not (with_old or self._denies or any(map(self.mentions, numbers.of_tenants))):
            return False
        return all(each.holds(numbers.as_seen_by(each)) for each in self._conditions)

    def mentions(self, number: str) -> bool:
        return any(number in text for each in self._conditions for text in each.texts)

    @property
    def selects_callers_by_account(self) -> bool:
        """Whether the result may depend on which number a caller has, as opposed to which ARN names the caller."""
        return any(
            not text.startswith("arn:") or (ACCOUNT_ID in text and "*" in text and ":role/" not in text)
            for each in self._conditions
            if each.asks(_OF_CALLER)
            for text in each.texts
        )


class _NewNumbers:
    """The values of a request's condition keys, in which tenants have their own numbers."""

    __slots__ = ("_caller", "_old", "_owner", "of_tenants")

    def __init__(self, old: Values) -> None:
        self._old = old
        self._caller, self._owner = (account_id_of((old(key) or ("",))[0]) for key in (CALLER_ID, OWNER_ID))
        self.of_tenants = {self._caller, self._owner} - {ACCOUNT_ID}

    def value(self, name: str) -> tuple[str, ...] | None:
        found, key = self._old(name), name.lower()
        if not found or (key not in _KEYS and key != _USER_ID):
            return found
        number = self._owner if key in _OF_OWNER else self._caller
        return tuple(_OLD_NUMBER.sub(rf"\g<1>{number}", each) for each in found)

    def as_seen_by(self, condition: Condition) -> Values:
        """Return the values for one condition, whose key keeps its old value if that still names the tenant.

        A tenant's old ARN names it everywhere. The old number does so only in its own buckets.
        """
        old = (self._old(condition.key) or ("",))[0]
        if condition.key in _OF_OWNER or self._caller == self._owner:
            is_named = condition.lists(old)
        else:
            is_named = old.startswith(_USER_ARN) and old.lower() in map(str.lower, condition.texts)
        if not is_named:
            return self.value
        return lambda name: (self._old if name == condition.key else self.value)(name)


class _WithBothNumbers(PatternSet):
    __slots__ = ()
    _combine: Callable[[Iterable[bool]], bool] = staticmethod(all)

    def asked_by(self, values: Values) -> Callable[[str], bool]:
        tests = [PatternSet.asked_by(self, each) for each in (values, _NewNumbers(values).value)]
        return lambda text: self._combine(holds(text) for holds in tests)


class _WithEitherNumber(_WithBothNumbers):
    __slots__ = ()
    _combine = staticmethod(any)
