"""Fills an empty server with examples of every kind of data, using only the S3 API."""

from __future__ import annotations

import json
import random
from datetime import UTC, datetime
from typing import Any

PART_BYTES = 5 << 20
KEYS = ("a", "a/b", "a//c", "a b+c%20", "ü/名前.txt", "~!*'()", "dir/", "x" * 1024)
PUBLIC_READ = {
    "Version": "2012-10-17",
    "Statement": [
        {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::shared/public/*"}
    ],
}


def fill(s3: Any, ann: Any, seed: int = 1) -> None:
    """Create and fill one bucket of each kind.

    The kinds are plain, versioned, suspended, shared, empty, encrypted, locked, changed, settings and visited. `ann` is
    the client of a second user.
    """
    rng = random.Random(seed)
    for name in ("plain", "versioned", "suspended", "empty"):
        s3.create_bucket(Bucket=name)
    _plain(s3, rng)
    _multipart(s3, rng)
    _versions(s3, rng)
    _shared(s3)
    _encrypted(s3, rng)
    _locked(s3, rng)
    _changed(s3, rng)
    _settings(s3)
    _of_another_user(s3, ann, rng)


def fill_versions(s3: Any, seed: int = 1) -> None:
    """Create only the buckets `versioned` and `suspended`, whose contents compress well."""
    rng = random.Random(seed)
    for name in ("versioned", "suspended"):
        s3.create_bucket(Bucket=name)
    _multipart(s3, rng)
    _versions(s3, rng)


def _body(rng: random.Random, size: int) -> bytes:
    """Return bytes that compress well and differ for every object."""
    return (b"%016x" % rng.getrandbits(64) * (size // 16 + 1))[:size]


def _plain(s3: Any, rng: random.Random) -> None:
    s3.put_bucket_tagging(Bucket="plain", Tagging={"TagSet": [{"Key": "team", "Value": "größe"}]})
    s3.put_bucket_acl(Bucket="plain", ACL="public-read")
    for key in KEYS:
        s3.put_object(
            Bucket="plain", Key=key, Body=_body(rng, rng.randrange(2_000)), ContentType="text/plain; charset=utf-8",
            Metadata={"my_key": "value", "note": "two  blanks"}, CacheControl="no-cache", Tagging="k=v&empty=",
            ChecksumAlgorithm="SHA256",
        )  # fmt: skip
    s3.put_object(Bucket="plain", Key="blob", Body=_body(rng, 200_000), ChecksumAlgorithm="CRC32C")
    s3.put_object(Bucket="plain", Key="acl", Body=b"x", ACL="public-read")
    source = {"Bucket": "plain", "Key": "blob"}
    s3.copy_object(
        Bucket="plain", Key="blob-copy", CopySource=source, MetadataDirective="REPLACE", Metadata={"copied": "yes"}
    )
    upload = s3.create_multipart_upload(Bucket="plain", Key="open", Metadata={"a": "b"})["UploadId"]
    s3.upload_part(Bucket="plain", Key="open", UploadId=upload, PartNumber=3, Body=_body(rng, 70_000))


def _multipart(s3: Any, rng: random.Random) -> None:
    s3.put_bucket_versioning(Bucket="versioned", VersioningConfiguration={"Status": "Enabled"})
    for key, algorithm in (("parts", {"ChecksumAlgorithm": "CRC64NVME"}), ("parts-plain", {})):
        upload = {"Bucket": "versioned", "Key": key}
        upload["UploadId"] = s3.create_multipart_upload(**upload, **algorithm)["UploadId"]
        parts = []
        for number, size in ((1, PART_BYTES), (7, PART_BYTES), (10_000, 123)):
            sent = s3.upload_part(**upload, PartNumber=number, Body=_body(rng, size), **algorithm)
            parts.append(
                {"PartNumber": number, **{name: sent[name] for name in ("ETag", "ChecksumCRC64NVME") if name in sent}}
            )
        s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def _versions(s3: Any, rng: random.Random) -> None:
    """Create versions, delete markers, and null versions from before and after versioning was enabled."""
    for bucket in ("versioned", "suspended"):
        s3.put_object(Bucket=bucket, Key="before", Body=_body(rng, 10))
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
        for size in (100, 70_100, 140_100):
            for key in ("before", "k1", "k2"):
                s3.put_object(Bucket=bucket, Key=key, Body=_body(rng, size))
        s3.delete_object(Bucket=bucket, Key="k1")
        s3.delete_object(Bucket=bucket, Key="k2")
        s3.put_object(Bucket=bucket, Key="k2", Body=b"again")
    s3.put_bucket_versioning(Bucket="suspended", VersioningConfiguration={"Status": "Suspended"})
    s3.put_object(Bucket="suspended", Key="k2", Body=b"null version")
    s3.delete_object(Bucket="suspended", Key="before")


def _shared(s3: Any) -> None:
    """Create more keys than fit on one page of a listing."""
    s3.create_bucket(Bucket="shared", ObjectOwnership="BucketOwnerEnforced")
    s3.put_bucket_policy(Bucket="shared", Policy=json.dumps(PUBLIC_READ))
    for number in range(1_200):
        s3.put_object(Bucket="shared", Key=f"public/{number % 7}/{number:05}", Body=b"%d" % number)


def _encrypted(s3: Any, rng: random.Random) -> None:
    """Create objects encrypted with the server's keys, and one with a customer key, which the dump cannot read."""
    s3.create_bucket(Bucket="encrypted")
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(Bucket="encrypted", ServerSideEncryptionConfiguration={"Rules": [rule]})
    for key, size in (("inline", 300), ("blob", 150_000)):
        s3.put_object(Bucket="encrypted", Key=key, Body=_body(rng, size))
    s3.put_object(Bucket="encrypted", Key="customer", Body=b"x", SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32)
    s3.put_object(Bucket="encrypted", Key="kms", Body=b"x", ServerSideEncryption="aws:kms", BucketKeyEnabled=True)
    upload = {"Bucket": "encrypted", "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    part = s3.upload_part(**upload, PartNumber=3, Body=_body(rng, 140_000))  # encrypted bytes do not compress
    parts = [{"PartNumber": 3, "ETag": part["ETag"]}]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def _locked(s3: Any, rng: random.Random) -> None:
    """Create locked versions, and a lifecycle rule that would otherwise delete them."""
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    rules = [
        {"ID": "old", "Status": "Enabled", "Filter": {"Prefix": "log/"}, "Expiration": {"Days": 30_000}},
        {
            "ID": "off",
            "Status": "Disabled",
            "Filter": {"Prefix": ""},
            "NoncurrentVersionExpiration": {"NoncurrentDays": 1},
        },
    ]
    s3.put_bucket_lifecycle_configuration(Bucket="locked", LifecycleConfiguration={"Rules": rules})
    until = datetime(2120, 1, 1, tzinfo=UTC)
    for mode in ("GOVERNANCE", "COMPLIANCE"):
        s3.put_object(
            Bucket="locked", Key=f"log/{mode}", Body=_body(rng, 90_000), ObjectLockMode=mode,
            ObjectLockRetainUntilDate=until,
        )  # fmt: skip
    s3.put_object(Bucket="locked", Key="held", Body=b"held", ObjectLockLegalHoldStatus="ON")


def _changed(s3: Any, rng: random.Random) -> None:
    """Annotate, append to and rename objects, both without and with versioning."""
    s3.create_bucket(Bucket="changed")
    for prefix in ("plain/", "versioned/"):
        for name, size in (("small", 300), ("large", 90_000)):
            where = {"Bucket": "changed", "Key": f"{prefix}{name}"}
            s3.put_object(**where, Body=_body(rng, size))
            for annotation in ("note", "größe"):
                s3.put_object_annotation(**where, AnnotationName=annotation, AnnotationPayload=_body(rng, 50))
            for length in (7, 80_000):
                s3.put_object(**where, Body=_body(rng, length), WriteOffsetBytes=size)
                size += length
            s3.rename_object(Bucket="changed", Key=f"{prefix}renamed-{name}", RenameSource=f"/changed/{prefix}{name}")
        s3.put_bucket_versioning(Bucket="changed", VersioningConfiguration={"Status": "Enabled"})


def _settings(s3: Any) -> None:
    """Create a bucket with every configuration that the other buckets lack."""
    name = {"Bucket": "settings"}
    s3.create_bucket(**name)
    rule = {"AllowedMethods": ["GET", "PUT"], "AllowedOrigins": ["https://*.example.com"], "MaxAgeSeconds": 60}
    s3.put_bucket_cors(**name, CORSConfiguration={"CORSRules": [rule]})
    pages = {"IndexDocument": {"Suffix": "index.html"}, "ErrorDocument": {"Key": "error.html"}}
    s3.put_bucket_website(**name, WebsiteConfiguration=pages)
    # Logs are never delivered to a Requester Pays bucket, so its keys stay as they were dumped.
    logging = {"LoggingEnabled": {"TargetBucket": "settings", "TargetPrefix": "log/"}}
    s3.put_bucket_logging(**name, BucketLoggingStatus=logging)
    s3.put_bucket_versioning(**name, VersioningConfiguration={"Status": "Enabled", "MFADelete": "Disabled"})
    keeps = {"ID": "three", "Status": "Enabled", "NoncurrentVersionExpiration": {"NewerNoncurrentVersions": 3}}
    s3.put_bucket_lifecycle_configuration(**name, LifecycleConfiguration={"Rules": [keeps]})
    s3.put_bucket_accelerate_configuration(**name, AccelerateConfiguration={"Status": "Suspended"})
    s3.put_bucket_request_payment(**name, RequestPaymentConfiguration={"Payer": "Requester"})
    s3.put_public_access_block(**name, PublicAccessBlockConfiguration={"BlockPublicAcls": True})


def _of_another_user(s3: Any, ann: Any, rng: random.Random) -> None:
    """Create objects as a second user, in that user's own bucket and in one of root's."""
    ann.create_bucket(Bucket="anns")
    ann.put_bucket_versioning(Bucket="anns", VersioningConfiguration={"Status": "Enabled"})
    for size in (500, 70_000):
        ann.put_object(Bucket="anns", Key="k", Body=_body(rng, size))
    ann.put_bucket_acl(Bucket="anns", ACL="public-read")  # so that root can list the bucket for the dump
    s3.create_bucket(Bucket="visited")
    s3.put_bucket_acl(Bucket="visited", ACL="public-read-write")
    ann.put_object(Bucket="visited", Key="anns", Body=_body(rng, 900), ACL="bucket-owner-full-control")
