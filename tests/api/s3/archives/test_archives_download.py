"""Tests downloading many objects as one tar or ZIP file over HTTP."""

from __future__ import annotations

import base64
import hashlib
import http.client
import io
import json
import os
import random
import tarfile
import zipfile
from typing import Any
from urllib.error import HTTPError
from urllib.parse import quote, urlencode
from urllib.request import urlopen

import pytest
from botocore.auth import S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from bleepstore.core.archives.download import INCOMPLETE
from bleepstore.s3.views.objects.downloads import KEPT_MAX, KEYS_MAX, LIST_MAX_BYTES
from tests.api.s3 import on_cluster, raw
from tests.api.s3.conftest import Crowd, Person
from tests.api.s3.endpoint import own_server_only
from tests.api.s3.naming import fresh_name
from tests.api.s3.tars import tar
from tests.support.process_tree import open_files
from tests.support.servers import RunningServer
from tests.support.waiting import NEVER_S, PATIENCE_S, eventually

MIB = 1 << 20
ODD = "train/grüße 猫\n%41+.txt"
LONG = f"train/{'long/' * 40}name"
OBJECTS = {
    "train/": b"",
    "train/0.bin": b"",
    "train/1.txt": b"one",
    "train/2.bin": bytes(range(256)) * 1_000,
    "train/3.bin": random.Random(0).randbytes(3 * MIB + 17),
    LONG: b"long",
    ODD: b"odd",
    "other/4.txt": b"four",
}
BELOW = sorted((key for key in OBJECTS if key.startswith("train/")), key=str.encode)


@pytest.fixture(scope="module")
def bucket(crowd: Crowd) -> str:
    """A bucket that alice owns."""
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name)
    for key, data in OBJECTS.items():
        crowd.alice.s3.put_object(Bucket=name, Key=key, Body=data)
    return name


@pytest.fixture
def own(crowd: Crowd) -> str:
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name)
    return name


def target(bucket: str, kind: str = "tar", **parameters: str) -> str:
    return f"/{bucket}?{urlencode({'bleepstore-archive': kind, **parameters}, quote_via=quote)}"


def listed(crowd: Crowd, bucket: str, keys: Any, by: Person | None, kind: str = "tar", **parameters: str) -> raw.Reply:
    return crowd.request("POST", target(bucket, kind, **parameters), json.dumps(keys).encode(), by=by)


def unpacked(reply: raw.Reply) -> list[tuple[str, bytes]]:
    """Check that the archive is complete, and return the names and contents of its files in order."""
    assert reply.status == 200, reply.body[:500]
    if reply.headers["content-type"] == "application/zip":
        with zipfile.ZipFile(io.BytesIO(reply.body)) as archive:
            assert archive.testzip() is None
            return [(name, archive.read(name)) for name in archive.namelist()]
    assert reply.body.endswith(bytes(1024))
    with tarfile.open(fileobj=io.BytesIO(reply.body), mode="r|") as tar:
        files = ((member, tar.extractfile(member)) for member in tar)
        return [(f"{m.name}/" if m.isdir() else m.name, file.read() if file else b"") for m, file in files]


@pytest.mark.each_backend
@pytest.mark.parametrize("kind", ["tar", "zip"])
def test_archive_contains_every_object_under_the_prefix(crowd: Crowd, bucket: str, kind: str) -> None:
    reply = crowd.request("GET", target(bucket, kind, prefix="train/"), by=crowd.alice)
    assert unpacked(reply) == [(key, OBJECTS[key]) for key in BELOW]
    assert reply.headers["content-disposition"] == f"attachment; filename*=UTF-8''train.{kind}"
    after = crowd.request("GET", target(bucket, kind, prefix="train/", **{"start-after": BELOW[2]}), by=crowd.alice)
    assert [name for name, _ in unpacked(after)] == BELOW[3:]
    assert unpacked(crowd.request("GET", target(bucket, kind, prefix="none"), by=crowd.alice)) == []


@pytest.mark.each_backend
@pytest.mark.parametrize("kind", ["tar", "zip"])
def test_archive_of_listed_keys_keeps_their_order_and_duplicates(crowd: Crowd, bucket: str, kind: str) -> None:
    keys = ["train/3.bin", ODD, "other/4.txt", "train/1.txt", "train/2.bin"]
    assert unpacked(listed(crowd, bucket, keys, crowd.alice, kind)) == [(key, OBJECTS[key]) for key in keys]
    if kind == "tar":
        assert [name for name, _ in unpacked(listed(crowd, bucket, ["train/1.txt"] * 3, crowd.alice))] == [
            "train/1.txt"
        ] * 3


