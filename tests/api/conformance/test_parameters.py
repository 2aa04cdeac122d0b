"""Tests of the parameters that have the same meaning in every operation."""

from __future__ import annotations

import base64
from typing import Any

import pytest

from bleepstore.s3.routing.rule import Level, Rule
from bleepstore.s3.views import all_rules
from tests.api.conformance.model import operations
from tests.api.iam.conftest import Account
from tests.api.s3 import raw
from tests.api.s3.naming import fresh_name
from tests.support.servers import RunningServer

RULES = [
    pytest.param(rule, id=rule.operation)
    for rule in all_rules()
    if rule.level is not Level.SERVICE and rule.operation != "CreateBucket"
]


def target_of(rule: Rule, bucket: str) -> str:
    path = f"/{bucket}/k" if rule.level is Level.OBJECT else f"/{bucket}"
    parameters = [rule.subresource] if rule.subresource else []
    parameters += ["=".join(rule.query)] if rule.query else []
    parameters += ["partNumber=1"] if rule.operation.startswith("UploadPart") else []
    parameters += ["annotationName=a"] if "annotationName" in rule.parameters else []
    return f"{path}?{'&'.join(parameters)}" if parameters else path


@pytest.fixture(scope="module")
def untouched(s3: Any) -> str:
    """A bucket with the object "k", for requests that must change nothing."""
    name = fresh_name()
    s3.create_bucket(Bucket=name)
    s3.put_object(Bucket=name, Key="k", Body=b"kept")
    return name


@pytest.mark.parametrize("rule", RULES)
def test_a_wrong_expected_bucket_owner_is_rejected(server: RunningServer, untouched: str, rule: Rule) -> None:
    """If the bucket has a different owner, every operation is rejected before it has any effect."""
    headers = {"x-amz-expected-bucket-owner": "123456789012"}
    if rule.copies:
        headers["x-amz-copy-source"] = f"/{untouched}/k"
    reply = raw.request(server, rule.method, target_of(rule, untouched), b"x", headers)
    assert reply.status == 403
    assert rule.method == "HEAD" or reply.code == "AccessDenied"
    assert raw.request(server, "GET", f"/{untouched}/k").body == b"kept"


def test_the_expected_owner_is_the_account_id_or_the_canonical_id(server: RunningServer, s3: Any, bucket: str) -> None:
    sts = Account(server, None).client(server.access_key, server.secret_key, "sts")
    for owner in (sts.get_caller_identity()["Account"], s3.get_bucket_acl(Bucket=bucket)["Owner"]["ID"]):
        own = {"Bucket": bucket, "ExpectedBucketOwner": owner}
        s3.get_bucket_versioning(**own)  # takes the WSGI path
        s3.put_object(**own, Key="k")
        s3.copy_object(**own, Key="copy", CopySource=f"{bucket}/k", ExpectedSourceBucketOwner=owner)


WITH_MD5 = [
    each for each in RULES if (known := operations().get(str(each.id))) and "content-md5" in known.headers.values()
]


@pytest.mark.parametrize("rule", WITH_MD5)
def test_a_content_md5_mismatch_leaves_the_object_unchanged(
    server: RunningServer, s3: Any, bucket: str, rule: Rule
) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"kept")
    if rule.operation == "UploadPart":
        upload = s3.create_multipart_upload(Bucket=bucket, Key="k")["UploadId"]
        target = f"/{bucket}/k?uploadId={upload}&partNumber=1"
    else:
        target = target_of(rule, bucket)
    reply = raw.request(server, rule.method, target, b"<x/>", {"Content-MD5": base64.b64encode(bytes(16)).decode()})
    unbuilt = reply.code == "NotImplemented" or rule.subresource in ("retention", "legal-hold")
    assert reply.code == "BadDigest" or unbuilt
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"kept"
