"""Tests that each operation of a batch job has the effect of the S3 request that it stands for."""

from __future__ import annotations

import json
from datetime import UTC, datetime

import pytest

from tests.api.s3.naming import fresh_name
from tests.conftest import StartServer
from tests.support.jobs import Jobs, generated, outcome, rows

pytestmark = pytest.mark.full

EVERYBODY = "http://acs.amazonaws.com/groups/global/AllUsers"
LATER, EARLIER = datetime(2120, 1, 1, tzinfo=UTC), datetime(2110, 1, 1, tzinfo=UTC)


@pytest.fixture(scope="module")
def jobs(shared_server: StartServer) -> Jobs:
    backends = json.dumps({"cold": {"backend": "memory", "storage_class": "GLACIER"}})
    environ = {"BLEEPSTORE_ENCRYPTION_KEYS": f"k:{'A' * 43}=", "BLEEPSTORE_STORAGE_BACKENDS": backends}
    return Jobs(shared_server(environ=environ))


@pytest.fixture
def bucket(jobs: Jobs) -> str:
    name = fresh_name()
    jobs.s3.create_bucket(Bucket=name, ObjectLockEnabledForBucket=True, ObjectOwnership="ObjectWriter")
    return name


def test_a_copy_keeps_metadata_and_tags_and_reads_the_named_version(jobs: Jobs, bucket: str) -> None:
    old = jobs.s3.put_object(Bucket=bucket, Key="a b", Body=b"old", Metadata={"m": "1"}, Tagging="t=1")["VersionId"]
    jobs.s3.put_object(Bucket=bucket, Key="a b", Body=b"new")
    copy = {"TargetResource": f"arn:aws:s3:::{jobs.bucket}", "TargetKeyPrefix": "copies"}
    job = jobs.run({"S3PutObjectCopy": copy}, f"{bucket},a+b,{old}\n".encode())
    found = jobs.s3.get_object(Bucket=jobs.bucket, Key="copies/a b")
    assert (found["Body"].read(), found["Metadata"], found["TagCount"]) == (b"old", {"m": "1"}, 1)
    assert jobs.report(job)[0][:4] == [bucket, "a%20b", old, "succeeded"]


def test_every_option_of_a_copy_takes_effect(jobs: Jobs, bucket: str) -> None:
    jobs.s3.put_object(Bucket=bucket, Key="a", Body=b"x" * 100_000, Metadata={"m": "1"}, Tagging="t=1")
    described = {
        "CacheControl": "no-cache", "ContentDisposition": "inline", "ContentEncoding": "identity",
        "ContentLanguage": "en", "ContentType": "text/plain",
    }  # fmt: skip
    same_names = {
        "StorageClass": "STANDARD_IA", "ObjectLockLegalHoldStatus": "ON", "ObjectLockMode": "GOVERNANCE",
        "ObjectLockRetainUntilDate": LATER, "BucketKeyEnabled": True,
    }  # fmt: skip
    copy = {
        **same_names,
        "TargetResource": f"arn:aws:s3:::{bucket}",
        "NewObjectMetadata": {**described, "UserMetadata": {"n": "2"}, "HttpExpiresDate": LATER, "SSEAlgorithm": "KMS"},
        "NewObjectTagging": [{"Key": "é +", "Value": "="}],
        "AccessControlGrants": [{"Grantee": {"TypeIdentifier": "uri", "Identifier": EVERYBODY}, "Permission": "READ_ACP"}],
        "RedirectLocation": "/b", "SSEAwsKmsKeyId": "k", "ChecksumAlgorithm": "SHA256",
        "UnModifiedSinceConstraint": LATER,
    }  # fmt: skip
    job = jobs.run({"S3PutObjectCopy": copy}, ManifestGenerator=generated(bucket))
    assert (outcome(job), job["Operation"]) == (("Complete", 1, 0), {"S3PutObjectCopy": copy})

    found = jobs.s3.get_object(Bucket=bucket, Key="a", ChecksumMode="ENABLED")
    expected = {**described, **same_names, "Metadata": {"n": "2"}, "Expires": LATER, "WebsiteRedirectLocation": "/b"}
    assert {name: found.get(name) for name in expected} == expected
    assert (found["ServerSideEncryption"], found["Body"].read()) == ("aws:kms", b"x" * 100_000)
    assert "ChecksumSHA256" in found
    assert jobs.s3.get_object_tagging(Bucket=bucket, Key="a")["TagSet"] == copy["NewObjectTagging"]
    assert [each["Permission"] for each in jobs.s3.get_object_acl(Bucket=bucket, Key="a")["Grants"]] == ["READ_ACP"]

    unmet = {
        "TargetResource": f"arn:aws:s3:::{jobs.bucket}",
        "UnModifiedSinceConstraint": datetime(2000, 1, 1, tzinfo=UTC),
    }
    assert jobs.report(jobs.run({"S3PutObjectCopy": unmet}, rows(bucket, "a")))[0][5] == "PreconditionFailed"


