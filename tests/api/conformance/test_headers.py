"""Tests the effect of those parameters of object operations that no other test uses."""

from __future__ import annotations

import base64
import secrets
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from botocore.exceptions import ClientError

from bleepstore.domain.digests import CHECKSUM_ALGORITHMS, checksum_of
from tests.api.s3.conftest import customer_key, ring
from tests.conftest import StartServer
from tests.support.servers import RunningServer

DESCRIBED = {
    "CacheControl": "no-store", "ContentDisposition": "attachment", "ContentEncoding": "gzip", "ContentLanguage": "de",
    "ContentType": "text/css", "Metadata": {"a": "b"},
}  # fmt: skip
EXPIRES = datetime(2040, 1, 1, tzinfo=UTC)
PART = bytes(5 << 20)


@pytest.fixture(scope="module")
def server(shared_server: StartServer) -> RunningServer:
    """A server with encryption keys, so that every encryption parameter can be tested."""
    return shared_server(environ={"BLEEPSTORE_ENCRYPTION_KEYS": ring("first", "second")})


@pytest.fixture(scope="module")
def s3(server: RunningServer) -> Any:
    return server.client()


@pytest.fixture
def bucket(s3: Any) -> str:
    name = f"headers-{secrets.token_hex(6)}"
    s3.create_bucket(Bucket=name, ObjectOwnership="ObjectWriter")
    return name


def owner(s3: Any) -> str:
    return str(s3.list_buckets()["Owner"]["ID"])


def grants(s3: Any) -> dict[str, str]:
    names = ("GrantFullControl", "GrantRead", "GrantReadACP", "GrantWriteACP")
    return dict.fromkeys(names, f'id="{owner(s3)}"')


def permissions(acl: dict[str, Any]) -> set[str]:
    return {grant["Permission"] for grant in acl["Grants"]}


def refused(call: Any, **arguments: Any) -> int:
    with pytest.raises(ClientError) as caught:
        call(**arguments)
    return int(caught.value.response["ResponseMetadata"]["HTTPStatusCode"])


def test_put_copy_and_multipart_store_object_headers_and_grants(s3: Any, bucket: str) -> None:
    described = {**DESCRIBED, "Expires": EXPIRES, "WebsiteRedirectLocation": "/there"}
    s3.put_object(Bucket=bucket, Key="put", Body=b"x", **described)
    upload = s3.create_multipart_upload(Bucket=bucket, Key="parts", **described, **grants(s3))
    where = {"Bucket": bucket, "Key": "parts", "UploadId": upload["UploadId"]}
    part = s3.upload_part(**where, PartNumber=1, Body=b"x")
    s3.complete_multipart_upload(**where, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]})
    source = {"Bucket": bucket, "Key": "put"}
    s3.copy_object(
        Bucket=bucket, Key="copy", CopySource=source, MetadataDirective="REPLACE", ChecksumAlgorithm="SHA1",
        **described, **grants(s3),
    )  # fmt: skip
    s3.copy_object(Bucket=bucket, Key="open", CopySource=source, ACL="public-read")
    for key in ("put", "parts", "copy"):
        found = s3.head_object(Bucket=bucket, Key=key)
        assert {name: found[name] for name in described} == described
    for key in ("parts", "copy"):
        found = permissions(s3.get_object_acl(Bucket=bucket, Key=key))
        assert found == {"FULL_CONTROL", "READ", "READ_ACP", "WRITE_ACP"}
    assert "READ" in permissions(s3.get_object_acl(Bucket=bucket, Key="open"))
    assert s3.head_object(Bucket=bucket, Key="copy", ChecksumMode="ENABLED")["ChecksumSHA1"]


def test_acls_are_replaced_by_grants_in_headers(s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"x")
    wanted = {**grants(s3), "GrantWrite": f'id="{owner(s3)}"'}
    s3.put_bucket_acl(Bucket=bucket, **wanted)
    s3.put_object_acl(Bucket=bucket, Key="k", **wanted)
    assert permissions(s3.get_bucket_acl(Bucket=bucket)) == {"FULL_CONTROL", "READ", "READ_ACP", "WRITE", "WRITE_ACP"}
    assert {"READ_ACP", "WRITE_ACP"} <= permissions(s3.get_object_acl(Bucket=bucket, Key="k"))


