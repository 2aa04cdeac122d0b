"""Tests ListBuckets, CreateBucket, DeleteBucket, HeadBucket and GetBucketLocation over HTTP."""

from __future__ import annotations

import base64
from typing import Any

import pytest

from tests.api.s3 import raw
from tests.api.s3.conftest import Crowd
from tests.api.s3.naming import fresh_name, refusal
from tests.conftest import StartServer
from tests.support.servers import RunningServer

LOCATION = '<CreateBucketConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{}</CreateBucketConfiguration>'


def located(region: str) -> bytes:
    return LOCATION.format(f"<LocationConstraint>{region}</LocationConstraint>").encode()


# -- creating ----------------------------------------------------------------------------------------------------


def test_create_bucket_returns_the_location_and_no_body(server: RunningServer) -> None:
    name = fresh_name()
    reply = raw.request(server, "PUT", f"/{name}")
    assert (reply.status, reply.headers["location"], reply.body) == (200, f"/{name}", b"")


def test_a_trailing_slash_names_the_same_bucket(server: RunningServer) -> None:
    name = fresh_name()
    assert raw.request(server, "PUT", f"/{name}/").status == 200
    assert raw.request(server, "HEAD", f"/{name}").status == 200
    assert raw.request(server, "DELETE", f"/{name}/").status == 204
    assert raw.request(server, "HEAD", f"/{name}").status == 404


@pytest.mark.parametrize(
    "name",
    ["ab", "a" * 64, "Upper", "under_score", "-start", "end-", "a..b", "a.-b", "192.168.1.1", "xn--a", "a--x-s3"],
)
def test_invalid_bucket_names_are_rejected(server: RunningServer, name: str) -> None:
    reply = raw.request(server, "PUT", f"/{name}")
    assert (reply.status, reply.code) == (400, "InvalidBucketName")


@pytest.mark.parametrize("name", ["abc", "a" * 63, "a.b", "0-9", "a1.2b"])
def test_borderline_valid_bucket_names_are_accepted(server: RunningServer, name: str) -> None:
    assert raw.request(server, "PUT", f"/{name}").status == 200
    assert raw.request(server, "DELETE", f"/{name}").status == 204


def test_reading_a_bucket_with_an_invalid_name_returns_no_such_bucket(server: RunningServer) -> None:
    assert raw.request(server, "GET", "/No_Such").code == "NoSuchBucket"


@pytest.mark.usefixtures("first_region")
def test_servers_region_is_a_valid_location_constraint(server: RunningServer) -> None:
    name = fresh_name()
    assert raw.request(server, "PUT", f"/{name}", located("us-east-1")).status == 200
    assert raw.request(server, "GET", f"/{name}?location").text("") == ""


def test_the_location_constraint_auto_means_the_servers_region(server: RunningServer, bucket: str) -> None:
    name = fresh_name()
    assert raw.request(server, "PUT", f"/{name}", located("auto")).status == 200
    assert (
        raw.request(server, "GET", f"/{name}?location").body == raw.request(server, "GET", f"/{bucket}?location").body
    )


def test_empty_location_constraint_is_accepted(server: RunningServer) -> None:
    assert raw.request(server, "PUT", f"/{fresh_name()}", located("")).status == 200


@pytest.mark.parametrize(
    ("region", "code"),
    [
        ("eu-central-1", "IllegalLocationConstraintException"),
        ("EU", "IllegalLocationConstraintException"),
        ("nowhere", "InvalidLocationConstraint"),
        ("us-east-1 ; x", "InvalidLocationConstraint"),
    ],
)
@pytest.mark.usefixtures("first_region")
def test_other_regions_are_rejected(server: RunningServer, region: str, code: str) -> None:
    name = fresh_name()
    reply = raw.request(server, "PUT", f"/{name}", located(region))
    assert (reply.status, reply.code) == (400, code)
    assert raw.request(server, "HEAD", f"/{name}").status == 404


@pytest.mark.ci
def test_server_without_a_region_accepts_and_reports_any_region(shared_server: StartServer) -> None:
    server = shared_server("--server.region", "")
    name = fresh_name()
    assert raw.request(server, "PUT", f"/{name}", located("mars-north-7")).status == 200
    assert raw.request(server, "GET", f"/{name}?location").xml.text == "mars-north-7"
    assert raw.request(server, "HEAD", f"/{name}").headers["x-amz-bucket-region"] == "mars-north-7"


