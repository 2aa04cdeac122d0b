"""S-09: Tests that a policy allows a multipart upload exactly when it allows PutObject with the same encryption."""

from __future__ import annotations

import json

import boto3
import pytest

from tests.api.iam.conftest import Account, code_of, policy
from tests.api.s3.conftest import customer_key
from tests.api.s3.naming import fresh_name
from tests.api.security.write_conditions import KEYS, SSE
from tests.support.emulators import moto

KMS = {"ServerSideEncryption": "aws:kms"}
KEY_ID = f"s3:{SSE}-aws-kms-key-id"
CUSTOMER = customer_key(b"k")
# The condition under which writes are allowed, an upload that meets it, and one that does not.
DEMANDS = {
    "SSE-S3": ({"StringEquals": {f"s3:{SSE}": "AES256"}}, {"ServerSideEncryption": "AES256"}, {}),
    "a master key": ({"StringEquals": {KEY_ID: "b"}}, {**KMS, "SSEKMSKeyId": "b"}, {**KMS, "SSEKMSKeyId": "a"}),
    "the default key": ({"StringEquals": {f"s3:{SSE}": "aws:kms"}, "Null": {KEY_ID: "true"}}, KMS, {**KMS, "SSEKMSKeyId": "b"}),
    "SSE-C": ({"Null": {f"s3:{SSE}-customer-algorithm": "false"}}, CUSTOMER, KMS),
}  # fmt: skip


def account_of(server):
    return Account(server, Account(server, None).client(server.access_key, server.secret_key))


def session(account, bucket, condition):
    """Return a client that may read the bucket, and write it only under the condition."""
    objects = f"arn:aws:s3:::{bucket}/*"
    limit = json.loads(policy("s3:PutObject", resource=objects, Condition=condition))
    limit["Statement"].append({"Effect": "Allow", "Action": "s3:GetObject", "Resource": objects})
    server = account.server
    sts = account.client(server.access_key, server.secret_key, "sts")
    keys = sts.get_federation_token(Name="writer", Policy=json.dumps(limit))["Credentials"]
    return boto3.client(
        "s3", endpoint_url=server.endpoint, region_name="us-east-1", aws_access_key_id=keys["AccessKeyId"],
        aws_secret_access_key=keys["SecretAccessKey"], aws_session_token=keys["SessionToken"],
    )  # fmt: skip


def check_uploads(account, condition, good, bad):
    root, bucket = account.server.client(), fresh_name()
    root.create_bucket(Bucket=bucket)
    root.put_object(Bucket=bucket, Key="source", Body=b"copied")
    s3, where = session(account, bucket, condition), {"Bucket": bucket, "Key": "k"}
    customer = good if good is CUSTOMER else {}
    assert code_of(s3.create_multipart_upload, **where, **bad) == "AccessDenied"
    refused = {**where, "UploadId": root.create_multipart_upload(**where, **bad)["UploadId"]}
    assert code_of(s3.upload_part, **refused, PartNumber=1, **customer) == "AccessDenied"

    upload = {**where, "UploadId": s3.create_multipart_upload(**where, **good)["UploadId"]}
    s3.upload_part(**upload, PartNumber=1, Body=b"sent", **customer)
    copied = s3.upload_part_copy(**upload, PartNumber=2, CopySource=f"{bucket}/source", **customer)["CopyPartResult"]
    for _ in range(2):  # a client retries if the response was lost
        s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 2, "ETag": copied["ETag"]}]})
    found = s3.get_object(**where, **customer)
    assert found["Body"].read() == b"copied"
    assert not [name for name in found["ResponseMetadata"]["HTTPHeaders"] if name.startswith("x-bleepstore")]


@pytest.mark.ci
@pytest.mark.parametrize("name", DEMANDS)
def test_parts_are_authorised_by_the_encryption_of_their_upload(shared_server, name):
    check_uploads(
        account_of(shared_server("--encryption.keys", KEYS, "--encryption.by_default", "false")), *DEMANDS[name]
    )


@pytest.mark.full
def test_parts_are_authorised_by_the_kms_key_name_that_their_upload_used(start_server):
    """The key management service returns the key's ARN, whichever name the request used for the key."""
    with moto() as endpoint:
        kms = boto3.client(
            "kms", endpoint_url=endpoint, region_name="eu-west-1", aws_access_key_id="kms", aws_secret_access_key="kms"
        )
        default, other = (kms.create_key()["KeyMetadata"]["KeyId"] for _ in range(2))
        kms.create_alias(AliasName="alias/other", TargetKeyId=other)
        environ = {
            "AWS_ACCESS_KEY_ID": "kms",
            "AWS_SECRET_ACCESS_KEY": "kms",
            "BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false",
            "BLEEPSTORE_ENCRYPTION_KMS": "aws",
            "BLEEPSTORE_ENCRYPTION_KMS_KEY_ID": default,
            "BLEEPSTORE_ENCRYPTION_KMS_REGION": "eu-west-1",
            "BLEEPSTORE_ENCRYPTION_KMS_ENDPOINT_URL": endpoint,
        }
        account = account_of(start_server(environ=environ))
        for name in (other, "alias/other"):
            check_uploads(account, {"StringEquals": {KEY_ID: name}}, {**KMS, "SSEKMSKeyId": name}, KMS)
