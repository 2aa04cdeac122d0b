"""Bucket policies: which documents are rejected as invalid, and how valid ones decide a request."""

from __future__ import annotations

import itertools
import random
import re
from typing import Any

import pytest

from bleepstore.domain.policy import parser as policy_reading
from bleepstore.domain.policy.actions import ON_BUCKETS, ON_OBJECTS
from bleepstore.domain.policy.conditions import Malformed
from bleepstore.domain.policy.globs import SEARCHED_MAX_CHARS
from bleepstore.domain.policy.model import Verdict
from bleepstore.domain.policy.parser import POLICY_MAX_BYTES, load, parse
from bleepstore.domain.policy.patterns import Pattern, no_values
from bleepstore.domain.principals import ANONYMOUS, Principal
from bleepstore.s3.routing.rule import Level
from bleepstore.s3.views import all_rules
from tests.unit.domain.policy.documents import ALLOW, BOB, COSTLY, costly_policy, document, verdict_on_a_long_request

ALICE = Principal("a" * 64, "alice", "key-of-alice")
ROOT = Principal("c" * 64, "root", "key-of-root", is_root=True)
USERS = {ALICE.id, ALICE.name, BOB.id, BOB.name}


def verdict(
    *statements: dict[str, Any],
    who: Principal = BOB,
    action: str = "s3:GetObject",
    resource: str = "b/k",
    values: dict[str, str | tuple[str, ...]] | None = None,
    version: str = "2012-10-17",
) -> Verdict:
    text = parse(document(*statements, version=version).encode(), "b", USERS.__contains__)
    known = {key: (value,) if isinstance(value, str) else value for key, value in (values or {}).items()}
    return load(text).verdict(who, action, resource, known.get)


def allowed(**changes: Any) -> Verdict:
    """Return the verdict of the statement that allows reading, with some of its elements replaced."""
    asked = {name: changes.pop(name) for name in ("who", "action", "resource", "values", "version") if name in changes}
    return verdict({**ALLOW, **changes}, **asked)


def holds(condition: dict[str, Any], **values: str | tuple[str, ...]) -> bool:
    keyed = {key.replace("__", ":").replace("_", "-"): value for key, value in values.items()}
    return allowed(Condition=condition, values=keyed) is Verdict.ALLOWED


# -- rejected policies -------------------------------------------------------------------------------------------