def test_malformed_bucket_configuration_is_rejected(server: RunningServer) -> None:
    reply = raw.request(server, "PUT", f"/{fresh_name()}", b"<CreateBucketConfiguration>")
    assert (reply.status, reply.code) == (400, "MalformedXML")


def test_a_configuration_that_is_too_long_is_rejected(server: RunningServer) -> None:
    reply = raw.announce(server, "PUT", f"/{fresh_name()}", 300_000)
    assert (reply.status, reply.code) == (400, "MaxMessageLengthExceeded")


@pytest.mark.each_engine
def test_tags_can_be_set_at_bucket_creation(server: RunningServer, s3: Any) -> None:
    name = fresh_name()
    tags = LOCATION.format("<Tags><Tag><Key>team</Key><Value>blue</Value></Tag></Tags>").encode()
    assert raw.request(server, "PUT", f"/{name}", tags).status == 200
    assert s3.get_bucket_tagging(Bucket=name)["TagSet"] == [{"Key": "team", "Value": "blue"}]


@pytest.mark.parametrize(
    ("tags", "code"),
    [
        ([{"Key": f"k{number}", "Value": ""} for number in range(51)], "BadRequest"),
        ([{"Key": "aws:team", "Value": "blue"}], "InvalidTag"),
        ([{"Key": "team", "Value": "blue"}, {"Key": "team", "Value": "red"}], "InvalidTag"),
        ([{"Key": "k" * 129, "Value": ""}], "InvalidTag"),
        ([{"Key": "team", "Value": "v" * 257}], "InvalidTag"),
    ],
)
def test_invalid_tags_prevent_bucket_creation(s3: Any, tags: list[dict[str, str]], code: str) -> None:
    name = fresh_name()
    assert refusal(s3.create_bucket, Bucket=name, CreateBucketConfiguration={"Tags": tags}) == (400, code)
    assert refusal(s3.head_bucket, Bucket=name)[0] == 404


def test_a_bucket_is_created_with_fifty_tags(s3: Any) -> None:
    name, tags = fresh_name(), [{"Key": f"k{number:02}", "Value": "v" * 256} for number in range(50)]
    s3.create_bucket(Bucket=name, CreateBucketConfiguration={"Tags": tags})
    assert s3.get_bucket_tagging(Bucket=name)["TagSet"] == tags


@pytest.mark.usefixtures("first_region")
def test_account_regional_name_with_the_account_and_region_suffix_is_accepted(s3: Any) -> None:
    name = f"{fresh_name()}-000000000000-us-east-1-an"
    answer = s3.create_bucket(Bucket=name, BucketNamespace="account-regional")
    assert answer["Location"] == f"/{name}"
    s3.put_object(Bucket=name, Key="k", Body=b"x")
    assert s3.get_object(Bucket=name, Key="k")["Body"].read() == b"x"


@pytest.mark.usefixtures("first_region")
@pytest.mark.parametrize("ending", ["", "-111122223333-us-east-1-an", "-000000000000-eu-west-1-an", "-an"])
def test_account_regional_name_without_the_right_suffix_is_rejected(s3: Any, ending: str) -> None:
    name = f"{fresh_name()}{ending}"
    wrong = (400, "InvalidBucketName")
    assert refusal(s3.create_bucket, Bucket=name, BucketNamespace="account-regional") == wrong
    s3.create_bucket(Bucket=name, BucketNamespace="global")


@pytest.mark.ci
def test_account_regional_name_must_match_the_buckets_region(shared_server: StartServer) -> None:
    server = shared_server("--server.region", "")
    headers, names = {"x-amz-bucket-namespace": "account-regional"}, [fresh_name(), fresh_name()]
    for name, region, status in zip(names, ("eu-west-3", "us-east-1"), (200, 400), strict=True):
        target = f"/{name}-000000000000-{region}-an"
        assert raw.request(server, "PUT", target, located("eu-west-3"), headers).status == status


