"""Tests minio-py, MinIO's library for Python."""

from __future__ import annotations

import datetime as dt
import io
import json
import secrets
import urllib.request
from pathlib import Path
from typing import Any

import pytest

from tests.clients.tools.scenarios import ODD_KEY, PART_BYTES
from tests.conftest import StartServer
from tests.support.components import require_python
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import NEVER_S, PATIENCE_S
from tests.system.server.clocked import TEN_MINUTES_S, Clock


@pytest.fixture
def client(service: RunningServer) -> Any:
    minio = require_python("minio")
    return minio.Minio(
        endpoint=f"{service.host}:{service.port}", access_key=service.access_key, secret_key=service.secret_key,
        secure=False,
    )  # fmt: skip


def refusal(function: Any, **arguments: Any) -> str:
    from minio.error import S3Error

    with pytest.raises(S3Error) as error:
        function(**arguments)
    return str(error.value.code)


def put(client: Any, bucket: str, name: str, body: bytes, **options: Any) -> Any:
    return client.put_object(bucket_name=bucket, object_name=name, data=io.BytesIO(body), length=len(body), **options)


def content(client: Any, bucket: str, name: str, **options: Any) -> bytes:
    answer = client.get_object(bucket_name=bucket, object_name=name, **options)
    try:
        body: bytes = answer.read()
        return body
    finally:
        answer.close()
        answer.release_conn()


def names(client: Any, bucket: str, **options: Any) -> list[str]:
    return [entry.object_name for entry in client.list_objects(bucket_name=bucket, **options)]


def test_a_lifecycle_rule_without_a_filter_reads_back(client: Any, bucket: str) -> None:
    from minio.lifecycleconfig import Expiration, LifecycleConfig, Rule

    rule = Rule(status="Enabled", rule_id="all", expiration=Expiration(days=3))
    client.set_bucket_lifecycle(bucket_name=bucket, config=LifecycleConfig([rule]))
    (found,) = client.get_bucket_lifecycle(bucket_name=bucket).rules
    assert (found.rule_id, found.expiration.days) == ("all", 3)


def test_buckets(client: Any, bucket: str) -> None:
    name = f"{bucket}-own"
    assert not client.bucket_exists(bucket_name=name)
    client.make_bucket(bucket_name=name)
    assert client.bucket_exists(bucket_name=name)
    assert name in [entry.name for entry in client.list_buckets()]
    put(client, name, "k", b"x")
    assert refusal(client.remove_bucket, bucket_name=name) == "BucketNotEmpty"
    client.remove_object(bucket_name=name, object_name="k")
    client.remove_bucket(bucket_name=name)
    assert refusal(client.get_object, bucket_name=name, object_name="k") == "NoSuchBucket"


def test_objects(client: Any, bucket: str) -> None:
    body = secrets.token_bytes(200_000)
    put(client, bucket, ODD_KEY, body, content_type="text/x", metadata={"My-Key": "value"})
    found = client.stat_object(bucket_name=bucket, object_name=ODD_KEY)
    assert (found.size, found.content_type, found.metadata["x-amz-meta-my-key"]) == (len(body), "text/x", "value")
    assert found.last_modified.tzinfo is not None
    assert content(client, bucket, ODD_KEY) == body
    assert content(client, bucket, ODD_KEY, offset=1000, length=70_000) == body[1000:71_000]
    put(client, bucket, "empty", b"")
    assert content(client, bucket, "empty") == b""
    assert refusal(client.stat_object, bucket_name=bucket, object_name="absent") == "NoSuchKey"


def test_large_files_and_streams_of_unknown_length_use_multipart(client: Any, bucket: str, tmp_path: Path) -> None:
    body = secrets.token_bytes(2 * PART_BYTES + 3)
    done = client.put_object(
        bucket_name=bucket, object_name="stream", data=io.BytesIO(body), length=-1, part_size=PART_BYTES
    )
    assert done.etag.endswith("-3")
    (tmp_path / "sent").write_bytes(body)
    client.fput_object(bucket_name=bucket, object_name="file", file_path=str(tmp_path / "sent"), part_size=PART_BYTES)
    client.fget_object(bucket_name=bucket, object_name="file", file_path=str(tmp_path / "received"))
    assert (tmp_path / "received").read_bytes() == body
    assert content(client, bucket, "stream") == body


