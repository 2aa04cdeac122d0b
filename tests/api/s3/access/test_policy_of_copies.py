"""Tests policy conditions on copies and DeleteObjects, where some condition values are not from the query string."""

from __future__ import annotations

from functools import partial
from typing import Any
from urllib.parse import quote

import pytest

from tests.api.s3.conftest import Crowd
from tests.api.s3.naming import fresh_name, refusal
from tests.api.security.policies import policy, statement

DENIED = (403, "AccessDenied")
KEY = "a b?c"


@pytest.fixture
def bucket(crowd: Crowd) -> str:
    """A versioned bucket of alice's that contains her tagged object "k"."""
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name)
    crowd.alice.s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    crowd.alice.s3.put_object(Bucket=name, Key="k", Body=b"hers", Tagging="level=secret")
    return name


@pytest.fixture
def target(crowd: Crowd) -> str:
    """An empty bucket that bob owns."""
    name = fresh_name()
    crowd.bob.s3.create_bucket(Bucket=name)
    return name


def allow(crowd: Crowd, bucket: str, *statements: dict[str, Any]) -> None:
    crowd.alice.s3.put_bucket_policy(Bucket=bucket, Policy=policy(*statements))


def test_version_id_condition_applies_to_copies_and_batch_deletes(crowd: Crowd, bucket: str, target: str) -> None:
    put = partial(crowd.alice.s3.put_object, Bucket=bucket, Key="k")
    closed, opened = (put(Body=text)["VersionId"] for text in (b"one", b"two"))
    both = statement(bucket, "GetObjectVersion", "DeleteObjectVersion", who=crowd.bob.id)
    is_closed = {"StringEquals": {"s3:VersionId": closed}}
    allow(crowd, bucket, both, {**both, "Effect": "Deny", "Condition": is_closed})
    upload = crowd.bob.s3.create_multipart_upload(Bucket=target, Key="big")["UploadId"]
    copy = partial(crowd.bob.s3.copy_object, Bucket=target, Key="copy")
    copy_part = partial(crowd.bob.s3.upload_part_copy, Bucket=target, Key="big", UploadId=upload, PartNumber=1)
    source = {"Bucket": bucket, "Key": "k"}
    for ask in (copy, copy_part):
        assert refusal(ask, CopySource={**source, "VersionId": closed}) == DENIED
        ask(CopySource={**source, "VersionId": opened})
    doomed = {"Objects": [{"Key": "k", "VersionId": version} for version in (closed, opened)]}
    answer = crowd.bob.s3.delete_objects(Bucket=bucket, Delete=doomed)
    assert [each["VersionId"] for each in answer["Deleted"]] == [opened]
    assert [(each["VersionId"], each["Code"]) for each in answer["Errors"]] == [(closed, "AccessDenied")]


def test_delete_marker_cannot_be_a_copy_source(crowd: Crowd, bucket: str) -> None:
    marker = crowd.alice.s3.delete_object(Bucket=bucket, Key="k")["VersionId"]
    copy = partial(crowd.alice.s3.copy_object, Bucket=bucket, Key="copy")
    assert refusal(copy, CopySource={"Bucket": bucket, "Key": "k", "VersionId": marker}) == (400, "InvalidRequest")
    assert refusal(copy, CopySource={"Bucket": bucket, "Key": "k"}) == (404, "NoSuchKey")


def test_etag_in_a_batch_delete_satisfies_an_if_match_condition(crowd: Crowd, bucket: str) -> None:
    """Source: "Enforce conditional deletes on Amazon S3 buckets", AWS S3 user guide."""
    etag = crowd.alice.s3.head_object(Bucket=bucket, Key="k")["ETag"]
    needs_etag = {"Null": {"s3:if-match": "true"}}
    allow(
        crowd,
        bucket,
        statement(bucket, "DeleteObject", "GetObject", who=crowd.bob.id),
        statement(bucket, "DeleteObject", effect="Deny", condition=needs_etag),
    )
    delete = partial(crowd.bob.s3.delete_objects, Bucket=bucket)
    assert delete(Delete={"Objects": [{"Key": "k"}]})["Errors"][0]["Code"] == "AccessDenied"
    assert delete(Delete={"Objects": [{"Key": "k", "ETag": etag}]})["Deleted"][0]["Key"] == "k"