def without(name: str) -> dict[str, Any]:
    return {key: value for key, value in ALLOW.items() if key != name}


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("", "valid JSON"),
        ("[]", "valid JSON"),
        (" {}", "valid JSON"),
        ("{", "valid JSON"),
        ("{" + "[" * 15_000, "valid JSON"),
        ("{}", "Missing required field Statement"),
        ('{"Statement": [], "Version": "2012-10-17"}', "Statement is empty"),
        ('{"Statement": [7]}', "Invalid policy syntax"),
        ('{"Version": "2012-10-18", "Statement": {}}', "valid version"),
        ('{"Version": "2012-10-17", "Version": "2008-10-17", "Statement": {}}', "given twice"),
        ('{"Statements": []}', "Unknown field Statements"),
        (document({**ALLOW, "Efect": "Deny"}), "Unknown field Efect"),
        (document({**ALLOW, "Effect": "deny"}), "Invalid effect"),
        (document({**ALLOW, "Effect": ["Deny"]}), "Invalid effect"),
        (document(without("Effect")), "Missing required field Effect"),
        (document(without("Principal")), "Missing required field Principal"),
        (document(without("Action")), "Missing required field Action"),
        (document(without("Resource")), "Missing required field Resource"),
        (document({**ALLOW, "NotAction": "s3:PutObject"}), "may not be in the same statement"),
        (document({**without("Principal"), "NotPrincipal": {"AWS": ALICE.id}}), "Allow with NotPrincipal"),
        (document({**ALLOW, "Principal": "alice"}), "Invalid principal"),
        (document({**ALLOW, "Principal": {"AWS": "arn:aws:iam::000000000000:user/mallory"}}), "Invalid principal"),
        (document({**ALLOW, "Principal": {"AWS": "arn:aws:iam::000000000000:role/bob"}}), "Invalid principal"),
        (document({**ALLOW, "Principal": {"AWS": "arn:aws:sts::1:assumed-role/Admin/bob"}}), "Invalid principal"),
        (document({**ALLOW, "Principal": {"AWS": "d" * 64}}), "Invalid principal"),
        (document({**ALLOW, "Principal": {"CanonicalUser": "*"}}), "Invalid principal"),
        (document({**ALLOW, "Principal": {"Human": "*"}}), "Invalid principal"),
        (document({**ALLOW, "Principal": {"AWS": []}}), "invalid principal"),
        (document({**ALLOW, "Action": "s3:GetObjekt"}), "invalid action"),
        (document({**ALLOW, "Action": "sqs:*"}), "invalid action"),
        (document({**ALLOW, "Action": []}), "invalid action"),
        (document({**ALLOW, "Resource": "b/*"}), "invalid resource"),
        (document({**ALLOW, "Resource": "arn:aws:s3:::other/*"}), "invalid resource"),
        (document({**ALLOW, "Resource": "arn:aws:s3:::"}), "invalid resource"),
        (document({**ALLOW, "Resource": "arn:aws:s3:::b"}), "does not apply to any resource"),
        (document({**ALLOW, "Action": "s3:ListBucket"}), "does not apply to any resource"),
        (document({**ALLOW, "Condition": []}), "Invalid policy syntax"),
        (document({**ALLOW, "Condition": {"StringIs": {"aws:Referer": "x"}}}), "Invalid Condition type"),
        (document({**ALLOW, "Condition": {"NullIfExists": {"aws:Referer": "true"}}}), "Invalid Condition type"),
        (document({**ALLOW, "Condition": {"StringEquals": {"aws:Colour": "x"}}}), "condition key: aws:Colour"),
        (document({**ALLOW, "Condition": {"StringEquals": {"s3:ExistingObjectTag/": "x"}}}), "invalid condition key"),
        (document({**ALLOW, "Condition": {"StringEquals": {"aws:Referer": {}}}}), "Invalid policy syntax"),
        (document({**ALLOW, "Condition": {"StringEquals": {"aws:Referer": []}}}), "Invalid policy syntax"),
        (document({**ALLOW, "Condition": {"IpAddress": {"aws:SourceIp": "10.0.0.0/33"}}}), "Invalid value"),
        (document({**ALLOW, "Condition": {"NumericLessThan": {"s3:max-keys": "ten"}}}), "Invalid value"),
        (document({**ALLOW, "Condition": {"DateLessThan": {"aws:CurrentTime": "soon"}}}), "Invalid value"),
        (document({**ALLOW, "Condition": {"Bool": {"aws:SecureTransport": "yes"}}}), "Invalid value"),
        (document({**ALLOW, "Sid": "x" * POLICY_MAX_BYTES}), "maximum allowed document size"),
    ],
)
def test_an_invalid_policy_is_rejected_with_the_reason(text: str, said: str) -> None:
    with pytest.raises(Malformed, match=said):
        parse(text.encode(), "b", USERS.__contains__)


def test_invalid_utf_8_is_rejected() -> None:
    with pytest.raises(Malformed, match="valid JSON"):
        parse(document(ALLOW).encode()[:-1] + b"\xff}", "b", USERS.__contains__)


@pytest.mark.parametrize(
    "changes",
    [
        {"Action": "*"},
        {"Action": "s3:*"},
        {"Action": ["S3:getobject", "s3:List*"], "Resource": ["arn:aws:s3:::b", "arn:aws:s3:::b/*"]},
        {"Resource": "arn:aws:s3:::b*"},
        {"Resource": "arn:aws:s3:::*"},
        {"Resource": "*"},
        {"Principal": {"AWS": ["*", ALICE.id]}},
        {"Principal": {"AWS": "000000000000"}},
        {"Principal": {"AWS": "arn:aws:iam::000000000000:root", "Service": "logging.s3.amazonaws.com"}},
        {"Sid": "one", "Condition": {}},
    ],
)
def test_a_valid_policy_is_kept_verbatim(changes: dict[str, Any]) -> None:
    text = document({**ALLOW, **changes})
    assert parse(text.encode(), "b", USERS.__contains__) == text


def test_every_action_of_the_server_can_be_named() -> None:
    """An operation that no policy can name could not be granted to anyone."""
    rules = [rule for rule in all_rules() if rule.level is not Level.SERVICE]
    actions = {action for rule in rules for action in (rule.action, rule.version_action) if action}
    assert actions <= ON_BUCKETS | ON_OBJECTS
    assert not ON_BUCKETS & ON_OBJECTS
    named = {
        (rule.operation, rule.level is Level.OBJECT)
        for rule in rules
        if (rule.action in ON_OBJECTS) != (rule.level is Level.OBJECT)
    }
    assert named == {("DeleteObjects", False), ("PostObject", False), ("DownloadListedObjects", False)}


# -- verdicts ----------------------------------------------------------------------------------------------------


