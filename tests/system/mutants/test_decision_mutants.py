"""Verifies that the comparison with AWS's rules detects faults injected into the server's access decisions."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

import pytest
from hypothesis import HealthCheck, Phase, given, settings

from bleepstore.auth.authz import identity as members, identity_policies, requirements, resource as access
from bleepstore.auth.authz.identity import IamIdentity
from bleepstore.auth.authz.identity_policies import IdentityPolicies
from bleepstore.domain.policy.model import Principals, Statement, Verdict
from tests.api.security.aws_rules import Place, Question, Thing, Who
from tests.api.security.decisions import ALICE, BUCKET, IAM, STORE, check_decision, questions

Seed = Callable[[pytest.MonkeyPatch], None]
# The rarest fault appears in about 1 of 2,000 examples, and Hypothesis draws different examples whenever constants in
# our code change.
EXAMPLES_MAX = 30_000


def forgets_denials_of_identities(patch: pytest.MonkeyPatch) -> None:
    ruling = identity_policies._ruling

    def deaf(policies: Any, *rest: Any) -> Any:
        found = ruling(policies, *rest)
        found._statements = [each for each in found._statements if not each.denies]
        return found

    patch.setattr(identity_policies, "_ruling", deaf)
    patch.setattr(
        identity_policies,
        "verdict_of",
        lambda policies, who, action, arn, values: deaf(policies, who, action, values, ()).verdict(arn),
    )


def forgets_denials_in_answers_from_memory(patch: pytest.MonkeyPatch) -> None:
    def careless(policies: Any, principal: Any, action: str, arn: str) -> bool:
        asked = [each for one in policies for each in one.statements if each.is_about(principal, action)]
        return any(not each.denies and not each.conditions and each.resources.holds_below(arn) for each in asked)

    patch.setattr(identity_policies, "_allow_below", careless)


def forgets_conditions_in_answers_from_memory(patch: pytest.MonkeyPatch) -> None:
    def careless(policies: Any, principal: Any, action: str, arn: str) -> bool:
        asked = [each for one in policies for each in one.statements if each.is_about(principal, action)]
        return not any(each.denies for each in asked) and any(each.resources.holds_below(arn) for each in asked)

    patch.setattr(identity_policies, "_allow_below", careless)


def forgets_denials_of_buckets(patch: pytest.MonkeyPatch) -> None:
    by_policy = access.by_policy
    patch.setattr(access, "by_policy", lambda *asked: by_policy(*asked) or None)


def adds_limits_to_what_is_allowed(patch: pytest.MonkeyPatch) -> None:
    def widened(self: IdentityPolicies, policies: Any, limits: Any = ()) -> None:
        made(self, None if policies is None else [*policies, *(one for limit in limits for one in limit)])

    made = IdentityPolicies.__init__
    patch.setattr(IdentityPolicies, "__init__", widened)


def lets_buckets_pass_limits(patch: pytest.MonkeyPatch) -> None:
    verdict = IdentityPolicies.verdict

    def silent(self: IdentityPolicies, principal: Any, action: str, arn: str, *rest: Any) -> Verdict:
        found = verdict(self, principal, action, arn, *rest)
        is_denied = self.deny(principal, action, arn, *rest)
        return Verdict.SILENT if found is Verdict.DENIED and not is_denied else found

    patch.setattr(IdentityPolicies, "verdict", silent)


def takes_an_account_for_all_its_users(patch: pytest.MonkeyPatch) -> None:
    cover = Principals.cover
    patch.setattr(Principals, "cover", lambda self, who, with_account=False: cover(self, who, with_account=True))


def denies_an_account_and_not_its_users(patch: pytest.MonkeyPatch) -> None:
    cover = Principals.cover
    patch.setattr(Principals, "cover", lambda self, who, with_account=False: cover(self, who))


def takes_others_for_those_who_are_named(patch: pytest.MonkeyPatch) -> None:
    def covers(self: Statement, principal: Any) -> bool:
        return self.principals.cover(principal, with_account=self.denies)

    patch.setattr(Statement, "covers", covers)


def asks_one_side_across_accounts(patch: pytest.MonkeyPatch) -> None:
    permits = IamIdentity.permits

    def either(self: IamIdentity, principal: Any, action: str, bucket: Any, *rest: Any) -> bool:
        found = permits(self, principal, action, bucket, *rest)
        return found or (bucket is not None and access.by_policy(principal, action, bucket, *rest) is True)

    patch.setattr(IamIdentity, "permits", either)


def gives_users_all_that_their_account_may(patch: pytest.MonkeyPatch) -> None:
    permits = IamIdentity.permits

    def generous(self: IamIdentity, principal: Any, action: str, bucket: Any, *rest: Any) -> bool:
        return permits(self, principal, action, bucket, *rest) or (
            bucket is not None
            and bucket.owner_id != principal.id
            and access.permits(self.account, action, bucket, *rest)
        )

    patch.setattr(IamIdentity, "permits", generous)


def gives_what_others_own(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(access, "is_enforced", lambda _: True)


def reads_attributes_without_the_object(patch: pytest.MonkeyPatch) -> None:
    for action in list(requirements.ALSO_NEEDS):
        patch.delitem(requirements.ALSO_NEEDS, action)


def lets_no_policy_speak_of_itself(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(access, "_is_above_policy", lambda _, action, __: action in access.OWNER_ONLY)


def lets_owners_lock_themselves_out(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(access, "_is_above_policy", lambda *_: False)


def judges_many_keys_by_the_bucket_alone(patch: pytest.MonkeyPatch) -> None:
    """Break DeleteObjects in another account's bucket whose policy delegates the decision to this account."""
    patch.setattr(members.IamIdentity, "_bucket_for_account", lambda _, __, bucket: access.without_policy(bucket))


