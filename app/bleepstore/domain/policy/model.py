"""Compiled policies, and their evaluation for a request. `parser.py` builds them from JSON.

A statement that denies a request overrides all statements that allow it.
Source: "IAM JSON policy elements reference", AWS IAM user guide, and "Policies and permissions in Amazon S3", AWS S3
user guide; specs/policies.md.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from bleepstore.domain.policy.conditions import Clause
from bleepstore.domain.policy.globs import AnyOf, Glob
from bleepstore.domain.policy.patterns import Pattern, Values, no_values
from bleepstore.domain.policy.replicas import STAND_INS, ReplicaSender
from bleepstore.domain.principals import Principal

# The prefix of an identity provider's name in `Principals.roles`. No role name can start with it.
PROVIDER: Final = ":provider/"
SERVICE: Final = ":service/"  # the prefix of an AWS service's name in `Principals.roles`
ACTIONS_KEPT_MAX: Final = 32  # the most actions for which a policy remembers its statements


class Verdict(enum.Enum):
    ALLOWED = enum.auto()
    DENIED = enum.auto()
    SILENT = enum.auto()  # no statement applies


ALLOWED, DENIED, SILENT = Verdict  # looking up a member of an enumeration costs as much as a call


@dataclass(frozen=True, slots=True)
class Principals:
    """The callers that a policy statement names: everybody, the root user, roles, or users by id or name.

    `roles` holds role names, and "ROLE/SESSION" for a single session of a role. In a trust policy, `roles` also holds
    identity providers. `ids` holds canonical ids and the unique ids of users. `bound` holds pairs of a name, as in
    `names` or `roles`, and the unique id that the caller must also have.
    """

    everybody: bool = False
    ids: frozenset[str] = frozenset()
    names: frozenset[str] = frozenset()
    root: bool = False
    # True if a bucket policy's statement names an identity provider. `cover` ignores this flag, because a caller is
    # never an identity provider. It exists only for `Statement.is_public`: AWS treats a grant to a provider as public.
    are_federated: bool = False
    roles: frozenset[str] = frozenset()
    bound: frozenset[tuple[str, str]] = frozenset()

    def cover(self, principal: Principal, *, with_account: bool = False) -> bool:
        """Return whether these principals include the caller.

        Naming an account always includes the account's root user. The account's other users are included only if
        `with_account` is true. Otherwise they need permission from their own policies.
        """
        if self.everybody:
            return True
        if principal.is_anonymous:
            return False
        identity = principal.member
        if identity is None or principal.is_account:
            return self._cover_user(principal.name, principal.id) or (self.root and principal.is_root)
        if with_account and self.cover(identity.account):
            return True
        if identity.user:
            return self._cover_user(identity.user, identity.unique_id)
        return any(name in self.roles or (name, identity.unique_id) in self.bound for name in identity.roles)

    def _cover_user(self, name: str, unique_id: str) -> bool:
        return (name, unique_id) in self.bound or unique_id in self.ids or name in self.names


class PatternSet:
    """The actions or the resources of a policy statement, as a set of strings.

    The set contains every string that matches one of the patterns. If `negated` is true (NotAction or NotResource), it
    contains every string that matches none of them.
    """

    __slots__ = ("_constant_globs", "_heads", "_variable_patterns", "has_variables", "negated", "texts")

    def __init__(self, patterns: Iterable[Pattern], *, negated: bool = False) -> None:
        patterns = tuple(patterns)
        self.negated = negated
        self.texts = tuple(pattern.text for pattern in patterns)
        self._variable_patterns = tuple(pattern for pattern in patterns if pattern.has_variables)
        self.has_variables = bool(self._variable_patterns)
        self._heads = tuple(pattern.head for pattern in self._variable_patterns)
        self._constant_globs = AnyOf(glob for pattern in patterns if (glob := _plain(pattern)) is not None)

    def holds(self, text: str) -> bool:
        """Return whether the set contains `text`, ignoring patterns with policy variables such as ${aws:username}.

        To match those patterns too, use `asked_by()`.
        """
        return self._constant_globs.matches(text) != self.negated

    def holds_below(self, text: str) -> bool:
        """Return whether the set is certain to contain every string that starts with `text`."""
        return not self.negated and self._constant_globs.matches_below(text)

    def asks(self, names: tuple[str, ...]) -> bool:
        return any(pattern.asks(names) for pattern in self._variable_patterns)

    def asked_by(self, values: Values) -> Callable[[str], bool]:
        """Return a function that tests whether this set contains a given string.

        Unlike `holds`, the function also matches patterns that contain policy variables, such as ${aws:username}. It
        looks the variables up in `values`, so it is valid for one request only.
        """
        if not self._variable_patterns:
            return self.holds
        substituted: AnyOf | None = None

        def holds(text: str) -> bool:
            nonlocal substituted
            found = self._constant_globs.matches(text)
            # Substituting variables costs far more than matching, and most statements apply to other resources.
            if not found and text.startswith(self._heads):
                substituted = substituted or AnyOf(
                    glob for pattern in self._variable_patterns if (glob := pattern.glob(values)) is not None
                )
                found = substituted.matches(text)
            return found != self.negated

        return holds


def _plain(pattern: Pattern) -> Glob | None:
    return None if pattern.has_variables else pattern.glob(no_values)


@dataclass(frozen=True, slots=True)
class Statement:
    denies: bool
    principals: Principals
    others: bool  # NotPrincipal: the statement applies to everybody except `principals`
    actions: PatternSet
    resources: PatternSet
    conditions: tuple[Clause, ...]
    number: int = 0  # its position in the policy, from 1
    sid: str = ""

    def is_about(self, principal: Principal, action: str) -> bool:
        """Return whether the statement applies to this caller and this action. Pass `action` in lower case."""
        return self.covers(principal) and (
            self.actions.holds(action) or (isinstance(principal, ReplicaSender) and self._names_stand_in(action))
        )

    def covers(self, principal: Principal) -> bool:
        principals = self.principals
        is_named = principals.everybody or principals.cover(principal, with_account=self.denies and not self.others)
        return is_named != self.others

    def applies_to(self, resource: str, values: Values) -> bool:
        """Return whether the statement covers the resource, and all its conditions are true."""
        resources = self.resources
        if not (resources.asked_by(values)(resource) if resources.has_variables else resources.holds(resource)):
            return False
        for condition in self.conditions:  # noqa: SIM110 - most have none, and a generator costs more than the rest
            if not condition.holds(values):
                return False
        return True

    def _names_stand_in(self, action: str) -> bool:
        return not (self.denies or self.actions.negated) and STAND_INS.get(action) in self.actions.texts

    @property
    def is_public(self) -> bool:
        """Whether the statement allows something to everybody, with no condition that restricts the callers.

        Source: "The meaning of 'public'" in "Blocking public access to your Amazon S3 storage", AWS S3 user guide.
        `condition_keys.NARROWING` lists the condition keys that can restrict the callers.
        """
        if self.denies or not (self.principals.everybody or self.principals.are_federated):
            return False
        return not any(condition.is_narrow for condition in self.conditions)

    def asks(self, names: tuple[str, ...]) -> bool:
        """Return whether the statement uses a condition key that starts with one of the lower-case prefixes `names`."""
        return self.resources.asks(names) or any(condition.asks(names) for condition in self.conditions)


class PolicyEvaluator:
    """Evaluates a policy for one caller and one action, on any number of resources.

    A condition on a key such as aws:SourceIp has the same result for every resource, so it is evaluated at most once
    and the result is reused.

    A condition key is "late" if its value is not known when the evaluator is created. In DeleteObjects, for example,
    s3:versionid is late because it differs from object to object. Conditions on late keys are evaluated again for each
    resource, with the values that are passed to `verdict`.
    """

    __slots__ = ("_statements",)

    def __init__(self, statements: Sequence[Statement], values: Values, late: tuple[str, ...] = ()) -> None:
        """Prepare the statements for one request.

        The callback `values` returns the request's value for a condition key. `late` lists the prefixes of the
        condition keys whose values are not known yet. Those values are passed to `verdict` instead.
        """
        self._statements = [
            _LateBoundStatement(statement, values, late)
            if late and statement.asks(late)
            else _BoundStatement(statement, values)
            for statement in statements
        ]

    def verdict(self, resource: str, late_values: Values | None = None) -> Verdict:
        """Return whether the policy allows, denies or does not cover `resource`, which is "bucket" or "bucket/key".

        A condition key is "late" if its value was unknown when the evaluator was created. The callback `late_values`
        must return this resource's values for both late and ordinary keys. Without the callback, the late keys are
        assumed to have the values that most favour the caller.
        """
        verdict = Verdict.SILENT
        for statement in self._statements:
            if verdict is Verdict.ALLOWED and not statement.denies:
                continue
            if statement.is_about(resource, late_values):
                if statement.denies:
                    return Verdict.DENIED
                verdict = Verdict.ALLOWED
        return verdict


class _BoundStatement:
    """A policy statement that applies to a request's caller and action, ready to be tested against resources.

    It holds the request's values for condition keys, and evaluates the statement's conditions at most once.
    """

    __slots__ = ("_conditions", "_holds", "_resources", "_values", "denies")

    def __init__(self, statement: Statement, values: Values) -> None:
        self.denies = statement.denies
        self._resources = statement.resources.asked_by(values)
        self._conditions = statement.conditions
        self._values = values
        self._holds = None if statement.conditions else True

    def is_about(self, resource: str, late_values: Values | None) -> bool:
        if self._holds is False or not self._resources(resource):
            return False
        if self._holds is None:
            self._holds = all(condition.holds(self._values) for condition in self._conditions)
        return self._holds


class _LateBoundStatement(_BoundStatement):
    """A `_BoundStatement` that uses "late" condition keys, whose values are supplied separately for each resource.

    The conditions and resource patterns that use those keys are evaluated again for each resource.
    """

    __slots__ = ("_late_conditions", "_late_resources")

    def __init__(self, statement: Statement, values: Values, late: tuple[str, ...]) -> None:
        self._late_resources = statement.resources if statement.resources.asks(late) else None
        self._late_conditions = tuple(each for each in statement.conditions if each.asks(late))
        known = tuple(each for each in statement.conditions if not each.asks(late))
        anywhere = statement.resources if self._late_resources is None else _ANYWHERE
        super().__init__(replace(statement, resources=anywhere, conditions=known), values)

    def is_about(self, resource: str, late_values: Values | None) -> bool:
        if late_values is None:
            return not self.denies and super().is_about(resource, None)
        # A condition or pattern may use ordinary keys as well as late ones, so `late_values` must cover both kinds.
        if self._late_resources is not None and not self._late_resources.asked_by(late_values)(resource):
            return False
        return super().is_about(resource, None) and all(each.holds(late_values) for each in self._late_conditions)


_ANYWHERE = PatternSet([Pattern("*")])


@dataclass(frozen=True, slots=True)
class Policy:
    """A compiled policy."""

    statements: tuple[Statement, ...]
    # True if the policy has conditions or variables. Its verdict then depends on details of the request other than the
    # caller, the action and the resource.
    asks_request: bool
    is_public: bool  # the policy allows something to everybody, with no condition that restricts the callers
    size_chars: int = 0  # the length of the text without white space, as a measure of the cost of evaluating the policy
    names: frozenset[str] = frozenset()  # the users, roles and other accounts that it names, as in `bindings.py`
    _by_action: dict[str, tuple[Statement, ...]] = field(default_factory=dict, init=False, compare=False, repr=False)

    def naming(self, action: str) -> tuple[Statement, ...]:
        """Return the statements whose actions include `action`."""
        found = self._by_action.get(action)
        if found is None:
            if len(self._by_action) >= ACTIONS_KEPT_MAX:
                self._by_action.clear()
            lower = action.lower()
            found = self._by_action[action] = tuple([each for each in self.statements if each.actions.holds(lower)])
        return found

    def ruling(self, principal: Principal, action: str, values: Values, late: tuple[str, ...] = ()) -> PolicyEvaluator:
        """Return a `PolicyEvaluator` that checks, resource by resource, whether the caller may perform `action`."""
        lower = action.lower()
        applicable = [each for each in self.statements if each.is_about(principal, lower)]
        return PolicyEvaluator(applicable, self._remembering(values), late)

    def verdict(
        self, principal: Principal, action: str, resource: str, values: Values, late: tuple[str, ...] = ()
    ) -> Verdict:
        """Return whether this policy allows, denies or does not cover one action on one resource.

        `late` lists the prefixes of condition keys whose values are not known yet. Those keys are assumed to have the
        values that are most favourable to the caller.
        """
        if late:
            return self.ruling(principal, action, values, late).verdict(resource)
        return verdict_of((self,), principal, action, resource, self._remembering(values))

    def applying(
        self, principal: Principal, action: str, resource: str, values: Values, late: tuple[str, ...] = ()
    ) -> Iterator[Statement]:
        """Yield the statements that allow or deny one action on one resource. The arguments are as for `verdict`."""
        lower, values = action.lower(), self._remembering(values)
        for each in self.statements:
            if (
                each.is_about(principal, lower)
                and PolicyEvaluator((each,), values, late).verdict(resource) is not SILENT
            ):
                yield each

    def might_allow(self, principal: Principal, action: str) -> bool:
        """Return whether any statement could allow the action on some object.

        Some requests, such as DeleteObjects, list their object keys in the body. If no statement could allow the
        action, the server can reject the request without reading the body.
        """
        return any(
            not statement.denies and statement.is_about(principal, action.lower()) for statement in self.statements
        )

    def _remembering(self, values: Values) -> Values:
        """Several statements may use the same value, and long values are slow to decode."""
        return _RememberedValues(values).__getitem__ if self.asks_request and len(self.statements) > 1 else values


def verdict_of(policies: Iterable[Policy], principal: Principal, action: str, resource: str, values: Values) -> Verdict:
    """Return the combined verdict of policies on one resource, when the values of all condition keys are known.

    A `PolicyEvaluator` gives the same result, but its preparation pays only for several resources.
    """
    verdict, is_sender = SILENT, isinstance(principal, ReplicaSender)
    for policy in policies:
        for each in policy.statements if is_sender else policy.naming(action):
            if (
                (each.denies or verdict is SILENT)
                and (each.is_about(principal, action.lower()) if is_sender else each.covers(principal))
                and each.applies_to(resource, values)
            ):
                if each.denies:
                    return DENIED
                verdict = ALLOWED
    return verdict


class _RememberedValues(dict[str, tuple[str, ...] | None]):
    """The values of one request's condition keys. `functools.cache` takes longer to set up than a policy to evaluate."""

    def __init__(self, values: Values) -> None:
        self._values = values

    def __missing__(self, name: str) -> tuple[str, ...] | None:
        found = self[name] = self._values(name)
        return found