def test_an_explicit_deny_wins_in_any_order() -> None:
    deny = {**ALLOW, "Effect": "Deny", "Resource": "arn:aws:s3:::b/secret/*"}
    for statements in itertools.permutations((ALLOW, deny, ALLOW)):
        assert verdict(*statements, resource="b/k") is Verdict.ALLOWED
        assert verdict(*statements, resource="b/secret/k") is Verdict.DENIED
        assert verdict(*statements, action="s3:PutObject") is Verdict.SILENT


@pytest.mark.parametrize(
    ("principal", "covered"),
    [
        ("*", {ANONYMOUS, ALICE, BOB, ROOT}),
        ({"AWS": "*"}, {ANONYMOUS, ALICE, BOB, ROOT}),
        ({"AWS": "arn:aws:iam::000000000000:user/bob"}, {BOB}),
        ({"AWS": "arn:aws:iam:::user/some/path/alice"}, {ALICE}),
        ({"AWS": [ALICE.id, "arn:aws:iam::000000000000:user/bob"]}, {ALICE, BOB}),
        ({"CanonicalUser": BOB.id}, {BOB}),
        ({"AWS": "arn:aws:iam::000000000000:root"}, {ROOT}),
        ({"Service": "logging.s3.amazonaws.com"}, set()),
    ],
)
def test_each_principal_form_matches_the_expected_callers(principal: Any, covered: set[Principal]) -> None:
    asked = {who: allowed(Principal=principal, who=who) is Verdict.ALLOWED for who in (ANONYMOUS, ALICE, BOB, ROOT)}
    assert {who for who, is_covered in asked.items() if is_covered} == covered


@pytest.mark.parametrize(
    "arn", ["arn:aws:iam::123456789012:role/bob", "arn:aws:sts::123456789012:assumed-role/Admin/bob"]
)
def test_a_role_in_a_stored_policy_matches_no_caller(arn: str) -> None:
    """New policies that name a role are rejected."""
    stored = load(document({**ALLOW, "Principal": {"AWS": arn}}))
    assert {stored.verdict(who, "s3:GetObject", "b/k", no_values) for who in (BOB, ROOT, ANONYMOUS)} == {Verdict.SILENT}


def test_not_principal_denies_everybody_else() -> None:
    deny = {**without("Principal"), "Effect": "Deny", "NotPrincipal": {"AWS": ALICE.id}}
    said = {who.name: verdict(deny, who=who) for who in (ALICE, BOB, ANONYMOUS)}
    assert said == {"alice": Verdict.SILENT, "bob": Verdict.DENIED, "": Verdict.DENIED}


def test_not_action_and_not_resource_match_everything_except_those_listed() -> None:
    deny = {**without("Action"), "Effect": "Deny", "NotAction": "s3:Get*"}
    assert verdict(deny, action="s3:GetObject") is Verdict.SILENT
    assert verdict(deny, action="s3:PutObject") is Verdict.DENIED
    deny = {**without("Resource"), "Effect": "Deny", "NotResource": "arn:aws:s3:::b/open/*"}
    assert verdict(deny, resource="b/open/k") is Verdict.SILENT
    assert verdict(deny, resource="b/k") is Verdict.DENIED


def test_actions_are_case_insensitive_and_resources_are_case_sensitive() -> None:
    assert allowed(Action="S3:GETOBJECT") is Verdict.ALLOWED
    assert allowed(Resource="arn:aws:s3:::b/K") is Verdict.SILENT
    assert allowed(Action="s3:GetObject?*") is Verdict.SILENT


def test_policy_variables_expand_to_literals_rather_than_wildcards() -> None:
    home = {"Resource": "arn:aws:s3:::b/home/${aws:username}/*"}
    assert allowed(**home, resource="b/home/bob/k", values={"aws:username": "bob"}) is Verdict.ALLOWED
    assert allowed(**home, resource="b/home/alice/k", values={"aws:username": "bob"}) is Verdict.SILENT
    assert allowed(**home, resource="b/home/alice/k", values={"aws:username": "*"}) is Verdict.SILENT
    assert allowed(**home, resource="b/home//k") is Verdict.SILENT
    assert allowed(**home, resource="b/home/bob/k", values={"aws:username": ("bob", "alice")}) is Verdict.SILENT
    # The older version of the policy language has no variables.
    assert (
        allowed(**home, resource="b/home/bob/k", values={"aws:username": "bob"}, version="2008-10-17") is Verdict.SILENT
    )
    fallback = {"Resource": "arn:aws:s3:::b/${aws:username, 'nobody'}/${*}"}
    assert allowed(**fallback, resource="b/nobody/*") is Verdict.ALLOWED
    assert allowed(**fallback, resource="b/nobody/k") is Verdict.SILENT


