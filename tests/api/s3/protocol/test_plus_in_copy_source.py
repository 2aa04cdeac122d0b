"""Tests a bare "+" in x-amz-copy-source, which s5cmd writes for a space and other clients for a plus."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

import pytest

from tests.api.s3.conftest import Crowd, Person
from tests.api.s3.naming import fresh_name
from tests.api.security.policies import policy, statement

Copy = Callable[..., str]


@pytest.fixture
def bucket(crowd: Crowd) -> str:
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name)
    return name


@pytest.fixture(params=["CopyObject", "UploadPartCopy"])
def copy(request: pytest.FixtureRequest, crowd: Crowd, bucket: str) -> Copy:
    """A function that copies within the bucket. It returns the key that was copied, or the error code."""

    def run(source: str, by: Person = crowd.alice) -> str:
        target = f"/{bucket}/copy"
        if request.param == "UploadPartCopy":
            target += f"?partNumber=1&uploadId={crowd.request('POST', f'{target}?uploads', by=by).text('UploadId')}"
        headers = {"x-amz-copy-source": f"{bucket}/{source}", "x-amz-tagging-directive": "REPLACE"}
        reply = crowd.request("PUT", target, by=by, headers=headers)
        if reply.code == "InvalidArgument":
            assert "%20" in reply.text("Message")
            assert "%2B" in reply.text("Message")
        versions = crowd.alice.s3.list_object_versions(Bucket=bucket).get("Versions", [])
        keys = {each["ETag"]: each["Key"] for each in versions if each["Key"] != "copy"}
        return reply.code or keys[reply.text("ETag")]

    return run


def put(crowd: Crowd, bucket: str, *keys: str) -> list[Any]:
    return [crowd.alice.s3.put_object(Bucket=bucket, Key=key, Body=key.encode()) for key in keys]


def allow(crowd: Crowd, bucket: str, *statements: dict[str, Any]) -> None:
    crowd.alice.s3.put_bucket_policy(Bucket=bucket, Policy=policy(*statements))


def test_the_one_reading_that_exists_is_copied(crowd: Crowd, bucket: str, copy: Copy) -> None:
    put(crowd, bucket, "a b", "c+d", "c++ notes", "e f", "e+f")
    assert [copy(each) for each in ("a+b", "c+d", "c%2B%2B+notes")] == ["a b", "c+d", "c++ notes"]
    assert [copy(each) for each in ("e+f", "e%20f", "e%2Bf")] == ["InvalidArgument", "e f", "e+f"]
    assert [copy(each) for each in ("a%2Bb", "c%20d", "g+h")] == ["NoSuchKey"] * 3


def test_versions_and_delete_markers_decide_between_the_readings(crowd: Crowd, bucket: str, copy: Copy) -> None:
    crowd.alice.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    spaced, literal = (each["VersionId"] for each in put(crowd, bucket, "a b", "a+b"))
    assert [copy(f"a+b?versionId={each}") for each in (spaced, literal, "null")] == ["a b", "a+b", "NoSuchVersion"]
    crowd.alice.s3.delete_object(Bucket=bucket, Key="a+b")
    assert copy("a+b") == "a b"


def test_a_plus_is_not_copied_in_place_of_an_unreadable_space(crowd: Crowd, bucket: str, copy: Copy) -> None:
    access = statement(bucket, "GetObject", "PutObject", who=crowd.bob.id)
    secrets = [f"arn:aws:s3:::{bucket}/{key}" for key in ("a b", "c+d", "e f")]
    allow(crowd, bucket, access, {**access, "Effect": "Deny", "Resource": secrets})
    put(crowd, bucket, "a+b", "c d")
    before = [copy(each, crowd.bob) for each in ("a+b", "c+d", "e+f")]
    put(crowd, bucket, "a b", "c+d", "e f")
    assert before == ["a+b", "c d", "AccessDenied"]
    assert [copy(each, crowd.bob) for each in ("a+b", "c+d", "e+f")] == ["AccessDenied", "c d", "AccessDenied"]
    assert copy("a%2Bb", crowd.bob) == "a+b"


def test_a_rename_does_not_take_the_plus_while_the_space_exists(crowd: Crowd, bucket: str) -> None:
    def rename(source: str, by: Person) -> str:
        headers = {"x-amz-rename-source": source}
        return crowd.request("PUT", f"/{bucket}/new?renameObject", by=by, headers=headers).code or "renamed"

    access = statement(bucket, "GetObject", "PutObject", "DeleteObject", who=crowd.bob.id)
    allow(crowd, bucket, access, {**access, "Effect": "Deny", "Resource": f"arn:aws:s3:::{bucket}/a b"})
    put(crowd, bucket, "a b", "a+b", "c+d")
    assert [rename("a+b", by) for by in (crowd.alice, crowd.bob)] == ["InvalidArgument", "AccessDenied"]
    assert [rename(each, crowd.bob) for each in ("a%2Bb", "c+d")] == ["renamed"] * 2
    assert rename("a+b", crowd.alice) == "NoSuchKey"


@pytest.mark.parametrize(
    ("operator", "expected"), [("StringLike", ["AccessDenied", "a+c"]), ("StringNotLike", ["a b", "AccessDenied"])]
)
def test_a_policy_tests_the_reading_that_is_copied(
    crowd: Crowd, bucket: str, copy: Copy, operator: str, expected: list[str]
) -> None:
    put(crowd, bucket, "a b", "a+c")
    of_bob = partial(statement, bucket, who=crowd.bob.id)
    condition = {operator: {"s3:x-amz-copy-source": f"{bucket}/a *"}, "Null": {"s3:x-amz-copy-source": "false"}}
    allow(
        crowd, bucket, of_bob("GetObject", "PutObject"), {**of_bob("PutObject", effect="Deny"), "Condition": condition}
    )
    assert [copy(each, crowd.bob) for each in ("a+b", "a+c")] == expected
