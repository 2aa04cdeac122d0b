"""The places that name a key and that MinIO lacks, or in which it deviates from its own rule."""

from __future__ import annotations

import io
import json
import tarfile
from urllib.parse import urlsplit

import pytest
from botocore.exceptions import ClientError

from tests.api.console import site as console
from tests.api.s3 import raw
from tests.support import grpc_client
from tests.support.commands import command
from tests.support.iam_users import iam_of, new_user, policy
from tests.support.jobs import TAG, Jobs, outcome, rows
from tests.support.origins import Attached, keys_in
from tests.support.replication import Site
from tests.support.servers import boto_client
from tests.system.migration.slashes.stores import REFUSED, SITES, new_bucket, read, trims
from tests.system.migration.volume.lab import OnVolume

GUARD = """
from flask import request

def init_app(app):
    @app.before_request
    def guard():
        if (request.view_args or {}).get("key", "").startswith("secret/"):
            return "guarded", 418
"""


def user_with(ours, bucket, *statements):
    keys = new_user(iam_of(ours), bucket, *statements)
    return boto_client(ours.endpoint, keys.access_key, keys.secret_key)


def code_of(call, **parameters):
    with pytest.raises(ClientError) as raised:
        call(**parameters)
    return raised.value.response["Error"]["Code"]


@pytest.mark.ci
def test_no_spelling_escapes_a_deny(ours, s3, bucket):
    arn, other = f"arn:aws:s3:::{bucket}", new_bucket(s3, "a/b")
    user = user_with(
        ours,
        bucket,
        {"Effect": "Allow", "Action": "s3:*", "Resource": "*"},
        {"Effect": "Deny", "Action": "s3:*", "Resource": f"{arn}/a/*"},
        {"Effect": "Deny", "Action": "s3:*", "Resource": "*", "Condition": {"StringLike": {"s3:prefix": "a/*"}}},
        {
            "Effect": "Deny",
            "Action": "s3:PutObject",
            "Resource": "*",
            "Condition": {"StringEquals": {"s3:x-amz-copy-source": f"{other}/a/b"}},
        },
    )
    user.put_object(Bucket=bucket, Key="/own", Body=b"")
    for key in ("/a/b", "//a//b", "a//b"):
        for call, parameters in (
            (user.get_object, {"Key": key}),
            (user.put_object, {"Key": key}),
            (user.delete_object, {"Key": key}),
            (user.create_multipart_upload, {"Key": key}),
            (user.rename_object, {"Key": key, "RenameSource": "own"}),
        ):
            assert code_of(call, Bucket=bucket, **parameters) == "AccessDenied"
        (error,) = user.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key}]})["Errors"]
        assert error["Code"] == "AccessDenied"
    for call, parameters in (
        (user.copy_object, {"Key": "c", "CopySource": f"{bucket}//a/b"}),
        (user.copy_object, {"Key": "c", "CopySource": f"{other}//a//b"}),
        (user.rename_object, {"Key": "c", "RenameSource": "/a/b"}),
        (user.list_multipart_uploads, {"Prefix": "/a/b"}),
    ):
        assert code_of(call, Bucket=bucket, **parameters) == "AccessDenied"
    assert (keys_in(s3, bucket), read(s3, bucket, "a/b")) == (["a/b", "own"], b"a/b")
    assert not Site(ours).admin.ask("GET", f"/admin/users/{bucket}/access?bucket={bucket}&key=/a/b").body["allowed"]


def test_repeated_requests_on_one_connection_see_each_write_under_either_spelling(ours, s3, bucket):
    """The server reuses the routing of identical and of similar requests, and looks their objects up in advance."""
    headers = {"x-amz-content-sha256": "UNSIGNED-PAYLOAD"}
    signed = {key: raw.signed(ours, "GET", f"/{bucket}/{key}", headers) for key in ("/a/b", "a/b", "//a/b")}
    connection = raw.connect(ours)
    for number, written in enumerate(("a/b", "/a/b") * 4):
        s3.put_object(Bucket=bucket, Key=written, Body=b"%d" % number)
        for key in (*signed, *["/a/b"] * 4):
            connection.request("GET", f"/{bucket}/{key}", headers=signed[key])
            assert connection.getresponse().read() == b"%d" % number
    connection.close()