def test_unknown_bucket_namespace_is_rejected(server: RunningServer) -> None:
    reply = raw.request(server, "PUT", f"/{fresh_name()}", headers={"x-amz-bucket-namespace": "galactic"})
    assert (reply.status, reply.code) == (400, "InvalidArgument")


def test_create_bucket_rejects_unknown_query_parameters(server: RunningServer) -> None:
    name = fresh_name()
    assert raw.request(server, "PUT", f"/{name}?colour=red").code == "InvalidArgument"
    assert raw.request(server, "PUT", f"/{name}?x-id=CreateBucket").status == 200


# -- creating again ----------------------------------------------------------------------------------------------


@pytest.mark.each_engine
@pytest.mark.usefixtures("first_region")
def test_recreating_an_owned_bucket_changes_nothing(s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"kept")
    s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    assert s3.create_bucket(Bucket=bucket)["ResponseMetadata"]["HTTPStatusCode"] == 200
    assert s3.create_bucket(Bucket=bucket, ACL="private")["ResponseMetadata"]["HTTPStatusCode"] == 200
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"kept"
    assert s3.get_bucket_tagging(Bucket=bucket)["TagSet"] == [{"Key": "a", "Value": "b"}]


@pytest.mark.usefixtures("first_region")
def test_recreating_a_bucket_with_a_public_acl_is_a_conflict(s3: Any, bucket: str) -> None:
    assert refusal(s3.create_bucket, Bucket=bucket, ACL="public-read") == (409, "BucketAlreadyExists")


@pytest.mark.usefixtures("first_region")
def test_recreating_a_bucket_that_has_a_public_acl_is_a_conflict(s3: Any) -> None:
    name = fresh_name()
    s3.create_bucket(Bucket=name, ACL="public-read")
    assert refusal(s3.create_bucket, Bucket=name) == (409, "BucketAlreadyExists")
    assert len(s3.get_bucket_acl(Bucket=name)["Grants"]) == 2


@pytest.mark.ci
def test_recreating_a_bucket_outside_us_east_1_is_a_conflict(shared_server: StartServer) -> None:
    server = shared_server("--server.region", "")
    name = fresh_name()
    assert raw.request(server, "PUT", f"/{name}", located("eu-west-3")).status == 200
    for headers in ({}, {"x-amz-acl": "public-read"}):
        reply = raw.request(server, "PUT", f"/{name}", located("eu-west-3"), headers)
        assert (reply.status, reply.code) == (409, "BucketAlreadyOwnedByYou")


@pytest.mark.each_engine
def test_creating_another_users_bucket_is_a_conflict(crowd: Crowd) -> None:
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name)
    assert refusal(crowd.bob.s3.create_bucket, Bucket=name) == (409, "BucketAlreadyExists")


def test_anonymous_callers_cannot_create_buckets(crowd: Crowd) -> None:
    assert crowd.request("PUT", f"/{fresh_name()}").code == "AccessDenied"


# -- deleting and querying ---------------------------------------------------------------------------------------


@pytest.mark.each_engine
def test_non_empty_bucket_cannot_be_deleted(s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"")
    assert refusal(s3.delete_bucket, Bucket=bucket) == (409, "BucketNotEmpty")
    s3.delete_object(Bucket=bucket, Key="k")
    s3.delete_bucket(Bucket=bucket)
    assert refusal(s3.delete_bucket, Bucket=bucket) == (404, "NoSuchBucket")


@pytest.mark.each_engine
def test_delete_marker_prevents_bucket_deletion(s3: Any, bucket: str) -> None:
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    marker = s3.delete_object(Bucket=bucket, Key="never-was")["VersionId"]
    assert refusal(s3.delete_bucket, Bucket=bucket) == (409, "BucketNotEmpty")
    s3.delete_object(Bucket=bucket, Key="never-was", VersionId=marker)
    s3.delete_bucket(Bucket=bucket)


@pytest.mark.each_engine
def test_a_deleted_buckets_configuration_is_gone(s3: Any, bucket: str) -> None:
    s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    s3.delete_bucket(Bucket=bucket)
    s3.create_bucket(Bucket=bucket)
    assert refusal(s3.get_bucket_tagging, Bucket=bucket) == (404, "NoSuchTagSet")


