"""Tests bucket tags through the S3 Control API, with boto3's client for it."""

from __future__ import annotations

import json
import socket
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from urllib.parse import quote

import pytest
from botocore.config import Config

from bleepstore.domain.policy.actions import ON_BUCKETS
from bleepstore.s3.views.buckets import resource_tags
from tests.api.s3 import raw
from tests.api.s3.conftest import Crowd, Person
from tests.api.s3.naming import fresh_name, refusal
from tests.conftest import StartServer
from tests.support.servers import RunningServer, _boto_session, boto_client

ACCOUNT = "000000000000"
TAGS = [{"Key": "a b", "Value": "1"}, {"Key": "é+=._:/@-", "Value": "日本"}]
NAMESPACE = "{http://awss3control.amazonaws.com/doc/2018-08-20/}"


def control(place: RunningServer, keys: tuple[str, str] | None = None, host: str = "localhost") -> Any:
    access_key, secret_key = keys or (place.access_key, place.secret_key)
    return _boto_session().client(
        "s3control", endpoint_url=f"http://{host}:{place.port}", region_name="us-east-1",
        aws_access_key_id=access_key, aws_secret_access_key=secret_key,
        config=Config(retries={"total_max_attempts": 1}),
    )  # fmt: skip


def of(bucket: str) -> dict[str, str]:
    return {"AccountId": ACCOUNT, "ResourceArn": f"arn:aws:s3:::{bucket}"}


@pytest.fixture(autouse=True)
def _resolver(monkeypatch: pytest.MonkeyPatch) -> None:
    """Resolve the host name that AWS's clients prefix with the account id, as an entry in /etc/hosts would."""
    resolve = socket.getaddrinfo

    def resolve_account(host: Any, *arguments: Any, **options: Any) -> Any:
        return resolve("127.0.0.1" if host == f"{ACCOUNT}.localhost" else host, *arguments, **options)

    monkeypatch.setattr(socket, "getaddrinfo", resolve_account)


@pytest.fixture
def tags(server: RunningServer) -> Any:
    return control(server)


@pytest.mark.each_engine
def test_tags_are_added_replaced_one_by_one_and_removed(tags: Any, s3: Any, bucket: str) -> None:
    assert tags.list_tags_for_resource(**of(bucket))["Tags"] == []
    s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": [{"Key": "a b", "Value": "0"}, {"Key": "c", "Value": ""}]})
    assert tags.tag_resource(**of(bucket), Tags=TAGS)["ResponseMetadata"]["HTTPStatusCode"] == 204
    both = [TAGS[0], {"Key": "c", "Value": ""}, TAGS[1]]
    assert tags.list_tags_for_resource(**of(bucket))["Tags"] == both
    assert s3.get_bucket_tagging(Bucket=bucket)["TagSet"] == both
    removed = tags.untag_resource(**of(bucket), TagKeys=["c", TAGS[1]["Key"], "never was"])
    assert removed["ResponseMetadata"]["HTTPStatusCode"] == 204
    assert tags.list_tags_for_resource(**of(bucket))["Tags"] == TAGS[:1]
    tags.untag_resource(**of(bucket), TagKeys=["a b"])
    assert refusal(s3.get_bucket_tagging, Bucket=bucket) == (404, "NoSuchTagSet")


def test_tagging_works_without_the_account_id_in_the_host_name(server: RunningServer, bucket: str) -> None:
    client = control(server, host="127.0.0.1")

    def drop_account(request: Any, **_: Any) -> None:
        request.url = request.url.replace(f"//{ACCOUNT}.", "//")

    client.meta.events.register("before-sign.s3-control", drop_account)
    client.tag_resource(**of(bucket), Tags=TAGS)
    assert client.list_tags_for_resource(**of(bucket))["Tags"] == TAGS


