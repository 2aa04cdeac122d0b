"""Tests ACLs and object ownership over HTTP: writing them, reading them and enforcing them."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import pytest

from tests.api.s3 import raw
from tests.api.s3.conftest import Crowd, Person
from tests.api.s3.endpoint import own_server_only
from tests.api.s3.naming import fresh_name, refusal

ALL_USERS = "http://acs.amazonaws.com/groups/global/AllUsers"
POLICY = (
    '<AccessControlPolicy xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Owner><ID>{owner}</ID></Owner>'
    "<AccessControlList>{grants}</AccessControlList></AccessControlPolicy>"
)
GRANT = (
    '<Grant><Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="{type}">{who}</Grantee>'
    "<Permission>{permission}</Permission></Grant>"
)


def policy(owner: str, *grants: tuple[str, str, str]) -> bytes:
    """Return the XML body of an ACL. Each grant is a tuple of grantee type, grantee element and permission."""
    rows = "".join(GRANT.format(type=type_, who=who, permission=permission) for type_, who, permission in grants)
    return POLICY.format(owner=owner, grants=rows).encode()


def user(id_: str) -> tuple[str, str]:
    return "CanonicalUser", f"<ID>{id_}</ID>"


def shown(answer: dict[str, Any]) -> list[tuple[str, str]]:
    """Return the (grantee, permission) pairs in a GetBucketAcl or GetObjectAcl response."""
    return [(grant["Grantee"].get("ID") or grant["Grantee"]["URI"], grant["Permission"]) for grant in answer["Grants"]]


@pytest.fixture
def theirs(crowd: Crowd) -> str:
    """A publicly writable bucket of alice's. It contains her object "hers" and bob's object "his"."""
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name, ACL="public-read-write")
    crowd.alice.s3.put_object(Bucket=name, Key="hers", Body=b"hers")
    crowd.bob.s3.put_object(Bucket=name, Key="his", Body=b"his")
    return name


# -- reading -----------------------------------------------------------------------------------------------------


@own_server_only
def test_new_bucket_grants_full_control_to_its_owner_only(crowd: Crowd) -> None:
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name)
    answer = crowd.alice.s3.get_bucket_acl(Bucket=name)
    assert answer["Owner"] == {"ID": crowd.alice.id, "DisplayName": "alice"}
    assert answer["Grants"] == [
        {
            "Grantee": {"ID": crowd.alice.id, "DisplayName": "alice", "Type": "CanonicalUser"},
            "Permission": "FULL_CONTROL",
        }
    ]


def test_object_is_owned_by_its_writer(crowd: Crowd, theirs: str) -> None:
    answer = crowd.bob.s3.get_object_acl(Bucket=theirs, Key="his")
    assert answer["Owner"]["ID"] == crowd.bob.id
    assert shown(answer) == [(crowd.bob.id, "FULL_CONTROL")]


@pytest.mark.parametrize(
    ("canned", "extra"),
    [
        ("private", []),
        ("public-read", [(ALL_USERS, "READ")]),
        ("public-read-write", [(ALL_USERS, "READ"), (ALL_USERS, "WRITE")]),
        ("authenticated-read", [("http://acs.amazonaws.com/groups/global/AuthenticatedUsers", "READ")]),
    ],
)
def test_canned_acls_expand_to_grants(crowd: Crowd, canned: str, extra: list[tuple[str, str]]) -> None:
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name, ACL=canned)
    own = [(crowd.alice.id, "FULL_CONTROL")]
    assert shown(crowd.alice.s3.get_bucket_acl(Bucket=name)) == extra + own
    crowd.alice.s3.put_object(Bucket=name, Key="k", Body=b"", ACL=canned)
    assert shown(crowd.alice.s3.get_object_acl(Bucket=name, Key="k")) == extra + own


@pytest.mark.parametrize(
    ("canned", "extra"), [("bucket-owner-read", "READ"), ("bucket-owner-full-control", "FULL_CONTROL")]
)
def test_bucket_owner_acls_add_the_buckets_owner(crowd: Crowd, theirs: str, canned: str, extra: str) -> None:
    crowd.bob.s3.put_object_acl(Bucket=theirs, Key="his", ACL=canned)
    answer = crowd.bob.s3.get_object_acl(Bucket=theirs, Key="his")
    assert shown(answer) == [(crowd.bob.id, "FULL_CONTROL"), (crowd.alice.id, extra)]
    assert crowd.alice.s3.get_object(Bucket=theirs, Key="his")["Body"].read() == b"his"


# -- writing -----------------------------------------------------------------------------------------------------


@pytest.fixture(params=["bucket", "object"])
def acl_target(request: pytest.FixtureRequest, crowd: Crowd, theirs: str) -> str:
    return f"/{theirs}?acl" if request.param == "bucket" else f"/{theirs}/hers?acl"


def test_grant_headers_replace_the_whole_acl(crowd: Crowd, theirs: str) -> None:
    arguments = {"GrantRead": f'id="{crowd.bob.id}", uri="{ALL_USERS}"', "GrantWriteACP": f"id={crowd.bob.id}"}
    crowd.alice.s3.put_object_acl(Bucket=theirs, Key="hers", **arguments)
    answer = shown(crowd.alice.s3.get_object_acl(Bucket=theirs, Key="hers"))
    assert sorted(answer) == sorted([(crowd.bob.id, "READ"), (ALL_USERS, "READ"), (crowd.bob.id, "WRITE_ACP")])


def test_acl_in_the_request_body_replaces_the_whole_acl(crowd: Crowd, acl_target: str) -> None:
    body = policy(crowd.alice.id, (*user(crowd.bob.id), "READ_ACP"))
    assert crowd.request("PUT", acl_target, body, by=crowd.alice).status == 200
    document = crowd.request("GET", acl_target, by=crowd.bob)
    assert document.text("AccessControlList/Grant/Grantee/ID") == crowd.bob.id
    assert document.text("AccessControlList/Grant/Permission") == "READ_ACP"
    assert b'xsi:type="CanonicalUser"' in document.body


def test_group_grants_are_listed_first_and_order_is_otherwise_preserved(crowd: Crowd, acl_target: str) -> None:
    group = ("Group", f"<URI>{ALL_USERS}</URI>")
    me, him = user(crowd.alice.id), user(crowd.bob.id)
    body = policy(crowd.alice.id, (*me, "FULL_CONTROL"), (*group, "READ_ACP"), (*him, "READ"), (*group, "READ"))
    assert crowd.request("PUT", acl_target, body, by=crowd.alice).status == 200
    document = crowd.request("GET", acl_target, by=crowd.alice).xml
    given = [element.text for element in document.iter(f"{raw.NAMESPACE}Permission")]
    assert given == ["READ_ACP", "READ", "FULL_CONTROL", "READ"]


def test_owner_keeps_access_when_the_acl_has_no_grants(crowd: Crowd, theirs: str) -> None:
    """Even if an ACL has no grants, the owner can still read and write the bucket, the object and the ACL."""
    for target in (f"/{theirs}?acl", f"/{theirs}/hers?acl"):
        assert crowd.request("PUT", target, policy(crowd.alice.id), by=crowd.alice).status == 200
        assert crowd.request("GET", target, by=crowd.alice).status == 200
    assert crowd.alice.s3.get_object(Bucket=theirs, Key="hers")["Body"].read() == b"hers"
    crowd.alice.s3.put_bucket_acl(Bucket=theirs, ACL="private")


def refusals(crowd: Crowd) -> Iterator[tuple[str, bytes, dict[str, str], int, str]]:
    """Yield alice's invalid PUT ?acl requests as (description, body, headers, expected status, expected code)."""
    mine, his = crowd.alice.id, crowd.bob.id
    good = policy(mine, (*user(his), "READ"))
    yield "nothing at all", b"", {}, 400, "MissingSecurityHeader"
    yield "header and body", good, {"x-amz-acl": "private"}, 400, "UnexpectedContent"
    yield "canned and grants", b"", {"x-amz-acl": "private", "x-amz-grant-read": f"id={his}"}, 400, "InvalidRequest"
    yield "unknown canned name", b"", {"x-amz-acl": "public"}, 400, "InvalidArgument"
    yield "unknown id in a header", b"", {"x-amz-grant-read": "id=" + "0" * 64}, 400, "InvalidArgument"
    yield "unknown group in a header", b"", {"x-amz-grant-read": "uri=http://example.com"}, 400, "InvalidArgument"
    yield (
        "e-mail in a header",
        b"",
        {"x-amz-grant-read": "emailAddress=a@example.com"},
        400,
        ("UnresolvableGrantByEmailAddress"),
    )
    yield "unknown id", policy(mine, (*user("0" * 64), "READ")), {}, 400, "InvalidArgument"
    yield "unknown group", policy(mine, ("Group", "<URI>http://example.com</URI>", "READ")), {}, 400, "InvalidArgument"
    email = ("AmazonCustomerByEmail", "<EmailAddress>a@example.com</EmailAddress>", "READ")
    yield "e-mail", policy(mine, email), {}, 400, "UnresolvableGrantByEmailAddress"
    yield "unknown permission", policy(mine, (*user(his), "OWN")), {}, 400, "MalformedACLError"
    yield "no XML", b"grant bob read", {}, 400, "MalformedACLError"
    yield "another document", b"<Tagging/>", {}, 400, "MalformedACLError"
    yield "no owner", good.replace(f"<Owner><ID>{mine}</ID></Owner>".encode(), b""), {}, 400, "MalformedACLError"
    yield "another owner", policy(his, (*user(his), "FULL_CONTROL")), {}, 403, "AccessDenied"
    yield "too many grants", policy(mine, *[(*user(his), "READ")] * 101), {}, 400, "MalformedACLError"


