"""Tests the public access block and the policy status, for the owner, another user and anonymous callers."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

import pytest

from tests.api.s3.access.policies import deletes, post_form, put, statement, status_of
from tests.api.s3.conftest import Crowd
from tests.api.s3.naming import fresh_name, refusal

SWITCHES = ("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets")
REFUSED = (403, "AccessDenied")
ALL_USERS = 'uri="http://acs.amazonaws.com/groups/global/AllUsers"'
PUBLIC = ("public-read", "public-read-write", "authenticated-read")


@pytest.fixture
def bucket(crowd: Crowd) -> str:
    """A private bucket of alice's that contains her object "k"."""
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name)
    crowd.alice.s3.put_object(Bucket=name, Key="k", Body=b"hers")
    return name


def block(crowd: Crowd, bucket: str, *names: str) -> None:
    """Turn the named settings of the public access block on, and all others off."""
    crowd.alice.s3.put_public_access_block(
        Bucket=bucket, PublicAccessBlockConfiguration={name: name in names for name in SWITCHES}
    )


def is_public(crowd: Crowd, bucket: str) -> bool:
    status: dict[str, bool] = crowd.alice.s3.get_bucket_policy_status(Bucket=bucket)["PolicyStatus"]
    return status["IsPublic"]


def grantees(acl: dict[str, Any]) -> list[str]:
    return [grant["Grantee"].get("URI", "").rpartition("/")[2] or "a user" for grant in acl["Grants"]]


# -- the document ------------------------------------------------------------------------------------------------


@pytest.mark.ci
def test_public_access_block_is_absent_until_set_and_survives_a_restart(crowd: Crowd, bucket: str) -> None:
    s3 = crowd.alice.s3
    absent = (404, "NoSuchPublicAccessBlockConfiguration")
    assert refusal(s3.get_public_access_block, Bucket=bucket) == absent
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={"IgnorePublicAcls": True})
    crowd.server.restart()
    shown = s3.get_public_access_block(Bucket=bucket)["PublicAccessBlockConfiguration"]
    assert shown == {name: name == "IgnorePublicAcls" for name in SWITCHES}
    for _ in range(2):
        s3.delete_public_access_block(Bucket=bucket)
    assert refusal(s3.get_public_access_block, Bucket=bucket) == absent


def test_only_the_owner_may_access_the_public_access_block_unless_a_policy_allows_others(
    crowd: Crowd, bucket: str
) -> None:
    block(crowd, bucket)
    for call in (crowd.bob.s3.get_public_access_block, crowd.bob.s3.delete_public_access_block):
        assert refusal(call, Bucket=bucket) == REFUSED
    put(crowd.alice, bucket, statement(
        bucket, "s3:GetBucketPublicAccessBlock", where="", Principal={"AWS": crowd.bob.id}))  # fmt: skip
    assert crowd.bob.s3.get_public_access_block(Bucket=bucket)
    assert refusal(crowd.bob.s3.delete_public_access_block, Bucket=bucket) == REFUSED


@pytest.mark.parametrize(
    ("body", "code"),
    [
        (b"", "MalformedXML"),
        (b"<PublicAccessBlock/>", "MalformedXML"),
        (b"<PublicAccessBlockConfiguration/>", "InvalidRequest"),
        (b"<PublicAccessBlockConfiguration><BlockPublicAcls>yes</BlockPublicAcls></PublicAccessBlockConfiguration>",
         "MalformedXML"),
    ],
)  # fmt: skip
def test_invalid_public_access_block_is_rejected_and_changes_nothing(
    crowd: Crowd, bucket: str, body: bytes, code: str
) -> None:
    block(crowd, bucket, "BlockPublicPolicy")
    assert crowd.request("PUT", f"/{bucket}?publicAccessBlock", body, by=crowd.alice).code == code
    shown = crowd.alice.s3.get_public_access_block(Bucket=bucket)["PublicAccessBlockConfiguration"]
    assert [name for name, is_on in shown.items() if is_on] == ["BlockPublicPolicy"]


# -- ACLs --------------------------------------------------------------------------------------------------------


