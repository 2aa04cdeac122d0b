"""`bleepstore.testing.Server`: its faults, its clock, and what it undoes after a test."""

from __future__ import annotations

import os
import socket
from datetime import timedelta

import boto3
import pytest
import requests
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from bleepstore.testing import Server
from tests import ROOT
from tests.support.waiting import takes_at_least, wait_until


@pytest.fixture(scope="module")
def shared():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("APP_SECRET_KEY", "secret-of-the-app")
        with Server(ROOT / "examples/compose/state.yaml", sets_environ=False) as server:
            yield server


@pytest.fixture
def server(shared):
    with shared.isolated():
        shared.create_bucket("abc")
        yield shared


@pytest.fixture(scope="module")
def once(shared):
    return shared.client(config=Config(retries={"total_max_attempts": 1}))


def test_signatures_and_checksums_are_checked(server):
    with pytest.raises(ClientError, match="SignatureDoesNotMatch"):
        server.client(aws_access_key_id="app", aws_secret_access_key="wrong").list_buckets()
    with pytest.raises(ClientError, match="InvalidDigest"):
        server.s3.put_object(Bucket="abc", Key="k", Body=b"x", ContentMD5="wrong")
    url = boto3.client("s3").generate_presigned_url("put_object", {"Bucket": "abc", "Key": "k"})
    assert url.startswith(server.endpoint)
    assert requests.put(url, b"x").status_code == 200


@pytest.mark.parametrize(("error", "code"), [("SlowDown", "SlowDown"), (None, "InternalError"), (500, "InternalError")])
def test_a_fault_hits_only_its_operation_key_and_count(server, once, error, code):
    fault = server.fail("PutObject", error, key="logs/*", count=2)
    once.put_object(Bucket="abc", Key="other")
    once.delete_object(Bucket="abc", Key="logs/a")
    for _ in range(2):
        with pytest.raises(ClientError, match=code):
            once.put_object(Bucket="abc", Key="logs/a", Body=bytes(1 << 20))
    assert once.list_objects_v2(Bucket="abc", Prefix="logs/")["KeyCount"] == 0
    once.put_object(Bucket="abc", Key="logs/a")
    assert fault.hits == 2


def test_a_cut_and_a_delay_also_hit_an_object_that_was_read_before(server, once):
    def read():
        return once.get_object(Bucket="abc", Key="k")["Body"].read()

    server.fail("PutObject", cut_after=0)
    with pytest.raises(BotoCoreError):
        once.put_object(Bucket="abc", Key="k", Body=b"0123456789")
    assert read() == read() == b"0123456789"
    cut = server.fail("GetObject", cut_after=4, count=None)
    with pytest.raises(BotoCoreError, match="4 bytes read, 6 more"):
        read()
    cut.remove()
    server.fail("Get*", delay_s=0.1)
    with takes_at_least(0.09):
        assert read() == b"0123456789"


def test_mistakes_are_named(server):
    with pytest.raises(ValueError, match="did you mean PutObject"):
        server.fail("put_object")
    with pytest.raises(ValueError, match="did you mean SlowDown"):
        server.fail("PutObject", "Slowdown")
    with pytest.raises(ValueError, match="only forward"):
        server.advance(days=-1)
    with pytest.raises(TypeError, match="a timedelta or a unit"):
        server.advance(31)


def test_advancing_applies_one_rule_after_another_and_ends_locks(server):
    s3 = server.s3
    s3.create_bucket(Bucket="worm", ObjectLockEnabledForBucket=True)
    rule = {
        "Status": "Enabled",
        "Prefix": "",
        "Expiration": {"Days": 3},
        "NoncurrentVersionExpiration": {"NoncurrentDays": 3},
    }
    s3.put_bucket_lifecycle_configuration(Bucket="worm", LifecycleConfiguration={"Rules": [rule]})
    s3.put_object(Bucket="worm", Key="free")
    until = server.now + timedelta(days=20)
    s3.put_object(Bucket="worm", Key="locked", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=until)
    for days, left in ((2, ["free", "locked"]), (10, ["locked"]), (12, [])):
        server.advance(days=days)
        assert [each["Key"] for each in s3.list_object_versions(Bucket="worm").get("Versions", [])] == left


def test_a_test_leaves_nothing_behind(shared, once):
    iam, environ, began = shared.client("iam"), dict(os.environ), shared.now
    with shared.isolated():
        once.create_bucket(Bucket="held", ObjectLockEnabledForBucket=True)
        until = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": began + timedelta(days=99)}
        once.put_object(Bucket="held", Key="k", ObjectLockLegalHoldStatus="ON", **until)
        once.put_object(Bucket="site", Key="index.html")
        once.delete_bucket(Bucket="uploads")
        iam.create_user(UserName="visitor")
        shared.advance(days=2)
        shared.fail(count=None)
    assert [each["Name"] for each in once.list_buckets()["Buckets"]] == ["site", "uploads"]
    assert once.head_object(Bucket="site", Key="index.html")["ContentLength"] > 0
    assert [each["UserName"] for each in iam.list_users()["Users"]] == ["app"]
    assert shared.now < began + timedelta(days=1)
    assert dict(os.environ) == environ


@pytest.mark.full
def test_a_server_that_cannot_start_says_why(tmp_path):
    (file := tmp_path / "state.yaml").write_text("buckets:\n  - name: Capital")
    for arguments, reason in (((file,), "line 2"), ((None, {"metadata.engine": "sqlite"}), "runs in memory")):
        with pytest.raises(RuntimeError, match=reason), Server(*arguments):
            pass


@pytest.mark.full
def test_the_server_ends_when_its_owner_dies():
    def is_closed():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", int(server.endpoint.rpartition(":")[2])))

    with Server() as server:
        server._control.shutdown(socket.SHUT_RDWR)
        wait_until(is_closed, "the port to close")
