"""Tests which objects have a bucket key, and which default encryption a bucket reports."""

from __future__ import annotations

from typing import Any

import pytest

from tests.api.s3 import raw
from tests.api.s3.conftest import ring
from tests.api.s3.naming import fresh_name
from tests.conftest import StartServer
from tests.support.servers import RunningServer

pytestmark = pytest.mark.ci

KMS = {"ServerSideEncryption": "aws:kms"}


@pytest.fixture
def server(shared_server: StartServer) -> RunningServer:
    environ = {"BLEEPSTORE_ENCRYPTION_KEYS": ring("main"), "BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "true"}
    return shared_server(environ=environ)


@pytest.fixture
def s3(server: RunningServer) -> Any:
    return server.client()


@pytest.fixture
def bucket(s3: Any) -> str:
    name = fresh_name()
    s3.create_bucket(Bucket=name)
    return name


def enable(s3: Any, bucket: str) -> None:
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}, "BucketKeyEnabled": True}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})


def has_bucket_key(s3: Any, bucket: str, key: str) -> bool:
    return bool(s3.head_object(Bucket=bucket, Key=key).get("BucketKeyEnabled"))


@pytest.mark.parametrize(
    ("asked", "expected"),
    [({}, True), (KMS, True), ({"BucketKeyEnabled": False}, False), ({"ServerSideEncryption": "AES256"}, False)],
)
def test_bucket_key_follows_the_buckets_setting_unless_the_write_overrides(
    s3: Any, bucket: str, asked: dict[str, Any], expected: bool
) -> None:
    enable(s3, bucket)
    assert s3.put_object(Bucket=bucket, Key="k", **asked).get("BucketKeyEnabled", False) is expected
    s3.delete_bucket_encryption(Bucket=bucket)
    assert has_bucket_key(s3, bucket, "k") is expected


def test_copy_does_not_inherit_the_sources_bucket_key_setting(s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="with", BucketKeyEnabled=True, ContentType="text/css", **KMS)
    s3.copy_object(Bucket=bucket, Key="without", CopySource=f"{bucket}/with", **KMS)
    s3.copy_object(Bucket=bucket, Key="again", CopySource=f"{bucket}/without", BucketKeyEnabled=True, **KMS)
    assert [has_bucket_key(s3, bucket, key) for key in ("without", "again")] == [False, True]
    assert s3.head_object(Bucket=bucket, Key="again")["ContentType"] == "text/css"


def test_appends_and_renames_keep_the_bucket_key_setting(s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="old", Body=b"a", BucketKeyEnabled=True, **KMS)
    assert s3.put_object(Bucket=bucket, Key="old", Body=b"b", WriteOffsetBytes=1)["BucketKeyEnabled"]
    s3.rename_object(Bucket=bucket, Key="new", RenameSource="old")
    assert has_bucket_key(s3, bucket, "new")


def test_a_bucket_without_a_configuration_reports_the_servers_default(s3: Any, bucket: str) -> None:
    def rules() -> Any:
        return s3.get_bucket_encryption(Bucket=bucket)["ServerSideEncryptionConfiguration"]["Rules"]

    assert rules() == [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}, "BucketKeyEnabled": False}]
    enable(s3, bucket)
    assert rules() == [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}, "BucketKeyEnabled": True}]


def test_minio_java_is_told_of_a_bucket_key_only_if_it_is_enabled(server: RunningServer, s3: Any, bucket: str) -> None:
    """It cannot read a rule with that element."""

    def shown() -> bytes:
        agent = {"user-agent": "MinIO (Linux; amd64) minio-java/8.5.17"}
        return raw.request(server, "GET", f"/{bucket}?encryption", headers=agent).body

    assert b"</ApplyServerSideEncryptionByDefault></Rule>" in shown()
    enable(s3, bucket)
    assert b"<BucketKeyEnabled>true<" in shown()