def test_invalid_acl_is_rejected_and_changes_nothing(crowd: Crowd, acl_target: str) -> None:
    before = crowd.request("GET", acl_target, by=crowd.alice).body
    for what, body, headers, status, code in refusals(crowd):
        reply = crowd.request("PUT", acl_target, body, by=crowd.alice, headers=headers)
        assert (reply.status, reply.code) == (status, code), what
    assert crowd.request("GET", acl_target, by=crowd.alice).body == before


@pytest.mark.each_engine
def test_changing_an_acl_keeps_the_objects_etag_date_and_body(crowd: Crowd, theirs: str) -> None:
    before = crowd.alice.s3.head_object(Bucket=theirs, Key="hers")
    crowd.alice.s3.put_object_acl(Bucket=theirs, Key="hers", ACL="public-read")
    after = crowd.alice.s3.head_object(Bucket=theirs, Key="hers")
    assert (after["ETag"], after["LastModified"]) == (before["ETag"], before["LastModified"])
    assert crowd.request("GET", f"/{theirs}/hers").body == b"hers"


@pytest.mark.each_engine
def test_overwriting_makes_an_object_private_again(crowd: Crowd, theirs: str) -> None:
    crowd.alice.s3.put_object_acl(Bucket=theirs, Key="hers", ACL="public-read")
    crowd.alice.s3.put_object(Bucket=theirs, Key="hers", Body=b"new")
    assert crowd.request("GET", f"/{theirs}/hers").code == "AccessDenied"


