"""Compiles a bucket policy from JSON. `identity.py` does the same for the policies of users and roles.

Unknown elements are rejected rather than ignored, because the policy's author may have meant them to deny access. A
policy has this structure:

    {"Version": "2012-10-17", "Id": …, "Statement": [{
       "Sid": …, "Effect": "Allow" | "Deny",
       "Principal" | "NotPrincipal": "*" | {"AWS" | "CanonicalUser" | …: … | […]},
       "Action" | "NotAction": … | […], "Resource" | "NotResource": … | […],
       "Condition": {operator: {key: … | […]}}}]}

Source: "IAM JSON policy elements reference", AWS IAM user guide; specs/policies.md.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from threading import Lock
from typing import Any

from bleepstore.domain.names import ACCOUNT_ID, shown
from bleepstore.domain.policy import accounts
from bleepstore.domain.policy.actions import ON_BUCKETS, ON_OBJECTS
from bleepstore.domain.policy.bindings import ACCOUNT, RENAMED, ROLE, Ids, ids_of
from bleepstore.domain.policy.conditions import Condition, Malformed, as_list, read_condition
from bleepstore.domain.policy.model import SERVICE, PatternSet, Policy, Principals, Statement
from bleepstore.domain.policy.patterns import Pattern, no_values

POLICY_MAX_BYTES = 20 * 1024  # as at AWS
LOADED_MAX_BYTES = 4 << 20  # the total text size of the policies in a cache
_LOADED_LEAST_BYTES = 1 << 10  # the minimum size charged for a cached policy

ARN_PREFIX = "arn:aws:s3:::"
EVERYBODY = "*"
_VERSIONS = ("2008-10-17", "2012-10-17")
_WITH_VARIABLES = "2012-10-17"
_FIELDS = frozenset(
    {"Sid", "Effect", "Principal", "NotPrincipal", "Action", "NotAction", "Resource", "NotResource", "Condition"}
)
_PRINCIPAL_KINDS = frozenset({"AWS", "CanonicalUser", "Federated", "Service"})
_ACCOUNT = re.compile(r"[0-9]{12}")
_ACCOUNT_OF = re.compile(r"(?:arn:[^:]*:(?:iam|sts)::)?([0-9]{12})(?::|$)")
_IAM_ARN = re.compile(r"arn:aws:iam::([0-9]{12}|):(root|user/(?:[!-~]*/)?([\w+=,.@-]+))")
_ROLE_ARN = re.compile(
    r"arn:aws:(?:iam::(?:[0-9]{12}|):role/(?:[!-~]*/)?([\w+=,.@-]+)|sts::(?:[0-9]{12}|):assumed-role/([\w+=,.@-]+)/([\w+=,.@-]+))"
)
_MINIOS_ID = re.compile(r'([{,]\s*)"ID"(?=\s*:)')
_CANONICAL_ID = re.compile(r"[0-9a-f]{64}")
_ON_BUCKETS, _ON_OBJECTS = ([action.lower() for action in actions] for actions in (ON_BUCKETS, ON_OBJECTS))


class PolicyCache:
    """An LRU cache of compiled policies, keyed by their text and ids, and limited to LOADED_MAX_BYTES of both."""

    def __init__(self, reader: Callable[[Ids | None], Reader]) -> None:
        self._reader = reader
        self._policies: dict[tuple[str, str | None], Policy] = {}
        self._text_bytes = 0
        self._lock = Lock()

    def get(self, text: str, bindings: str | None = None) -> Policy:
        """Return a compiled policy. Unless `bindings` has ids for its text, its principals match by name alone."""
        key = text, bindings
        with self._lock:
            policy = self._policies.pop(key, None)
            if policy is None:
                policy = self._reader(ids_of(text, bindings)).read(text)
                self._text_bytes += _weight(*key)
                while self._text_bytes > LOADED_MAX_BYTES and self._policies:
                    oldest = next(iter(self._policies))
                    del self._policies[oldest]
                    self._text_bytes -= _weight(*oldest)
            self._policies[key] = policy
            return policy


def _weight(text: str, bindings: str | None) -> int:
    return max(len(text) + len(bindings or ""), _LOADED_LEAST_BYTES)


# Compiles a stored policy, with caching. It skips validation, which was done when the policy was stored.
load = PolicyCache(lambda ids: Reader(None, ids)).get


def parse(text: bytes, bucket: str, is_user: Callable[[str], bool], pause: Callable[[], object] = lambda: None) -> str:
    """Validate a new bucket policy and return the text to store.

    `is_user` takes a canonical id or a name as in `bindings.py`, and returns whether that principal exists. `pause` is
    called between steps, so that validating a large policy does not block other requests.

    Raises: Malformed if the policy is invalid.
    """
    if len(text) > POLICY_MAX_BYTES:
        raise Malformed(f"Policy exceeds the maximum allowed document size of {POLICY_MAX_BYTES} bytes")
    try:
        decoded = with_aws_id(text.decode())
    except UnicodeDecodeError:
        raise Malformed("Policies must be valid JSON and the first byte must be '{'") from None
    Reader(Checks(bucket, is_user, pause)).read(decoded)
    return decoded


def check_syntax(text: str) -> None:
    """Check that `text` is valid JSON. Raises: Malformed, with the line and column of the error.

    Do not strip white space from `text` first, or the reported position will not match the client's document.
    """
    try:
        json.loads(text.strip())
    except json.JSONDecodeError as error:
        at = json.JSONDecodeError(error.msg, text, error.pos + len(text) - len(text.lstrip()))
        raise Malformed(f"Policies must be valid JSON: line {at.lineno}, column {at.colno}: {at.msg}") from None
    except ValueError, RecursionError:
        pass  # the syntax is valid, but a number is too long or the nesting too deep; `Reader` rejects it


def with_aws_id(text: str) -> str:
    """Return a policy's text with MinIO's field name "ID" changed to AWS's spelling, "Id".

    A policy is stored and returned with that spelling, which is the only one that `Reader` accepts.
    """
    return _MINIOS_ID.sub(r'\1"Id"', text)


def _without_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """Build a dict from a JSON object. Reject duplicate names, because parsers disagree on which value wins."""
    if len({name for name, _ in pairs}) != len(pairs):
        raise Malformed("Invalid policy syntax: a field is given twice.")
    return dict(pairs)


def _check_fields(entry: object, known: set[str] | frozenset[str]) -> None:
    if not isinstance(entry, dict):
        raise Malformed("Invalid policy syntax.")
    unknown = next((name for name in entry if name not in known), None)
    if unknown is not None:
        raise Malformed(f"Unknown field {shown(unknown)}")


@dataclass(frozen=True, slots=True)
class Checks:
    """The inputs that are needed to validate a new bucket policy.

    The field `bucket` is the name of the policy's bucket. The callback `is_user` returns whether a principal exists,
    and the callback `pause` lets other requests run while a large policy is validated.
    """

    bucket: str
    is_user: Callable[[str], bool]
    pause: Callable[[], object]


class Reader:
    """Compiles a policy from its JSON text.

    For a new policy, pass the inputs for validation as `checks`. For a policy that is already stored, pass None, so
    that it is not validated again, and the `ids` to which it is bound.
    """

    fields = _FIELDS  # the fields that a statement may have
    takes_any_key = False  # whether conditions may use the keys of other services

    def __init__(self, checks: Checks | None, ids: Ids | None = None) -> None:
        self._checks = checks
        self._ids = ids
        self._names: set[str] = set()
        self._has_variables = False
        self._denies_named = (
            False  # whether the current statement is a Deny with Principal, which must not miss anybody
        )

    def read(self, text: str) -> Policy:
        if not text.startswith("{"):
            raise Malformed("Policies must be valid JSON and the first byte must be '{'")
        try:
            document = json.loads(text, object_pairs_hook=_without_duplicates)
            # Python accepts NaN and escapes such as \ud800, which cannot be sent in a response.
            if self._checks is not None:
                json.dumps(document, ensure_ascii=False, allow_nan=False).encode()
        except (ValueError, RecursionError) as error:
            if isinstance(error, Malformed):
                raise
            raise Malformed("Policies must be valid JSON and the first byte must be '{'") from None
        _check_fields(document, {"Version", "Id", "Statement"})
        version = document.get("Version", _VERSIONS[0])
        if version not in _VERSIONS:
            raise Malformed("The policy must contain a valid version string")
        if not isinstance(document.get("Id", ""), str):
            raise Malformed("Invalid policy syntax.")
        listed = document.get("Statement")
        if listed is None:
            raise Malformed("Missing required field Statement")
        entries = as_list(listed)
        if not entries:
            raise Malformed("Could not parse the policy: Statement is empty!")
        self._has_variables = version == _WITH_VARIABLES
        statements = tuple(self._statement(entry, number) for number, entry in enumerate(entries, 1))
        asks = any(statement.conditions or statement.resources.has_variables for statement in statements)
        is_public = any(statement.is_public for statement in statements)
        return Policy(statements, asks, is_public, sum(map(len, text.split())), frozenset(self._names))

    def _statement(self, entry: Any, number: int) -> Statement:
        self._pause()
        _check_fields(entry, self.fields)
        effect = entry.get("Effect")
        if effect is None:
            raise Malformed("Missing required field Effect")
        if effect not in ("Allow", "Deny"):
            raise Malformed(f"Invalid effect: {shown(str(effect))}")
        if not isinstance(entry.get("Sid", ""), str):
            raise Malformed("Invalid policy syntax.")
        who, others = self._read_principals(entry)
        if others and effect == "Allow":
            raise Malformed("Allow with NotPrincipal is not allowed.")
        named_actions, other_actions = either(entry, "Action")
        actions = [self._action(text) for text in texts_of(named_actions, "action")]
        named_resources, other_resources = self._read_resources(entry, actions)
        resources = [self._resource(text) for text in texts_of(named_resources, "resource")]
        if self._checks is not None and not other_actions and not other_resources:
            self._check_actions(actions, resources, self._checks.bucket)
        denies = effect == "Deny"
        return Statement(
            denies=denies, principals=who, others=others, actions=PatternSet(actions, negated=other_actions),
            resources=accounts.resources(resources, negated=other_resources, denies=denies),
            conditions=accounts.clauses(self._conditions(entry.get("Condition", {})), denies=denies),
            number=number, sid=entry.get("Sid", ""),
        )  # fmt: skip

    def _read_principals(self, entry: Mapping[str, Any]) -> tuple[Principals, bool]:
        """Return a statement's principals, and whether they were given as NotPrincipal."""
        who, others = either(entry, "Principal")
        self._denies_named = entry["Effect"] == "Deny" and not others
        return self._principals(who), others

    def _read_resources(self, entry: Mapping[str, Any], actions: list[Pattern]) -> tuple[Any, bool]:
        """Return a statement's unparsed resources, and whether they were given as NotResource."""
        return either(entry, "Resource")

    def _action(self, text: str) -> Pattern:
        pattern = Pattern(text.lower())
        if self._checks is not None and text != EVERYBODY:
            self._pause()
            if not any(_named(pattern)):
                raise Malformed("Policy has invalid action")
        return pattern

    def _resource(self, text: str) -> Pattern:
        """Return a resource pattern without its ARN prefix. Like AWS, reject resources in other buckets."""
        if text == EVERYBODY:
            return Pattern(text)
        if not text.startswith(ARN_PREFIX) or text == ARN_PREFIX:
            raise Malformed("Policy has invalid resource")
        pattern = Pattern(text.removeprefix(ARN_PREFIX), with_variables=self._has_variables)
        if self._checks is not None:
            # The part before the slash must match this bucket's name. If it contains a variable, it cannot be checked
            # here.
            named = Pattern(pattern.text.partition("/")[0], with_variables=self._has_variables)
            if not named.has_variables and not named.matches(self._checks.bucket, no_values):
                raise Malformed("Policy has invalid resource")
        return pattern

    def _check_actions(self, actions: list[Pattern], resources: list[Pattern], bucket: str) -> None:
        """Reject a statement if one of its actions cannot apply to any of its resources.

        For example, GetObject applies to objects, so it is rejected if the statement's only resource is the bucket
        itself.
        """
        on_bucket = any(pattern.has_variables or pattern.matches(bucket, no_values) for pattern in resources)
        on_objects = any(
            pattern.has_variables or "/" in pattern.text or pattern.text.endswith("*") for pattern in resources
        )
        for action in actions:
            self._pause()
            names_bucket, names_objects = _named(action)
            if not ((names_bucket and on_bucket) or (names_objects and on_objects)):
                raise Malformed("Action does not apply to any resource(s) in statement")

    def _principals(self, value: Any) -> Principals:
        if value == EVERYBODY:
            return Principals(everybody=True)
        if not isinstance(value, dict) or not value or not _PRINCIPAL_KINDS.issuperset(value):
            raise Malformed("Invalid principal in policy")
        found = [
            self._of_other_account(kind, text) or self._principal(kind, text)
            for kind, texts in value.items()
            for text in texts_of(texts, "principal")
        ]
        return Principals(
            everybody=any(one.everybody for one in found), ids=frozenset().union(*(one.ids for one in found)),
            names=frozenset().union(*(one.names for one in found)), root=any(one.root for one in found),
            are_federated=any(one.are_federated for one in found),
            roles=frozenset().union(*(one.roles for one in found)),
            bound=frozenset().union(*(one.bound for one in found)),
        )  # fmt: skip

    def _of_other_account(self, kind: str, text: str) -> Principals | None:
        """Return whom a principal with another account's number matches, or None to read it as one of this store's."""
        account = _ACCOUNT_OF.match(text) if kind in ("AWS", "Federated") else None
        if account is None or account[1] == ACCOUNT_ID:
            return None
        arn = _IAM_ARN.fullmatch(text)
        user = arn[3] if arn and kind == "AWS" else None
        is_whole = kind == "AWS" and not user and (arn is not None or text == account[1])
        name = ACCOUNT + account[1] + ("" if is_whole else f"/{user or ''}")
        self._names.add(name)
        if self._checks is not None and not self._checks.is_user(name):
            raise Malformed(
                f"Invalid principal in policy: {shown(text)} is in another account. This store's is {ACCOUNT_ID}."
            )
        if self._ids is not None and name in self._ids:  # a tenant
            return self._user(user, name) if user else Principals(ids=frozenset({self._ids[name]}))
        return None if self._denies_named else Principals(are_federated=kind == "Federated")

    def _principal(self, kind: str, text: str) -> Principals:
        if kind == "Service":
            return Principals(roles=frozenset({SERVICE + text}))
        if kind == "Federated":  # a caller is never an identity provider, so this matches nobody
            return Principals(are_federated=True)
        if text == EVERYBODY and kind == "AWS":
            return Principals(everybody=True)
        if _CANONICAL_ID.fullmatch(text):
            self._require_user(text)
            return Principals(ids=frozenset({text}))
        role = _ROLE_ARN.fullmatch(text)
        if kind == "AWS" and role is not None:
            name, assumed, session = role.groups()
            return self._role(name or assumed, name or f"{assumed}/{session}")
        arn = _IAM_ARN.fullmatch(text)
        if kind != "AWS" or (arn is None and not _ACCOUNT.fullmatch(text)):
            if self._checks is None:
                return Principals()  # an older release accepted this principal, which matches nobody
            raise Malformed("Invalid principal in policy")
        if arn is None or arn.group(2) == "root":
            return Principals(root=True)
        self._require_user(arn[3])
        return self._user(arn[3], arn[3])

    def _user(self, name: str, bound_as: str) -> Principals:
        self._names.add(bound_as)
        ids = [self._ids[bound_as]] if self._ids and bound_as in self._ids else []
        if self._ids is None or self._denies_named:
            renamed = self._ids.get(RENAMED + bound_as, "").split() if self._ids else []
            return Principals(names=frozenset({name}), ids=frozenset(ids + renamed))
        return Principals(bound=frozenset((name, each) for each in ids))

    def _role(self, role: str, sessions: str) -> Principals:
        self._require_user(bound_as := ROLE + role)
        self._names.add(bound_as)
        if self._ids is None or self._denies_named:  # a role cannot be renamed, so its name is enough for a Deny
            return Principals(roles=frozenset({sessions}))
        return Principals(bound=frozenset({(sessions, self._ids[bound_as])} if bound_as in self._ids else ()))

    def _require_user(self, name_or_id: str) -> None:
        if self._checks is not None and not self._checks.is_user(name_or_id):
            raise Malformed(f"Invalid principal in policy: {shown(name_or_id)} does not exist.")

    def _conditions(self, value: Any) -> Iterator[Condition]:
        if not isinstance(value, dict):
            raise Malformed("Invalid policy syntax.")
        for operator, keys in value.items():
            if not isinstance(keys, dict) or not keys:
                raise Malformed("Invalid policy syntax.")
            for key, wanted in keys.items():
                self._pause()
                yield read_condition(
                    operator,
                    key,
                    _wanted(wanted),
                    with_variables=self._has_variables,
                    is_accepted=self._checks is None,
                    takes_any_key=self.takes_any_key,
                )

    def _pause(self) -> None:
        if self._checks is not None:
            self._checks.pause()


