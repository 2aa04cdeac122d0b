"""Tests MinIO's ListenBucketNotification and ListenNotification, on servers without any target."""

from __future__ import annotations

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import islice
from typing import Any

import pytest

from bleepstore.core.feed.tail import KEPT_MAX
from bleepstore.events.notifications.listeners import LISTENERS_PER_CALLER_MAX
from tests.api.s3 import raw
from tests.api.s3.events.listeners import LISTEN, policy, service, status, user
from tests.api.s3.naming import fresh_name
from tests.api.s3.notified import CREATED, REMOVED, heard, listening, summary
from tests.conftest import StartServer
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import wait_until

BOB = ("bob-access-key", "bob-secret-key")
PUT = "s3:ObjectCreated:Put"


@pytest.fixture(scope="module")
def server(shared_server: StartServer) -> RunningServer:
    users = [{"name": "bob", "access_key": BOB[0], "secret_key": BOB[1]}]
    return shared_server(workers=2, environ={"BLEEPSTORE_AUTH_USERS": json.dumps(users)})


@pytest.fixture(scope="module")
def s3(server: RunningServer) -> Any:
    return server.client()


@pytest.mark.each_engine
def test_a_listener_hears_the_writes_of_all_workers_until_its_bucket_is_deleted(
    server: RunningServer, s3: Any, bucket: str
) -> None:
    other, keys = fresh_name(), [f"a {number}+.txt" for number in range(4)]
    s3.create_bucket(Bucket=other)
    s3.put_object(Bucket=bucket, Key="a earlier.txt")
    with listening(server, bucket, CREATED, REMOVED, prefix="a ", suffix=".txt") as response:
        s3.put_object(Bucket=other, Key=keys[0])
        clients = [server.client() for _ in keys]  # their connections are spread over the workers
        for client, key in zip(clients, keys, strict=True):
            client.put_object(Bucket=bucket, Key=key, Body=b"abc")
        bodies = list(islice(heard(response), len(keys)))
        assert summary(bodies) == [(PUT, key) for key in keys]
        assert {body["Records"][0]["s3"]["object"]["size"] for body in bodies} == {3}
        for key in ("b.txt", "a .jpg"):
            s3.put_object(Bucket=bucket, Key=key)
        for key in ("b.txt", "a .jpg", "a earlier.txt", *keys):
            s3.delete_object(Bucket=bucket, Key=key)
        s3.delete_bucket(Bucket=bucket)
        bob = boto_client(server.endpoint, *BOB)
        bob.create_bucket(Bucket=bucket)
        bob.put_object(Bucket=bucket, Key="a secret.txt")
        assert summary(list(heard(response))) == [("s3:ObjectRemoved:Delete", key) for key in ("a earlier.txt", *keys)]


def test_a_listener_to_all_buckets_hears_only_those_that_it_may_listen_to(server: RunningServer, s3: Any) -> None:
    bob, own, foreign, shared = boto_client(server.endpoint, *BOB), fresh_name(), fresh_name(), fresh_name()
    s3.create_bucket(Bucket=shared)
    grant = policy(Principal={"AWS": "arn:aws:iam:::user/bob"}, Action=LISTEN, Resource=f"arn:aws:s3:::{shared}")
    s3.put_bucket_policy(Bucket=shared, Policy=grant)
    with listening(server, "", CREATED, "s3:BucketCreated:*", keys=BOB) as response:
        s3.create_bucket(Bucket=foreign)
        s3.put_object(Bucket=foreign, Key="foreign")
        s3.put_object(Bucket=shared, Key="shared")
        bob.create_bucket(Bucket=own)
        bob.put_object(Bucket=own, Key="own")
        assert summary(list(islice(heard(response), 3))) == [(PUT, "shared"), ("s3:BucketCreated:*", ""), (PUT, "own")]
    assert status(server, foreign, keys=BOB) == 403


def test_wrong_requests_are_rejected(server: RunningServer, bucket: str) -> None:
    assert status(server, bucket, CREATED, "s3:Nope") == 400
    assert status(server, bucket, ping="0") == 400
    assert status(server, bucket, "s3:ObjectAccessed:*") == 501
    assert status(server, fresh_name()) == 404


def test_listening_needs_its_own_permission_which_a_prefix_can_narrow(server: RunningServer, bucket: str) -> None:
    iam = service(server, "iam")
    _, reader = user(iam, Action=["s3:ListBucket", "s3:Get*", "s3:ListAllMyBuckets"], Resource="*")
    assert [status(server, each, keys=reader) for each in (bucket, "")] == [403, 403]
    _, narrow = user(iam, Action=LISTEN, Resource="*", Condition={"StringLike": {"s3:prefix": "home/*"}})
    assert [status(server, bucket, keys=narrow, prefix=each) for each in ("", "home/")] == [403, 200]