@pytest.mark.each_engine
def test_each_version_has_an_acl_of_its_own(crowd: Crowd, theirs: str) -> None:
    s3 = crowd.alice.s3
    s3.put_bucket_versioning(Bucket=theirs, VersioningConfiguration={"Status": "Enabled"})
    first, second = (s3.put_object(Bucket=theirs, Key="v", Body=b"")["VersionId"] for _ in range(2))
    reply = crowd.request(
        "PUT", f"/{theirs}/v?acl&versionId={first}", by=crowd.alice, headers={"x-amz-acl": "public-read"}
    )
    assert (reply.status, reply.headers["x-amz-version-id"]) == (200, first)
    assert len(shown(s3.get_object_acl(Bucket=theirs, Key="v", VersionId=first))) == 2
    assert len(shown(s3.get_object_acl(Bucket=theirs, Key="v", VersionId=second))) == 1
    assert len(shown(s3.get_object_acl(Bucket=theirs, Key="v"))) == 1
    assert crowd.request("GET", f"/{theirs}/v?versionId={first}").status == 200
    assert crowd.request("GET", f"/{theirs}/v").status == 403


# -- enforcement -------------------------------------------------------------------------------------------------


def test_bucket_owner_may_delete_but_not_read_another_users_object(crowd: Crowd, theirs: str) -> None:
    assert refusal(crowd.alice.s3.get_object, Bucket=theirs, Key="his") == (403, "AccessDenied")
    assert refusal(crowd.alice.s3.get_object_acl, Bucket=theirs, Key="his") == (403, "AccessDenied")
    assert refusal(crowd.alice.s3.put_object_acl, Bucket=theirs, Key="his", ACL="private") == (403, "AccessDenied")
    crowd.alice.s3.delete_object(Bucket=theirs, Key="his")
    assert refusal(crowd.bob.s3.get_object, Bucket=theirs, Key="his") == (404, "NoSuchKey")


