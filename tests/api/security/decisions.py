"""Compares the server's access decisions for users, roles and limits with AWS's rules, on inputs from Hypothesis.

The inputs use only a few names, so that policies often match requests.
"""

from __future__ import annotations

import json
from typing import Any

from hypothesis import strategies as st

from bleepstore.auth.authz import resource as access
from bleepstore.auth.authz.identity import IamIdentity
from bleepstore.auth.authz.identity_policies import IdentityPolicies
from bleepstore.domain import acl as acls
from bleepstore.domain.acl import ALL_USERS, Acl, Grant, GranteeType, Permission
from bleepstore.domain.policy import identity as identity_policies
from bleepstore.domain.principals import ANONYMOUS, Principal
from bleepstore.domain.types import Bucket, Content, Version
from tests.api.security.aws_rules import ABOUT_OBJECTS, Place, Question, Thing, Who, may

STORE, ALICE = "a" * 64, "b" * 64  # the store's account, and the account of a user from the configuration
IAM = "arn:aws:iam::000000000000"
BUCKET = "bbb"
KEYS = ("k", "ann/k", "x")
ON_BUCKET = ("ListBucket", "GetBucketPolicy", "PutBucketPolicy", "GetBucketCORS", "PutBucketAcl")
ON_KEYS = (
    "GetObject", "GetObjectVersion", "GetObjectAttributes", "GetObjectTagging", "GetObjectAcl", "PutObject",
    "DeleteObject", "DeleteObjectVersion",
)  # fmt: skip
ACTIONS = st.sampled_from([
    "*", "s3:*", "s3:Get*", "s3:*Object", "s3:GetObject", "s3:GetObjectAttributes", "s3:PutObject", "s3:DeleteObject*",
    "s3:ListBucket", "s3:*BucketPolicy",
])  # fmt: skip
RESOURCES = st.sampled_from([
    "*", "arn:aws:s3:::*", f"arn:aws:s3:::{BUCKET}", f"arn:aws:s3:::{BUCKET}/*", f"arn:aws:s3:::{BUCKET}*",
    f"arn:aws:s3:::{BUCKET}/k", f"arn:aws:s3:::{BUCKET}/${{aws:username}}/*", "arn:aws:s3:::other/*",
])  # fmt: skip
CONDITIONS = st.sampled_from([
    {}, {}, {}, {}, {"StringEquals": {"aws:PrincipalTag/team": "red"}}, {"StringNotEquals": {"aws:username": "ann"}},
    {"Null": {"aws:username": "true"}}, {"StringLike": {"s3:prefix": ["a*", ""]}},
])  # fmt: skip
PRINCIPALS = st.sampled_from([
    "*", {"AWS": "*"}, {"AWS": f"{IAM}:root"}, {"CanonicalUser": STORE}, {"CanonicalUser": ALICE},
    {"AWS": f"{IAM}:user/ann"}, {"AWS": [f"{IAM}:user/bob", f"{IAM}:role/reader"]}, {"AWS": f"{IAM}:user/alice"},
    {"AWS": "arn:aws:sts::000000000000:assumed-role/reader/one"},
])  # fmt: skip


@st.composite
def statements(draw: st.DrawFn, *, of_bucket: bool) -> dict[str, Any]:
    effect = draw(st.sampled_from(["Allow", "Allow", "Allow", "Deny"]))
    action, resource = (draw(st.sampled_from([name] * 6 + [f"Not{name}"])) for name in ("Action", "Resource"))
    made = {
        "Effect": effect,
        action: draw(st.lists(ACTIONS, min_size=1, max_size=2)),
        resource: draw(st.lists(RESOURCES, min_size=1, max_size=2)),
        "Condition": draw(CONDITIONS),
    }
    if of_bucket:
        others = effect == "Deny" and draw(st.integers(0, 3)) == 0
        made["NotPrincipal" if others else "Principal"] = draw(PRINCIPALS)
    return made


def documents(*, of_bucket: bool = False) -> st.SearchStrategy[dict[str, Any]]:
    listed = st.lists(statements(of_bucket=of_bucket), min_size=1, max_size=3)
    return listed.map(lambda found: {"Version": "2012-10-17", "Statement": found})


SETS = st.lists(documents(), max_size=2)
LIMITS = st.one_of(st.just([]), st.lists(SETS, max_size=2))
CALLERS = st.one_of(
    st.builds(Who, st.just(STORE), st.sampled_from(["ann", "bob"]), policies=SETS, limits=LIMITS),
    st.builds(
        Who,
        st.just(STORE),
        role=st.just("reader"),
        session=st.sampled_from(["one", "two"]),
        policies=SETS,
        limits=LIMITS,
    ),
    st.builds(Who, st.just(STORE), st.just("root"), limits=LIMITS),
    st.builds(Who, st.just(STORE), st.just("bob"), limits=LIMITS, is_federated=st.just(True)),
    st.builds(Who, st.just(ALICE), st.just("alice"), limits=LIMITS, head=st.just("alice")),
    st.builds(Who, st.just(ALICE), st.just("bob"), limits=LIMITS, is_federated=st.just(True), head=st.just("alice")),
    st.just(Who("")),
)
GRANTS = st.sampled_from([frozenset(), frozenset(), frozenset({"*"}), frozenset({STORE}), frozenset({ALICE})])
PLACES = st.builds(
    Place, st.just(BUCKET), st.sampled_from([STORE, STORE, ALICE]), st.one_of(st.none(), documents(of_bucket=True)), GRANTS,
    st.booleans(),
)  # fmt: skip