@pytest.mark.ci
@pytest.mark.parametrize("kind", ["tar", "zip"])
def test_archive_spans_several_listing_pages(crowd: Crowd, own: str, kind: str) -> None:
    """The archive has more objects than fit in one listing page or one batch."""
    files = [(f"{number:05d}", b"%d" % number) for number in range(1_100)]
    metadata = {"snowball-auto-extract": "true"}
    crowd.alice.s3.put_object(Bucket=own, Key="all.tar", Body=tar(files), Metadata=metadata)
    reply = crowd.request("GET", target(own, kind), by=crowd.alice)
    assert unpacked(reply) == files


@pytest.mark.ci
@pytest.mark.parametrize("first", [["train/1.txt"] * KEPT_MAX, ["train/3.bin"] * 2], ids=["many", "large"])
def test_the_end_of_a_long_list_is_checked_first_and_sent_last(crowd: Crowd, bucket: str, first: list[str]) -> None:
    """The server keeps only the `first` objects from its check, and looks up the others again."""
    keys = [*first, ODD, "train/2.bin"]
    assert unpacked(listed(crowd, bucket, keys, crowd.alice)) == [(key, OBJECTS[key]) for key in keys]
    missing = listed(crowd, bucket, [*keys, "none"], crowd.alice)
    assert (missing.status, missing.text("Key")) == (404, "none")


def test_archive_can_be_downloaded_with_a_presigned_url(crowd: Crowd, bucket: str) -> None:
    server = crowd.server
    request = AWSRequest("GET", f"{server.endpoint}{target(bucket, prefix='other/')}")
    S3SigV4QueryAuth(Credentials(*crowd.alice.keys), "s3", raw.region_of(server), expires=NEVER_S).add_auth(request)
    url = request.prepare().url
    with urlopen(url) as answer, tarfile.open(fileobj=answer, mode="r|") as tar:
        assert [member.name for member in tar] == ["other/4.txt"]
    with pytest.raises(HTTPError, match="403"):
        urlopen(url.replace("other", "train"))


def test_entry_names_are_escaped_to_prevent_path_traversal(crowd: Crowd, own: str) -> None:
    for key in ("../up", "a/../../up", "full/"):
        crowd.alice.s3.put_object(Bucket=own, Key=key, Body=b"x")
    crowd.request("PUT", f"/{own}//etc/passwd", b"x", by=crowd.alice)
    names = [name for name, _ in unpacked(crowd.request("GET", target(own), by=crowd.alice))]
    assert names == ["%2E%2E/up", "%2Fetc/passwd", "a/%2E%2E/%2E%2E/up", "full%2F"]


def test_unreadable_objects_fail_the_download_unless_skipped(crowd: Crowd, own: str) -> None:
    """bob may list the whole bucket, but read only the objects under open/."""
    bob = crowd.bob
    for key in ("open/1", "open/2", "secret/3"):
        crowd.alice.s3.put_object(Bucket=own, Key=key, Body=key.encode())
    statements = [
        {"Action": "s3:ListBucket", "Resource": f"arn:aws:s3:::{own}"},
        {"Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{own}/open/*"},
    ]
    to_bob = {"Effect": "Allow", "Principal": {"AWS": ["arn:aws:iam::000000000000:user/bob"]}}
    statements = [to_bob | each for each in statements]
    crowd.alice.s3.put_bucket_policy(Bucket=own, Policy=json.dumps({"Version": "2012-10-17", "Statement": statements}))
    readable = [("open/1", b"open/1"), ("open/2", b"open/2")]
    assert unpacked(crowd.request("GET", target(own, prefix="open/"), by=bob)) == readable
    refused = crowd.request("GET", target(own), by=bob)
    assert (refused.status, refused.code, refused.text("Key")) == (403, "AccessDenied", "secret/3")
    assert unpacked(crowd.request("GET", target(own, unreadable="skip"), by=bob)) == readable

    refused = listed(crowd, own, ["open/1", "secret/3"], bob)
    assert (refused.status, refused.code, refused.text("Key")) == (403, "AccessDenied", "secret/3")
    missing = listed(crowd, own, ["open/1", "open/none"], bob)
    assert (missing.status, missing.code, missing.text("Key")) == (404, "NoSuchKey", "open/none")
    assert (
        unpacked(listed(crowd, own, ["open/2", "secret/3", "open/none", "open/1"], bob, unreadable="skip"))
        == readable[::-1]
    )