@pytest.mark.parametrize(
    ("grant", "allowed"),
    [
        ("GrantRead", {"GET "}),
        ("GrantWrite", {"PUT k"}),
        ("GrantReadACP", {"GET ?acl"}),
        ("GrantWriteACP", {"PUT ?acl"}),
        ("GrantFullControl", {"GET ", "PUT k", "GET ?acl", "PUT ?acl"}),
    ],
)
def test_bucket_grant_allows_only_the_matching_operations(crowd: Crowd, grant: str, allowed: set[str]) -> None:
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name, **{grant: f"id={crowd.bob.id}"})
    targets = {"GET ": f"/{name}", "PUT k": f"/{name}/k", "GET ?acl": f"/{name}?acl", "PUT ?acl": f"/{name}?acl"}
    keeps = {f"x-amz-grant-{dashed(grant)}": f"id={crowd.bob.id}"}
    for action, target in targets.items():
        method = action.split()[0]
        headers = keeps if action == "PUT ?acl" else {}
        reply = crowd.request(method, target, by=crowd.bob, headers=headers)
        assert reply.status == (200 if action in allowed else 403), action
        assert crowd.request(method, target, headers=headers).status == 403, action
    # Only the owner can access bucket configurations, whatever the grant.
    for method, target in (("GET", "?versioning"), ("GET", "?location"), ("DELETE", ""), ("GET", "?tagging")):
        assert crowd.request(method, f"/{name}{target}", by=crowd.bob).status == 403


@pytest.mark.parametrize(
    ("grant", "allowed"),
    [
        ("GrantRead", {"GET "}),
        ("GrantReadACP", {"GET ?acl"}),
        ("GrantWriteACP", {"PUT ?acl"}),
        ("GrantFullControl", {"GET ", "GET ?acl", "PUT ?acl"}),
    ],
)
def test_object_grant_allows_only_the_matching_operations(crowd: Crowd, grant: str, allowed: set[str]) -> None:
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name)
    crowd.alice.s3.put_object(Bucket=name, Key="k", Body=b"", **{grant: f"id={crowd.bob.id}"})
    keeps = {f"x-amz-grant-{dashed(grant)}": f"id={crowd.bob.id}"}
    for method, suffix in (("GET", ""), ("GET", "?acl"), ("PUT", "?acl"), ("GET", "?tagging"), ("DELETE", "")):
        headers = keeps if method == "PUT" else {}
        reply = crowd.request(method, f"/{name}/k{suffix}", by=crowd.bob, headers=headers)
        assert (reply.status == 200) == (f"{method} {suffix}" in allowed), (method, suffix)
        assert crowd.request(method, f"/{name}/k{suffix}", headers=headers).status == 403


def dashed(grant: str) -> str:
    names = {"Read": "read", "Write": "write", "ReadACP": "read-acp", "WriteACP": "write-acp"}
    return names.get(grant.removeprefix("Grant"), "full-control")


