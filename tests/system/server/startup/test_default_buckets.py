"""Tests for `server.default_buckets`: buckets that exist before the first request is served."""

from __future__ import annotations

import json
from typing import Any

import pytest
from botocore import UNSIGNED
from botocore.exceptions import ClientError

from bleepstore.core.buckets.policy import canned
from tests.conftest import StartServer

FLAGS = ("--server.default_buckets", "photos,logs:versioned")


def names(s3: Any) -> list[str]:
    return [each["Name"] for each in s3.list_buckets()["Buckets"]]


@pytest.mark.full
def test_default_buckets_are_created_and_a_restart_leaves_them_unchanged(start_server: StartServer) -> None:
    server = start_server(*FLAGS, workers=2)
    s3 = server.client()
    assert names(s3) == ["logs", "photos"]
    assert s3.get_bucket_versioning(Bucket="logs")["Status"] == "Enabled"
    assert "Status" not in s3.get_bucket_versioning(Bucket="photos")
    s3.put_object(Bucket="photos", Key="k", Body=b"kept")
    s3.put_bucket_versioning(Bucket="logs", VersioningConfiguration={"Status": "Suspended"})
    s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
    server.restart()
    assert s3.get_object(Bucket="photos", Key="k")["Body"].read() == b"kept"
    assert s3.get_bucket_versioning(Bucket="logs")["Status"] == "Suspended"
    assert s3.get_bucket_versioning(Bucket="photos")["Status"] == "Enabled"


@pytest.mark.full
def test_deleted_default_bucket_is_recreated_on_restart(start_server: StartServer) -> None:
    server = start_server(*FLAGS)
    s3 = server.client()
    s3.delete_bucket(Bucket="photos")
    assert names(s3) == ["logs"]
    server.restart()
    assert names(s3) == ["logs", "photos"]


@pytest.mark.parametrize("region", ["", "eu-west-3"])
@pytest.mark.full
def test_default_buckets_are_created_and_survive_a_restart_in_any_region(
    start_server: StartServer, region: str
) -> None:
    server = start_server(*FLAGS, "--server.region", region)
    s3 = server.client(region=region or "us-east-1")
    assert names(s3) == ["logs", "photos"]
    assert s3.get_bucket_location(Bucket="photos")["LocationConstraint"] == (region or None)
    server.restart()
    assert names(s3) == ["logs", "photos"]
    assert server.log().count("cannot start") == 0


@pytest.mark.full
def test_default_buckets_are_recreated_in_an_in_memory_store(start_server: StartServer) -> None:
    server = start_server(*FLAGS, "--metadata.engine", "memory", "--storage.backend", "memory")
    assert names(server.client()) == ["logs", "photos"]
    server.restart()
    assert names(server.client()) == ["logs", "photos"]


@pytest.mark.full
def test_versioning_is_enabled_on_an_existing_default_bucket(start_server: StartServer) -> None:
    """This happens after a kill between creating the bucket and enabling versioning, or when the setting changes."""
    server = start_server("--server.default_buckets", "photos")
    server.kill9()
    server.args = ("--server.default_buckets", "photos:versioned")
    server.start()
    assert server.client().get_bucket_versioning(Bucket="photos")["Status"] == "Enabled"


@pytest.mark.parametrize(
    ("access", "reads", "writes"), [("download", 200, 403), ("upload", 403, 200), ("public", 200, 200)]
)
@pytest.mark.full
def test_anonymous_access_is_granted_only_when_the_bucket_is_created(
    start_server: StartServer, access: str, reads: int, writes: int
) -> None:
    server = start_server("--server.default_buckets", f"site:{access}")
    s3 = server.client()
    s3.put_object(Bucket="site", Key="index.html", Body=b"hello")
    anyone = server.client(signature_version=UNSIGNED)
    assert status_of(anyone.get_object, Key="index.html") == reads
    assert status_of(anyone.list_objects_v2) == reads
    assert status_of(anyone.put_object, Key="new", Body=b"") == writes
    assert status_of(anyone.put_bucket_versioning, VersioningConfiguration={"Status": "Enabled"}) == 403
    # Once public access is removed, a restart does not restore it.
    s3.delete_bucket_policy(Bucket="site")
    server.restart()
    assert status_of(anyone.get_object, Key="index.html") == 403


@pytest.mark.full
def test_anonymous_access_ends_with_its_option_but_no_other_policy_does(start_server: StartServer) -> None:
    server = start_server("--server.default_buckets", "site:public,edited:download,by-hand")
    s3, anyone = server.client(), server.client(signature_version=UNSIGNED)
    s3.put_object(Bucket="site", Key="index.html")
    denial = {"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject", "Resource": "arn:aws:s3:::edited/*"}
    own = {"edited": json.dumps({"Statement": [denial]}), "by-hand": canned("download", "by-hand")}
    for name, policy in own.items():
        s3.put_bucket_policy(Bucket=name, Policy=policy)
    for option, expected in ((":download", (200, 403)), ("", (403, 403)), (":public", (403, 403))):
        server.args = ("--server.default_buckets", f"site{option},edited,by-hand")
        server.restart()
        assert (status_of(anyone.get_object, Key="index.html"), status_of(anyone.put_object, Key="new")) == expected
    assert {name: s3.get_bucket_policy(Bucket=name)["Policy"] for name in own} == own


def status_of(call: Any, **arguments: Any) -> int:
    try:
        answer = call(Bucket="site", **arguments)
    except ClientError as error:
        answer = error.response
    return int(answer["ResponseMetadata"]["HTTPStatusCode"])