def test_unauthorised_callers_cannot_learn_which_keys_exist(crowd: Crowd, bucket: str) -> None:
    for by in (None, crowd.bob):
        assert crowd.request("GET", target(bucket), by=by).code == "AccessDenied"
        for key in ("train/1.txt", "train/none"):
            for parameters in ({}, {"unreadable": "skip"}):
                refused = listed(crowd, bucket, [key], by, **parameters)
                assert (refused.status, refused.code, refused.text("Key")) == (403, "AccessDenied", "")


def test_each_objects_acl_is_enforced_in_an_archive(crowd: Crowd, own: str) -> None:
    """A caller's list of keys is not read unless the caller may list the bucket, or its policy lets them read."""
    crowd.alice.s3.put_object(Bucket=own, Key="public", Body=b"x", ACL="public-read")
    crowd.alice.s3.put_object(Bucket=own, Key="private", Body=b"x")
    assert listed(crowd, own, ["public"], None).code == "AccessDenied"
    crowd.alice.s3.put_bucket_acl(Bucket=own, ACL="public-read")
    assert unpacked(listed(crowd, own, ["public"], None)) == [("public", b"x")]
    assert listed(crowd, own, ["public", "private"], None).text("Key") == "private"


def test_caller_without_list_permission_cannot_learn_which_other_keys_exist(crowd: Crowd, own: str) -> None:
    crowd.alice.s3.put_object(Bucket=own, Key="open/1", Body=b"x")
    crowd.alice.s3.put_object(Bucket=own, Key="secret", Body=b"x")
    allowed = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{own}/open/*"}
    crowd.alice.s3.put_bucket_policy(Bucket=own, Policy=json.dumps({"Version": "2012-10-17", "Statement": [allowed]}))
    assert unpacked(listed(crowd, own, ["open/1"], None)) == [("open/1", b"x")]
    assert [listed(crowd, own, [key], None).code for key in ("secret", "none")] == ["AccessDenied"] * 2


@pytest.mark.parametrize(
    ("kind", "parameters", "keys", "code"),
    [
        ("rar", {}, ["train/1.txt"], "InvalidArgument"),
        ("tar", {"unreadable": "maybe"}, ["train/1.txt"], "InvalidArgument"),
        ("tar", {"prefix": "train/"}, ["train/1.txt"], "InvalidArgument"),
        ("tar", {}, [], "InvalidRequest"),
        ("tar", {}, {"keys": []}, "InvalidRequest"),
        ("tar", {}, ["a", 1], "InvalidRequest"),
        ("tar", {}, ["a"] * (KEYS_MAX + 1), "InvalidRequest"),
        ("tar", {}, ["a" * 1025], "KeyTooLongError"),
        ("tar", {}, ["\ud800"], "InvalidURI"),
    ],
)
def test_invalid_archive_requests_are_rejected(
    crowd: Crowd, bucket: str, kind: str, parameters: dict[str, str], keys: Any, code: str
) -> None:
    reply = listed(crowd, bucket, keys, crowd.alice, kind, **parameters)
    assert (reply.status, reply.code) == (400, code)


def test_oversized_key_list_is_rejected_before_being_read(crowd: Crowd, bucket: str) -> None:
    headers = {"Content-Length": str(LIST_MAX_BYTES + 1)}
    reply = crowd.request("POST", target(bucket), by=crowd.alice, headers=headers)
    assert (reply.status, reply.code) == (400, "MaxMessageLengthExceeded")


def test_archive_request_with_another_method_or_on_an_object_is_rejected(crowd: Crowd, bucket: str) -> None:
    for method, path in (("PUT", bucket), ("DELETE", bucket), ("GET", f"{bucket}/train/1.txt"), ("PUT", f"{bucket}/x")):
        assert crowd.request(method, target(path), by=crowd.alice).code == "MethodNotAllowed"


@pytest.mark.ci
@pytest.mark.each_backend
@pytest.mark.parametrize("kind", ["tar", "zip"])
def test_archive_that_fails_midway_is_detectably_incomplete(crowd: Crowd, own: str, kind: str) -> None:
    """bob may not read the last object. The server discovers this only after it has sent much of the archive."""
    for number in range(6):
        crowd.alice.s3.put_object(
            Bucket=own, Key=f"{number}", Body=random.Random(number).randbytes(MIB), ACL="public-read"
        )
    crowd.alice.s3.put_object(Bucket=own, Key="last", Body=b"secret")
    crowd.alice.s3.put_bucket_acl(Bucket=own, GrantRead=f"id={crowd.bob.id}")
    headers = {"x-amz-content-sha256": hashlib.sha256(b"").hexdigest()}
    headers = raw.signed(crowd.server, "GET", target(own, kind), headers, keys=crowd.bob.keys)
    connection = http.client.HTTPConnection(crowd.server.host, crowd.server.port, timeout=PATIENCE_S)
    connection.request("GET", target(own, kind), headers=headers)
    answer = connection.getresponse()
    assert answer.status == 200
    with pytest.raises(http.client.IncompleteRead) as caught:
        answer.read()
    connection.close()
    body = caught.value.partial
    assert b"AccessDenied: Access Denied last" in body[-100:]
    assert b"secret" not in body
    if kind == "zip":
        with pytest.raises(zipfile.BadZipFile):
            zipfile.ZipFile(io.BytesIO(body))
        return
    seen: list[str] = []
    with pytest.raises(tarfile.ReadError):
        read_members(body, seen)
    assert seen[:4] == ["0", "1", "2", "3"]
    assert seen[-1] == INCOMPLETE


def read_members(body: bytes, seen: list[str]) -> None:
    with tarfile.open(fileobj=io.BytesIO(body), mode="r|") as tar:
        for member in tar:
            seen.append(member.name)
            tar.extractfile(member).read()  # type: ignore[union-attr]


@pytest.mark.ci
@own_server_only
@pytest.mark.skipif(on_cluster.VARIABLE in os.environ, reason="a node holds no file open between two reads")
def test_client_disconnect_leaves_no_blob_file_open(crowd: Crowd, own: str) -> None:
    """The client disconnects in the middle of a large object, while that object's file is open."""
    crowd.alice.s3.put_object(Bucket=own, Key="large", Body=bytes(40 * MIB))
    headers = {"x-amz-content-sha256": hashlib.sha256(b"").hexdigest()}
    headers = raw.signed(crowd.server, "GET", target(own), headers, keys=crowd.alice.keys)
    connection = http.client.HTTPConnection(crowd.server.host, crowd.server.port, timeout=PATIENCE_S)
    connection.request("GET", target(own), headers=headers)
    answer = connection.getresponse()
    answer.read(1_000)
    assert open_blobs(crowd.server)
    answer.close()
    connection.close()
    assert eventually(lambda: not open_blobs(crowd.server))


def open_blobs(server: RunningServer) -> list[str]:
    return [name for pid in server.worker_pids() for _, name in open_files(pid) if "/blobs/" in name]


# -- Encrypted and multipart objects -----------------------------------------------------------------------------

CUSTOMER = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}


@pytest.mark.ci
@pytest.mark.each_backend
@pytest.mark.parametrize("kind", ["tar", "zip"])
def test_archive_includes_encrypted_and_multipart_objects(encrypting: RunningServer, kind: str) -> None:
    """The test covers files unpacked into a bucket with default encryption, a multipart object, and an SSE-C object."""
    s3, bucket = encrypting.client(), fresh_name()
    s3.create_bucket(Bucket=bucket)
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    files = [
        ("inline", b"inline"),
        ("large", random.Random(0).randbytes(2 * MIB + 17)),
        ("medium", random.Random(1).randbytes(100_000)),
    ]
    s3.put_object(Bucket=bucket, Key="all.tar", Body=tar(files), Metadata={"snowball-auto-extract": "true"})
    assert {s3.head_object(Bucket=bucket, Key=key)["ServerSideEncryption"] for key, _ in files} == {"AES256"}

    parts = [random.Random(2).randbytes(5 * MIB), b"end"]
    upload = {
        "Bucket": bucket,
        "Key": "parts",
        "UploadId": s3.create_multipart_upload(Bucket=bucket, Key="parts")["UploadId"],
    }
    etags = [s3.upload_part(PartNumber=at, Body=part, **upload)["ETag"] for at, part in enumerate(parts, 1)]
    listed = [{"PartNumber": at, "ETag": etag} for at, etag in enumerate(etags, 1)]
    s3.complete_multipart_upload(MultipartUpload={"Parts": listed}, **upload)
    files.append(("parts", b"".join(parts)))
    assert unpacked(raw.request(encrypting, "GET", target(bucket, kind))) == files

    s3.put_object(Bucket=bucket, Key="secret", Body=b"secret", **CUSTOMER)
    refused = raw.request(encrypting, "GET", target(bucket, kind, prefix="secret"))
    assert (refused.status, refused.code, refused.text("Key")) == (400, "InvalidRequest", "secret")
    key = b"k" * 32
    headers = {
        "x-amz-server-side-encryption-customer-algorithm": "AES256",
        "x-amz-server-side-encryption-customer-key": base64.b64encode(key).decode(),
        "x-amz-server-side-encryption-customer-key-md5": base64.b64encode(hashlib.md5(key).digest()).decode(),
    }
    whole = raw.request(encrypting, "GET", target(bucket, kind), headers=headers)
    assert unpacked(whole) == [*files, ("secret", b"secret")]