def test_copies_check_source_and_destination_preconditions(s3: Any, bucket: str) -> None:
    etag = s3.put_object(Bucket=bucket, Key="k", Body=PART)["ETag"]
    before, after = datetime.now(UTC) - timedelta(days=1), datetime.now(UTC) + timedelta(hours=1)
    upload = s3.create_multipart_upload(Bucket=bucket, Key="parts")["UploadId"]
    copy = {"Bucket": bucket, "CopySource": {"Bucket": bucket, "Key": "k"}}
    part = {**copy, "Key": "parts", "UploadId": upload, "PartNumber": 1}
    held = {"CopySourceIfMatch": etag, "CopySourceIfUnmodifiedSince": after}, {
        "CopySourceIfNoneMatch": '"x"', "CopySourceIfModifiedSince": before}  # fmt: skip
    for conditions in held:
        s3.copy_object(**copy, Key="copy", ExpectedSourceBucketOwner=owner(s3), **conditions)
        s3.upload_part_copy(**part, ExpectedSourceBucketOwner=owner(s3), **conditions)
    for condition in ({"CopySourceIfMatch": '"x"'}, {"CopySourceIfNoneMatch": etag}, {"CopySourceIfModifiedSince": after},
                      {"CopySourceIfUnmodifiedSince": before}):  # fmt: skip
        assert refused(s3.copy_object, **copy, Key="copy", **condition) == 412
        assert refused(s3.upload_part_copy, **part, **condition) == 412
    assert refused(s3.copy_object, **copy, Key="copy", ExpectedSourceBucketOwner="1" * 12) == 403
    s3.copy_object(**copy, Key="copy", IfMatch=etag)
    s3.copy_object(**copy, Key="fresh", IfNoneMatch="*")
    assert refused(s3.copy_object, **copy, Key="fresh", IfNoneMatch="*") == 412
    assert refused(s3.copy_object, **copy, Key="fresh", IfMatch='"x"') == 412


def test_get_and_head_honour_response_overrides_ranges_and_preconditions(s3: Any, bucket: str) -> None:
    etag = s3.put_object(Bucket=bucket, Key="k", Body=b"0123456789")["ETag"]
    wanted = {f"Response{name}": value for name, value in DESCRIBED.items() if name != "Metadata"}
    for read in (s3.get_object, s3.head_object):
        found = read(Bucket=bucket, Key="k", ResponseExpires=EXPIRES, **wanted)
        assert {name: found[name.removeprefix("Response")] for name in wanted} == wanted
        held = {"IfMatch": etag, "IfUnmodifiedSince": datetime.now(UTC) + timedelta(hours=1)}
        assert read(Bucket=bucket, Key="k", Range="bytes=2-4", **held)["ContentLength"] == 3
        assert read(Bucket=bucket, Key="k", IfNoneMatch='"x"')["ContentLength"] == 10
        assert refused(read, Bucket=bucket, Key="k", IfNoneMatch=etag) == 304
        assert refused(read, Bucket=bucket, Key="k", IfMatch='"x"') == 412


@pytest.mark.parametrize("algorithm", CHECKSUM_ALGORITHMS)
def test_every_checksum_algorithm_is_verified(s3: Any, bucket: str, algorithm: str) -> None:
    """This covers the checksums of objects, of parts, and of complete multipart objects."""
    name = f"Checksum{algorithm}"
    right, wrong = ({name: checksum_of(algorithm, body)} for body in (b"body", b"other"))
    s3.put_object(Bucket=bucket, Key="k", Body=b"body", **right)
    assert refused(s3.put_object, Bucket=bucket, Key="k", Body=b"body", **wrong) == 400
    annotation = {"Bucket": bucket, "Key": "k", "AnnotationName": "a", "AnnotationPayload": b"body"}
    s3.put_object_annotation(**annotation, **right)
    assert refused(s3.put_object_annotation, **annotation, **wrong) == 400
    kind = "FULL_OBJECT" if algorithm.startswith("CRC") else "COMPOSITE"
    created = s3.create_multipart_upload(Bucket=bucket, Key="parts", ChecksumAlgorithm=algorithm, ChecksumType=kind)
    where = {"Bucket": bucket, "Key": "parts", "UploadId": created["UploadId"]}
    part = s3.upload_part(**where, PartNumber=1, Body=b"body", **right)
    assert refused(s3.upload_part, **where, PartNumber=1, Body=b"body", **wrong) == 400
    listed = {"Parts": [{"PartNumber": 1, "ETag": part["ETag"], **right}]}
    # With a single part, the composite checksum is the checksum of that part's checksum.
    whole = right if kind == "FULL_OBJECT" else {name: checksum_of(algorithm, base64.b64decode(right[name]))}
    assert refused(s3.complete_multipart_upload, **where, MultipartUpload=listed, ChecksumType=kind, **wrong) == 400
    assert refused(s3.complete_multipart_upload, **where, MultipartUpload=listed, MpuObjectSize=5) == 400
    s3.complete_multipart_upload(**where, MultipartUpload=listed, ChecksumType=kind, MpuObjectSize=4, **whole)
    found = s3.head_object(Bucket=bucket, Key="parts", ChecksumMode="ENABLED")
    assert found[name].startswith(whole[name])


