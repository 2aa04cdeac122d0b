"""A master key can also be named arn:aws:kms:NAME, as in MinIO."""

from __future__ import annotations

from typing import Any

import pytest

from tests.api.iam.conftest import Account, code_of
from tests.api.iam.key_policies import KEY_ID, deny_puts
from tests.api.s3.conftest import ring
from tests.api.s3.naming import fresh_name
from tests.conftest import StartServer
from tests.support.servers import ACCESS_KEY, SECRET_KEY

pytestmark = pytest.mark.ci

SPELLINGS = ("second", "arn:aws:kms:second")
DEFAULT = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "arn:aws:kms:second"}


@pytest.fixture(scope="module")
def account(shared_server: StartServer) -> Account:
    server = shared_server(environ={"BLEEPSTORE_ENCRYPTION_KEYS": ring("first", "second")})
    return Account(server, Account(server, None).client(ACCESS_KEY, SECRET_KEY))


@pytest.fixture
def s3(account: Account) -> Any:
    return account.server.client()


@pytest.fixture
def bucket(s3: Any) -> str:
    name = fresh_name()
    s3.create_bucket(Bucket=name)
    return name


def put(s3: Any, bucket: str, key_id: str) -> Any:
    return s3.put_object(Bucket=bucket, Key="k", Body=b"bytes", ServerSideEncryption="aws:kms", SSEKMSKeyId=key_id)


def set_default(s3: Any, bucket: str) -> None:
    rules = {"Rules": [{"ApplyServerSideEncryptionByDefault": DEFAULT}]}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration=rules)


def test_arn_spelling_selects_the_key_in_requests_and_bucket_defaults(s3: Any, bucket: str) -> None:
    assert put(s3, bucket, "arn:aws:kms:second")["SSEKMSKeyId"] == "second"
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"bytes"
    for key_id in ("arn:aws:kms:", "arn:aws:kms:third", "arn:aws:kms:arn:aws:kms:second"):
        assert code_of(put, s3=s3, bucket=bucket, key_id=key_id) == "KMS.NotFoundException"
    set_default(s3, bucket)
    assert s3.put_object(Bucket=bucket, Key="by-default")["SSEKMSKeyId"] == "second"
    (found,) = s3.get_bucket_encryption(Bucket=bucket)["ServerSideEncryptionConfiguration"]["Rules"]
    assert found["ApplyServerSideEncryptionByDefault"] == DEFAULT


def test_rename_treats_the_key_as_the_bucket_default_when_spelt_as_an_arn(
    s3: Any, bucket: str, account: Account
) -> None:
    set_default(s3, bucket)
    deny_puts(s3, bucket, {"Null": {KEY_ID: "false"}})
    user = account.user("AmazonS3FullAccess")
    user.s3.put_object(Bucket=bucket, Key="old")
    user.s3.rename_object(Bucket=bucket, Key="new", RenameSource="old")
    assert s3.head_object(Bucket=bucket, Key="new")["SSEKMSKeyId"] == "second"


@pytest.mark.parametrize("denied", SPELLINGS)
def test_a_buckets_policy_denies_a_key_in_both_spellings(s3: Any, bucket: str, account: Account, denied: str) -> None:
    """S-26."""
    deny_puts(s3, bucket, {"StringEquals": {KEY_ID: denied}})
    user = account.user("AmazonS3FullAccess")
    assert {code_of(put, s3=user.s3, bucket=bucket, key_id=each) for each in SPELLINGS} == {"AccessDenied"}
    put(user.s3, bucket, "arn:aws:kms:first")


def test_kms_deny_applies_to_both_spellings(bucket: str, account: Account) -> None:
    """S-26."""
    user = account.user("AmazonS3FullAccess")
    user.allow(account, "kms:GenerateDataKey", effect="Deny", resource="arn:aws:kms:*:*:key/second")
    assert {code_of(put, s3=user.s3, bucket=bucket, key_id=each) for each in SPELLINGS} == {"AccessDenied"}
    put(user.s3, bucket, "arn:aws:kms:first")
