"""A reference implementation of AWS's documented access rules. It is the test oracle, so it shares no server logic.

Each decision evaluates the policies' JSON from scratch, which is slow but keeps the code short. specs/identities.md
lists the deliberate differences from AWS:

 * Limits also narrow what a bucket policy allows.
 * A NotPrincipal exempts a user even if it names only that user.

Source: "Policy evaluation logic" and "Cross-account policy evaluation logic", AWS IAM user guide; "How Amazon S3
authorizes a request", AWS S3 user guide.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from tests.api.security.documented_actions import BY_BUCKET_ACL, BY_OBJECT_ACL, OF_OWNERS_ACCOUNT, ON_KEY, ON_OBJECT
from tests.unit.domain.policy.reference import Values, holds, is_like, listed

Document = Mapping[str, Any]
Documents = Sequence[Document]

# Actions on existing objects. All other actions apply to the bucket, even those that name a key.
ABOUT_OBJECTS = frozenset(action for actions in ON_OBJECT.values() for action in actions.split()) - {
    action for actions in ON_KEY.values() for action in actions.split()
} | {"GetObjectVersion", "GetObjectVersionAcl", "GetObjectVersionAttributes", "GetObjectVersionTagging",
     "PutObjectVersionAcl", "PutObjectVersionTagging", "DeleteObjectVersionTagging"}  # fmt: skip


@dataclass(frozen=True)
class Who:
    """A caller. `account` is a canonical id, or empty for an anonymous caller.

    If `policies` is None, the caller is an account's root user and has all of the account's permissions. `limits` are a
    permissions boundary, session policies or an access key's policies. Each limit is a set of policies that must also
    allow the action. A caller with `is_federated` has a subset of the account's permissions, under their own name.
    """

    account: str
    user: str = ""
    role: str = ""
    session: str = ""
    policies: Documents | None = None
    limits: Sequence[Documents] = ()
    is_federated: bool = False
    head: str = "root"  # the name of the account's root user

    @property
    def root(self) -> Who:
        return Who(self.account, self.head, head=self.head)

    @property
    def is_root(self) -> bool:
        return self.policies is None and not self.is_federated


@dataclass(frozen=True)
class Place:
    """A bucket. `acl`, like an object's ACL, lists the accounts (or "*") that are granted full control."""

    name: str
    owner: str
    policy: Document | None = None
    acl: frozenset[str] = frozenset()
    is_enforced: bool = False


@dataclass(frozen=True)
class Thing:
    """The object that an action applies to."""

    owner: str
    acl: frozenset[str] = frozenset()


@dataclass(frozen=True)
class Question:
    """A request to authorise. `action` has no "s3:" prefix, and `key` is None for the bucket itself."""

    action: str
    place: Place
    key: str | None = None
    thing: Thing | None = None
    values: Values = field(default_factory=dict)

    @property
    def resource(self) -> str:
        return f"arn:aws:s3:::{self.place.name}" + ("" if self.key is None else f"/{self.key}")


def may(who: Who, asked: Question, store: str) -> bool:
    """Return whether AWS would allow the request.

    `store` is the account whose users have policies. Every user of another account is that account's root user.
    """
    place = asked.place
    own = [] if who.policies is None else [who.policies]
    has_say = not (asked.action in OF_OWNERS_ACCOUNT and (who.is_root or who.account != place.owner))
    bucket = effects(place.policy, who, asked, store) if place.policy is not None and has_say else set()
    if "Deny" in bucket or any("Deny" in said(documents, asked) for documents in [*own, *who.limits]):
        return False
    if not all("Allow" in said(limit, asked) for limit in who.limits):
        return False
    by_identity = who.policies is None or "Allow" in said(who.policies, asked)
    by_bucket = "Allow" in bucket and _gives_objects(asked)
    if who.account != "" and who.account == place.owner:
        return by_bucket or (by_identity and _may_account(who, asked, by_bucket=False))
    return by_identity and (by_bucket or _may_account(who, asked, by_bucket=_account_is_named(who, asked, store)))


