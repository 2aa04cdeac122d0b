"""Tests conditional writes and deletes over HTTP, with the semantics of RFC 9110."""

from __future__ import annotations

import json
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from tests.api.s3.conftest import Crowd
from tests.api.s3.naming import fresh_name, refusal

pytestmark = pytest.mark.each_engine


RACERS = 12
FAILED = (412, "PreconditionFailed")


@pytest.fixture
def bucket(crowd: Crowd) -> str:
    name = fresh_name("conditional")
    crowd.root.s3.create_bucket(Bucket=name)
    return name


def outcome(call: Any, **arguments: Any) -> int:
    try:
        status: int = call(**arguments)["ResponseMetadata"]["HTTPStatusCode"]
    except Exception as error:
        status = error.response["ResponseMetadata"]["HTTPStatusCode"]  # type: ignore[attr-defined]
    return status


@pytest.mark.parametrize("if_match", [False, True])
def test_exactly_one_concurrent_conditional_copy_succeeds(crowd: Crowd, bucket: str, if_match: bool) -> None:
    s3 = crowd.root.s3
    for number in range(RACERS):
        s3.put_object(Bucket=bucket, Key=f"from/{number}", Body=b"%d" % number * 200_000)
    condition = {"IfNoneMatch": "*"}
    if if_match:
        condition = {"IfMatch": s3.put_object(Bucket=bucket, Key="to", Body=b"old")["ETag"]}

    def copy(number: int) -> int:
        return outcome(s3.copy_object, Bucket=bucket, Key="to", CopySource=f"{bucket}/from/{number}", **condition)

    with ThreadPoolExecutor(RACERS) as pool:
        statuses = list(pool.map(copy, range(RACERS)))
    assert sorted(statuses) == [200] + [412] * (RACERS - 1)
    winner = statuses.index(200)
    assert s3.get_object(Bucket=bucket, Key="to")["Body"].read() == b"%d" % winner * 200_000


@pytest.mark.each_backend
def test_exactly_one_concurrent_conditional_multipart_completion_succeeds(crowd: Crowd, bucket: str) -> None:
    s3 = crowd.root.s3

    def upload(number: int) -> dict[str, Any]:
        named = {"Bucket": bucket, "Key": "to"}
        named["UploadId"] = s3.create_multipart_upload(**named)["UploadId"]
        etag = s3.upload_part(**named, PartNumber=1, Body=b"%d" % number)["ETag"]
        return {**named, "MultipartUpload": {"Parts": [{"PartNumber": 1, "ETag": etag}]}}

    uploads = [upload(number) for number in range(RACERS)]
    with ThreadPoolExecutor(RACERS) as pool:
        statuses = list(pool.map(lambda each: outcome(s3.complete_multipart_upload, **each, IfNoneMatch="*"), uploads))
    assert sorted(statuses) == [200] + [412] * (RACERS - 1)
    assert s3.get_object(Bucket=bucket, Key="to")["Body"].read() == b"%d" % statuses.index(200)


def test_if_none_match_with_the_current_etag_prevents_overwriting(crowd: Crowd, bucket: str) -> None:
    s3, named = crowd.root.s3, {"Bucket": bucket, "Key": "k"}
    etag = s3.put_object(**named, Body=b"one", IfNoneMatch='"another"')["ETag"]
    assert refusal(s3.put_object, **named, Body=b"two", IfNoneMatch=etag) == FAILED
    assert refusal(s3.put_object, **named, Body=b"two", IfNoneMatch=f'"x", W/{etag}') == FAILED
    assert (
        refusal(s3.copy_object, **named, CopySource=f"{bucket}/k", IfNoneMatch=etag, MetadataDirective="REPLACE")
        == FAILED
    )
    upload_id = s3.create_multipart_upload(**named)["UploadId"]
    part = {"PartNumber": 1, "ETag": s3.upload_part(**named, UploadId=upload_id, PartNumber=1, Body=b"two")["ETag"]}
    complete = {**named, "UploadId": upload_id, "MultipartUpload": {"Parts": [part]}}
    assert refusal(s3.complete_multipart_upload, **complete, IfNoneMatch=etag) == FAILED
    assert s3.get_object(**named)["Body"].read() == b"one"
    s3.complete_multipart_upload(**complete, IfNoneMatch='"another"')
    assert s3.get_object(**named)["Body"].read() == b"two"


