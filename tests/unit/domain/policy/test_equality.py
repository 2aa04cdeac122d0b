"""Compiled policies agree with the reference evaluator, and give the same results for a batch of keys as for each key.

The tests fail with each of these faults:

* A star matches at least one character.
* A network contains only one address.
* A single value satisfies a negated operator.
* Permission is granted to read an object that does not exist.
"""

from __future__ import annotations

import json
from random import Random

import pytest

from bleepstore.auth.authz import resource as access
from bleepstore.domain.policy.model import Verdict
from bleepstore.domain.policy.parser import load
from bleepstore.domain.types import Bucket, Version
from tests.unit.domain.policy import random_policies, reference as policy_reference
from tests.unit.domain.policy.random_policies import ACTIONS, BOB, BUCKET, CALLERS

KEYS = 6
some_policies = pytest.mark.parametrize("policies", [500, pytest.param(3_000, marks=pytest.mark.full)])


class Asked(dict[str, tuple[str, ...]]):
    """The values of a request's condition keys."""

    def policy_value(self, name: str, version: Version | None = None) -> tuple[str, ...] | None:
        return self.get(name.lower())

    def late_keys(self) -> tuple[str, ...]:
        return ()


@some_policies
def test_compiled_policies_agree_with_the_reference_evaluator(policies: int) -> None:
    random, seen = Random(35), set()
    for _ in range(policies):
        document = random_policies.document(random)
        policy = load(json.dumps(document))
        who, action, values = random.choice(CALLERS), random.choice(ACTIONS), Asked(random_policies.values(random))
        ruling = policy.ruling(who, action, values.policy_value)
        for resource in (BUCKET, *(f"{BUCKET}/{random_policies.key(random)}" for _ in range(KEYS))):
            expected = policy_reference.verdict(document, who, action, resource, values)
            said = policy.verdict(who, action, resource, values.policy_value), ruling.verdict(resource)
            assert said == (expected, expected), (document, who, action, resource, values)
            seen.add(expected)
    assert seen == set(Verdict)


@some_policies
def test_batch_authorisation_agrees_with_authorising_each_key(policies: int) -> None:
    random = Random(35)
    for _ in range(policies):
        documents = {access.POLICY_DOCUMENT: json.dumps(random_policies.document(random))}
        bucket = Bucket(1, BUCKET, BOB.id, "us-east-1", 0, documents=documents)
        who, action, about = random.choice(CALLERS), random.choice(ACTIONS), Asked(random_policies.values(random))
        permits = access.permits_on_keys(who, action, bucket, about)
        for key in (random_policies.key(random) for _ in range(KEYS)):
            expected = access.permits(who, action, bucket, None, key, about)
            assert permits(key, about.policy_value) == expected, (documents, who, action, key)
