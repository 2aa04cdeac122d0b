"""Compiles and evaluates policy conditions, such as `"IpAddress": {"aws:SourceIp": ["10.0.0.0/8"]}`.

A statement applies only if all its conditions are true. A condition is true if any of its values matches the request.
With a negated operator, such as StringNotEquals, it is true if none of its values matches. If the request lacks the
condition key, a negated operator gives true and any other operator gives false.

Source: "IAM JSON policy elements: Condition operators" and "Conditions with multiple context keys or values", AWS IAM
user guide.
"""

from __future__ import annotations

import enum
import math
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime
from functools import partial
from typing import Any, Protocol

from bleepstore.domain.names import KMS_ARN_PREFIX, VAULT_MOUNT, key_name, shown
from bleepstore.domain.policy.condition_keys import FAMILIES, KEYS, NARROWING
from bleepstore.domain.policy.globs import AnyOf
from bleepstore.domain.policy.networks import Networks, read_network
from bleepstore.domain.policy.patterns import Pattern, Values, no_values

Patterns = Iterable[Pattern]
# A Test returns whether a value from the request matches the policy's values. A MakeTest builds a Test from those
# values.
Test = Callable[[str], bool]
MakeTest = Callable[[Patterns, Values], Test]

_KEY_ID = "s3:x-amz-server-side-encryption-aws-kms-key-id"


class Malformed(ValueError):
    """The policy is not valid. The message is for the author of the policy."""


def as_list(value: Any) -> list[Any]:
    """Return the values of a policy's element, which may hold a list or a single one."""
    return value if isinstance(value, list) else [value]


class Quantifier(enum.Enum):
    """How many values of a multivalued condition key must match."""

    ONE = enum.auto()
    ALL = enum.auto()  # ForAllValues: every value, which is also true if there are none
    ANY = enum.auto()  # ForAnyValue: at least one


class Clause(Protocol):
    """Something that must hold for a statement to apply: a `Condition`, or several that are evaluated together."""

    is_narrow: bool

    def asks(self, names: tuple[str, ...]) -> bool: ...
    def holds(self, values: Values) -> bool: ...


class Condition:
    """A policy condition: one operator applied to one condition key.

    Values that contain policy variables are compiled for each request. All other values are compiled once.
    """

    __slots__ = (
        "_make",
        "_matches_constant",
        "_negates",
        "_variable_patterns",
        "if_exists",
        "is_narrow",
        "key",
        "operator",
        "quantifier",
        "texts",
    )

    def __init__(
        self,
        operator: str,
        key: str,
        wanted: tuple[Pattern, ...],
        quantifier: Quantifier = Quantifier.ONE,
        *,
        if_exists: bool = False,
    ) -> None:
        """Compile a condition. `key` must be in lower case, except for a tag name at its end, which keeps its case."""
        self.operator = operator
        self.key = key
        self.quantifier = quantifier
        self.if_exists = if_exists
        self.texts = tuple(pattern.text for pattern in wanted)
        self._negates = operator in _NEGATED
        make = _TESTS[_NEGATED.get(operator, operator)]
        self._make: MakeTest = partial(_in_any_spelling, make) if key == _KEY_ID else make
        # The Null operator expects "true" or "false". A policy variable as its value counts as "false".
        self._variable_patterns = tuple(pattern for pattern in wanted if pattern.has_variables and operator != "Null")
        known = wanted if not self._variable_patterns else [pattern for pattern in wanted if not pattern.has_variables]
        self._matches_constant = self._make(known, no_values)
        # Whether the condition restricts "everybody" to certain callers, so that the bucket does not count as public.
        self.is_narrow = (
            key in NARROWING
            and operator in _NARROWING_OPERATORS
            and not if_exists
            and quantifier is not Quantifier.ALL  # ForAllValues is true if the request lacks the key
            and all(_is_fixed(key, pattern) for pattern in wanted)
        )

    def asks(self, names: tuple[str, ...]) -> bool:
        """Return whether the condition uses a condition key whose name starts with any of the prefixes in `names`.

        The prefixes must be in lower case. Both the condition's own key and the policy variables in its values count.
        """
        return self.key.startswith(names) or any(pattern.asks(names) for pattern in self._variable_patterns)

    def lists(self, value: str) -> bool:
        """Return whether one of the condition's values without variables matches `value`, ignoring any negation."""
        return self._matches_constant(value)

    def holds(self, values: Values) -> bool:
        found = values(self.key)
        if self.operator == "Null":
            return self._matches_constant(str(found is None))
        if found is None:
            if self.quantifier is Quantifier.ONE:
                return self.if_exists or self._negates
            found = ()
        if self._variable_patterns:
            matches_variable = self._make(self._variable_patterns, values)
            fits = [(self._matches_constant(value) or matches_variable(value)) != self._negates for value in found]
        else:
            fits = [self._matches_constant(value) != self._negates for value in found]
        return any(fits) if self.quantifier is Quantifier.ANY else all(fits)