def test_copies_and_compositions(client: Any, bucket: str) -> None:
    from minio.commonconfig import ComposeSource, CopySource

    body = secrets.token_bytes(PART_BYTES)
    put(client, bucket, ODD_KEY, body)
    put(client, bucket, "tail", b"tail")
    source = CopySource(bucket_name=bucket, object_name=ODD_KEY)
    client.copy_object(bucket_name=bucket, object_name="copy", source=source)
    assert content(client, bucket, "copy") == body
    sources = [ComposeSource(bucket_name=bucket, object_name=name) for name in (ODD_KEY, "tail")]
    client.compose_object(bucket_name=bucket, object_name="whole", sources=sources)
    assert content(client, bucket, "whole") == body + b"tail"


def test_listings_and_removals(client: Any, bucket: str) -> None:
    from minio.deleteobjects import DeleteObject

    every = sorted([ODD_KEY, "dir/a", "dir/b c", "z"], key=str.encode)
    for name in every:
        put(client, bucket, name, b"x")
    assert names(client, bucket, recursive=True) == every
    assert names(client, bucket, recursive=True, use_api_v1=True) == every
    assert sorted(names(client, bucket)) == ["a b/", "dir/", "z"]
    assert names(client, bucket, prefix="dir/", start_after="dir/a") == ["dir/b c"]
    doomed = [DeleteObject(name=name) for name in every]
    assert list(client.remove_objects(bucket_name=bucket, delete_object_list=doomed)) == []
    assert names(client, bucket, recursive=True) == []


def test_versions_and_tags(client: Any, bucket: str) -> None:
    from minio.commonconfig import ENABLED, Tags
    from minio.versioningconfig import VersioningConfig

    client.set_bucket_versioning(bucket_name=bucket, config=VersioningConfig(status=ENABLED))
    assert client.get_bucket_versioning(bucket_name=bucket).status == ENABLED
    first = put(client, bucket, "k", b"one").version_id
    put(client, bucket, "k", b"two")
    client.remove_object(bucket_name=bucket, object_name="k")
    assert content(client, bucket, "k", version_id=first) == b"one"
    rows = list(client.list_objects(bucket_name=bucket, include_version=True))
    assert sorted(row.is_delete_marker for row in rows) == [False, False, True]
    assert [row.is_latest for row in rows if row.is_delete_marker] == ["true"]
    tags = Tags.new_object_tags()
    tags["a b"] = "ü"
    client.set_object_tags(bucket_name=bucket, object_name="k", tags=tags, version_id=first)
    assert client.get_object_tags(bucket_name=bucket, object_name="k", version_id=first) == tags
    client.delete_object_tags(bucket_name=bucket, object_name="k", version_id=first)
    assert not client.get_object_tags(bucket_name=bucket, object_name="k", version_id=first)
    assert client.get_bucket_tags(bucket_name=bucket) is None
    for row in rows:
        client.remove_object(bucket_name=bucket, object_name="k", version_id=row.version_id)
    client.remove_bucket(bucket_name=bucket)


def test_presigned_urls(client: Any, bucket: str) -> None:
    valid_for = dt.timedelta(seconds=NEVER_S)
    put_url = client.presigned_put_object(bucket_name=bucket, object_name=ODD_KEY, expires=valid_for)
    request = urllib.request.Request(put_url, data=b"presigned", method="PUT")
    with urllib.request.urlopen(request, timeout=PATIENCE_S) as answer:
        assert answer.status == 200
    url = client.presigned_get_object(bucket_name=bucket, object_name=ODD_KEY, expires=valid_for)
    with urllib.request.urlopen(url, timeout=PATIENCE_S) as answer:
        assert answer.read() == b"presigned"