def test_versions_parts_and_renames(s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    version = s3.put_object(Bucket=bucket, Key="/a+b", Body=b"first")["VersionId"]
    s3.put_object(Bucket=bucket, Key="a+b", Body=b"second")
    assert s3.get_object(Bucket=bucket, Key="/a+b", VersionId=version)["Body"].read() == b"first"
    upload = {"Bucket": bucket, "Key": "/parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    source = {"Bucket": bucket, "Key": "/a+b", "VersionId": version}
    etag = s3.upload_part_copy(**upload, PartNumber=1, CopySource=source)["CopyPartResult"]["ETag"]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
    assert code_of(s3.rename_object, Bucket=bucket, Key="/parts", RenameSource="parts") == "InvalidRequest"
    assert code_of(s3.rename_object, Bucket=bucket, Key="x", RenameSource="a//b") == REFUSED
    s3.rename_object(Bucket=bucket, Key="/renamed", RenameSource=f"/{bucket}//parts")
    assert (keys_in(s3, bucket), read(s3, bucket, "renamed")) == (["a+b", "a/b", "renamed"], b"first")


def test_uploads_are_paged_under_the_prefix_that_was_sent(s3, bucket):
    for key in ("/u/1", "u/2", "u/d/3", "v"):
        s3.create_multipart_upload(Bucket=bucket, Key=key)
    pages = s3.get_paginator("list_multipart_uploads")
    found = pages.paginate(Bucket=bucket, Prefix="/u/", Delimiter="/", MaxUploads=1).build_full_result()
    assert [each["Key"] for each in found["Uploads"]] == ["/u/1", "/u/2"]
    assert found["CommonPrefixes"] == [{"Prefix": "/u/d/"}]


def test_a_refused_key_in_delete_objects_removes_nothing(s3, bucket):
    errors = s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "a//b"}, {"Key": "/"}]})["Errors"]
    assert [(each["Key"], each["Code"]) for each in errors] == [("a//b", REFUSED), ("/", REFUSED)]
    assert keys_in(s3, bucket) == ["a/b"]


def test_an_archive_of_listed_keys(ours, bucket):
    reply = raw.request(ours, "POST", f"/{bucket}?bleepstore-archive=tar", json.dumps(["/a/b"]).encode())
    with tarfile.open(fileobj=io.BytesIO(reply.body)) as archive:
        assert archive.getnames() == ["a/b"]


def test_grpc(ours, s3, bucket):
    port = int(ours.environ["BLEEPSTORE_SERVER_GRPC_BIND"].rpartition(":")[2])
    with grpc_client.connect(port, ours.access_key, ours.secret_key) as client:
        grpc_client.grpc.channel_ready_future(client.channel).result(raw.TIMEOUT_S)
        client.put(bucket, "/new", b"new")
        client.call("CopyObject", bucket=bucket, key="/copy", source_bucket=bucket, source_key="/new")
        client.call("DeleteObject", bucket=bucket, key="/new")
        assert client.get(bucket, "/copy") == b"new"
        found = client.batch(bucket, ["a//b", "/gone", "/a//b", "a/b", "/copy"], skip_unreadable=True)
    assert found == [("/a//b", b"a/b"), ("a/b", b"a/b"), ("/copy", b"new")]
    assert keys_in(s3, bucket) == ["a/b", "copy"]


def test_a_website_applies_its_rules_and_its_policy_to_the_stored_key(ours, s3):
    bucket = new_bucket(s3, "index.html", "a/b", "old/page", "private/x", "404.html")
    everybody = {"Principal": "*", "Action": "s3:GetObject"}
    s3.put_bucket_policy(
        Bucket=bucket,
        Policy=policy(
            {"Effect": "Allow", "Resource": f"arn:aws:s3:::{bucket}/*", **everybody},
            {"Effect": "Deny", "Resource": f"arn:aws:s3:::{bucket}/private/*", **everybody},
        ),
    )
    moved = {"Condition": {"KeyPrefixEquals": "old/"}, "Redirect": {"ReplaceKeyPrefixWith": "new/"}}
    site = {"IndexDocument": {"Suffix": "index.html"}, "ErrorDocument": {"Key": "/404.html"}, "RoutingRules": [moved]}
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration=site)

    def visit(path):
        reply = raw.request(ours, "GET", path, headers={"Host": f"{bucket}.{SITES}"}, is_anonymous=True)
        return reply.status, urlsplit(reply.headers.get("location", "")).path or reply.body.decode()

    assert [visit(path) for path in ("//a/b", "//", "//old/page", "//private/x")] == [
        (200, "a/b"),
        (200, "index.html"),
        (301, "/new/page"),
        (403, "404.html"),
    ]


