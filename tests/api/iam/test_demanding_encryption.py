"""Bucket policies that require a specific master key."""

from __future__ import annotations

import json
import re
from typing import Any

import pytest

from bleepstore.domain.names import names_key
from tests import ROOT
from tests.api.iam.conftest import code_of
from tests.api.iam.key_policies import KEY_ID, deny_puts
from tests.api.s3.conftest import ring
from tests.api.s3.naming import fresh_name
from tests.conftest import StartServer

pytestmark = pytest.mark.ci

MANUAL = ROOT / "docs/tasks/encryption.md"
AT_AWS = "arn:aws:kms:eu-west-1:111122223333:key/1234abcd"


@pytest.fixture(scope="module")
def s3(shared_server: StartServer) -> Any:
    return shared_server(environ={"BLEEPSTORE_ENCRYPTION_KEYS": ring("payroll", "old-payroll")}).client()


@pytest.fixture
def bucket(s3: Any) -> str:
    name = fresh_name()
    s3.create_bucket(Bucket=name)
    return name


def by(key_id: str) -> dict[str, str]:
    return {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": key_id}


def test_documented_bucket_policy_allows_only_the_required_key(s3: Any, bucket: str) -> None:
    section = MANUAL.read_text().partition("## Require a key")[2]
    policy = json.loads(re.findall(r"```json\n(.*?)```", section, re.DOTALL)[0].replace(":::wages", f":::{bucket}"))
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))
    for write in (s3.put_object, s3.create_multipart_upload):
        write(Bucket=bucket, Key="k", **by("payroll"))
        for other in ({}, {"ServerSideEncryption": "AES256"}, by("old-payroll")):
            assert code_of(write, Bucket=bucket, Key="k", **other) == "AccessDenied"


def test_a_key_whose_name_ends_like_the_default_is_not_the_default(s3: Any, bucket: str) -> None:
    """S-26."""
    default = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "payroll"}}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [default]})
    for key_id in ("payroll", "old-payroll"):
        s3.put_object(Bucket=bucket, Key=key_id, Body=b"1", **by(key_id))
    deny_puts(s3, bucket, {"Null": {KEY_ID: "false"}})
    append = {"Bucket": bucket, "Body": b"2", "WriteOffsetBytes": 1}
    assert code_of(s3.put_object, Key="old-payroll", **append) == "AccessDenied"
    assert code_of(s3.rename_object, Bucket=bucket, Key="new", RenameSource="old-payroll") == "AccessDenied"
    s3.put_object(Key="payroll", **append)
    s3.rename_object(Bucket=bucket, Key="new", RenameSource="payroll")


@pytest.mark.parametrize(
    ("given", "stored", "expected"),
    [
        ("main", "main", True),
        ("arn:aws:kms:main", "main", True),
        ("main", "transit/main", True),
        ("transit/main", "main", True),
        ("1234abcd", AT_AWS, True),
        (AT_AWS, AT_AWS, True),
        ("main", "domain", False),
        ("main", "elsewhere/main", False),
        ("abcd", AT_AWS, False),
    ],
)
def test_key_id_matches_only_spellings_of_the_stored_key(given: str, stored: str, expected: bool) -> None:
    assert names_key(given, stored) is expected