def test_if_unmodified_since_prevents_overwriting_a_newer_object(crowd: Crowd, bucket: str) -> None:
    def put(when: datetime, body: bytes) -> int:
        since = {"if-unmodified-since": when.strftime("%a, %d %b %Y %H:%M:%S GMT")}
        return crowd.request("PUT", f"/{bucket}/k", body, by=crowd.root, headers=since).status

    now = datetime.now(UTC)
    assert put(now - timedelta(days=1), b"one") == 200, "there is nothing that could be newer"
    assert put(now - timedelta(days=1), b"two") == 412
    assert put(now + timedelta(days=1), b"three") == 200
    assert crowd.request("PUT", f"/{bucket}/k", by=crowd.root, headers={"if-unmodified-since": "x"}).status == 400


def test_conditional_delete_of_a_version_checks_that_versions_etag_and_size(crowd: Crowd, bucket: str) -> None:
    s3, named = crowd.root.s3, {"Bucket": bucket, "Key": "k"}
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    old, new = (s3.put_object(**named, Body=body) for body in (b"old", b"newer"))
    assert refusal(s3.delete_object, **named, VersionId=old["VersionId"], IfMatch=new["ETag"]) == FAILED
    assert refusal(s3.delete_object, **named, VersionId=old["VersionId"], IfMatchSize=5) == FAILED

    def item(version_id: str, etag: str) -> dict[str, str]:
        return {"Key": "k", "VersionId": version_id, "ETag": etag}

    both = [item(old["VersionId"], new["ETag"]), item(new["VersionId"], new["ETag"])]
    answer = s3.delete_objects(Bucket=bucket, Delete={"Objects": both})
    assert [each["VersionId"] for each in answer["Deleted"]] == [new["VersionId"]]
    assert [(each["VersionId"], each["Code"]) for each in answer["Errors"]] == [(old["VersionId"], FAILED[1])]
    s3.delete_object(**named, VersionId=old["VersionId"], IfMatch=old["ETag"])
    assert refusal(s3.delete_object, **named, VersionId=old["VersionId"], IfMatch="*") == (404, "NoSuchVersion")


def test_etag_conditions_are_denied_without_read_permission(crowd: Crowd, bucket: str) -> None:
    s3, bob = crowd.root.s3, crowd.bob.s3
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    stored = s3.put_object(Bucket=bucket, Key="k", Body=b"secret")
    actions = ["s3:PutObject", "s3:DeleteObject", "s3:DeleteObjectVersion"]
    statement = {
        "Effect": "Allow", "Principal": {"AWS": crowd.bob.id}, "Action": actions, "Resource": f"arn:aws:s3:::{bucket}/*",
    }  # fmt: skip
    s3.put_bucket_policy(Bucket=bucket, Policy=_policy(statement))
    named = {"Bucket": bucket, "Key": "k"}
    denied = (403, "AccessDenied")
    for etag in (stored["ETag"], '"another"'):
        assert refusal(bob.put_object, **named, Body=b"x", IfNoneMatch=etag) == denied
        assert refusal(bob.delete_object, **named, VersionId=stored["VersionId"], IfMatch=etag) == denied
        one = {"Key": "k", "VersionId": stored["VersionId"], "ETag": etag}
        answer = bob.delete_objects(Bucket=bucket, Delete={"Objects": [one]})
        assert [each["Code"] for each in answer["Errors"]] == ["AccessDenied"]
    assert refusal(bob.put_object, **named, Body=b"x", IfNoneMatch="*") == FAILED
    bob.put_object(**named, Body=b"x")


def _policy(*statements: dict[str, Any]) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": statements})