def _named(action: Pattern) -> tuple[bool, bool]:
    """Return whether the pattern matches any bucket action, and whether it matches any object action."""
    glob = action.glob(no_values)
    if glob is None:
        return False, False
    return any(map(glob.matches, _ON_BUCKETS)), any(map(glob.matches, _ON_OBJECTS))


def either(entry: Mapping[str, Any], name: str) -> tuple[Any, bool]:
    """Return the value of a field such as "Action", or of its negation, such as "NotAction".

    The second result is true if the statement uses the negation.
    """
    given = [known for known in (name, f"Not{name}") if known in entry]
    if not given:
        raise Malformed(f"Missing required field {name}")
    if len(given) > 1:
        raise Malformed(f"{name} and Not{name} may not be in the same statement")
    return entry[given[0]], given[0] != name


def texts_of(value: Any, what: str) -> list[str]:
    listed = as_list(value)
    if not listed or not all(isinstance(text, str) and text for text in listed):
        raise Malformed(f"Policy has invalid {what}")
    return listed


def _wanted(value: Any) -> list[str]:
    listed = as_list(value)
    if not listed or not all(isinstance(one, str | bool | int | float) for one in listed):
        raise Malformed("Invalid policy syntax.")
    return [str(one).lower() if isinstance(one, bool) else str(one) for one in listed]