def test_block_public_acls_rejects_public_acl_headers_on_every_write(crowd: Crowd, bucket: str) -> None:
    s3 = crowd.alice.s3
    source = {"Bucket": bucket, "Key": "k"}
    writes: list[tuple[Callable[..., Any], dict[str, Any]]] = [
        (s3.put_bucket_acl, {}),
        (s3.put_object_acl, {"Key": "k"}),
        (s3.put_object, {"Key": "new", "Body": b""}),
        (s3.copy_object, {"Key": "new", "CopySource": source}),
        (s3.create_multipart_upload, {"Key": "new"}),
    ]
    block(crowd, bucket, "BlockPublicAcls")
    for call, arguments in writes:
        for acl in PUBLIC:
            assert refusal(call, Bucket=bucket, ACL=acl, **arguments) == REFUSED
        assert refusal(call, Bucket=bucket, GrantRead=ALL_USERS, **arguments) == REFUSED
        call(Bucket=bucket, ACL="private", **arguments)
        call(Bucket=bucket, GrantRead=f"id={crowd.bob.id}", **arguments)
    s3.delete_object(Bucket=bucket, Key="new")
    reply = crowd.request("PUT", f"/{bucket}/new", headers={"x-amz-acl": "public-read"}, by=crowd.alice)
    assert "BlockPublicAcls" in reply.text("Message")
    # Recreating the bucket keeps its public access block, so the request fails because of its ACL.
    assert refusal(s3.create_bucket, Bucket=bucket, ACL="public-read")[0] == 409
    assert refusal(s3.head_object, Bucket=bucket, Key="new")[0] == 404
    assert grantees(s3.get_bucket_acl(Bucket=bucket)) == ["a user"]
    block(crowd, bucket, "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets")
    for call, arguments in writes:
        call(Bucket=bucket, ACL="public-read", **arguments)


def test_block_public_acls_rejects_public_acls_in_xml_bodies_and_forms(crowd: Crowd, bucket: str) -> None:
    s3 = crowd.alice.s3
    s3.put_bucket_acl(Bucket=bucket, ACL="public-read-write")
    policy = {key: s3.get_bucket_acl(Bucket=bucket)[key] for key in ("Owner", "Grants")}
    block(crowd, bucket, "BlockPublicAcls")
    assert refusal(s3.put_bucket_acl, Bucket=bucket, AccessControlPolicy=policy) == REFUSED
    assert grantees(s3.get_bucket_acl(Bucket=bucket))[:2] == ["AllUsers", "AllUsers"]  # existing grants remain
    assert post_form(crowd, bucket, key="posted", acl="public-read").status == 403
    assert post_form(crowd, bucket, key="posted", acl="private").status == 204


def test_block_public_acls_rejects_a_presigned_write_with_a_public_acl(crowd: Crowd, bucket: str) -> None:
    parameters = {"Bucket": bucket, "Key": "signed", "ACL": "public-read"}
    signer = crowd.signer(crowd.alice)
    url, acl = signer.generate_presigned_url("put_object", Params=parameters), {"x-amz-acl": "public-read"}
    assert status_of(url, acl, body=b"1") == 200
    block(crowd, bucket, "BlockPublicAcls")
    assert status_of(url, acl, body=b"2") == 403
    assert crowd.request("GET", f"/{bucket}/signed").body == b"1"


def test_ignore_public_acls_disables_public_grants_until_the_block_is_removed(crowd: Crowd, bucket: str) -> None:
    s3 = crowd.alice.s3
    s3.put_bucket_acl(Bucket=bucket, ACL="public-read")
    s3.put_object(Bucket=bucket, Key="open", Body=b"for all", ACL="authenticated-read")
    s3.put_object(Bucket=bucket, Key="bobs", Body=b"for bob", GrantRead=f"id={crowd.bob.id},{ALL_USERS}")

    def reads() -> list[int]:
        """Return the statuses of reading both objects and listing the bucket, first as bob and then anonymously."""
        return [
            crowd.request("GET", f"/{bucket}{path}", by=person).status
            for person in (crowd.bob, None)
            for path in ("/open", "/bobs", "")
        ]

    for _ in range(3):  # the last responses come from the cache
        assert reads() == [200, 200, 200, 403, 200, 200]
    assert is_public(crowd, bucket)
    block(crowd, bucket, "IgnorePublicAcls")
    for _ in range(3):
        assert reads() == [403, 200, 403, 403, 403, 403]
    assert not is_public(crowd, bucket)
    # The ACL that is returned is the one in effect.
    assert grantees(s3.get_bucket_acl(Bucket=bucket)) == grantees(s3.get_object_acl(Bucket=bucket, Key="open"))
    assert grantees(s3.get_object_acl(Bucket=bucket, Key="open")) == ["a user"]
    s3.put_object(Bucket=bucket, Key="open", Body=b"for all", ACL="authenticated-read")
    s3.delete_public_access_block(Bucket=bucket)
    assert reads() == [200, 200, 200, 403, 200, 200]