def test_head_bucket_returns_the_region(server: RunningServer, bucket: str) -> None:
    reply = raw.request(server, "HEAD", f"/{bucket}")
    assert (reply.status, reply.headers["x-amz-bucket-region"], reply.body) == (200, raw.region_of(server), b"")


def test_head_of_a_missing_bucket_is_404(server: RunningServer) -> None:
    reply = raw.request(server, "HEAD", f"/{fresh_name()}")
    assert (reply.status, reply.body) == (404, b"")


@pytest.mark.usefixtures("first_region")
def test_location_of_us_east_1_is_an_empty_element(server: RunningServer, bucket: str) -> None:
    document = raw.request(server, "GET", f"/{bucket}?location").xml
    assert (document.tag, document.text) == (f"{raw.NAMESPACE}LocationConstraint", None)


def test_wrong_expected_bucket_owner_is_denied(s3: Any, bucket: str) -> None:
    other = "1" * 12
    assert refusal(s3.head_bucket, Bucket=bucket, ExpectedBucketOwner=other)[0] == 403
    assert refusal(s3.delete_bucket, Bucket=bucket, ExpectedBucketOwner=other) == (403, "AccessDenied")


# -- listing -----------------------------------------------------------------------------------------------------


@pytest.mark.each_engine
def test_users_list_only_their_own_buckets(crowd: Crowd) -> None:
    ours, theirs = fresh_name("alice"), fresh_name("bob")
    crowd.alice.s3.create_bucket(Bucket=ours)
    crowd.bob.s3.create_bucket(Bucket=theirs, ACL="public-read-write")
    answer = crowd.alice.s3.list_buckets()
    names = [bucket["Name"] for bucket in answer["Buckets"]]
    assert ours in names
    assert theirs not in names
    assert answer["Owner"] == {"ID": crowd.alice.id, "DisplayName": "alice"}


def test_anonymous_callers_cannot_list_buckets(crowd: Crowd) -> None:
    assert crowd.request("GET", "/").code == "AccessDenied"


@pytest.mark.each_engine
def test_pages_are_disjoint_complete_and_in_order(s3: Any) -> None:
    prefix = fresh_name("page")
    names = [f"{prefix}-{number}" for number in range(5)]
    for name in reversed(names):
        s3.create_bucket(Bucket=name)
    pages, token = [], None
    while True:
        answer = s3.list_buckets(Prefix=prefix, MaxBuckets=2, **({"ContinuationToken": token} if token else {}))
        pages.append([bucket["Name"] for bucket in answer["Buckets"]])
        assert answer["Prefix"] == prefix
        token = answer.get("ContinuationToken")
        if token is None:
            break
    assert pages == [names[:2], names[2:4], names[4:]]


def test_buckets_are_filtered_by_region(server: RunningServer, s3: Any, bucket: str) -> None:
    region = raw.region_of(server)
    assert [found["Name"] for found in s3.list_buckets(Prefix=bucket, BucketRegion=region)["Buckets"]] == [bucket]
    assert (
        s3.list_buckets(Prefix=bucket, BucketRegion="eu-west-1" if region != "eu-west-1" else "us-east-1")["Buckets"]
        == []
    )


@pytest.mark.parametrize("value", ["0", "-1", "ten", "10001", "99999999999", "+1", "1.0"])
def test_invalid_max_buckets_is_rejected(server: RunningServer, value: str) -> None:
    reply = raw.request(server, "GET", f"/?max-buckets={value.replace('+', '%2B')}")
    assert (reply.status, reply.code) == (400, "InvalidArgument")


@pytest.mark.parametrize("token", ["nonsense", "bzE6", base64.urlsafe_b64encode(b"objects:x").decode(), "%C3%A9"])
def test_invalid_continuation_tokens_are_rejected(server: RunningServer, token: str) -> None:
    reply = raw.request(server, "GET", f"/?continuation-token={token}")
    assert (reply.status, reply.code) == (400, "InvalidArgument")


def test_list_buckets_ignores_unknown_parameters(server: RunningServer) -> None:
    assert raw.request(server, "GET", "/?x-id=ListBuckets&v=1").status == 200
