"""Unfinished uploads and old versions in a bucket's usage, and the quotas on parts."""

from __future__ import annotations

import json
from typing import Any
from uuid import uuid4

import pytest
from botocore.exceptions import ClientError

from tests.api.admin.api import Admin
from tests.api.admin.conftest import TOKEN, Run, user_with
from tests.api.s3 import raw
from tests.conftest import StartServer
from tests.support.ports import free_port
from tests.support.replicas import Sender
from tests.support.servers import RunningServer, boto_client

MIB = 1 << 20


def begin(s3: Any, bucket: str, key: str = "k") -> dict[str, str]:
    where = {"Bucket": bucket, "Key": key}
    return where | {"UploadId": s3.create_multipart_upload(**where)["UploadId"]}


def limit(admin: Admin, whose: str, name: str, max_bytes: int) -> None:
    assert admin.ask("PUT", f"/admin/{whose}s/{name}/quota", {"max_bytes": max_bytes}).status == 200


def test_old_versions_and_unfinished_uploads_are_shown_apart(
    administered: RunningServer, admin: Admin, run: Run, name: str
) -> None:
    s3 = administered.client()
    s3.create_bucket(Bucket=name)
    s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    for size_bytes in (100, 200, 400):
        s3.put_object(Bucket=name, Key="k", Body=bytes(size_bytes))
    s3.upload_part(**begin(s3, name), PartNumber=1, Body=bytes(800))
    expected = {"noncurrent_versions": 2, "noncurrent_bytes": 300, "uploads": 1, "upload_bytes": 800}
    assert json.loads(run("buckets", "show", name, "--json").out).items() >= (expected | {"size_bytes": 700}).items()
    assert admin.ask("GET", f"/admin/buckets?prefix={name}").body["buckets"][0].items() >= expected.items()
    assert admin.ask("GET", f"/admin/buckets/{name}/quota").body["reserved_bytes"] is None


@pytest.mark.parametrize("whose", ["bucket", "user"])
def test_parts_fill_a_quota_and_their_upload_completes(
    administered: RunningServer, admin: Admin, name: str, whose: str
) -> None:
    s3 = boto_client(administered.endpoint, *user_with(admin, name, "readwrite"))
    s3.create_bucket(Bucket=name)
    s3.put_object(Bucket=name, Key="source", Body=bytes(100))
    limit(admin, whose, name, 1_000)
    upload, abandoned = begin(s3, name), begin(s3, name, "abandoned")
    s3.upload_part(**abandoned, PartNumber=1, Body=bytes(801))
    refusal = f"QuotaExceeded.*of the {whose}"
    with pytest.raises(ClientError, match=refusal):
        s3.upload_part_copy(**upload, PartNumber=1, CopySource=f"{name}/source")
    with pytest.raises(ClientError, match=refusal):
        s3.upload_part(**upload, PartNumber=1, Body=bytes(100))
    with pytest.raises(ClientError, match=refusal):
        s3.put_object(Bucket=name, Key="object", Body=bytes(100))
    with pytest.raises(ClientError, match=refusal):
        s3.put_object(Bucket=name, Key="source", Body=bytes(100), WriteOffsetBytes=100)
    quota = admin.ask("GET", f"/admin/{whose}s/{name}/quota").body
    assert (quota["size_bytes"], quota["uploads"], quota["reserved_bytes"]) == (100, 2, 801)
    s3.abort_multipart_upload(**abandoned)
    etag = s3.upload_part(**upload, PartNumber=1, Body=bytes(900))["ETag"]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
    assert admin.ask("GET", f"/admin/{whose}s/{name}/quota").body["size_bytes"] == 1_000


@pytest.mark.parametrize("whose", ["bucket", "user"])
def test_a_large_part_is_refused_before_its_body_is_sent(
    administered: RunningServer, admin: Admin, name: str, whose: str
) -> None:
    """The early check allows for the object and the part that are replaced, as the commit does."""
    s3 = boto_client(administered.endpoint, *(keys := user_with(admin, name, "readwrite")))
    s3.create_bucket(Bucket=name)
    s3.put_object(Bucket=name, Key="k", Body=bytes(MIB))
    limit(admin, whose, name, 2 * MIB)
    upload = begin(s3, name)
    for size_bytes in (MIB, 2 * MIB):
        s3.upload_part(**upload, PartNumber=1, Body=bytes(size_bytes))
    for target in (f"/{name}/k?partNumber=2&uploadId={upload['UploadId']}", f"/{name}/object"):
        assert raw.announce(administered, "PUT", target, MIB, keys=keys).code == "QuotaExceeded"


def test_the_parts_of_a_replica_count(administered: RunningServer, admin: Admin, name: str) -> None:
    s3, sender = administered.client(), Sender(administered, name)
    s3.create_bucket(Bucket=name)
    s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    limit(admin, "bucket", name, 10)
    upload_id = sender.begin(str(uuid4()))
    assert sender.send("PUT", f"partNumber=1&uploadId={upload_id}", bytes(11)).code == "QuotaExceeded"
    assert sender.complete(upload_id, {1: (bytes(10), {})})[0].status == 200


@pytest.mark.full
def test_an_upload_that_fills_its_quota_completes_although_a_part_is_stored_again(start_server: StartServer) -> None:
    """A part that is copied from an encrypted object makes CompleteMultipartUpload encrypt the plain parts."""
    port = free_port()
    environ = {
        "BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{port}",
        "BLEEPSTORE_AUTH_ADMIN_TOKEN": TOKEN,
        "BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false",
        "BLEEPSTORE_ENCRYPTION_KEYS": "main:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=",
    }
    s3, admin = start_server(environ=environ).client(), Admin(port, TOKEN)
    s3.create_bucket(Bucket="bucket")
    s3.put_object(Bucket="bucket", Key="source", Body=b"x", ServerSideEncryption="AES256")
    limit(admin, "bucket", "bucket", 5 * MIB + 2)
    upload = begin(s3, "bucket")
    first = s3.upload_part(**upload, PartNumber=1, Body=bytes(5 * MIB))
    second = s3.upload_part_copy(**upload, PartNumber=2, CopySource="bucket/source")["CopyPartResult"]
    parts = [{"PartNumber": number, "ETag": each["ETag"]} for number, each in enumerate((first, second), 1)]
    assert s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})["ServerSideEncryption"] == "AES256"
    quota = admin.ask("GET", "/admin/buckets/bucket/quota").body
    assert (quota["size_bytes"], quota["reserved_bytes"]) == (5 * MIB + 2, 0)
