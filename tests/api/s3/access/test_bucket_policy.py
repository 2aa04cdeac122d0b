"""Tests bucket policies over HTTP: storing them, reading them, and enforcing them on every way to reach an object."""

from __future__ import annotations

import json
from functools import partial
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.api.s3 import raw
from tests.api.s3.access.policies import put, statement, status_of
from tests.api.s3.conftest import Crowd, Person
from tests.api.s3.endpoint import own_server_only
from tests.api.s3.naming import fresh_name, refusal


@pytest.fixture
def bucket(crowd: Crowd) -> str:
    """A private bucket of alice's that contains her object "k"."""
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name)
    crowd.alice.s3.put_object(Bucket=name, Key="k", Body=b"hers", Tagging="level=open")
    return name


# -- the document ------------------------------------------------------------------------------------------------


@pytest.mark.each_engine
def test_policy_is_returned_verbatim_until_deleted(crowd: Crowd, bucket: str) -> None:
    s3 = crowd.alice.s3
    text = put(crowd.alice, bucket, statement(bucket, "s3:GetObject"))
    assert s3.get_bucket_policy(Bucket=bucket)["Policy"] == text
    assert s3.get_bucket_policy_status(Bucket=bucket)["PolicyStatus"] == {"IsPublic": True}
    assert crowd.request("GET", f"/{bucket}?policy", by=crowd.alice).headers["content-type"] == "application/json"
    put(crowd.alice, bucket, statement(bucket, "s3:GetObject", Principal={"AWS": crowd.bob.id}))
    assert s3.get_bucket_policy_status(Bucket=bucket)["PolicyStatus"] == {"IsPublic": False}
    for _ in range(2):
        s3.delete_bucket_policy(Bucket=bucket)
    assert refusal(s3.get_bucket_policy, Bucket=bucket) == (404, "NoSuchBucketPolicy")
    assert s3.get_bucket_policy_status(Bucket=bucket)["PolicyStatus"] == {"IsPublic": False}


def test_a_syntax_error_names_its_line(crowd: Crowd, bucket: str) -> None:
    with pytest.raises(ClientError, match=r"MalformedPolicy.*line 3, column 15"):
        crowd.alice.s3.put_bucket_policy(Bucket=bucket, Policy='\n{\n "Statement": oops}')


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_policy_may_be_utf8_or_utf16_with_a_bom_and_surrounding_whitespace(
    crowd: Crowd, bucket: str, encoding: str
) -> None:
    text = json.dumps({"Id": "für alle", "Statement": [statement(bucket, "s3:GetObject")]}, ensure_ascii=False)
    assert crowd.request("PUT", f"/{bucket}?policy", f"\r\n {text}\r\n".encode(encoding), by=crowd.alice).status == 204
    assert crowd.request("GET", f"/{bucket}/k").body == b"hers"
    assert crowd.alice.s3.get_bucket_policy(Bucket=bucket)["Policy"] == f"{text}\r\n"
    refused = crowd.request("PUT", f"/{bucket}?policy", text.encode("cp1252"), by=crowd.alice)
    assert (refused.code, "save the file as UTF-8" in refused.text("Message")) == ("MalformedPolicy", True)


def test_invalid_policy_is_rejected_with_a_reason_and_changes_nothing(crowd: Crowd, bucket: str) -> None:
    text = put(crowd.alice, bucket, statement(bucket, "s3:GetObject"))
    with pytest.raises(ClientError) as refused:
        put(crowd.alice, bucket, statement(bucket, "s3:GetObject", where="-other/*"))
    error = refused.value.response["Error"]
    assert (error["Code"], error["Message"]) == ("MalformedPolicy", "Policy has invalid resource")
    odd = json.dumps({"Statement": [], "\0\x1b": "a name that no document can hold"}).encode()
    assert crowd.request("PUT", f"/{bucket}?policy", odd, by=crowd.alice).text("Message") == "Unknown field ??"
    assert crowd.request("PUT", f"/{bucket}?policy", b"{", by=crowd.alice).code == "MalformedPolicy"
    assert crowd.request("PUT", f"/{bucket}?policy", b"", by=crowd.alice).code == "MalformedPolicy"
    assert raw.announce(crowd.server, "PUT", f"/{bucket}?policy", 2 << 20, keys=crowd.alice.keys).status == 400
    assert crowd.alice.s3.get_bucket_policy(Bucket=bucket)["Policy"] == text