@pytest.mark.each_engine
def test_concurrently_added_tags_are_all_kept(server: RunningServer, bucket: str) -> None:
    clients = [control(server) for _ in range(12)]

    def add(number: int) -> None:
        clients[number].tag_resource(**of(bucket), Tags=[{"Key": f"k{number:02}", "Value": "v"}])

    with ThreadPoolExecutor(len(clients)) as pool:
        list(pool.map(add, range(len(clients))))
    found = clients[0].list_tags_for_resource(**of(bucket))["Tags"]
    assert [tag["Key"] for tag in found] == [f"k{number:02}" for number in range(len(clients))]


def test_tag_resource_cannot_take_a_bucket_over_fifty_tags(tags: Any, bucket: str) -> None:
    many = [{"Key": f"k{number:02}", "Value": ""} for number in range(50)]
    tags.tag_resource(**of(bucket), Tags=many)
    tags.tag_resource(**of(bucket), Tags=many[:3])
    assert refusal(tags.tag_resource, **of(bucket), Tags=TAGS) == (400, "BadRequest")
    assert tags.list_tags_for_resource(**of(bucket))["Tags"] == many


def test_invalid_tags_are_rejected(tags: Any, bucket: str) -> None:
    for wrong in ({"Key": "aws:a", "Value": ""}, {"Key": "a;", "Value": ""}):
        assert refusal(tags.tag_resource, **of(bucket), Tags=[wrong]) == (400, "InvalidTag")
    assert tags.list_tags_for_resource(**of(bucket))["Tags"] == []


@pytest.mark.parametrize(
    ("resource", "expected"),
    [
        ("arn:aws:s3:::no-such-bucket", (404, "NoSuchResource")),
        (f"arn:aws:s3:us-east-1:{ACCOUNT}:storage-lens-group/all", (501, "NotImplemented")),
        ("arn:aws:s3:::bucket/key", (501, "NotImplemented")),
    ],
)
def test_only_buckets_have_tags(tags: Any, resource: str, expected: tuple[int, str]) -> None:
    assert refusal(tags.list_tags_for_resource, AccountId=ACCOUNT, ResourceArn=resource) == expected


def test_other_operations_of_s3_control_are_not_implemented(tags: Any) -> None:
    assert refusal(tags.get_public_access_block, AccountId=ACCOUNT) == (501, "NotImplemented")


def test_errors_use_the_error_response_wrapper_that_the_go_sdk_expects(server: RunningServer, bucket: str) -> None:
    headers = {"x-amz-account-id": ACCOUNT}
    for target, method, options, code in (
        (f"arn:aws:s3:::{bucket}", "GET", {"is_anonymous": True}, "AccessDenied"),
        (f"arn:aws:s3:::{bucket}", "GET", {"keys": ("nobody", "secret")}, "InvalidAccessKeyId"),
        (f"arn:aws:s3:::{bucket}", "PUT", {}, "MethodNotAllowed"),
        (bucket, "GET", {}, "InvalidRequest"),
        ("arn:aws:s3:::none", "GET", {}, "NoSuchResource"),
    ):
        reply = raw.request(server, method, f"/v20180820/tags/{quote(target, safe='')}", headers=headers, **options)
        assert reply.xml.tag == f"{NAMESPACE}ErrorResponse"
        assert reply.xml.findtext(f"{NAMESPACE}Error/{NAMESPACE}Code") == code
        assert reply.xml.findtext(f"{NAMESPACE}RequestId") == reply.headers["x-amz-request-id"]