@pytest.mark.parametrize(
    "spelled",
    [
        "{bucket}/{quoted}",
        "/{bucket}/{quoted}",
        "{bucket}/{raw}",
        "{bucket}%2F{quoted}",
        "{bucket}/{raw}?versionId=null",
    ],
)
def test_copy_source_condition_matches_however_the_source_is_encoded(crowd: Crowd, target: str, spelled: str) -> None:
    """In the copy source header, a space and a "?" may appear unescaped."""
    crowd.bob.s3.put_object(Bucket=target, Key=KEY, Body=b"his")
    source = {"StringEquals": {"s3:x-amz-copy-source": f"{target}/{KEY}"}}
    denial = statement(target, "PutObject", effect="Deny", condition=source)
    crowd.bob.s3.put_bucket_policy(Bucket=target, Policy=policy(denial))
    header = spelled.format(bucket=target, quoted=quote(KEY), raw=KEY)
    answer = crowd.request("PUT", f"/{target}/copy", by=crowd.bob, headers={"x-amz-copy-source": header})
    assert (answer.status, answer.code) == DENIED


@pytest.mark.parametrize("directive", ["REPLACE", "replace"])
def test_metadata_directive_condition_compares_the_upper_case_value(crowd: Crowd, target: str, directive: str) -> None:
    crowd.bob.s3.put_object(Bucket=target, Key="k", Body=b"his")
    replaces = {"StringEquals": {"s3:x-amz-metadata-directive": "REPLACE"}}
    denial = statement(target, "PutObject", effect="Deny", condition=replaces)
    crowd.bob.s3.put_bucket_policy(Bucket=target, Policy=policy(denial))
    headers = {"x-amz-copy-source": f"{target}/k", "x-amz-metadata-directive": directive}
    answer = crowd.request("PUT", f"/{target}/copy", by=crowd.bob, headers=headers)
    assert (answer.status, answer.code) == DENIED


# -- tags --------------------------------------------------------------------------------------------------------


def test_copying_tags_needs_get_object_tagging_permission(crowd: Crowd, bucket: str, target: str) -> None:
    copy = partial(crowd.bob.s3.copy_object, Bucket=target, Key="copy", CopySource=f"{bucket}/k")
    allow(crowd, bucket, statement(bucket, "GetObject", who=crowd.bob.id))
    assert refusal(copy) == DENIED
    copy(TaggingDirective="REPLACE")
    allow(crowd, bucket, statement(bucket, "GetObject", "GetObjectTagging", who=crowd.bob.id))
    copy()
    tags = crowd.bob.s3.get_object_tagging(Bucket=target, Key="copy")["TagSet"]
    assert tags == [{"Key": "level", "Value": "secret"}]


def test_copying_tags_needs_put_object_tagging_permission(crowd: Crowd, bucket: str) -> None:
    copy = partial(crowd.bob.s3.copy_object, Bucket=bucket, Key="copy", CopySource=f"{bucket}/k")
    actions = ["GetObject", "GetObjectTagging", "PutObject"]
    allow(crowd, bucket, statement(bucket, *actions, who=crowd.bob.id))
    assert refusal(copy) == DENIED
    allow(crowd, bucket, statement(bucket, *actions, "PutObjectTagging", who=crowd.bob.id))
    copy()


def test_request_tag_condition_uses_the_tags_that_the_copy_will_have(crowd: Crowd, bucket: str) -> None:
    """The tags in the request header are ignored unless the tagging directive is REPLACE."""
    actions = ["GetObject", "GetObjectTagging", "PutObject", "PutObjectTagging"]
    is_open = {"StringEquals": {"s3:RequestObjectTag/level": "open"}}
    allow(
        crowd,
        bucket,
        statement(bucket, *actions[:2], who=crowd.bob.id),
        statement(bucket, *actions[2:], who=crowd.bob.id, condition=is_open),
    )
    copy = partial(crowd.bob.s3.copy_object, Bucket=bucket, Key="copy", CopySource=f"{bucket}/k", Tagging="level=open")
    assert refusal(copy) == DENIED
    copy(TaggingDirective="REPLACE")
    crowd.alice.s3.put_object(Bucket=bucket, Key="k", Body=b"hers", Tagging="level=open")
    copy(Tagging="level=secret")