def test_patterns_match_as_regular_expressions_would() -> None:
    random.seed(7)
    for _ in range(3_000):
        pattern = "".join(random.choices("ab*?.", k=random.randrange(1, 7)))
        text = "".join(random.choices("ab.", k=random.randrange(7)))
        expected = re.fullmatch(re.escape(pattern).replace(r"\*", ".*").replace(r"\?", "."), text) is not None
        assert Pattern(pattern).matches(text, lambda _: None) == expected, (pattern, text)
        # Long strings are matched by a different algorithm.
        assert Pattern(f"-*{pattern}").matches("-" * SEARCHED_MAX_CHARS + text, lambda _: None) == (
            re.search(re.escape(pattern).replace(r"\*", ".*").replace(r"\?", ".") + "$", "-" * 9 + text) is not None
        ), (pattern, text)


@pytest.mark.parametrize("changes", COSTLY)
def test_the_largest_policies_can_be_evaluated_for_a_long_key_and_header(changes: dict[str, Any]) -> None:
    """R-35"""
    text = costly_policy(changes)
    parse(text.encode(), "b", USERS.__contains__)
    assert len(text) > POLICY_MAX_BYTES * 0.7
    assert verdict_on_a_long_request(text) is Verdict.SILENT


def test_the_policy_cache_evicts_the_least_recently_used_by_total_size(monkeypatch: pytest.MonkeyPatch) -> None:
    """The cache keeps as many of the most recently used policies as fit."""
    texts = [document({**ALLOW, "Sid": f"{number}" * 4_000}) for number in range(6)]
    monkeypatch.setattr(policy_reading, "LOADED_MAX_BYTES", 3 * len(texts[0]))
    first = load(texts[0])
    for text in texts[1:5]:
        load(text)
        assert load(texts[0]) is first
    last = load(texts[4])
    assert load(texts[4]) is last
    for text in texts[1:4]:
        load(text)
    assert load(texts[0]) is not first


@pytest.mark.parametrize(
    ("condition", "fits", "misses"),
    [
        ({"StringEquals": {"aws:Referer": ["x", "y"]}}, "y", "Y"),
        ({"StringNotEquals": {"aws:Referer": ["x", "y"]}}, "z", "y"),
        ({"StringEqualsIgnoreCase": {"aws:Referer": "x"}}, "X", "z"),
        ({"StringNotEqualsIgnoreCase": {"aws:Referer": "x"}}, "z", "X"),
        ({"StringLike": {"aws:Referer": "http://*.example.com/?"}}, "http://a.b.example.com/1", "http://example.com/1"),
        ({"StringNotLike": {"aws:Referer": "http://*"}}, "https://x", "http://x"),
        ({"ArnLike": {"aws:Referer": "arn:aws:iam::*:user/x"}}, "arn:aws:iam::1:user/x", "arn:aws:iam::1:user/y"),
        ({"ArnNotEquals": {"aws:Referer": "arn:aws:iam::1:user/x"}}, "y", "arn:aws:iam::1:user/x"),
        ({"IpAddress": {"aws:Referer": ["10.1.2.3/8", "::1"]}}, "10.255.0.1", "11.0.0.1"),
        ({"IpAddress": {"aws:Referer": "10.0.0.0/8"}}, "::ffff:10.0.0.1", "::1"),
        ({"NotIpAddress": {"aws:Referer": "10.0.0.0/8"}}, "2001:db8::1", "10.0.0.1"),
        ({"NumericLessThanEquals": {"aws:Referer": 10}}, "10", "10.5"),
        ({"NumericNotEquals": {"aws:Referer": "10"}}, "11", "10.0"),
        ({"NumericGreaterThan": {"aws:Referer": "10"}}, "11", "nan"),
        ({"DateLessThan": {"aws:Referer": "2030-01-01T00:00:00Z"}}, "2029-12-31T23:59:59Z", "2030-01-01T00:00:00Z"),
        ({"DateGreaterThan": {"aws:Referer": "1000"}}, "1970-01-01T00:16:41Z", "1970-01-01T00:16:40+00:00"),
        ({"Bool": {"aws:Referer": True}}, "true", "false"),
    ],
)
def test_condition_operators_handle_matching_other_and_absent_values(
    condition: dict[str, Any], fits: str, misses: str
) -> None:
    negates = "Not" in next(iter(condition))
    assert holds(condition, aws__referer=fits)
    assert not holds(condition, aws__referer=misses)
    assert holds(condition) == negates, "a key that is absent"
    operator, keys = next(iter(condition.items()))
    assert holds({f"{operator}IfExists": keys})
    assert not holds({f"{operator}IfExists": keys}, aws__referer=misses)