def test_a_wildcard_does_not_widen_the_prefix_that_a_policy_allows(server: RunningServer, bucket: str) -> None:
    condition = {"StringLike": {"s3:prefix": "team?/*"}}
    _, keys = user(service(server, "iam"), Action=LISTEN, Resource="*", Condition=condition)
    assert [status(server, bucket, keys=keys, prefix=each) for each in ("team*/", "team1/*/in")] == [403, 200]


def test_a_listener_sees_only_the_locks_that_it_may_read(server: RunningServer, s3: Any) -> None:
    s3.create_bucket(Bucket=(bucket := fresh_name()), ObjectLockEnabledForBucket=True)
    _, keys = user(service(server, "iam"), Action=[LISTEN, "s3:GetObject"], Resource="*")
    with listening(server, bucket, suffix="*") as root, listening(server, bucket, keys=keys) as reader:
        lock = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": "2100-01-01"}
        s3.put_object(Bucket=bucket, Key="k", ObjectLockLegalHoldStatus="OFF", **lock)
        assert [str(next(heard(each))).count("x-amz-object-lock-") for each in (root, reader)] == [3, 0]


@pytest.mark.parametrize("revoked", ["policy", "key", "session", "bucket policy"])
def test_the_response_ends_when_the_rights_are_revoked(
    server: RunningServer, s3: Any, bucket: str, revoked: str
) -> None:
    iam, headers = service(server, "iam"), {}
    name, keys = user(iam, Action=LISTEN, Resource="*")
    if revoked == "session":
        session = service(server, "sts", keys).get_session_token()["Credentials"]
        keys = session["AccessKeyId"], session["SecretAccessKey"]
        headers["x-amz-security-token"] = session["SessionToken"]
    with listening(server, bucket, keys=keys, headers=headers) as response:
        s3.put_object(Bucket=bucket, Key="before")
        assert summary([next(heard(response))]) == [(PUT, "before")]
        if revoked == "key":
            iam.update_access_key(UserName=name, AccessKeyId=keys[0], Status="Inactive")
        elif revoked == "bucket policy":
            denial = policy(Effect="Deny", Principal="*", Action=LISTEN, Resource=f"arn:aws:s3:::{bucket}")
            s3.put_bucket_policy(Bucket=bucket, Policy=denial)
        else:
            iam.delete_user_policy(UserName=name, PolicyName="listen")
        s3.put_object(Bucket=bucket, Key="after")
        assert list(heard(response)) == []


@pytest.mark.each_path
@pytest.mark.full
def test_an_idle_listener_gets_keep_alives_and_does_not_delay_a_stop(start_server: StartServer) -> None:
    server = start_server("--server.shutdown_timeout_s", "3600")
    with listening(server, "", ping="1") as response:
        assert [json.loads(line) for line in islice(response, 2)] == [{"Records": None}] * 2
        assert server.terminate() == 0
        assert list(heard(response)) == []


@pytest.mark.each_path
@pytest.mark.full
def test_listeners_are_limited_and_one_that_leaves_frees_its_place(start_server: StartServer) -> None:
    server = start_server()
    with ExitStack() as stack:
        for _ in range(LISTENERS_PER_CALLER_MAX - 1):
            assert stack.enter_context(listening(server, "", ping="3600")).status == 200
        with listening(server, "", ping="3600") as last:
            assert (last.status, status(server, "")) == (200, 503)
        wait_until(lambda: status(server, "") == 200, "a free place")


@pytest.mark.each_path
@pytest.mark.full
def test_a_listener_that_falls_behind_misses_nothing(start_server: StartServer) -> None:
    server, bucket = start_server(), fresh_name()
    s3, keys = server.client(), [f"{number:01000d}" for number in range(3 * KEPT_MAX)]
    s3.create_bucket(Bucket=bucket)
    with listening(server, bucket) as slow, listening(server, bucket) as quick, ThreadPoolExecutor(5) as pool:
        first = pool.submit(lambda: summary(list(islice(heard(quick), len(keys)))))
        padding = {"x-amz-meta-padding": "p" * 2_000}  # so that the events of `slow` overflow the socket's buffers
        list(pool.map(lambda key: raw.request(server, "PUT", f"/{bucket}/{key}", headers=padding), keys))
        assert sorted(key for _, key in first.result()) == keys
        assert summary(list(islice(heard(slow), len(keys)))) == first.result()