def _is_fixed(key: str, pattern: Pattern) -> bool:
    """Return whether a condition value is specific enough to keep a policy from being public. AWS calls this *fixed*.

    A statement whose principal is "*" is not public if a condition restricts it to fixed values. In general, a value is
    fixed if it contains no wildcards and no policy variables.

    Source: "Blocking public access to your Amazon S3 storage", AWS S3 user guide.
    """
    text = pattern.text
    if pattern.has_variables:
        return False
    if key == "aws:sourceip":
        network = read_network(text)
        return network is not None and not network.is_public
    if key == "s3:dataaccesspointarn":
        text = text.partition(":accesspoint/")[0]  # the access point's name may have wildcards, its account may not
    return "*" not in text and "?" not in text


def read_condition(
    operator: str,
    key: str,
    wanted: list[str],
    *,
    with_variables: bool,
    is_accepted: bool = False,
    takes_any_key: bool = False,
) -> Condition:
    """Compile one policy condition. Raises: Malformed.

    Pass `is_accepted=True` for a policy that is already stored, to skip the validation of the condition's values. Pass
    `takes_any_key=True` to permit the condition keys of other AWS services.
    """
    quantifier, plain, if_exists = _read_operator(operator)
    check = None if is_accepted else _CHECKS.get(_NEGATED.get(plain, plain))
    patterns = tuple(Pattern(text, with_variables=with_variables) for text in wanted)
    for pattern in patterns:
        if check is not None and not pattern.has_variables and check(pattern.text) is None:
            raise Malformed(f"Invalid value for the condition {plain}: {shown(pattern.text)}")
    return Condition(plain, _read_key(key, takes_any_key), patterns, quantifier, if_exists=if_exists)


def _read_operator(text: str) -> tuple[Quantifier, str, bool]:
    quantifier, name = Quantifier.ONE, text
    for prefix, meant in (("forallvalues:", Quantifier.ALL), ("foranyvalue:", Quantifier.ANY)):
        if text.lower().startswith(prefix):
            quantifier, name = meant, text[len(prefix) :]
    if_exists = name.lower().endswith("ifexists")
    name = name[: -len("ifexists")] if if_exists else name
    plain = _OPERATORS.get(name.lower())
    if plain is None or (plain == "Null" and (if_exists or quantifier is not Quantifier.ONE)):
        raise Malformed(f"Invalid Condition type : {shown(text)}")
    return quantifier, plain, if_exists


def _read_key(text: str, takes_any_key: bool) -> str:
    family = next((family for family in FAMILIES if text.lower().startswith(family)), None)
    if family is not None and len(text) > len(family):
        return family + text[len(family) :]
    if text.lower() not in KEYS and not (takes_any_key and ":" in text):
        raise Malformed(f"Policy has an invalid condition key: {shown(text)}")
    return text.lower()


# -- Operators -----------------------------------------------------------------------------------------------------


def _equals(wanted: Patterns, values: Values) -> Test:
    return frozenset(_texts(wanted, values)).__contains__


def _equals_in_any_case(wanted: Patterns, values: Values) -> Test:
    folded = frozenset(text.casefold() for text in _texts(wanted, values))
    return lambda value: value.casefold() in folded


def _is_null(wanted: Patterns, _: Values) -> Test:
    return frozenset(str(pattern.text.lower() == "true") for pattern in wanted).__contains__


def _is_like(wanted: Patterns, values: Values) -> Test:
    return AnyOf(glob for pattern in wanted if (glob := pattern.glob(values)) is not None).matches


def _is_in_network(wanted: Patterns, values: Values) -> Test:
    return Networks(_texts(wanted, values)).contain


def _compares(read: Callable[[str], float | None], holds: Callable[[float, float], bool]) -> MakeTest:
    def make(wanted: Patterns, values: Values) -> Test:
        numbers = frozenset(number for text in _texts(wanted, values) if (number := read(text)) is not None)

        def test(value: str) -> bool:
            left = read(value)
            return left is not None and any(holds(left, right) for right in numbers)

        return test

    return make