# -- Administration ----------------------------------------------------------------------------------------------


@pytest.fixture
def root(service: RunningServer) -> Any:
    return administrator(service)


def administrator(service: RunningServer) -> Any:
    """Return minio-py's client for MinIO's admin API."""
    require_python("minio")
    from minio import MinioAdmin
    from minio.credentials import StaticProvider

    return MinioAdmin(
        endpoint=f"{service.host}:{service.port}", credentials=StaticProvider(service.access_key, service.secret_key),
        secure=False,
    )  # fmt: skip


def readwrite(service: RunningServer, access_key: str, secret_key: str) -> bool:
    """Return whether these keys may create a bucket."""
    from botocore.exceptions import ClientError

    s3 = boto_client(service.endpoint, access_key, secret_key)
    name = f"made-{secrets.token_hex(6)}"
    try:
        s3.create_bucket(Bucket=name)
    except ClientError:
        return False
    service.client().delete_bucket(Bucket=name)
    return True


def test_users_groups_and_policies(root: Any, service: RunningServer) -> None:
    root.user_add("py-ann", "py-ann-secret")
    root.group_add("py-devs", ["py-ann"])
    assert not readwrite(service, "py-ann", "py-ann-secret")
    root.policy_set("readonly,readwrite", user="py-ann")  # as older clients do: replace all attached policies
    assert readwrite(service, "py-ann", "py-ann-secret")
    assert json.loads(root.user_list())["py-ann"]["policyName"] == "readonly,readwrite"
    root.policy_set("readonly", user="py-ann")
    assert not readwrite(service, "py-ann", "py-ann-secret")
    assert json.loads(root.attach_policy(["readwrite"], group="py-devs"))["policiesAttached"] == ["readwrite"]
    assert readwrite(service, "py-ann", "py-ann-secret")
    root.group_disable("py-devs")
    assert not readwrite(service, "py-ann", "py-ann-secret")
    root.group_enable("py-devs")
    assert json.loads(root.group_info("py-devs")) | {"updatedAt": ""} == {
        "name": "py-devs", "status": "enabled", "members": ["py-ann"], "policy": "readwrite", "updatedAt": "",
    }  # fmt: skip
    assert "py-devs" in json.loads(root.group_list())
    found = json.loads(root.get_policy_entities(["py-ann"], [], ["readwrite"]))
    assert found["userMappings"][0]["policies"] == ["readonly"]
    assert "py-devs" in found["policyMappings"][0]["groups"]
    root.policy_unset("readwrite", group="py-devs")
    assert not readwrite(service, "py-ann", "py-ann-secret")
    root.user_disable("py-ann")
    assert json.loads(root.user_info("py-ann"))["status"] == "disabled"
    root.user_enable("py-ann")
    root.group_remove("py-devs", ["py-ann"])
    root.group_remove("py-devs")
    root.user_remove("py-ann")


def test_custom_policies_are_added_read_back_and_removed(root: Any, tmp_path: Path) -> None:
    """The policy file may have a byte order mark, which minio-py sends unchanged."""
    policy = {
        "Version": "2012-10-17",
        "Statement": [{"Effect": "Allow", "Action": ["s3:GetObject"], "Resource": ["arn:aws:s3:::*"]}],
    }
    root.policy_add("py-own", policy=policy)
    assert json.loads(root.policy_info("py-own")) == json.loads(root.policy_list())["py-own"] == policy
    (tmp_path / "policy.json").write_text(json.dumps(policy, indent=2), encoding="utf-8-sig", newline="\r\n")
    root.policy_add("py-own", policy_file=str(tmp_path / "policy.json"))
    assert json.loads(root.policy_info("py-own")) == policy
    root.policy_remove("py-own")
    assert "py-own" not in json.loads(root.policy_list())


