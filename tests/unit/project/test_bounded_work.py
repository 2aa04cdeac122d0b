"""R-35: small inputs must not cause large amounts of work. Work is measured in function calls."""

from __future__ import annotations

import base64
import json
import random
import re
import sys
from collections.abc import Callable
from functools import partial
from types import FrameType

import pytest

from bleepstore import runtime
from bleepstore.admin.minio import call as minio_call
from bleepstore.auth import post_policy
from bleepstore.auth.authz import admin_actions
from bleepstore.auth.authz.identity_policies import IdentityPolicies
from bleepstore.auth.authz.requirements import S3_ARN
from bleepstore.core.identities import policies, users
from bleepstore.core.identities.attachments import attach_policy
from bleepstore.core.identities.directory import Identities
from bleepstore.core.identities.sealing_key import IdentityKey
from bleepstore.domain.errors import AccessDenied, InvalidRequest, MalformedXML
from bleepstore.domain.identities import Actor, User
from bleepstore.domain.policy import identity as identity_policies
from bleepstore.domain.policy.globs import SHORT_SEGMENT_MAX_CHARS, _starts_of_long
from bleepstore.domain.policy.model import Verdict
from bleepstore.domain.policy.patterns import Pattern
from bleepstore.domain.principals import Principal
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.s3.views.objects.downloads import _keys_in
from bleepstore.s3.xml import tree
from tests.support.iam_users import long_policy

ANN = Principal("a" * 64, "ann")
VALUES = {"aws:username": ("ann",)}.get


def calls_between_pauses(work: Callable[[], object]) -> list[int]:
    """Return how many functions the work calls between the points at which other requests can run."""
    counts = [0]

    def count(frame: FrameType, event: str, _: object) -> None:
        if event == "call" and frame.f_code is runtime.Yielder.pause.__code__:
            counts.append(0)
        counts[-1] += event in ("call", "c_call")

    sys.setprofile(count)
    try:
        work()
    finally:
        sys.setprofile(None)
    return counts


def calls(work: Callable[[], object]) -> int:
    return sum(calls_between_pauses(work))


def long_rights(count: int) -> IdentityPolicies:
    return IdentityPolicies([identity_policies.load(long_policy(f"b{number}")) for number in range(count)])


@pytest.mark.parametrize(
    "ask",
    [
        lambda rights: rights.verdict(ANN, "s3:GetObject", f"{S3_ARN}other/k", VALUES),
        lambda rights: rights.deny(ANN, "s3:GetObject", f"{S3_ARN}other/k", VALUES),
        lambda rights: rights.allow_below(ANN, "s3:GetObject", "other"),
        lambda rights: rights.might_allow(ANN, "iam:GetUser"),
        lambda rights: rights.might_deny(ANN, "kms:Decrypt"),
        lambda rights: admin_actions.allow(rights, "admin:ServerInfo", VALUES),
    ],
)
def test_work_between_yields_does_not_grow_with_the_number_of_policies(
    ask: Callable[[IdentityPolicies], object],
) -> None:
    """Fails if `is_long` is never true."""
    few, many = (max(calls_between_pauses(partial(ask, long_rights(count)))) for count in (10, 40))
    assert many < 1.5 * few


def test_long_policies_are_combined_and_a_deny_wins() -> None:
    many = long_rights(10).policies or ()
    rights = IdentityPolicies([*many, identity_policies.load(long_policy("b3", "Deny"))], [many[:5]])
    assert rights.is_long
    verdicts = [rights.verdict(ANN, "s3:GetObject", f"{S3_ARN}{at}/ann/k", VALUES) for at in ("b2-7", "b3-7", "b8-7")]
    assert verdicts == [Verdict.ALLOWED, Verdict.DENIED, Verdict.DENIED]
    assert IdentityPolicies(many).verdict(ANN, "s3:GetObject", f"{S3_ARN}b2-7/bob/k", VALUES) is Verdict.SILENT


def test_compiling_policies_yields_to_other_requests() -> None:
    """Fails if the identity directory loads all policies without pausing."""
    metadata, by = MemoryStore(), Actor("root", "root-key", "", "")
    identities = Identities(metadata, IdentityKey(metadata, "text"), Principal("r" * 64, "root", "root-key"), {}, {})
    users.create_user(identities, by, "ann", 1)
    users.create_key(identities, by, "ann", 1, key_id="ann-key", secret="ann-secret-key")
    for name in ("p1", "p2", "p3", "p4"):
        policies.put_policy(identities, by, name, long_policy(name), 1)
        attach_policy(identities, by, User, "ann", name)
    counts = calls_between_pauses(partial(identities.credential, "ann-key", 1.0))
    assert max(counts) < sum(counts) / 3