def _in_any_spelling(make: MakeTest, wanted: Patterns, values: Values) -> Test:
    """Return a function that tests a request's KMS key id against the policy's values, ignoring optional prefixes.

    The same key can be named with or without the "arn:aws:kms:" prefix and Vault's mount prefix.
    """
    tests = [(make([pattern], values), pattern.expanded(values) or "") for pattern in wanted]
    return lambda key_id: any(test(_spelled_like(text, key_id)) for test, text in tests)


def _spelled_like(text: str, key_id: str) -> str:
    """Return the KMS key id `key_id`, rewritten to use the same optional prefixes as the policy value `text`.

    For example, the id "sales" becomes "arn:aws:kms:sales" if `text` is "arn:aws:kms:s*". The two can then be compared.
    """
    name = key_name(key_id)
    if not name or ":" in name:  # the default key, or an AWS ARN
        return name
    if "/" not in text:
        name = name.removeprefix(VAULT_MOUNT)
    elif VAULT_MOUNT in text and "/" not in name:
        name = VAULT_MOUNT + name
    # Add the prefix only if the policy value has one. Otherwise the pattern "a*", which is meant for names that start
    # with "a", would match the "arn:" at the start of every id.
    return KMS_ARN_PREFIX + name if ":" in text else name


def _texts(wanted: Patterns, values: Values) -> Iterator[str]:
    """Yield each pattern with its variables substituted. Skip patterns that use a variable without a value."""
    return (text for pattern in wanted if (text := pattern.expanded(values)) is not None)


def read_number(text: str) -> float | None:
    try:
        number = float(text)
    except ValueError:
        return None
    return number if math.isfinite(number) else None


def read_moment(text: str) -> float | None:
    """Parse an ISO 8601 date or an epoch time into seconds since the epoch. Return None if it is invalid."""
    if text.isascii() and text.isdigit():
        return read_number(text)
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        return None
    return (moment if moment.tzinfo else moment.replace(tzinfo=UTC)).timestamp()


_NUMBERS: dict[str, Callable[[float, float], bool]] = {
    "Equals": lambda left, right: left == right,
    "LessThan": lambda left, right: left < right,
    "LessThanEquals": lambda left, right: left <= right,
    "GreaterThan": lambda left, right: left > right,
    "GreaterThanEquals": lambda left, right: left >= right,
}

_TESTS: dict[str, MakeTest] = {
    "StringEquals": _equals,
    "StringEqualsIgnoreCase": _equals_in_any_case,
    "StringLike": _is_like,
    "ArnEquals": _is_like,
    "ArnLike": _is_like,
    "BinaryEquals": _equals,
    "Bool": _equals_in_any_case,
    "Null": _is_null,
    "IpAddress": _is_in_network,
    **{f"Numeric{name}": _compares(read_number, holds) for name, holds in _NUMBERS.items()},
    **{f"Date{name}": _compares(read_moment, holds) for name, holds in _NUMBERS.items()},
}
# Negated operator -> the operator that it negates.
_NEGATED = {
    "StringNotEquals": "StringEquals",
    "StringNotEqualsIgnoreCase": "StringEqualsIgnoreCase",
    "StringNotLike": "StringLike",
    "ArnNotEquals": "ArnEquals",
    "ArnNotLike": "ArnLike",
    "NotIpAddress": "IpAddress",
    "NumericNotEquals": "NumericEquals",
    "DateNotEquals": "DateEquals",
}
# The operators that can restrict a statement to certain callers.
_NARROWING_OPERATORS = frozenset(
    {"StringEquals", "StringEqualsIgnoreCase", "StringLike", "ArnEquals", "ArnLike", "IpAddress"}
)
_OPERATORS = {name.lower(): name for name in (*_TESTS, *_NEGATED)}


def _read_flag(text: str) -> bool | None:
    return {"true": True, "false": False}.get(text.lower())


# Each of these returns None for a value that its operator cannot use.
_CHECKS: dict[str, Callable[[str], object]] = {
    "Bool": _read_flag,
    "Null": _read_flag,
    "IpAddress": read_network,
    **{f"Numeric{name}": read_number for name in _NUMBERS},
    **{f"Date{name}": read_moment for name in _NUMBERS},
}