def test_service_accounts(root: Any, service: RunningServer) -> None:
    made = json.loads(root.add_service_account(name="of a script", expiration="2099-01-01T00:00:00Z"))["credentials"]
    key, secret = made["accessKey"], made["secretKey"]
    assert readwrite(service, key, secret)
    told = json.loads(root.get_service_account(key))
    assert (told["name"], told["parentUser"], told["expiration"]) == (
        "of a script", service.access_key, "2099-01-01T00:00:00.000Z",
    )  # fmt: skip
    assert key in [each["accessKey"] for each in json.loads(root.list_service_account(service.access_key))["accounts"]]
    only_reads = {
        "Version": "2012-10-17",
        "Statement": [{"Effect": "Allow", "Action": ["s3:Get*"], "Resource": ["arn:aws:s3:::*"]}],
    }
    root.update_service_account(access_key=key, policy=only_reads)
    assert not readwrite(service, key, secret)
    root.delete_service_account(key)
    from minio.error import MinioAdminException

    with pytest.raises(MinioAdminException, match="XMinioAdminServiceAccountNotFound"):
        root.get_service_account(key)


def test_an_access_key_stops_working_when_it_expires(start_server: StartServer, tmp_path: Path) -> None:
    from minio.error import MinioAdminException

    clock = Clock(tmp_path)
    server = start_server(**clock.fields)
    root = administrator(server)
    with pytest.raises(MinioAdminException, match="in the past"):
        root.add_service_account(expiration="2001-01-01T00:00:00Z")
    made = json.loads(root.add_service_account(expiration="2099-01-01T00:00:00Z"))["credentials"]
    soon = (dt.datetime.now(dt.UTC) + dt.timedelta(seconds=TEN_MINUTES_S / 2)).isoformat()
    root.update_service_account(access_key=made["accessKey"], expiration=soon)
    assert readwrite(server, made["accessKey"], made["secretKey"])
    clock.advance(TEN_MINUTES_S)
    assert not readwrite(server, made["accessKey"], made["secretKey"])
    assert readwrite(server, server.access_key, server.secret_key), "the jump alone refuses nobody"
    root.delete_service_account(made["accessKey"])


def test_quotas(root: Any, bucket: str) -> None:
    root.bucket_quota_set(bucket, 5 << 30)
    assert json.loads(root.bucket_quota_get(bucket)) == {"quota": 5 << 30, "size": 5 << 30, "quotatype": "hard"}
    root.bucket_quota_clear(bucket)
    assert json.loads(root.bucket_quota_get(bucket))["quota"] == 0


def test_an_admin_request_signed_with_a_region_is_rejected_with_advice(root: Any, service: RunningServer) -> None:
    """A request that is signed with a region could be an S3 request for a bucket called minio."""
    from minio import MinioAdmin
    from minio.error import MinioAdminException

    assert json.loads(root.info())["mode"] == "online"
    elsewhere = MinioAdmin(
        endpoint=f"{service.host}:{service.port}", credentials=root._provider, secure=False, region="us-east-1"
    )
    with pytest.raises(MinioAdminException, match="signed for no region"):
        elsewhere.info()


def test_session_credentials_work_with_the_admin_api(service: RunningServer) -> None:
    """Request and response bodies are encrypted with the session's secret key."""
    import boto3
    from minio import MinioAdmin
    from minio.credentials import StaticProvider

    sts = boto3.client(
        "sts", endpoint_url=service.endpoint, region_name="us-east-1", aws_access_key_id=service.access_key,
        aws_secret_access_key=service.secret_key,
    )  # fmt: skip
    given = sts.assume_role(RoleArn="arn:xxx:xxx:xxx:xxxx", RoleSessionName="admin")["Credentials"]
    credentials = StaticProvider(given["AccessKeyId"], given["SecretAccessKey"], given["SessionToken"])
    admin = MinioAdmin(endpoint=f"{service.host}:{service.port}", credentials=credentials, secure=False)
    admin.user_add("of-a-session", "long-enough-secret")
    assert "of-a-session" in json.loads(admin.user_list())
    admin.user_remove("of-a-session")