def test_tags_are_deleted_and_acls_are_set(jobs: Jobs, bucket: str) -> None:
    at = {"Bucket": bucket, "Key": "a"}
    jobs.s3.put_object(**at, Tagging="t=1")
    jobs.run({"S3DeleteObjectTagging": {}}, rows(bucket, "a"))
    assert jobs.s3.get_object_tagging(**at)["TagSet"] == []

    jobs.run({"S3PutObjectAcl": {"AccessControlPolicy": {"CannedAccessControlList": "public-read"}}}, rows(bucket, "a"))
    acl = jobs.s3.get_object_acl(**at)
    assert {each["Permission"] for each in acl["Grants"]} == {"FULL_CONTROL", "READ"}
    grant = {"Grantee": {"TypeIdentifier": "id", "Identifier": acl["Owner"]["ID"]}, "Permission": "WRITE_ACP"}
    listed = {"AccessControlList": {"Owner": acl["Owner"], "Grants": [grant]}}
    jobs.run({"S3PutObjectAcl": {"AccessControlPolicy": listed}}, rows(bucket, "a"))
    assert [each["Permission"] for each in jobs.s3.get_object_acl(**at)["Grants"]] == ["WRITE_ACP"]


def test_locks_are_set_and_a_retention_is_shortened_only_with_a_bypass(jobs: Jobs, bucket: str) -> None:
    at = {"Bucket": bucket, "Key": "a"}
    jobs.s3.put_object(**at)
    jobs.run({"S3PutObjectLegalHold": {"LegalHold": {"Status": "ON"}}}, rows(bucket, "a"))
    assert jobs.s3.get_object_legal_hold(**at)["LegalHold"] == {"Status": "ON"}

    for until, bypasses, expected in ((LATER, False, LATER), (EARLIER, False, LATER), (EARLIER, True, EARLIER)):
        retention = {"Retention": {"Mode": "GOVERNANCE", "RetainUntilDate": until}}
        jobs.run({"S3PutObjectRetention": retention | {"BypassGovernanceRetention": bypasses}}, rows(bucket, "a"))
        assert jobs.s3.get_object_retention(**at)["Retention"]["RetainUntilDate"] == expected


def test_archived_objects_are_restored(jobs: Jobs, bucket: str) -> None:
    jobs.s3.put_object(Bucket=bucket, Key="cold", Body=b"x", StorageClass="GLACIER")
    jobs.s3.put_object(Bucket=bucket, Key="warm", Body=b"x")
    restore = {"S3InitiateRestoreObject": {"ExpirationInDays": 2, "GlacierJobTier": "BULK"}}
    job = jobs.run(restore, ManifestGenerator=generated(bucket, MatchAnyStorageClass=["GLACIER"]))
    assert outcome(job) == ("Complete", 1, 0)
    assert "ongoing-request" in jobs.s3.head_object(Bucket=bucket, Key="cold")["Restore"]
