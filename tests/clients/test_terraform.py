"""The calls that Terraform's AWS provider makes for a bucket with everything: create, refresh, change and destroy.

The provider compares what it reads with what it wrote, and reports each difference as drift. The order of the calls is
that of its version 6. test_opentofu.py runs the provider itself, with fewer resources.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Callable, Iterator
from typing import Any

import boto3
import pytest
from botocore.exceptions import ClientError

from tests.servers import RunningServer

pytestmark = pytest.mark.ci

BUCKET, LOGS = "terraformed", "terraformed-logs"
ACCOUNT = "123456789012"
ARN = f"arn:aws:s3:::{BUCKET}"
Setting = tuple[str, dict[str, Any]]

# What the provider reads at each refresh of aws_s3_bucket, and the error that means "nothing configured".
READS = (
    ("get_bucket_policy", "NoSuchBucketPolicy"),
    ("get_bucket_acl", ""),
    ("get_bucket_cors", "NoSuchCORSConfiguration"),
    ("get_bucket_website", "NoSuchWebsiteConfiguration"),
    ("get_bucket_versioning", ""),
    ("get_bucket_accelerate_configuration", ""),
    ("get_bucket_request_payment", ""),
    ("get_bucket_logging", ""),
    ("get_bucket_lifecycle_configuration", "NoSuchLifecycleConfiguration"),
    ("get_bucket_replication", "ReplicationConfigurationNotFoundError"),
    ("get_bucket_encryption", "ServerSideEncryptionConfigurationNotFoundError"),
    ("get_object_lock_configuration", "ObjectLockConfigurationNotFoundError"),
    ("get_bucket_ownership_controls", "OwnershipControlsNotFoundError"),
    ("get_public_access_block", "NoSuchPublicAccessBlockConfiguration"),
    ("get_bucket_location", ""),
    ("get_bucket_abac", ""),
)


def settings(days: int, origin: str, tag: str) -> dict[str, Setting]:
    """Return the configuration of every resource beside aws_s3_bucket: the setter, and what the getter must answer."""
    policy = {
        "Version": "2012-10-17",
        "Statement": [
            {"Sid": tag, "Effect": "Deny", "Principal": "*", "Action": "s3:DeleteBucket", "Resource": ARN,
             "Condition": {"Bool": {"aws:SecureTransport": "true"}}}
        ],
    }  # fmt: skip
    rule = {
        "ID": tag, "Status": "Enabled", "Filter": {"And": {"Prefix": "tmp/", "Tags": [{"Key": "k", "Value": tag}]}},
        "Expiration": {"Days": days}, "NoncurrentVersionExpiration": {"NoncurrentDays": days},
    }  # fmt: skip
    cors = {"AllowedHeaders": ["*"], "AllowedMethods": ["PUT", "POST"], "AllowedOrigins": [origin],
            "ExposeHeaders": ["ETag"], "MaxAgeSeconds": days}  # fmt: skip
    retention = {"Mode": "GOVERNANCE", "Days": days}
    encryption = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}, "BucketKeyEnabled": False}
    return {
        "bucket_ownership_controls": (
            "OwnershipControls", {"OwnershipControls": {"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]}}),
        "public_access_block": ("PublicAccessBlockConfiguration", {"PublicAccessBlockConfiguration": {
            "BlockPublicAcls": True, "IgnorePublicAcls": True, "BlockPublicPolicy": True, "RestrictPublicBuckets": days > 5}}),
        "bucket_versioning": ("VersioningConfiguration", {"Status": "Enabled"}),
        "bucket_policy": ("Policy", {"Policy": json.dumps(policy)}),
        "bucket_cors": ("CORSConfiguration", {"CORSRules": [cors]}),
        "bucket_lifecycle_configuration": ("LifecycleConfiguration", {"Rules": [rule]}),
        "bucket_encryption": ("ServerSideEncryptionConfiguration",
                              {"ServerSideEncryptionConfiguration": {"Rules": [encryption]}}),
        "object_lock_configuration": ("ObjectLockConfiguration", {"ObjectLockConfiguration": {
            "ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": retention}}}),
        "bucket_logging": ("BucketLoggingStatus", {"LoggingEnabled": {"TargetBucket": LOGS, "TargetPrefix": f"{tag}/"}}),
        "bucket_website": ("WebsiteConfiguration", {"IndexDocument": {"Suffix": "index.html"},
                                                    "ErrorDocument": {"Key": f"{tag}.html"}}),
    }  # fmt: skip


# How the provider destroys each resource. Versioning stays, because object lock needs it.
DESTROYS: tuple[tuple[str, dict[str, Any]], ...] = (
    ("delete_bucket_website", {}),
    ("put_bucket_logging", {"BucketLoggingStatus": {}}),
    ("put_object_lock_configuration", {"ObjectLockConfiguration": {"ObjectLockEnabled": "Enabled"}}),
    ("delete_bucket_encryption", {}),
    ("delete_bucket_lifecycle", {}),
    ("delete_bucket_cors", {}),
    ("delete_bucket_policy", {}),
    ("delete_public_access_block", {}),
    ("delete_bucket_ownership_controls", {}),
)


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    key = base64.b64encode(bytes(32)).decode()
    running = RunningServer(
        tmp_path_factory.mktemp("terraform") / "data", environ={"BLEEPSTORE_ENCRYPTION_KEYS": f"one:{key}"}
    )
    try:
        yield running.start()
    finally:
        running.kill9()


def answer(call: Callable[..., dict[str, Any]], absent: str = "") -> dict[str, Any] | None:
    """Return an answer without what differs each time, or None if nothing is configured."""
    try:
        found = call(Bucket=BUCKET)
    except ClientError as error:
        if not absent or error.response["Error"]["Code"] != absent:
            raise
        return None
    return {name: value for name, value in found.items() if name != "ResponseMetadata"}


def refresh(s3: Any, control: Any) -> dict[str, Any]:
    """Read everything, as `terraform refresh` and `terraform plan` do."""
    s3.head_bucket(Bucket=BUCKET)
    state: dict[str, Any] = {name: answer(getattr(s3, name), absent) for name, absent in READS}
    tags = control.list_tags_for_resource(AccountId=ACCOUNT, ResourceArn=ARN)["Tags"]
    return {**state, "tags": sorted((each["Key"], each["Value"]) for each in tags)}


def apply(s3: Any, wanted: dict[str, Setting]) -> None:
    """Write each resource. The provider reads it back until it is what was written."""
    for name, (argument, document) in wanted.items():
        value = document.get(argument, document)
        getattr(s3, f"put_{name}")(Bucket=BUCKET, **{argument: value})
        read = answer(getattr(s3, f"get_{name}"))
        assert read is not None
        assert {key: read.get(key) for key in document} == document, name


def test_a_bucket_with_everything_shows_no_drift(server: RunningServer) -> None:
    """Create, refresh twice without a difference, change, and destroy."""
    s3 = server.client()
    control = boto3.client(
        "s3control", endpoint_url=server.endpoint, region_name="us-east-1", aws_access_key_id=server.access_key,
        aws_secret_access_key=server.secret_key,
    )  # fmt: skip
    # The SDK puts the account's id before the host name, which an address does not have.
    control.meta.events.register(
        "before-sign.s3-control",
        lambda request, **_: setattr(request, "url", request.url.replace(f"//{ACCOUNT}.", "//")),
    )
    s3.create_bucket(Bucket=LOGS)
    s3.create_bucket(
        Bucket=BUCKET,
        ObjectLockEnabledForBucket=True,
        CreateBucketConfiguration={"Tags": [{"Key": "team", "Value": "a"}]},
    )
    first = settings(5, "https://a.example", "first")
    apply(s3, first)
    created = refresh(s3, control)
    assert created["tags"] == [("team", "a")]
    assert refresh(s3, control) == created
    assert refresh(s3, control) == created

    second = settings(9, "https://b.example", "second")
    apply(s3, second)
    control.tag_resource(AccountId=ACCOUNT, ResourceArn=ARN, Tags=[{"Key": "stage", "Value": "test"}])
    control.untag_resource(AccountId=ACCOUNT, ResourceArn=ARN, TagKeys=["team"])
    changed = refresh(s3, control)
    assert changed["tags"] == [("stage", "test")]
    assert refresh(s3, control) == changed
    assert {name for name in created if created[name] == changed[name]}.isdisjoint(
        {"get_bucket_cors", "get_bucket_policy", "get_bucket_website", "get_bucket_logging", "get_public_access_block"}
    )

    for name, arguments in DESTROYS:
        getattr(s3, name)(Bucket=BUCKET, **arguments)
    s3.delete_bucket(Bucket=BUCKET)
    with pytest.raises(ClientError, match="404"):
        s3.head_bucket(Bucket=BUCKET)
