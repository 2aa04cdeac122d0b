"""Tests that the condition keys which every AWS request has are set here too, so that a Deny that uses them works."""

from __future__ import annotations

from typing import Any

import pytest

from bleepstore.domain.names import account_id_of, canonical_id
from bleepstore.domain.policy.condition_keys import PRESENT
from tests.api.s3.conftest import Crowd
from tests.api.s3.naming import fresh_name, refusal
from tests.api.s3.raw import request
from tests.api.security.policies import policy, statement
from tests.conftest import StartServer

# EVERYWHERE lists the condition keys of every request that is signed in its headers, whatever the operation.

EVERYWHERE = [
    "aws:CurrentTime", "aws:EpochTime", "aws:PrincipalAccount", "aws:PrincipalArn", "aws:PrincipalIsAWSService",
    "aws:PrincipalType", "aws:RequestedRegion", "aws:ResourceAccount", "aws:SecureTransport", "aws:SourceIp",
    "aws:UserAgent", "aws:userid", "aws:username", "aws:ViaAWSService", "s3:authType", "s3:ResourceAccount",
    "s3:signatureversion", "s3:x-amz-content-sha256",
]  # fmt: skip
DENIED = (403, "AccessDenied")


@pytest.fixture
def bucket(crowd: Crowd) -> str:
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name)
    crowd.alice.s3.put_object(Bucket=name, Key="k", Body=b"hers")
    return name


@pytest.mark.parametrize("key", EVERYWHERE)
def test_deny_applies_for_each_condition_key_that_every_request_has(crowd: Crowd, bucket: str, key: str) -> None:
    assert key in PRESENT
    put(crowd, bucket, statement(bucket, "GetObject", effect="Deny", condition={"Null": {key: "false"}}))
    assert refusal(crowd.alice.s3.get_object, Bucket=bucket, Key="k") == (403, "AccessDenied")


@pytest.mark.parametrize(
    "condition",
    [
        {"Bool": {"aws:ViaAWSService": "false", "aws:PrincipalIsAWSService": "false"}},
        {"StringEquals": {"aws:RequestedRegion": "us-east-1"}},
        {"StringEquals": {"aws:PrincipalAccount": account_id_of(canonical_id("bob")), "s3:ResourceAccount": "0" * 12}},
        {"DateGreaterThan": {"aws:CurrentTime": "2020-01-01T00:00:00Z", "aws:EpochTime": "1577836800"}},
    ],
)
def test_global_condition_keys_have_the_expected_values(crowd: Crowd, bucket: str, condition: dict[str, Any]) -> None:
    put(crowd, bucket, statement(bucket, "GetObject", who=crowd.bob.id, condition=condition))
    assert crowd.bob.s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"hers"


@pytest.mark.parametrize("spelling", ["s3:ExistingObjectTag", "S3:existingobjecttag"])
def test_object_tag_can_be_a_policy_variable_with_a_case_sensitive_key(
    crowd: Crowd, bucket: str, spelling: str
) -> None:
    """The tag key in a policy variable is case-sensitive, but the rest of the variable's name is not."""
    condition = {"StringEquals": {"aws:username": f"${{{spelling}/Reader}}"}}
    put(crowd, bucket, statement(bucket, "GetObject", who=crowd.bob.id, condition=condition))
    for tag, expected in (("Reader=bob", None), ("reader=bob", DENIED), ("Reader=ann", DENIED)):
        crowd.alice.s3.put_object(Bucket=bucket, Key="k", Body=b"hers", Tagging=tag)
        if expected is None:
            assert crowd.bob.s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"hers"
        else:
            assert refusal(crowd.bob.s3.get_object, Bucket=bucket, Key="k") == expected


def test_policy_can_require_if_none_match_only_on_operations_that_create_objects(crowd: Crowd, bucket: str) -> None:
    """Source: "Enforce conditional writes on Amazon S3 buckets", AWS S3 user guide."""
    unconditional = {"Null": {"s3:if-none-match": "true"}, "Bool": {"s3:ObjectCreationOperation": "true"}}
    put(crowd, bucket, statement(bucket, "PutObject", effect="Deny", condition=unconditional))
    s3, named = crowd.alice.s3, {"Bucket": bucket, "Key": "new"}
    assert refusal(s3.put_object, **named, Body=b"x") == (403, "AccessDenied")
    s3.put_object(**named, Body=b"x", IfNoneMatch="*")
    named = {**named, "Key": "big"}
    upload = s3.create_multipart_upload(**named)["UploadId"]
    part = s3.upload_part(**named, UploadId=upload, PartNumber=1, Body=b"part")
    complete = {**named, "UploadId": upload, "MultipartUpload": {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}}
    assert refusal(s3.complete_multipart_upload, **complete) == (403, "AccessDenied")
    s3.complete_multipart_upload(**complete, IfNoneMatch="*")


@pytest.mark.ci
@pytest.mark.parametrize(
    ("trusted", "said", "is_secure"),
    [
        ("127.0.0.0/8", "https", True),
        ("127.0.0.0/8", "http", False),
        ("127.0.0.0/8", "https, http", False),
        ("127.0.0.0/8", "", False),
        ("10.0.0.0/8", "https", False),
    ],
)
def test_secure_transport_follows_x_forwarded_proto_only_from_a_trusted_proxy(
    shared_server: StartServer, trusted: str, said: str, is_secure: bool
) -> None:
    server = shared_server("--server.trusted_proxies", trusted)
    s3, name = server.client(), fresh_name()
    s3.create_bucket(Bucket=name)
    s3.put_object(Bucket=name, Key="k", Body=b"x")
    insecure = {"Bool": {"aws:SecureTransport": "false"}}
    s3.put_bucket_policy(Bucket=name, Policy=policy(statement(name, "GetObject", effect="Deny", condition=insecure)))
    answer = request(server, "GET", f"/{name}/k", headers={"X-Forwarded-Proto": said})
    assert answer.status == (200 if is_secure else 403)


def put(crowd: Crowd, bucket: str, *statements: dict[str, Any]) -> None:
    crowd.alice.s3.put_bucket_policy(Bucket=bucket, Policy=policy(*statements))