def _account_is_named(who: Who, asked: Question, store: str) -> bool:
    """Return whether the policy of another account's bucket delegates the action to the caller's account."""
    if asked.place.policy is None or asked.action in OF_OWNERS_ACCOUNT or who.account == "":
        return False
    return effects(asked.place.policy, who.root, asked, store) == {"Allow"} and _gives_objects(asked)


def _may_account(who: Who, asked: Question, *, by_bucket: bool) -> bool:
    """Return whether ownership, an ACL or a bucket policy that names the account allows it the action."""
    place, thing, account = asked.place, asked.thing, who.account
    if by_bucket:
        return True
    if asked.action not in ABOUT_OBJECTS:
        granted = asked.action in BY_BUCKET_ACL and not place.is_enforced
        return (account != "" and account == place.owner) or (granted and bool({account, "*"} & place.acl))
    assert thing is not None
    owner = place.owner if place.is_enforced else thing.owner
    granted = asked.action in BY_OBJECT_ACL and not place.is_enforced
    return (account != "" and account == owner) or (granted and bool({account, "*"} & thing.acl))


def _gives_objects(asked: Question) -> bool:
    """Return whether the bucket policy can grant the request. It grants no access to objects of other owners."""
    if asked.action not in ABOUT_OBJECTS:
        return True
    return asked.thing is not None and (asked.place.is_enforced or asked.thing.owner == asked.place.owner)


def said(documents: Documents, asked: Question) -> set[str]:
    """Return the effects of all statements in an identity's policies that match a request."""
    return {
        each["Effect"]
        for document in documents
        for each in listed(document["Statement"])
        if _is_about(each, asked, asked.resource)
    }


def effects(policy: Document, who: Who, asked: Question, store: str) -> set[str]:
    """Return the effects of all statements in a bucket policy that match a request."""
    return {
        each["Effect"]
        for each in listed(policy["Statement"])
        if _is_about(each, asked, asked.resource) and _names(each, who, store)
    }


def _names(statement: Document, who: Who, store: str) -> bool:
    if "NotPrincipal" in statement:
        return not any(_is(text, who, store) for text in _principals(statement["NotPrincipal"]))
    # A Deny that names an account applies to all its users. After an Allow, they still need a policy of their own.
    whom = [who, who.root] if statement["Effect"] == "Deny" and who.account else [who]
    return any(_is(text, each, store) for text in _principals(statement["Principal"]) for each in whom)


def _principals(value: Any) -> list[str]:
    return [value] if value == "*" else [text for texts in value.values() for text in listed(texts)]


def _is(text: str, who: Who, store: str) -> bool:
    if text == "*":
        return True
    if not who.account:
        return False
    if who.is_federated:
        return False
    if who.policies is None:
        is_root = who.account == store and text.endswith(":root")
        return text == who.account or is_root or text.endswith(f":user/{who.user}")
    if who.role:
        return text.endswith((f":role/{who.role}", f":assumed-role/{who.role}/{who.session}"))
    return text.endswith(f":user/{who.user}")


def _is_about(statement: Document, asked: Question, resource: str) -> bool:
    return (
        _is_chosen(statement, "Action", f"s3:{asked.action}".lower(), asked.values, folds=True)
        and _is_chosen(statement, "Resource", resource, asked.values)
        and all(
            holds(operator, asked.values.get(key.lower()), listed(wanted), asked.values)
            for operator, keys in statement.get("Condition", {}).items()
            for key, wanted in keys.items()
        )
    )


def _is_chosen(statement: Document, name: str, text: str, values: Values, *, folds: bool = False) -> bool:
    patterns = listed(statement[name] if name in statement else statement[f"Not{name}"])
    found = any(is_like(each.lower() if folds else each, text, {} if folds else values) for each in patterns)
    return found == (name in statement)