@pytest.mark.ci
@pytest.mark.parametrize("short_way", ["true", pytest.param("false", marks=pytest.mark.full)])
def test_buckets_named_like_the_api_version_or_account_id_do_not_clash_with_s3_control(
    start_server: StartServer, short_way: str
) -> None:
    server = start_server("--server.domain", "localhost", "--server.short_way", short_way)
    s3 = server.client()
    s3.create_bucket(Bucket="tagged")
    client = control(server)
    client.tag_resource(**of("tagged"), Tags=TAGS)
    key = "tags/arn:aws:s3:::tagged"
    s3.create_bucket(Bucket="v20180820")
    s3.put_object(Bucket="v20180820", Key=key, Body=b"by path")
    s3.create_bucket(Bucket=ACCOUNT)
    s3.put_object(Bucket=ACCOUNT, Key=f"v20180820/{key}", Body=b"by host")
    assert s3.get_object(Bucket="v20180820", Key=key)["Body"].read() == b"by path"
    endpoint, virtual = f"http://localhost:{server.port}", {"addressing_style": "virtual"}
    by_host = boto_client(endpoint, server.access_key, server.secret_key, s3=virtual)
    assert by_host.get_object(Bucket=ACCOUNT, Key=f"v20180820/{key}")["Body"].read() == b"by host"
    assert client.list_tags_for_resource(**of("tagged"))["Tags"] == TAGS
    client.untag_resource(**of("tagged"), TagKeys=["a b"])
    assert s3.get_object(Bucket="v20180820", Key=key)["Body"].read() == b"by path"
    # The account id header counts only if it is signed. Otherwise a presigned URL could be turned into a different
    # request.
    url = s3.generate_presigned_url("delete_object", {"Bucket": "v20180820", "Key": key}).partition(str(server.port))[2]
    reply = raw.request(server, "DELETE", url, headers={"x-amz-account-id": ACCOUNT}, is_anonymous=True)
    assert reply.status in (400, 403)
    assert client.list_tags_for_resource(**of("tagged"))["Tags"] == TAGS[1:]


# -- permissions -------------------------------------------------------------------------------------------------


@pytest.fixture
def shared(crowd: Crowd) -> tuple[str, Callable[..., None]]:
    """A bucket of alice's, and a function that sets its policy to one statement about bob or herself."""
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name)

    def say(effect: str, person: Person, *actions: str) -> None:
        statement = {"Effect": effect, "Principal": {"AWS": person.id}, "Action": actions,
                     "Resource": f"arn:aws:s3:::{name}"}  # fmt: skip
        crowd.alice.s3.put_bucket_policy(
            Bucket=name, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]})
        )

    return name, say


def test_resource_tags_need_bucket_ownership_or_a_policy(crowd: Crowd, shared: tuple[str, Callable[..., None]]) -> None:
    name, say = shared
    alice, bob = (control(crowd.server, person.keys) for person in (crowd.alice, crowd.bob))
    alice.tag_resource(**of(name), Tags=TAGS)
    denied = (403, "AccessDenied")
    assert refusal(bob.list_tags_for_resource, **of(name)) == denied
    say("Allow", crowd.bob, "s3:ListTagsForResource", "s3:TagResource")
    assert bob.list_tags_for_resource(**of(name))["Tags"] == TAGS
    bob.tag_resource(**of(name), Tags=[{"Key": "a b", "Value": "2"}])
    assert refusal(bob.untag_resource, **of(name), TagKeys=["a b"]) == denied
    say("Allow", crowd.bob, "s3:UntagResource")
    bob.untag_resource(**of(name), TagKeys=["a b"])
    assert refusal(bob.tag_resource, **of(name), Tags=TAGS) == denied
    assert alice.list_tags_for_resource(**of(name))["Tags"] == TAGS[1:]


def test_denying_bucket_tagging_also_denies_s3_control_tagging(
    crowd: Crowd, shared: tuple[str, Callable[..., None]]
) -> None:
    name, say = shared
    alice = control(crowd.server, crowd.alice.keys)
    alice.tag_resource(**of(name), Tags=TAGS)
    denied = (403, "AccessDenied")
    for action in ("s3:PutBucketTagging", "s3:*Tag*"):
        say("Deny", crowd.alice, action)
        assert refusal(alice.tag_resource, **of(name), Tags=[]) == denied
        assert refusal(alice.untag_resource, **of(name), TagKeys=["a b"]) == denied
    say("Deny", crowd.alice, "s3:GetBucketTagging")
    assert refusal(alice.list_tags_for_resource, **of(name)) == denied


def test_every_s3_control_action_is_a_valid_bucket_policy_action() -> None:
    assert {rule.action for rule in resource_tags.bp.rules} <= ON_BUCKETS