# -- policies ----------------------------------------------------------------------------------------------------


def test_block_public_policy_rejects_a_public_policy_and_keeps_the_old_one(crowd: Crowd, bucket: str) -> None:
    s3 = crowd.alice.s3
    everybody, bob = (
        statement(bucket, "s3:GetObject"),
        statement(bucket, "s3:GetObject", Principal={"AWS": crowd.bob.id}),
    )
    text = put(crowd.alice, bucket, everybody)
    block(crowd, bucket, "BlockPublicPolicy")
    assert crowd.request("GET", f"/{bucket}/k").body == b"hers"
    changed = json.dumps({"Statement": [bob, everybody]})
    assert refusal(s3.put_bucket_policy, Bucket=bucket, Policy=changed) == REFUSED
    assert s3.get_bucket_policy(Bucket=bucket)["Policy"] == text
    put(crowd.alice, bucket, bob)
    put(
        crowd.alice, bucket, statement(bucket, "s3:GetObject", Condition={"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}})
    )
    assert crowd.request("GET", f"/{bucket}/k").body == b"hers"
    assert not is_public(crowd, bucket)


def test_restrict_public_buckets_limits_a_bucket_with_a_public_policy_to_its_owner(crowd: Crowd, bucket: str) -> None:
    """Even users named in the policy or in an ACL are denied. Source: the example in AWS's user guide."""
    alice, bob = crowd.alice.s3, crowd.bob.s3
    reads, bobs = ["s3:GetObject", "s3:DeleteObject"], {"AWS": crowd.bob.id}
    lists = statement(bucket, "s3:ListBucket", where="", Principal=bobs)
    everybody = statement(bucket, "s3:GetObject", where="/nothing")
    alice.put_object(Bucket=bucket, Key="granted", Body=b"", GrantRead=f"id={crowd.bob.id}")
    url = bob.generate_presigned_url("get_object", Params={"Bucket": bucket, "Key": "k"})
    put(crowd.alice, bucket, statement(bucket, reads, Principal=bobs), lists, everybody)
    upload = alice.create_multipart_upload(Bucket=bucket, Key="big")["UploadId"]

    def tries() -> list[int]:
        return [
            status_of(url),
            crowd.request("GET", f"/{bucket}/k", by=crowd.bob).status,
            crowd.request("GET", f"/{bucket}/granted", by=crowd.bob).status,
            crowd.request("GET", f"/{bucket}", by=crowd.bob).status,
            deletes(crowd, bucket),
        ]

    assert tries() == [200] * 5
    block(crowd, bucket, "RestrictPublicBuckets")
    assert tries() == [403] * 5
    assert refusal(bob.list_parts, Bucket=bucket, Key="big", UploadId=upload) == REFUSED
    target = fresh_name()
    bob.create_bucket(Bucket=target)
    assert refusal(bob.copy_object, Bucket=target, Key="k", CopySource={"Bucket": bucket, "Key": "k"}) == REFUSED
    assert crowd.request("GET", f"/{bucket}/nothing").status == 403
    assert is_public(crowd, bucket)
    assert alice.get_object(Bucket=bucket, Key="k")["Body"].read() == b"hers"
    assert alice.list_objects_v2(Bucket=bucket)["KeyCount"] == 2
    # Without the public statement, the other statements apply again.
    put(crowd.alice, bucket, statement(bucket, reads, Principal=bobs), lists)
    assert tries() == [200] * 5


# -- the status --------------------------------------------------------------------------------------------------


def test_policy_status_reflects_both_the_policy_and_the_acl(crowd: Crowd, bucket: str) -> None:
    s3 = crowd.alice.s3
    assert not is_public(crowd, bucket)  # without a policy
    for acl in PUBLIC:
        s3.put_bucket_acl(Bucket=bucket, ACL=acl)
        assert is_public(crowd, bucket)
    put(crowd.alice, bucket, statement(bucket, "s3:GetObject", Principal={"AWS": crowd.bob.id}))
    assert is_public(crowd, bucket)
    s3.put_bucket_acl(Bucket=bucket, GrantRead=f"id={crowd.bob.id}")
    assert not is_public(crowd, bucket)
    put(crowd.alice, bucket, statement(bucket, "s3:GetObject"))
    assert is_public(crowd, bucket)
    assert refusal(crowd.bob.s3.get_bucket_policy_status, Bucket=bucket) == REFUSED