def test_the_console_leads_from_a_typed_address_to_the_stored_one(ours, bucket):
    visitor = console.ConsoleServer(ours).client()
    for page, parameter, typed, stored in (
        ("", "prefix", "/a/", "a/"),
        ("", "prefix", "/", ""),
        ("/object", "key", "//a//b", "a/b"),
    ):
        reply = visitor.get(console.at(bucket, page, **{parameter: typed}))
        assert reply.headers["location"] == console.at(bucket, page, **{parameter: stored})


def test_a_manifest_names_stored_objects_and_a_copy_keeps_their_keys(ours, s3, bucket):
    jobs, target = Jobs(ours), new_bucket(s3)
    assert outcome(jobs.run(TAG, rows(bucket, ["/a/b"]))) == ("Complete", 1, 0)
    assert s3.get_object_tagging(Bucket=bucket, Key="a/b")["TagSet"]
    copy = {"S3PutObjectCopy": {"TargetResource": f"arn:aws:s3:::{target}", "TargetKeyPrefix": "copy/"}}
    assert outcome(jobs.run(copy, rows(bucket, ["/a/b"]))) == ("Complete", 1, 0)
    assert keys_in(s3, target) == ["copy/a/b"]


def test_the_servers_own_work_is_refused_a_prefix_that_the_bucket_would_change(ours, s3, bucket):
    logs = {"LoggingEnabled": {"TargetBucket": bucket, "TargetPrefix": "/logs/"}}
    assert code_of(s3.put_bucket_logging, Bucket=bucket, BucketLoggingStatus=logs) == REFUSED
    destination = {"Bucket": f"arn:aws:s3:::{bucket}", "Format": "CSV", "Prefix": "a//b"}
    inventory = {
        "Id": "all", "IsEnabled": True, "IncludedObjectVersions": "Current", "Schedule": {"Frequency": "Daily"},
        "Destination": {"S3BucketDestination": destination},
    }  # fmt: skip
    put = s3.put_bucket_inventory_configuration
    assert code_of(put, Bucket=bucket, Id="all", InventoryConfiguration=inventory) == REFUSED
    assert "'x//b'" in "".join(command(ours, "mv", f"{bucket}/a/", f"{bucket}/x//", status=1))
    assert keys_in(s3, bucket) == ["a/b"]


def test_a_bucket_with_an_origin_keeps_literal_keys_and_so_does_a_copys_source_there(ours, s3, bucket):
    origin = Attached(ours, f"{bucket}-origin").attach("files")
    assert code_of(origin.get, key="/a/b") == "NoSuchKey"
    origin.run("take-over")
    origin.run("detach")
    assert not trims(s3, origin.bucket)
    s3.copy_object(Bucket=origin.bucket, Key="/a/b", CopySource=f"{bucket}//a/b")
    s3.copy_object(Bucket=bucket, Key="/back", CopySource=f"{origin.bucket}//a/b")
    assert (keys_in(s3, origin.bucket), read(s3, bucket, "back")) == (["/a/b", "a/b"], b"a/b")


def test_a_hook_sees_the_stored_key_before_authentication(tmp_path):
    (tmp_path / "guard.py").write_text(GUARD)
    with OnVolume(tmp_path / "data", ["--server.extension", str(tmp_path / "guard.py")]).running() as server:
        bucket = new_bucket(server.client())
        assert [raw.request(server, "PUT", f"/{bucket}/{key}").status for key in ("/secret/a", "/b")] == [418, 200]
