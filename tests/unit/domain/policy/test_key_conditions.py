"""A condition on a master key has the same result for each way to spell that key (S-26)."""

from __future__ import annotations

import pytest

from bleepstore.domain.policy.conditions import read_condition

KEY = "s3:x-amz-server-side-encryption-aws-kms-key-id"
AT_AWS = "arn:aws:kms:eu-west-1:111122223333:key/payroll"


def holds(operator: str, wanted: str, key_id: str) -> bool:
    values = {KEY: (key_id,), "aws:username": ("payroll",)}
    return read_condition(operator, KEY, ["another", wanted], with_variables=True).holds(values.get)


def spellings(name: str) -> list[str]:
    return [name, f"arn:aws:kms:{name}", f"transit/{name}", f"arn:aws:kms:transit/{name}"]


@pytest.mark.parametrize(
    ("test", "wanted"),
    [
        *(("Equals", each) for each in spellings("payroll") + spellings("${aws:username}")),
        *(("Like", each) for each in (*spellings("pay*"), "*:payroll")),
        ("EqualsIgnoreCase", "ARN:AWS:KMS:Payroll"),
    ],
)
def test_a_condition_gives_the_same_result_for_every_spelling_of_a_key_id(test: str, wanted: str) -> None:
    for name, is_meant in (("payroll", True), ("other", False)):
        for key_id in spellings(name):
            assert holds(f"String{test}", wanted, key_id) is is_meant
            assert holds(f"StringNot{test}", wanted, key_id) is not is_meant


@pytest.mark.parametrize("wanted", ["a*", "t*", "*kms*", "arn:aws:kms:*:*:key/*", "mount/*"])
def test_a_wildcard_does_not_match_a_key_ids_prefix_as_its_name(wanted: str) -> None:
    assert not any(holds("StringLike", wanted, key_id) for key_id in spellings("payroll"))


def test_aws_arns_are_compared_without_normalisation() -> None:
    assert holds("StringEquals", AT_AWS, AT_AWS)
    assert holds("ArnLike", "arn:aws:kms:eu-*", AT_AWS)
    assert not holds("StringEquals", "payroll", AT_AWS)
    assert not holds("ArnLike", "arn:aws:kms:*", "")