def test_parts_of_an_sse_c_upload_are_listed_and_paginated(s3: Any, bucket: str) -> None:
    customer = customer_key(b"k")
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    upload = {"Bucket": bucket, "Key": "a b", "ChecksumAlgorithm": "SHA256"}
    upload["UploadId"] = s3.create_multipart_upload(**upload, **customer)["UploadId"]
    parts = []
    for number, body in ((1, PART), (2, b"x")):
        sent = s3.upload_part(**upload, PartNumber=number, Body=body, **customer)
        parts.append({"PartNumber": number, "ETag": sent["ETag"], "ChecksumSHA256": sent["ChecksumSHA256"]})
    del upload["ChecksumAlgorithm"]
    assert len(s3.list_parts(**upload, **customer)["Parts"]) == 2
    s3.create_multipart_upload(Bucket=bucket, Key="other")
    (listed,) = s3.list_multipart_uploads(Bucket=bucket, Prefix="a", EncodingType="url")["Uploads"]
    assert listed["Key"] == "a%20b"
    version = s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts}, **customer)["VersionId"]
    found = s3.get_object_attributes(
        Bucket=bucket, Key="a b", VersionId=version, MaxParts=1, PartNumberMarker=1, ObjectAttributes=["ObjectParts"],
        **customer,
    )  # fmt: skip
    assert [part["PartNumber"] for part in found["ObjectParts"]["Parts"]] == [2]


def test_complete_multipart_upload_honours_if_match(s3: Any, bucket: str) -> None:
    etag = s3.put_object(Bucket=bucket, Key="k", Body=b"old")["ETag"]
    where = {"Bucket": bucket, "Key": "k"}
    where["UploadId"] = s3.create_multipart_upload(**where)["UploadId"]
    parts = {"Parts": [{"PartNumber": 1, "ETag": s3.upload_part(**where, PartNumber=1, Body=b"new")["ETag"]}]}
    assert refused(s3.complete_multipart_upload, **where, MultipartUpload=parts, IfMatch='"x"') == 412
    s3.complete_multipart_upload(**where, MultipartUpload=parts, IfMatch=etag)
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"new"


def test_delete_honours_size_and_modification_time_preconditions(s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"four")
    modified = s3.head_object(Bucket=bucket, Key="k")["LastModified"]
    assert refused(s3.delete_object, Bucket=bucket, Key="k", IfMatchSize=5) == 412
    assert (
        refused(s3.delete_object, Bucket=bucket, Key="k", IfMatchLastModifiedTime=modified - timedelta(days=1)) == 412
    )
    s3.delete_object(Bucket=bucket, Key="k", IfMatchSize=4, IfMatchLastModifiedTime=modified)
    assert refused(s3.head_object, Bucket=bucket, Key="k") == 404


def test_sse_kms_accepts_an_encryption_context_and_a_bucket_key(s3: Any, bucket: str) -> None:
    context = base64.b64encode(b'{"team": "a"}').decode()
    asked = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "first", "SSEKMSEncryptionContext": context}
    s3.put_object(Bucket=bucket, Key="k", Body=b"x", BucketKeyEnabled=True, **asked)
    s3.copy_object(Bucket=bucket, Key="copy", CopySource={"Bucket": bucket, "Key": "k"}, BucketKeyEnabled=True, **asked)
    created = s3.create_multipart_upload(Bucket=bucket, Key="parts", BucketKeyEnabled=True, **asked)
    assert created["ServerSideEncryption"] == "aws:kms"
    for key in ("k", "copy"):
        found = s3.get_object(Bucket=bucket, Key=key)
        assert (found["SSEKMSKeyId"], found["Body"].read()) == ("first", b"x")


def test_a_legal_hold_protects_only_its_own_version(s3: Any) -> None:
    bucket = f"headers-{secrets.token_hex(6)}"
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    first, second = (s3.put_object(Bucket=bucket, Key="k", Body=b"x")["VersionId"] for _ in range(2))
    s3.put_object_legal_hold(Bucket=bucket, Key="k", VersionId=first, LegalHold={"Status": "ON"})
    assert refused(s3.delete_object, Bucket=bucket, Key="k", VersionId=first) == 403
    s3.delete_object(Bucket=bucket, Key="k", VersionId=second)


