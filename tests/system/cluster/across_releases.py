"""Changes a store through one server and checks the effect through another, which may run another release."""

from __future__ import annotations

import json
import random
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

import boto3
import pytest
from botocore.exceptions import ClientError

from tests.api.s3 import notified
from tests.support.iam_users import ALLOW_ALL, iam_of, new_user, policy
from tests.support.replication import CUSTOMER, ON
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import LONG_PATIENCE_S, wait_until
from tests.support.webhooks import Receiver

MASTER_KEY = {
    "BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false",
    "BLEEPSTORE_ENCRYPTION_KEYS": "main:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=",
}
PART_BYTES = 5 << 20
RETRIES = {"retries": {"total_max_attempts": 10}}  # a busy machine can cause an election at any time
# The size of each kind of object, and the further arguments of its PutObject.
KINDS: dict[str, tuple[int, dict[str, Any]]] = {
    "empty": (0, {}),
    "inline": (100, {"Metadata": {"colour": "red"}, "ContentType": "text/plain", "Tagging": "a=b"}),
    "small": (9_000, {"ChecksumAlgorithm": "SHA256"}),
    "large": (3 << 20, {"ChecksumAlgorithm": "CRC32"}),
    "encrypted-inline": (100, {"ServerSideEncryption": "AES256"}),
    "encrypted": (200_000, {"ServerSideEncryption": "aws:kms"}),
    "customer": (200_000, CUSTOMER),
    "locked": (9_000, {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": datetime(2090, 1, 1, tzinfo=UTC)}),
}


@dataclass
class Sample:
    request: dict[str, str]  # the arguments of GetObject
    body: bytes
    description: dict[str, Any]  # from the server that wrote it


@dataclass
class Exchanges:
    """Remembers all that it has written, so that any server can be compared with it later."""

    receiver: Receiver  # the servers' notification target "primary"
    samples: list[Sample] = field(default_factory=list)
    listings: dict[str, list[Any]] = field(default_factory=dict)
    users: list[tuple[str, str]] = field(default_factory=list)

    def run(self, writer: RunningServer, other: RunningServer) -> None:
        """Write every kind of object and setting through `writer`, and use each through `other`."""
        name, first = f"exchange-{len(self.users)}", len(self.samples)
        ours, theirs = writer.client(**RETRIES), other.client(**RETRIES)
        self._write_versions(ours, theirs, f"{name}-versions")
        self._append(ours, theirs, name)
        self._change_bucket(ours, theirs, f"{name}-settings")
        self._change_user(writer, other, name)
        self._notify_and_replicate(ours, theirs, f"{name}-followed")
        for bucket in (name, f"{name}-versions"):
            self.listings[bucket] = _listing(ours, bucket)
        self.assert_served_by(other, first)

    def assert_served_by(self, server: RunningServer, first: int = 0) -> None:
        """Compare the listings, the users, and the samples from the index `first` on."""
        s3 = server.client(**RETRIES)
        for each in self.samples[first:]:
            is_same = s3.get_object(**each.request)["Body"].read() == each.body
            assert is_same, each.request
            if each.body:
                tail = s3.get_object(**each.request, Range="bytes=-50")["Body"].read()
                assert tail == each.body[-50:], each.request
            description = _description(s3, each.request)
            assert description == each.description, (each.request, description, each.description)
        assert {bucket: _listing(s3, bucket) for bucket in self.listings} == self.listings
        for keys in self.users:
            boto_client(server.endpoint, *keys, **RETRIES).list_buckets()

    def _keep(self, s3: Any, body: bytes, **request: str) -> None:
        self.samples.append(Sample(request, body, _description(s3, request)))

    def _write_versions(self, ours: Any, theirs: Any, bucket: str) -> None:
        dice = random.Random(bucket)
        ours.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
        for key, (size_bytes, options) in KINDS.items():
            body, secret = dice.randbytes(size_bytes), CUSTOMER if key == "customer" else {}
            version = ours.put_object(Bucket=bucket, Key=key, Body=body, **options)["VersionId"]
            self._keep(ours, body, Bucket=bucket, Key=key, VersionId=version, **secret)
        with pytest.raises(ClientError, match="AccessDenied"):
            theirs.delete_object(**self.samples[-1].request)
        theirs.put_object(Bucket=bucket, Key="small", Body=b"a later version")
        theirs.delete_object(Bucket=bucket, Key="large")
        with pytest.raises(ClientError, match="NoSuchKey"):
            ours.get_object(Bucket=bucket, Key="large")

        place, bodies = {"Bucket": bucket, "Key": "parts"}, [dice.randbytes(PART_BYTES), dice.randbytes(9_000)]
        upload = place | {"UploadId": ours.create_multipart_upload(**place, ServerSideEncryption="AES256")["UploadId"]}
        parts = [
            {"PartNumber": number, "ETag": s3.upload_part(**upload, PartNumber=number, Body=body)["ETag"]}
            for number, s3, body in zip((1, 2), (theirs, ours), bodies, strict=True)
        ]
        theirs.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
        self._keep(theirs, b"".join(bodies), **place)

    def _append(self, ours: Any, theirs: Any, bucket: str) -> None:
        """Also delete the source of a copy, so that the sweep must notice that their blob is still in use."""
        place, body = {"Bucket": bucket, "Key": "appended"}, random.Random(bucket).randbytes(27_000)
        ours.create_bucket(Bucket=bucket)
        ours.put_object(**place, Body=body[:9_000])
        theirs.put_object(**place, Body=body[9_000:18_000], WriteOffsetBytes=9_000)
        ours.put_object(**place, Body=body[18_000:], WriteOffsetBytes=18_000)
        self._keep(ours, body, **place)
        ours.put_object(Bucket=bucket, Key="original", Body=body)
        ours.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/original")
        theirs.delete_object(Bucket=bucket, Key="original")
        self._keep(ours, body, Bucket=bucket, Key="copy")

    def _change_bucket(self, ours: Any, theirs: Any, bucket: str) -> None:
        """Change the settings of a bucket that the other server has just used, and so may have cached."""
        place = {"Bucket": bucket, "Key": "key"}
        ours.create_bucket(Bucket=bucket)
        assert not {"VersionId", "ServerSideEncryption"} & theirs.put_object(**place).keys()
        ours.put_bucket_versioning(Bucket=bucket, VersioningConfiguration=ON)
        rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
        ours.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
        assert {"VersionId", "ServerSideEncryption"} <= theirs.put_object(**place).keys()
        theirs.get_object(**place)
        deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
        ours.put_bucket_policy(Bucket=bucket, Policy=policy(deny))
        with pytest.raises(ClientError, match="AccessDenied"):
            theirs.get_object(**place)
        assert json.loads(theirs.get_bucket_policy(Bucket=bucket)["Policy"])["Statement"] == [deny]

    def _change_user(self, writer: RunningServer, other: RunningServer, name: str) -> None:
        iam = iam_of(writer)
        keys = new_user(iam, name, ALLOW_ALL)
        access_key, secret_key = keys.access_key, keys.secret_key
        session = boto3.client(
            "sts", endpoint_url=writer.endpoint, region_name="us-east-1", aws_access_key_id=access_key,
            aws_secret_access_key=secret_key,
        ).get_session_token()["Credentials"]  # fmt: skip
        clients = [
            boto_client(other.endpoint, access_key, secret_key, **RETRIES),
            boto_client(
                other.endpoint, session["AccessKeyId"], session["SecretAccessKey"], token=session["SessionToken"],
                **RETRIES,
            ),
        ]  # fmt: skip
        for s3 in clients:
            s3.get_object(Bucket=name, Key="copy")["Body"].read()
        deny = {"Effect": "Deny", "Action": "s3:GetObject", "Resource": "*"}
        iam.put_user_policy(UserName=name, PolicyName="narrower", PolicyDocument=policy(deny))
        for s3 in clients:
            with pytest.raises(ClientError, match="AccessDenied"):
                s3.get_object(Bucket=name, Key="copy")
        self.users.append((access_key, secret_key))

    def _notify_and_replicate(self, ours: Any, theirs: Any, bucket: str) -> None:
        """One server follows the change feed, so it has to read the other's entries as well as its own."""
        replicas, body = f"{bucket}-replicas", random.Random(bucket).randbytes(9_000)
        for each in (bucket, replicas):
            ours.create_bucket(Bucket=each)
            ours.put_bucket_versioning(Bucket=each, VersioningConfiguration=ON)
        notified.configure(ours, bucket, notified.rule())
        rule = {"Status": "Enabled", "Prefix": "", "Destination": {"Bucket": f"arn:aws:s3:::{replicas}"}}
        ours.put_bucket_replication(Bucket=bucket, ReplicationConfiguration={"Role": "", "Rules": [rule]})
        ours.put_object(Bucket=bucket, Key="ours", Body=body)
        theirs.put_object(Bucket=bucket, Key="theirs", Body=body)
        assert {key for _, key in notified.summary(notified.messages(self.receiver, bucket, 2))} == {"ours", "theirs"}
        wait_until(lambda: ours.list_objects_v2(Bucket=replicas)["KeyCount"] == 2, "the replicas", LONG_PATIENCE_S)
        for key in ("ours", "theirs"):
            self._keep(ours, body, Bucket=replicas, Key=key)


def _description(s3: Any, request: dict[str, str]) -> dict[str, Any]:
    head = s3.head_object(**request, ChecksumMode="ENABLED")
    del head["ResponseMetadata"]
    place = {name: value for name, value in request.items() if name not in CUSTOMER}
    return {**head, "TagSet": s3.get_object_tagging(**place)["TagSet"]}


def _listing(s3: Any, bucket: str) -> list[Any]:
    listed = s3.list_object_versions(Bucket=bucket)
    return [*listed["Versions"], *listed.get("DeleteMarkers", ())]
