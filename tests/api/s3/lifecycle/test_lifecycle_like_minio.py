"""Tests lifecycle rules that MinIO accepts and AWS rejects.

tests/unit/core/lifecycle/test_worker.py tests their execution.
"""

from __future__ import annotations

from typing import Any

import pytest

from tests.api.s3.conftest import Crowd
from tests.api.s3.naming import fresh_name

WEEK = "<Expiration><Days>7</Days></Expiration>"


@pytest.fixture
def bucket(crowd: Crowd) -> str:
    name = fresh_name()
    crowd.root.s3.create_bucket(Bucket=name)
    return name


def put(crowd: Crowd, bucket: str, action: str, beside: str = "") -> int:
    rule = f"<Rule><ID>rule</ID><Status>Enabled</Status>{action}</Rule>"
    document = f"<LifecycleConfiguration>{beside}{rule}</LifecycleConfiguration>"
    return crowd.request("PUT", f"/{bucket}?lifecycle", document.encode(), by=crowd.root).status


def noncurrent(**fields: object) -> str:
    content = "".join(f"<{name}>{value}</{name}>" for name, value in fields.items())
    return f"<NoncurrentVersionExpiration>{content}</NoncurrentVersionExpiration>"


def rules(crowd: Crowd, bucket: str) -> Any:
    return crowd.root.s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"]


def test_rule_without_a_filter_applies_to_all_objects(crowd: Crowd, bucket: str) -> None:
    assert put(crowd, bucket, WEEK) == 200
    assert rules(crowd, bucket) == [
        {"ID": "rule", "Status": "Enabled", "Filter": {"Prefix": ""}, "Expiration": {"Days": 7}}
    ]
    assert 'rule-id="rule"' in crowd.root.s3.put_object(Bucket=bucket, Key="any/key")["Expiration"]


def test_empty_filter_may_contain_whitespace(crowd: Crowd, bucket: str) -> None:
    assert put(crowd, bucket, WEEK + "<Filter>\n  </Filter>") == 200
    assert rules(crowd, bucket)[0]["Filter"] == {}


def test_newer_noncurrent_versions_is_accepted_without_noncurrent_days(crowd: Crowd, bucket: str) -> None:
    assert put(crowd, bucket, noncurrent(NewerNoncurrentVersions=3)) == 200
    assert rules(crowd, bucket)[0]["NoncurrentVersionExpiration"] == {"NewerNoncurrentVersions": 3}


@pytest.mark.parametrize(
    ("action", "beside", "status"),
    [
        (WEEK, "<Filter><Prefix>tmp/</Prefix></Filter>", 400),
        (WEEK, "<Prefix>tmp/</Prefix>", 400),
        (WEEK + "<filter><Prefix>tmp/</Prefix></filter>", "", 501),
        (WEEK + "<Prefix>tmp/</Prefix><Filter/>", "", 400),
        (WEEK + "<Filter>tmp/</Filter>", "", 400),
        (WEEK + "<Filter><And>tmp/</And></Filter>", "", 400),
        (WEEK + "<Filter><Prefix><Value>tmp/</Value></Prefix></Filter>", "", 400),
        (WEEK + "<Prefix><Value>tmp/</Value></Prefix>", "", 400),
        (noncurrent(NewerNoncurrentVersions=3, Days=30), "", 501),
        (noncurrent(NewerNoncurrentVersions=3, NoncurrentDays=""), "", 400),
        (noncurrent(NewerNoncurrentVersions=3, NoncurrentDays=0), "", 400),
        (noncurrent(NewerNoncurrentVersions=0), "", 400),
        (noncurrent(NewerNoncurrentVersions=-1), "", 400),
        (WEEK + noncurrent(NewerNoncurrentVersions=0), "", 400),
        (WEEK + noncurrent(), "", 400),
    ],
)
def test_malformed_rule_that_could_delete_too_much_is_rejected(
    crowd: Crowd, bucket: str, action: str, beside: str, status: int
) -> None:
    assert put(crowd, bucket, action, beside) == status