def test_the_minimum_object_size_for_transitions_reads_back(s3: Any, bucket: str) -> None:
    rule = {"Status": "Enabled", "Filter": {"Prefix": ""}, "Expiration": {"Days": 1}}
    s3.put_bucket_lifecycle_configuration(
        Bucket=bucket,
        LifecycleConfiguration={"Rules": [rule]},
        TransitionDefaultMinimumObjectSize="varies_by_storage_class",
    )
    found = s3.get_bucket_lifecycle_configuration(Bucket=bucket)
    assert found["TransitionDefaultMinimumObjectSize"] == "varies_by_storage_class"


def test_inapplicable_parameters_are_accepted_and_ignored(s3: Any) -> None:
    """BleepStore has no MFA devices, and it aborts an upload regardless of when the upload was initiated."""
    bucket, mfa = f"headers-{secrets.token_hex(6)}", "arn:aws:iam::000000000000:mfa/me 123456"
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    s3.put_bucket_versioning(Bucket=bucket, MFA=mfa, VersioningConfiguration={"Status": "Enabled"})
    s3.put_object_lock_configuration(Bucket=bucket, Token="t", ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"})
    policy = '{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteBucket", "Resource": "*"}}'
    policy = policy.replace('"Resource": "*"', f'"Resource": "arn:aws:s3:::{bucket}"')
    s3.put_bucket_policy(Bucket=bucket, ConfirmRemoveSelfBucketAccess=True, Policy=policy)
    s3.put_object(Bucket=bucket, Key="k", Body=b"x")
    upload = s3.create_multipart_upload(Bucket=bucket, Key="k")["UploadId"]
    s3.abort_multipart_upload(Bucket=bucket, Key="k", UploadId=upload, IfMatchInitiatedTime=EXPIRES)
    s3.delete_objects(Bucket=bucket, MFA=mfa, Delete={"Objects": [{"Key": "k"}]})
    s3.delete_object(Bucket=bucket, Key="k", MFA=mfa)
    assert "Contents" not in s3.list_objects_v2(Bucket=bucket)


def test_event_holds_are_refused(s3: Any, bucket: str) -> None:
    """If the server ignored the parameter, the client would rely on a hold that does not exist."""
    s3.put_object(Bucket=bucket, Key="k", Body=b"x")
    hold = {"ObjectLockEventHold": "ON", "ObjectLockEventHoldDurationDays": 1}
    for call, arguments in (
        (s3.put_object, {}),
        (s3.create_multipart_upload, {}),
        (s3.copy_object, {"CopySource": {"Bucket": bucket, "Key": "k"}}),
    ):
        assert refused(call, Bucket=bucket, Key="new", **arguments, **hold) == 501


def test_an_annotation_is_deleted_from_the_specified_version(s3: Any, bucket: str) -> None:
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    stored = s3.put_object(Bucket=bucket, Key="k", Body=b"x")
    where = {"Bucket": bucket, "Key": "k", "AnnotationName": "a"}
    s3.put_object_annotation(**where, AnnotationPayload=b"text")
    s3.put_object(Bucket=bucket, Key="k", Body=b"y")
    where["VersionId"] = stored["VersionId"]
    assert refused(s3.delete_object_annotation, **where, ObjectIfMatch='"x"') == 412
    s3.delete_object_annotation(**where, ObjectIfMatch=stored["ETag"])
    assert refused(s3.get_object_annotation, **where) == 404


def test_rename_checks_source_and_destination_preconditions(s3: Any, bucket: str) -> None:
    old, new = (s3.put_object(Bucket=bucket, Key=key, Body=key.encode())["ETag"] for key in ("old", "new"))
    before, after = datetime.now(UTC) - timedelta(days=1), datetime.now(UTC) + timedelta(hours=1)
    rename = {"Bucket": bucket, "Key": "new", "RenameSource": "old"}
    for wrong in ({"DestinationIfNoneMatch": "*"}, {"DestinationIfNoneMatch": new}, {"SourceIfNoneMatch": old},
                  {"DestinationIfUnmodifiedSince": before}, {"SourceIfUnmodifiedSince": before}):  # fmt: skip
        assert refused(s3.rename_object, **rename, **wrong) == 412
    s3.rename_object(
        **rename, DestinationIfNoneMatch=old, SourceIfNoneMatch=new, DestinationIfUnmodifiedSince=after,
        SourceIfUnmodifiedSince=after,
    )  # fmt: skip
    assert s3.get_object(Bucket=bucket, Key="new")["Body"].read() == b"old"