def test_variables_are_not_replaced_in_statements_about_other_resources() -> None:
    """Fails if a pattern's literal prefix is not compared first."""
    asked: list[str] = []
    assert long_rights(1).verdict(ANN, "s3:GetObject", f"{S3_ARN}other/k", asked.append) is Verdict.SILENT
    assert not asked


def test_a_repeated_policy_variable_is_not_copied_or_searched_repeatedly() -> None:
    """Fails if a glob concatenates its segments, or if long segments are not cached."""
    values = {"v": ("a" * 4_000 + "b",)}.get
    glob = Pattern("${v}" * 1_000, with_variables=True).glob(values)
    assert glob is not None
    assert max(len(segment) for run in glob.runs for segment in run) == 4_001
    patterns = [Pattern(f"*${{v}}?{number}*", with_variables=True) for number in range(50)]
    before = _starts_of_long.cache_info().hits
    assert not any(each.matches("a" * 8_000, values) for each in patterns)
    assert _starts_of_long.cache_info().hits - before >= len(patterns) - 1


def test_patterns_with_variables_match_as_regular_expressions_would() -> None:
    chance = random.Random(7)
    for _ in range(2_000):
        value = chance.choice(["", "a", "*", "?b", "ab" * SHORT_SEGMENT_MAX_CHARS])
        pattern = chance.choices(["a", "b", "*", "?", "${v}"], k=chance.randrange(1, 6))
        text = "".join(chance.choices(["a", "b", value], k=chance.randrange(6)))
        meant = "".join({"*": ".*", "?": ".", "${v}": re.escape(value)}.get(each, each) for each in pattern)
        compiled = Pattern("".join(pattern), with_variables=True)
        matches = compiled.matches(text, {"v": (value,)}.get)
        assert matches == bool(re.fullmatch(meant, text)), (pattern, value, text)
        assert text.startswith(compiled.head) or not matches


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_list_of_keys_is_read_as_json(encoding: str) -> None:
    keys = ["a", 'b",]\\', "猫\n"]
    assert _keys_in(f" {json.dumps(keys, indent=1, ensure_ascii=False)}\n".encode(encoding)) == keys
    for wrong in ("", "]", "[]", '["a"', '["a",]', '["a" "b"]', '["a"]]', '["a"] x', '["a",1]', ',"a"]', '["a'):
        with pytest.raises(InvalidRequest):
            _keys_in(wrong.encode(encoding))


def test_a_long_xml_namespace_is_rejected() -> None:
    """Fails without the limit. Each of thousands of short tags would then cost as much as the namespace's length."""
    document = b'<A xmlns="%s"><b/></A>'
    assert tree.parse(document % (b"n" * tree.NAMESPACE_MAX), "A", 1 << 20).name == "A"
    with pytest.raises(MalformedXML):
        tree.parse(document % (b"n" * (tree.NAMESPACE_MAX + 1)), "A", 1 << 20)


def test_duplicate_names_in_an_admin_request_are_removed() -> None:
    """Fails if the list is not deduplicated. 50,000 repetitions of one member would then cause a thousand commits."""
    assert minio_call.Fields.read('{"members": ["b", "a", "b"]}').texts("members") == ["b", "a"]


def form_policy(expiration: str, *conditions: object) -> str:
    return base64.b64encode(json.dumps({"expiration": expiration, "conditions": conditions}).encode()).decode()


def test_post_policy_work_does_not_grow_with_conditions_times_content_types() -> None:
    """Fails if each condition splits the list again."""
    policy = form_policy("2030-01-01T00:00:00Z", *[["starts-with", "$content-type", "a"]] * 200)
    assert calls(partial(post_policy.check, policy, {"content-type": ",".join(["a"] * 2_000)}, 0)) < 20_000


def test_post_policy_expirations_in_years_1_and_9999_do_not_overflow() -> None:
    """Fails with OverflowError if the date is converted to UTC."""
    post_policy.check(form_policy("9999-12-31T23:59:59-01:00"), {}, 0)
    with pytest.raises(AccessDenied, match="expired"):
        post_policy.check(form_policy("0001-01-01T00:00:00+01:00"), {}, 0)