def test_the_null_operator_checks_whether_the_key_is_absent() -> None:
    assert holds({"Null": {"s3:x-amz-acl": "true"}})
    assert not holds({"Null": {"s3:x-amz-acl": "true"}}, s3__x_amz_acl="private")
    assert holds({"Null": {"s3:x-amz-acl": False}}, s3__x_amz_acl="private")


def test_for_all_values_and_for_any_value_evaluate_multivalued_keys() -> None:
    every = {"ForAllValues:StringEquals": {"s3:RequestObjectTagKeys": ["a", "b"]}}
    some = {"ForAnyValue:StringLike": {"s3:RequestObjectTagKeys": ["a*"]}}
    assert holds(every, s3__requestobjecttagkeys=("a", "b"))
    assert holds(every)
    assert not holds(every, s3__requestobjecttagkeys=("a", "c"))
    assert holds(some, s3__requestobjecttagkeys=("z", "ab"))
    assert not holds(some)


def test_all_conditions_must_hold() -> None:
    both = {"StringEquals": {"aws:Referer": "x", "aws:UserAgent": "y"}, "Bool": {"aws:SecureTransport": "true"}}
    values = {"aws__referer": "x", "aws__useragent": "y", "aws__securetransport": "true"}
    assert holds(both, **values)
    for name in values:
        assert not holds(both, **{**values, name: "other"})


def test_a_tag_name_in_a_condition_key_is_case_sensitive() -> None:
    condition = {"StringEquals": {"S3:ExistingObjectTag/Security": "public"}}
    assert allowed(Condition=condition, values={"s3:existingobjecttag/Security": "public"}) is Verdict.ALLOWED
    assert allowed(Condition=condition, values={"s3:existingobjecttag/security": "public"}) is Verdict.SILENT


@pytest.mark.parametrize(
    ("changes", "is_public"),
    [
        ({}, True),
        ({"Principal": {"AWS": ALICE.id}}, False),
        ({"Effect": "Deny"}, False),
        ({"Condition": {"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}}, False),
        ({"Condition": {"IpAddress": {"aws:SourceIp": ["10.0.0.0/8", "0.0.0.0/0"]}}}, True),
        ({"Condition": {"IpAddress": {"aws:SourceIp": "10.0.0.0/7"}}}, True),
        ({"Condition": {"IpAddress": {"aws:SourceIp": ["192.0.2.1", "2001:db8::/32"]}}}, False),
        ({"Condition": {"IpAddress": {"aws:SourceIp": "2001:db8::/31"}}}, True),
        ({"Condition": {"NotIpAddress": {"aws:SourceIp": "10.0.0.0/8"}}}, True),
        ({"Condition": {"StringLike": {"aws:SourceVpc": "vpc-*"}}}, True),
        ({"Condition": {"StringEquals": {"aws:SourceVpc": "vpc-91237329"}}}, False),
        ({"Condition": {"StringEquals": {"aws:SourceVpc": ["vpc-91237329", "${aws:username}"]}}}, True),
        ({"Condition": {"StringEqualsIfExists": {"aws:SourceVpc": "vpc-91237329"}}}, True),
        ({"Condition": {"ForAllValues:StringEquals": {"aws:SourceVpc": "vpc-91237329"}}}, True),
        ({"Condition": {"Null": {"aws:SourceVpc": "false"}}}, True),
        (
            {"Condition": {"ArnLike": {"s3:DataAccessPointArn": "arn:aws:s3:us-west-2:123456789012:accesspoint/*"}}},
            False,
        ),
        ({"Condition": {"ArnLike": {"s3:DataAccessPointArn": "arn:aws:s3:us-west-2:*:accesspoint/a"}}}, True),
        ({"Principal": {"Federated": "graph.facebook.com"}}, True),
        ({"Principal": {"Service": "cloudtrail.amazonaws.com"}}, False),
        ({"Condition": {"StringEquals": {"aws:Referer": "x"}}}, True),
        ({"Condition": {"StringLike": {"aws:userid": "*"}}}, True),
        ({"Condition": {"StringEquals": {"aws:userid": "x"}}}, False),
    ],
)
def test_a_policy_is_public_if_it_allows_unrestricted_principals(changes: dict[str, Any], is_public: bool) -> None:
    assert load(document({**ALLOW, **changes})).is_public == is_public