@st.composite
def questions(draw: st.DrawFn, *actions: str) -> tuple[Who, Question]:
    """Return a caller and their request. Its action is one of `actions`, or any action if none is given."""
    who, place = draw(CALLERS), draw(PLACES)
    values = {} if draw(st.booleans()) else {"s3:prefix": ("ab",)}
    if who.policies is not None:
        values |= {"aws:principaltag/team": ("red",)} if draw(st.booleans()) else {}
    if who.user:
        values |= {"aws:username": (who.user,)}
    action = draw(st.sampled_from(actions or (*ON_BUCKET, *ON_KEYS)))
    if action in ON_BUCKET:
        return who, Question(action, place, values=values)
    thing = draw(st.builds(Thing, st.sampled_from([STORE, STORE, ALICE]), GRANTS))
    return who, Question(action, place, draw(st.sampled_from(KEYS)), thing, values)


class About:
    """The request that the server's access checks see for a `Question`."""

    def __init__(self, asked: Question) -> None:
        self._asked = asked

    def policy_value(self, name: str, version: Version | None = None) -> tuple[str, ...] | None:
        return self._asked.values.get(name.lower())

    def late_keys(self) -> tuple[str, ...]:
        return ()

    def bucket_name(self) -> str:
        return self._asked.place.name


def expected(who: Who, asked: Question) -> bool:
    """Return whether AWS would allow the request. GetObjectAttributes also requires GetObject."""
    needed = [asked.action, *(["GetObject"] if asked.action == "GetObjectAttributes" else [])]
    # Only a listing has a prefix, although our archives and searches carry one while they decide on objects.
    values = {name: value for name, value in asked.values.items() if asked.key is None or name != "s3:prefix"}
    return all(may(who, Question(each, asked.place, asked.key, asked.thing, values), STORE) for each in needed)


def check_decision(who: Who, asked: Question) -> None:
    """Check that the server decides as AWS does.

    Also check that a check without a context allows no caller whom AWS denies, and that the check for many keys agrees
    with the check for one key.
    """
    principal, bucket, about = principal_of(who), bucket_of(asked.place), About(asked)
    version = None if asked.thing is None else _version(asked)
    action, wanted = f"s3:{asked.action}", expected(who, asked)
    said = access.permits(principal, action, bucket, version, asked.key, about)
    assert said == wanted, f"expected {wanted}: {who} {asked}"
    if access.permits(principal, action, bucket, version, asked.key):
        assert wanted, f"from memory: {who} {asked}"
    if asked.key is not None and asked.action not in ABOUT_OBJECTS:
        of_many = access.permits_on_keys(principal, action, bucket, about)(asked.key, about.policy_value)
        assert of_many == wanted, f"of many keys: {who} {asked}"


def principal_of(who: Who) -> Principal:
    if not who.account:
        return ANONYMOUS
    account = Principal(who.account, who.head, is_root=who.account == STORE)
    if who.is_root and not who.limits:
        return account
    limits = [[_load(document) for document in limit] for limit in who.limits]
    policies = None if who.policies is None else [_load(document) for document in who.policies]
    user = "" if who.is_federated else who.user
    roles = frozenset({who.role, f"{who.role}/{who.session}"}) if who.role else frozenset()
    member = IamIdentity(f"{IAM}:{who.user or who.role}", account, IdentityPolicies(policies, limits), user, roles)
    return Principal(who.account, who.user or who.session, is_root=account.is_root and who.is_root, member=member)


def bucket_of(place: Place) -> Bucket:
    found = {} if place.policy is None else {access.POLICY_DOCUMENT: json.dumps(place.policy)}
    found[access.ACL_DOCUMENT] = acls.dump(_acl(place.owner, place.acl))
    if place.is_enforced:
        found[access.OWNERSHIP_DOCUMENT] = access.BUCKET_OWNER_ENFORCED
    return Bucket(1, place.name, place.owner, "us-east-1", 0, documents=found)


def _version(asked: Question) -> Version:
    assert asked.thing is not None
    assert asked.key is not None
    owner = asked.thing.owner
    return Version(
        BUCKET, asked.key, "null", 1, True, False, owner, 0, 0, "", Content(), acl=_acl(owner, asked.thing.acl)
    )  # fmt: skip


def _acl(owner: str, granted: frozenset[str]) -> Acl:
    grants = [
        Grant(GranteeType.GROUP, ALL_USERS, Permission.FULL_CONTROL)
        if each == "*"
        else Grant(GranteeType.CANONICAL_USER, each, Permission.FULL_CONTROL)
        for each in granted
    ]
    return Acl(owner, (*acls.private(owner).grants, *grants))


def _load(document: dict[str, Any]) -> Any:
    return identity_policies.load(json.dumps(document))