def test_missing_key_is_revealed_only_to_callers_who_may_list(crowd: Crowd) -> None:
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name)
    target = f"/{name}/none?acl"
    assert crowd.request("GET", target, by=crowd.alice).code == "NoSuchKey"
    assert crowd.request("GET", target, by=crowd.bob).code == "AccessDenied"
    crowd.alice.s3.put_bucket_acl(Bucket=name, ACL="public-read")
    assert crowd.request("GET", target, by=crowd.bob).code == "NoSuchKey"
    assert crowd.request("GET", target).code == "NoSuchKey"


def test_acl_and_tagging_errors_for_a_deleted_key_report_the_delete_marker(crowd: Crowd) -> None:
    name, s3 = fresh_name(), crowd.alice.s3
    s3.create_bucket(Bucket=name)
    s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    marker = s3.delete_object(Bucket=name, Key="k")["VersionId"]
    for what in ("acl", "tagging"):
        hidden = crowd.request("GET", f"/{name}/k?{what}", by=crowd.alice)
        assert (hidden.status, hidden.code) == (404, "NoSuchKey")
        assert (hidden.headers["x-amz-delete-marker"], hidden.headers["x-amz-version-id"]) == ("true", marker)
        named = crowd.request("GET", f"/{name}/k?{what}&versionId={marker}", by=crowd.alice)
        assert (named.status, named.code) == (405, "MethodNotAllowed")
        assert named.headers["x-amz-delete-marker"] == "true"
        assert "last-modified" in named.headers
        unknown = crowd.request("GET", f"/{name}/k?{what}&versionId={'A' * 32}", by=crowd.alice)
        assert (unknown.status, unknown.code) == (404, "NoSuchVersion")
        for broken in ("", "x"):
            malformed = crowd.request("GET", f"/{name}/k?{what}&versionId={broken}", by=crowd.alice)
            assert (malformed.status, malformed.code) == (400, "InvalidArgument")


# -- ownership ---------------------------------------------------------------------------------------------------


def own(person: Person, bucket: str, ownership: str) -> None:
    person.s3.put_bucket_ownership_controls(
        Bucket=bucket, OwnershipControls={"Rules": [{"ObjectOwnership": ownership}]}
    )


@pytest.mark.each_engine
def test_ownership_controls_can_be_set_read_and_deleted(crowd: Crowd) -> None:
    name, s3 = fresh_name(), crowd.alice.s3
    s3.create_bucket(Bucket=name)
    missing = (404, "OwnershipControlsNotFoundError")
    assert refusal(s3.get_bucket_ownership_controls, Bucket=name) == missing
    for ownership in ("BucketOwnerEnforced", "BucketOwnerPreferred", "ObjectWriter"):
        own(crowd.alice, name, ownership)
        answer = s3.get_bucket_ownership_controls(Bucket=name)["OwnershipControls"]
        assert answer == {"Rules": [{"ObjectOwnership": ownership}]}
    for _ in range(2):
        s3.delete_bucket_ownership_controls(Bucket=name)
        assert refusal(s3.get_bucket_ownership_controls, Bucket=name) == missing


