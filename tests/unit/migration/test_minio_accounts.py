"""MinIO accepts any account number in a bucket policy's principal, and a copy of such a policy must not be refused."""

from __future__ import annotations

import json

from bleepstore.domain.policy.model import ALLOWED, DENIED
from bleepstore.domain.policy.parser import load, parse
from bleepstore.domain.policy.patterns import no_values
from bleepstore.domain.principals import ANONYMOUS, Principal
from bleepstore.migration.minio.policies import for_anonymous, with_our_account
from tests.api.iam.stores import FOREIGN, arn, reading


def test_a_deny_with_another_number_is_copied_and_a_grant_is_not():
    statements = [
        reading("Allow", ["*", FOREIGN]),
        reading("Allow", arn("root", FOREIGN), Action="s3:PutObject"),
        reading("Deny", [arn("user/ann", FOREIGN)]),
    ]
    copied = with_our_account(for_anonymous({"Statement": statements}))
    policy = load(parse(json.dumps(copied).encode(), "b", "ann".__eq__))
    assert len(policy.statements) == 2
    verdicts = [policy.verdict(each, "s3:GetObject", "b/k", no_values) for each in (ANONYMOUS, Principal("a", "ann"))]
    assert verdicts == [ALLOWED, DENIED]