def test_only_the_owner_may_manage_the_policy_even_if_others_are_allowed(crowd: Crowd, bucket: str) -> None:
    """Other accounts get 405 if the policy allows them the action, and 403 otherwise.

    Source: "Permissions" of PutBucketPolicy, AWS API reference.
    """
    asked = [("GET", b""), ("PUT", b'{"Statement": []}'), ("DELETE", b"")]

    def told(by: Person | None = None) -> set[tuple[int, str]]:
        answers = [crowd.request(method, f"/{bucket}?policy", body, by=by) for method, body in asked]
        return {(answer.status, answer.code) for answer in answers}

    assert told(crowd.bob) == told() == {(403, "AccessDenied")}
    both = [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"]
    text = put(crowd.alice, bucket, statement(bucket, "s3:*", Resource=both))
    assert told(crowd.bob) == told() == {(405, "MethodNotAllowed")}
    assert crowd.alice.s3.get_bucket_policy(Bucket=bucket)["Policy"] == text


@own_server_only  # another store might really lock the owner out
def test_owner_can_read_and_delete_a_policy_that_denies_everything(crowd: Crowd, bucket: str) -> None:
    both = [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"]
    put(crowd.alice, bucket, statement(bucket, "s3:*", Effect="Deny", Resource=both))
    assert refusal(crowd.alice.s3.get_object, Bucket=bucket, Key="k") == (403, "AccessDenied")
    assert refusal(crowd.alice.s3.list_objects_v2, Bucket=bucket) == (403, "AccessDenied")
    assert "Deny" in crowd.alice.s3.get_bucket_policy(Bucket=bucket)["Policy"]
    crowd.alice.s3.delete_bucket_policy(Bucket=bucket)
    assert crowd.alice.s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"hers"


# -- what it allows ----------------------------------------------------------------------------------------------


def test_public_read_policy_allows_only_reading_objects(crowd: Crowd, bucket: str) -> None:
    target = f"/{bucket}/k"
    assert crowd.request("GET", target).code == "AccessDenied"
    put(crowd.alice, bucket, statement(bucket, "s3:GetObject"))
    for _ in range(4):  # the later responses come from the cache
        assert crowd.request("GET", target).body == b"hers"
        assert crowd.request("HEAD", target).status == 200
    assert crowd.bob.s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"hers"
    assert crowd.request("PUT", target, b"his").code == "AccessDenied"
    assert crowd.request("DELETE", target).code == "AccessDenied"
    assert crowd.request("GET", f"{target}?tagging").code == "AccessDenied"
    assert crowd.request("GET", f"/{bucket}?list-type=2").code == "AccessDenied"
    # A caller who may not list the bucket does not learn which keys are missing.
    assert crowd.request("GET", f"/{bucket}/absent").code == "AccessDenied"
    crowd.alice.s3.delete_bucket_policy(Bucket=bucket)
    for _ in range(4):
        assert crowd.request("GET", target).code == "AccessDenied"


def test_list_permission_reveals_missing_keys(crowd: Crowd, bucket: str) -> None:
    put(crowd.alice, bucket, statement(bucket, "s3:GetObject"), statement(bucket, "s3:ListBucket", where=""))
    assert crowd.request("GET", f"/{bucket}/absent").code == "NoSuchKey"
    assert crowd.request("GET", f"/{bucket}?list-type=2").text("Contents/Key") == "k"


def test_policy_does_not_grant_access_to_objects_owned_by_other_users(crowd: Crowd, bucket: str) -> None:
    put(crowd.alice, bucket, statement(bucket, ["s3:GetObject", "s3:PutObject"]))
    crowd.bob.s3.put_object(Bucket=bucket, Key="his", Body=b"his")
    assert crowd.request("GET", f"/{bucket}/his").code == "AccessDenied"
    assert crowd.bob.s3.get_object(Bucket=bucket, Key="his")["Body"].read() == b"his"
    controls = {"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]}
    crowd.alice.s3.put_bucket_ownership_controls(Bucket=bucket, OwnershipControls=controls)
    assert crowd.request("GET", f"/{bucket}/his").body == b"his"


def test_anonymous_uploads_belong_to_the_bucket_owner(crowd: Crowd, bucket: str) -> None:
    put(crowd.alice, bucket, statement(bucket, ["s3:PutObject", "s3:DeleteObject"], where="/drop/*"))
    assert crowd.request("PUT", f"/{bucket}/drop/a", b"new").status == 200
    assert crowd.alice.s3.get_object(Bucket=bucket, Key="drop/a")["Body"].read() == b"new"
    assert crowd.request("PUT", f"/{bucket}/k", b"new").code == "AccessDenied"
    assert crowd.request("DELETE", f"/{bucket}/drop/a").status == 204


def test_policy_can_allow_multipart_uploads(crowd: Crowd, bucket: str) -> None:
    s3 = crowd.bob.s3
    assert refusal(s3.create_multipart_upload, Bucket=bucket, Key="big") == (403, "AccessDenied")
    actions = ["s3:PutObject", "s3:AbortMultipartUpload", "s3:ListMultipartUploadParts"]
    put(crowd.alice, bucket, statement(bucket, actions, Principal={"AWS": crowd.bob.id}))
    for key in ("big", "small"):
        upload = s3.create_multipart_upload(Bucket=bucket, Key=key)["UploadId"]
        part = s3.upload_part(Bucket=bucket, Key=key, UploadId=upload, PartNumber=1, Body=b"part")
        assert len(s3.list_parts(Bucket=bucket, Key=key, UploadId=upload)["Parts"]) == 1
        if key == "small":
            s3.abort_multipart_upload(Bucket=bucket, Key=key, UploadId=upload)
            continue
        parts = {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}
        s3.complete_multipart_upload(Bucket=bucket, Key=key, UploadId=upload, MultipartUpload=parts)
    assert s3.get_object(Bucket=bucket, Key="big")["Body"].read() == b"part"


def test_batch_delete_is_authorised_key_by_key(crowd: Crowd, bucket: str) -> None:
    s3 = crowd.alice.s3
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    version = s3.put_object(Bucket=bucket, Key="a/1", Body=b"")["VersionId"]
    s3.put_object(Bucket=bucket, Key="b/1", Body=b"")
    doomed = {"Objects": [{"Key": "a/1"}, {"Key": "b/1"}, {"Key": "a/1", "VersionId": version}]}
    assert refusal(crowd.bob.s3.delete_objects, Bucket=bucket, Delete=doomed) == (403, "AccessDenied")
    put(crowd.alice, bucket, statement(bucket, "s3:DeleteObject", where="/a/*", Principal={"AWS": crowd.bob.id}))
    answer = crowd.bob.s3.delete_objects(Bucket=bucket, Delete=doomed)
    assert [(each["Key"], each.get("VersionId")) for each in answer["Deleted"]] == [("a/1", None)]
    assert [(each["Key"], each["Code"]) for each in answer["Errors"]] == [
        ("b/1", "AccessDenied"),
        ("a/1", "AccessDenied"),
    ]
    # A Deny for certain keys applies to the owner too.
    put(crowd.alice, bucket, statement(bucket, "s3:DeleteObject*", where="/b/*", Effect="Deny"))
    answer = s3.delete_objects(Bucket=bucket, Delete=doomed)
    assert [each["Key"] for each in answer["Errors"]] == ["b/1"]
    assert len(answer["Deleted"]) == 2


def test_copy_needs_permission_on_both_source_and_target(crowd: Crowd, bucket: str) -> None:
    target = fresh_name()
    crowd.bob.s3.create_bucket(Bucket=target)
    copy = {"Bucket": target, "Key": "copy", "CopySource": f"{bucket}/k"}
    assert refusal(crowd.bob.s3.copy_object, **copy) == (403, "AccessDenied")
    put(crowd.alice, bucket, statement(bucket, ["s3:GetObject", "s3:GetObjectTagging"], where="/k"))
    crowd.bob.s3.copy_object(**copy)
    put(crowd.bob, target, statement(target, "s3:PutObject", Effect="Deny", Condition={
        "StringLike": {"s3:x-amz-copy-source": f"{bucket}/*"}}))  # fmt: skip
    assert refusal(crowd.bob.s3.copy_object, **copy) == (403, "AccessDenied")
    crowd.bob.s3.put_object(Bucket=target, Key="copy", Body=b"")


def test_get_object_attributes_also_needs_get_object_permission(crowd: Crowd, bucket: str) -> None:
    asked = {"Bucket": bucket, "Key": "k", "ObjectAttributes": ["ObjectSize"]}
    put(crowd.alice, bucket, statement(bucket, "s3:GetObjectAttributes", Principal={"AWS": crowd.bob.id}))
    assert refusal(crowd.bob.s3.get_object_attributes, **asked) == (403, "AccessDenied")
    put(crowd.alice, bucket, statement(bucket, ["s3:GetObject", "s3:GetObjectAttributes"]))
    assert crowd.bob.s3.get_object_attributes(**asked)["ObjectSize"] == 4


# -- conditions --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("effect", "condition"),
    [
        ("Allow", {"StringEquals": {"aws:Referer": "friend"}}),
        ("Allow", {"StringNotEquals": {"aws:Referer": "foe"}}),
        ("Deny", {"StringEquals": {"aws:Referer": "foe"}}),
    ],
)
def test_conditions_are_evaluated_on_every_request(
    crowd: Crowd, bucket: str, effect: str, condition: dict[str, Any]
) -> None:
    if effect == "Deny":
        crowd.alice.s3.put_object_acl(Bucket=bucket, Key="k", ACL="public-read")
    put(crowd.alice, bucket, statement(bucket, "s3:GetObject", Effect=effect, Condition=condition))
    target = f"/{bucket}/k"
    for _ in range(4):
        assert crowd.request("GET", target, headers={"Referer": "friend"}).body == b"hers"
        assert crowd.request("GET", target, headers={"Referer": "foe"}).code == "AccessDenied"


@pytest.mark.parametrize(
    ("condition", "is_met"),
    [
        ({"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}, True),
        ({"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}, False),
        ({"Bool": {"aws:SecureTransport": "false"}}, True),
        ({"StringEquals": {"aws:PrincipalType": "Anonymous"}}, False),
        ({"StringEquals": {"aws:username": "bob"}}, True),
        ({"ArnLike": {"aws:PrincipalArn": "arn:aws:iam::*:user/bob"}}, True),
        ({"DateGreaterThan": {"aws:CurrentTime": "2020-01-01T00:00:00Z"}}, True),
        ({"NumericLessThan": {"aws:EpochTime": "1577836800"}}, False),
        ({"StringEquals": {"s3:authType": "REST-HEADER"}}, True),
        ({"StringEquals": {"s3:signatureversion": "AWS4-HMAC-SHA256"}}, True),
        ({"StringLike": {"aws:UserAgent": "Boto3/*"}}, True),
        ({"StringEquals": {"s3:ExistingObjectTag/level": "open"}}, True),
        ({"StringEquals": {"s3:ExistingObjectTag/level": "secret"}}, False),
        ({"Null": {"aws:SourceVpc": "true"}}, True),
    ],
)
def test_condition_keys_have_the_requests_values(
    crowd: Crowd, bucket: str, condition: dict[str, Any], is_met: bool
) -> None:
    put(crowd.alice, bucket, statement(bucket, "s3:GetObject", Condition=condition))
    if is_met:
        crowd.bob.s3.get_object(Bucket=bucket, Key="k")
    else:
        assert refusal(crowd.bob.s3.get_object, Bucket=bucket, Key="k") == (403, "AccessDenied")


def test_an_old_presigned_url_can_be_denied(crowd: Crowd, bucket: str) -> None:
    signer = crowd.signer(crowd.alice)
    url = signer.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "k"})
    for limit_ms, status in ((600_000, 200), (-1, 403)):
        condition = {"NumericGreaterThan": {"s3:signatureAge": limit_ms}}
        put(crowd.alice, bucket, statement(bucket, "s3:*", Effect="Deny", Condition=condition))
        assert status_of(url) == status


def test_conditions_can_restrict_a_listings_prefix_and_max_keys(crowd: Crowd, bucket: str) -> None:
    condition = {"StringLike": {"s3:prefix": "home/*"}, "NumericLessThanEquals": {"s3:max-keys": 10}}
    put(crowd.alice, bucket, statement(bucket, "s3:ListBucket", where="", Condition=condition))
    crowd.bob.s3.list_objects_v2(Bucket=bucket, Prefix="home/bob", MaxKeys=10)
    for asked in ({"Prefix": "home/bob"}, {"Prefix": "", "MaxKeys": 1}, {"Prefix": "home/", "MaxKeys": 11}):
        assert refusal(crowd.bob.s3.list_objects_v2, Bucket=bucket, **asked) == (403, "AccessDenied")


def test_username_variable_confines_each_user_to_their_own_prefix(crowd: Crowd, bucket: str) -> None:
    put(crowd.alice, bucket, statement(bucket, "s3:PutObject", where="/home/${aws:username}/*"))
    crowd.bob.s3.put_object(Bucket=bucket, Key="home/bob/a", Body=b"")
    assert refusal(crowd.bob.s3.put_object, Bucket=bucket, Key="home/alice/a", Body=b"") == (403, "AccessDenied")
    assert crowd.request("PUT", f"/{bucket}/home//a").code == "AccessDenied"


def test_policy_can_deny_writes_with_a_public_acl_or_tags(crowd: Crowd, bucket: str) -> None:
    put(
        crowd.alice,
        bucket,
        statement(bucket, "s3:PutObject"),
        statement(bucket, "s3:PutObject", Effect="Deny", Condition={"StringLike": {"s3:x-amz-acl": "public*"}}),
        statement(bucket, "s3:PutObjectTagging", Effect="Deny"),
    )
    crowd.bob.s3.put_object(Bucket=bucket, Key="a", Body=b"", ACL="bucket-owner-full-control")
    assert refusal(crowd.bob.s3.put_object, Bucket=bucket, Key="a", Body=b"", ACL="public-read")[0] == 403
    assert refusal(crowd.bob.s3.put_object, Bucket=bucket, Key="a", Body=b"", Tagging="a=b")[0] == 403
    assert refusal(crowd.alice.s3.put_object, Bucket=bucket, Key="a", Body=b"", Tagging="a=b")[0] == 403


@pytest.mark.parametrize("key", ["a", "big"])
def test_a_write_with_tags_or_an_acl_needs_more_than_put_object(crowd: Crowd, bucket: str, key: str) -> None:
    """Source: "Permissions" of PutObject and CreateMultipartUpload, AWS API reference."""
    bob = crowd.bob.s3

    write = partial(bob.create_multipart_upload if key == "big" else bob.put_object, Bucket=bucket, Key=key)
    put(crowd.alice, bucket, statement(bucket, "s3:PutObject"))
    for refused in ({"Tagging": "a=b"}, {"ACL": "public-read"}, {"GrantRead": f"id={crowd.bob.id}"}):
        assert refusal(write, **refused) == (403, "AccessDenied")
    # As in AWS's "Policy examples for ACLs", where the upload must give the bucket's owner full control.
    for allowed in ({}, {"ACL": "bucket-owner-full-control"}, {"GrantFullControl": f'id="{crowd.alice.id}"'}):
        write(**allowed)
    put(crowd.alice, bucket, statement(bucket, ["s3:PutObject", "s3:PutObjectTagging", "s3:PutObjectAcl"]))
    write(Tagging="a=b", ACL="public-read")
    # A caller who may write without the policy needs no permission from it.
    assert crowd.alice.s3.put_object(Bucket=bucket, Key="k", Body=b"", Tagging="a=b", ACL="public-read")


def test_request_tag_conditions_apply_to_tags_in_headers_and_bodies(crowd: Crowd, bucket: str) -> None:
    condition = {"StringEquals": {"s3:RequestObjectTag/level": "open"}}
    put(
        crowd.alice,
        bucket,
        statement(bucket, ["s3:PutObject", "s3:PutObjectTagging"], Condition=condition),
        statement(bucket, "s3:PutObjectTagging", Effect="Deny", Condition={
            "ForAnyValue:StringEquals": {"s3:RequestObjectTagKeys": "forbidden"}}),
    )  # fmt: skip
    crowd.bob.s3.put_object(Bucket=bucket, Key="a", Body=b"", Tagging="level=open")
    assert refusal(crowd.bob.s3.put_object, Bucket=bucket, Key="a", Body=b"", Tagging="level=x")[0] == 403
    for person in (crowd.alice, crowd.bob):
        tags = {"TagSet": [{"Key": "forbidden", "Value": "x"}]}
        assert refusal(person.s3.put_object_tagging, Bucket=bucket, Key="k", Tagging=tags)[0] == 403
    assert crowd.alice.s3.get_object_tagging(Bucket=bucket, Key="k")["TagSet"] == [{"Key": "level", "Value": "open"}]


@pytest.mark.ci
def test_policy_survives_a_restart_but_not_bucket_deletion(crowd: Crowd, bucket: str) -> None:
    put(crowd.alice, bucket, statement(bucket, "s3:GetObject"))
    crowd.server.restart()
    crowd.alice.s3.put_object(Bucket=bucket, Key="k", Body=b"hers")  # an in-memory backend has lost the object's bytes
    assert crowd.request("GET", f"/{bucket}/k").body == b"hers"
    crowd.alice.s3.delete_object(Bucket=bucket, Key="k")
    crowd.alice.s3.delete_bucket(Bucket=bucket)
    crowd.alice.s3.create_bucket(Bucket=bucket)
    assert refusal(crowd.alice.s3.get_bucket_policy, Bucket=bucket) == (404, "NoSuchBucketPolicy")