def test_object_ownership_can_be_set_at_bucket_creation(crowd: Crowd) -> None:
    name, s3 = fresh_name(), crowd.alice.s3
    s3.create_bucket(Bucket=name, ObjectOwnership="BucketOwnerEnforced")
    answer = s3.get_bucket_ownership_controls(Bucket=name)["OwnershipControls"]
    assert answer == {"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]}
    assert refusal(s3.create_bucket, Bucket=fresh_name(), ObjectOwnership="Nobody") == (400, "InvalidArgument")


def test_enforced_ownership_and_grants_exclude_each_other(crowd: Crowd, theirs: str) -> None:
    s3, refused = crowd.alice.s3, (400, "InvalidBucketAclWithObjectOwnership")
    arguments = {"ObjectOwnership": "BucketOwnerEnforced", "ACL": "public-read"}
    assert refusal(s3.create_bucket, Bucket=fresh_name(), **arguments) == refused
    assert refusal(own, person=crowd.alice, bucket=theirs, ownership="BucketOwnerEnforced") == refused
    s3.put_bucket_acl(Bucket=theirs, ACL="private")
    own(crowd.alice, theirs, "BucketOwnerEnforced")


def test_enforced_ownership_switches_acls_off(crowd: Crowd, theirs: str) -> None:
    s3 = crowd.alice.s3
    crowd.bob.s3.put_object_acl(Bucket=theirs, Key="his", ACL="public-read")
    s3.put_bucket_acl(Bucket=theirs, ACL="private")
    own(crowd.alice, theirs, "BucketOwnerEnforced")
    assert s3.get_object(Bucket=theirs, Key="his")["Body"].read() == b"his"
    assert crowd.request("GET", f"/{theirs}/his").status == 403
    assert refusal(crowd.bob.s3.get_object, Bucket=theirs, Key="his") == (403, "AccessDenied")
    alone = [(crowd.alice.id, "FULL_CONTROL")]
    assert shown(s3.get_object_acl(Bucket=theirs, Key="his")) == shown(s3.get_bucket_acl(Bucket=theirs)) == alone
    refused = (400, "AccessControlListNotSupported")
    assert refusal(s3.put_bucket_acl, Bucket=theirs, ACL="private") == refused
    assert refusal(s3.put_object_acl, Bucket=theirs, Key="hers", ACL="bucket-owner-full-control") == refused
    assert refusal(s3.put_object, Bucket=theirs, Key="new", ACL="public-read") == refused
    s3.put_object(Bucket=theirs, Key="new", ACL="bucket-owner-full-control")
    s3.delete_bucket_ownership_controls(Bucket=theirs)
    assert crowd.request("GET", f"/{theirs}/his").body == b"his"


def test_with_acls_disabled_only_the_bucket_owner_may_send_the_private_acl(crowd: Crowd, theirs: str) -> None:
    """From another account, the ACL "private" would request an object that the bucket owner cannot read."""
    crowd.alice.s3.put_bucket_acl(Bucket=theirs, ACL="private")
    own(crowd.alice, theirs, "BucketOwnerEnforced")
    writing = {"Effect": "Allow", "Principal": "*", "Action": "s3:Put*", "Resource": f"arn:aws:s3:::{theirs}/*"}
    crowd.alice.s3.put_bucket_policy(Bucket=theirs, Policy=json.dumps({"Statement": [writing]}))
    for by, code in (
        (crowd.alice, ""),
        (crowd.bob, "AccessControlListNotSupported"),
        (None, "AccessControlListNotSupported"),
    ):
        assert crowd.request("PUT", f"/{theirs}/new", by=by, headers={"x-amz-acl": "private"}).code == code


def test_preferred_ownership_gives_objects_to_the_buckets_owner(crowd: Crowd, theirs: str) -> None:
    own(crowd.alice, theirs, "BucketOwnerPreferred")
    crowd.bob.s3.put_object(Bucket=theirs, Key="given", Body=b"g", ACL="bucket-owner-full-control")
    crowd.bob.s3.put_object(Bucket=theirs, Key="kept", Body=b"k")
    assert crowd.alice.s3.get_object_acl(Bucket=theirs, Key="given")["Owner"]["ID"] == crowd.alice.id
    assert crowd.bob.s3.get_object_acl(Bucket=theirs, Key="kept")["Owner"]["ID"] == crowd.bob.id


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"<OwnershipControls/>",
        b"<OwnershipControls><Rule><ObjectOwnership>Nobody</ObjectOwnership></Rule></OwnershipControls>",
        b"<Tagging/>",
    ],
)
def test_malformed_ownership_controls_are_rejected(crowd: Crowd, theirs: str, body: bytes) -> None:
    reply = crowd.request("PUT", f"/{theirs}?ownershipControls", body, by=crowd.alice)
    assert (reply.status, reply.code) == (400, "MalformedXML")