def rule(effect: str, action: str = "s3:*", **more: Any) -> dict[str, Any]:
    return {"Effect": effect, "Action": [action], "Resource": ["*"], **more}


def policy(*statements: dict[str, Any]) -> dict[str, Any]:
    return {"Version": "2012-10-17", "Statement": list(statements)}


def ann(*statements: dict[str, Any], limit: dict[str, Any] | None = None) -> Who:
    """Return a user in the store's account."""
    return Who(
        STORE, "ann", policies=[policy(*statements)] if statements else [], limits=[[policy(limit)]] if limit else []
    )


def ask(action: str, *statements: dict[str, Any], owner: str = STORE, writer: str = STORE) -> Question:
    """Return a request to a bucket of `owner` whose policy has these statements. The object belongs to `writer`."""
    place = Place(BUCKET, owner, policy(*statements) if statements else None)
    return Question(action, place) if "Bucket" in action else Question(action, place, "k", Thing(writer))


class Case(NamedTuple):
    """A request that exposes a fault, and the start of the comparison's failure message."""

    who: Who
    question: Question
    complaint: str = "expected False"


ALLOW, DENY = rule("Allow"), rule("Deny")
ALLOW_ALL, DENY_ALL = rule("Allow", Principal="*"), rule("Deny", Principal="*")
ROOT, ACCOUNT = Who(STORE, "root"), {"AWS": f"{IAM}:root"}
RED = {"StringEquals": {"aws:PrincipalTag/team": "red"}}

MUTANTS: dict[Seed, Case] = {
    forgets_denials_of_identities: Case(ann(ALLOW, DENY), ask("ListBucket")),
    forgets_denials_in_answers_from_memory: Case(ann(ALLOW, DENY), ask("GetObject")),
    forgets_conditions_in_answers_from_memory: Case(ann(rule("Allow", Condition=RED)), ask("GetObject")),
    forgets_denials_of_buckets: Case(ROOT, ask("GetObject", DENY_ALL)),
    adds_limits_to_what_is_allowed: Case(ann(limit=ALLOW), ask("GetObject")),
    lets_buckets_pass_limits: Case(ann(limit=rule("Allow", "s3:PutObject")), ask("GetObject", ALLOW_ALL)),
    takes_an_account_for_all_its_users: Case(ann(), ask("GetObject", rule("Allow", Principal=ACCOUNT))),
    denies_an_account_and_not_its_users: Case(ann(ALLOW), ask("GetObject", rule("Deny", Principal=ACCOUNT))),
    takes_others_for_those_who_are_named: Case(
        ann(ALLOW), ask("GetObject", rule("Deny", NotPrincipal={"AWS": f"{IAM}:user/alice"}))
    ),
    asks_one_side_across_accounts: Case(ann(), ask("ListBucket", ALLOW_ALL, owner=ALICE)),
    gives_users_all_that_their_account_may: Case(ann(), ask("GetObject", owner=ALICE)),
    gives_what_others_own: Case(ROOT, ask("GetObject", writer=ALICE)),
    reads_attributes_without_the_object: Case(ann(rule("Allow", "s3:GetObjectAttributes")), ask("GetObjectAttributes")),
    lets_no_policy_speak_of_itself: Case(ann(ALLOW), ask("GetBucketPolicy", DENY_ALL)),
    lets_owners_lock_themselves_out: Case(ROOT, ask("GetBucketPolicy", DENY_ALL), "expected True"),
    judges_many_keys_by_the_bucket_alone: Case(
        ann(ALLOW), ask("DeleteObject", rule("Allow", Principal=ACCOUNT), owner=ALICE), "expected True"
    ),
}
# The search finds these faults fast enough only if it is restricted to one action.
ACTIONS: dict[Seed, tuple[str, ...]] = {
    reads_attributes_without_the_object: ("GetObjectAttributes",),
    lets_no_policy_speak_of_itself: ("GetBucketPolicy",),
    lets_owners_lock_themselves_out: ("GetBucketPolicy",),
    judges_many_keys_by_the_bucket_alone: ("DeleteObject",),
}


@pytest.mark.parametrize("seed", MUTANTS, ids=lambda seed: seed.__name__)
def test_wrong_access_decision_is_detected(seed: Seed, monkeypatch: pytest.MonkeyPatch) -> None:
    """S-09."""
    who, question, complaint = MUTANTS[seed]
    check_decision(who, question)
    seed(monkeypatch)
    with pytest.raises(AssertionError, match=f"^{complaint}: "):
        check_decision(who, question)


@pytest.mark.timeout(900)
@pytest.mark.parametrize("seed", MUTANTS, ids=lambda seed: seed.__name__)
def test_generated_requests_expose_each_injected_fault(seed: Seed, monkeypatch: pytest.MonkeyPatch) -> None:
    """S-09: the search stops at the first failure. For the rare faults together, that takes minutes."""
    seed(monkeypatch)

    @settings(
        max_examples=EXAMPLES_MAX, phases=[Phase.generate], derandomize=True, database=None, deadline=None,
        report_multiple_bugs=False, suppress_health_check=list(HealthCheck),
    )  # fmt: skip
    @given(questions(*ACTIONS.get(seed, ())))
    def compare(question: tuple[Who, Question]) -> None:
        check_decision(*question)

    with pytest.raises(AssertionError, match="^(expected (True|False)|from memory|of many keys): "):
        compare()
