"""Tests uploads of tar files that the server unpacks, as MinIO's clients and boto3 send them."""

from __future__ import annotations

import bz2
import gzip
import hashlib
import io
import json
import lzma
import os
import tarfile
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from tests.api.s3.archives.held_archive import HELD
from tests.api.s3.archives.uploads import keys, put, refusal, stored
from tests.api.s3.conftest import Crowd
from tests.api.s3.naming import fresh_name
from tests.api.s3.tars import tar
from tests.clients.tools.drivers import run
from tests.conftest import StartServer
from tests.support.components import require_mc, require_python
from tests.support.data_files import paths_below
from tests.support.waiting import NEVER_S, eventually, wait_until

MIB = 1 << 20
FILES = {
    "1.txt": b"one",
    "dir/2.html": b"<p>",
    "dir/empty": b"",
    "dir/large.bin": os.urandom(MIB + 17),
    f"dir/{'long/' * 40}grüße 猫.txt": b"long",
    "last.json.gz": b"{}",
}


@pytest.fixture
def s3(crowd: Crowd) -> Any:
    return crowd.alice.s3


def entry(name: str, kind: bytes) -> tarfile.TarInfo:
    info = tarfile.TarInfo(name)
    info.type, info.linkname = kind, "1.txt"
    return info


@pytest.mark.each_backend
@pytest.mark.parametrize(
    ("pack", "form"),
    [(bytes, tarfile.PAX_FORMAT), (gzip.compress, tarfile.GNU_FORMAT), (bz2.compress, tarfile.PAX_FORMAT)],
)
def test_each_file_becomes_an_object(s3: Any, bucket: str, pack: Any, form: int) -> None:
    body = pack(tar(FILES.items(), form=form))
    headers = put(s3, bucket, body)
    assert stored(s3, bucket) == FILES
    assert headers["etag"] == f'"{hashlib.md5(body, usedforsecurity=False).hexdigest()}"'
    assert (headers["x-bleepstore-objects-stored"], headers["x-bleepstore-files-left-out"]) == (str(len(FILES)), "0")


@pytest.mark.ci
def test_many_small_files_are_all_stored_and_the_later_duplicate_wins(s3: Any, bucket: str) -> None:
    """The files fill several batches. One name occurs twice, and its later entry wins."""
    files = [(f"{number:04d}", b"%d" % number) for number in range(1_000)]
    put(s3, bucket, tar([*files, ("0001", b"newer")]))
    assert keys(s3, bucket) == [name for name, _ in files]
    assert s3.get_object(Bucket=bucket, Key="0001")["Body"].read() == b"newer"


def test_request_metadata_and_tags_apply_to_each_unpacked_object(s3: Any, bucket: str) -> None:
    put(s3, bucket, tar(FILES.items()), Metadata={"made-by": "me"}, Tagging="a=b", ContentType="application/x-tar")
    found = s3.get_object(Bucket=bucket, Key="dir/2.html")
    assert (found["ContentType"], found["Metadata"], found["TagCount"]) == ("text/html", {"made-by": "me"}, 1)
    assert s3.head_object(Bucket=bucket, Key="last.json.gz")["ContentType"] == "binary/octet-stream"


def test_objects_are_stored_under_the_archives_directory_or_the_given_prefix(s3: Any, bucket: str) -> None:
    body = tar([("./1", b"1"), ("/2", b"2"), ("../3", b"3")], entry("./", tarfile.DIRTYPE), entry("d", tarfile.DIRTYPE))
    put(s3, bucket, body, key="from/key/a.tar")
    put(s3, bucket, body, key="from/key/a.tar", minio={"prefix": "said", "ignore-dirs": "true"})
    below = ["../3", "1", "2"]
    assert keys(s3, bucket) == [*(f"from/key/{name}" for name in [*below, "d/"]), *(f"said/{name}" for name in below)]


def test_tar_is_stored_as_one_object_when_auto_extract_is_false(s3: Any, bucket: str) -> None:
    body = tar([("1", b"1")])
    s3.put_object(Bucket=bucket, Key="a.tar", Body=body, Metadata={"snowball-auto-extract": "false"})
    assert stored(s3, bucket) == {"a.tar": body}


WHOLE = tar([("1", b"1"), ("2", b"2" * 2_000), ("3", b"3")])


@pytest.mark.each_backend
@pytest.mark.parametrize(
    ("body", "code"),
    [
        (b"", "InvalidRequest"),
        (b"no tar" * 1_000, "InvalidRequest"),
        (WHOLE[:1_500], "InvalidRequest"),  # between two files
        (WHOLE[:2_000], "InvalidRequest"),
        (WHOLE[:1_030] + b"?" + WHOLE[1_031:], "InvalidRequest"),  # in the second header
        (gzip.compress(WHOLE, mtime=0)[:-9], "InvalidRequest"),
        (gzip.compress(WHOLE, mtime=0)[:-5] + b"?" * 5, "InvalidRequest"),
        (lzma.compress(WHOLE), "NotImplemented"),
        (b"\xff\x06\x00\x00S2sTwO" + WHOLE, "NotImplemented"),
        (tar([("1", b"1")], entry("link", tarfile.SYMTYPE)), "InvalidRequest"),
        (tar([("1", b"1"), ("k" * 1_025, b"1")]), "KeyTooLongError"),
        (tar([("1", b"1"), ("\udcff", b"1")]), "InvalidURI"),
    ],
    ids=lambda value: f"{len(value)} bytes" if isinstance(value, bytes) else value,
)
def test_a_bad_archive_changes_nothing(s3: Any, bucket: str, body: bytes, code: str) -> None:
    assert refusal(s3, bucket, body)["Code"] == code
    assert keys(s3, bucket) == []


def test_spooled_archive_is_removed_after_unpacking_or_rejection(crowd: Crowd, s3: Any, bucket: str) -> None:
    """A large archive is spooled to a file before it is unpacked."""
    before = blobs(crowd)
    small = [(f"{number}", b"x" * 1_000) for number in range(400)]
    put(s3, bucket, tar(small))
    assert refusal(s3, bucket, tar(small)[:-20_000])["Code"] == "InvalidRequest"
    assert eventually(lambda: blobs(crowd) <= before)


def blobs(crowd: Crowd) -> set[Path]:
    """Return the files in the data directory, except those of the database and a node's notes for its healer."""
    files = {path for path in paths_below(crowd.server.data_dir) if path.is_file() and "metadata" not in path.name}
    return {path for path in files if {"raft", "pending"}.isdisjoint(path.relative_to(crowd.server.data_dir).parts)}


@pytest.mark.each_backend
def test_digests_are_verified_before_anything_is_stored(crowd: Crowd, bucket: str) -> None:
    headers = {"x-amz-meta-snowball-auto-extract": "true", "Content-MD5": "AAAAAAAAAAAAAAAAAAAAAA=="}
    reply = crowd.request("PUT", f"/{bucket}/a.tar", WHOLE, by=crowd.alice, headers=headers)
    assert (reply.status, reply.code) == (400, "BadDigest")
    assert keys(crowd.alice.s3, bucket) == []


def test_each_key_needs_permission(crowd: Crowd, bucket: str) -> None:
    """bob may write only under open/."""
    bob = crowd.bob.s3
    allowed = {"Effect": "Allow", "Principal": {"AWS": ["arn:aws:iam::000000000000:user/bob"]}}
    allowed |= {"Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{bucket}/open/*"}
    crowd.alice.s3.put_bucket_policy(
        Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [allowed]})
    )
    body = tar([("open/1", b"1"), ("closed/2", b"2")])
    refused = refusal(bob, bucket, body, key="open/a.tar", minio={"prefix": ""})
    assert (refused["Code"], refused["Key"]) == ("AccessDenied", "closed/2")
    assert keys(crowd.alice.s3, bucket) == []
    headers = put(bob, bucket, body, key="open/a.tar", minio={"prefix": "", "ignore-errors": "true"})
    assert (headers["x-bleepstore-objects-stored"], headers["x-bleepstore-files-left-out"]) == ("1", "1")
    assert keys(crowd.alice.s3, bucket) == ["open/1"]


@pytest.mark.each_engine
def test_if_none_match_keeps_existing_objects_when_unpacking(s3: Any, bucket: str) -> None:
    """If storing an object fails, the error names its key and the number of objects already stored."""
    s3.put_object(Bucket=bucket, Key="2", Body=b"old")
    refused = refusal(s3, bucket, WHOLE, IfNoneMatch="*")
    assert (refused["Code"], refused["Key"], refused["ObjectsStored"]) == ("PreconditionFailed", "2", "2")
    headers = put(s3, bucket, WHOLE, IfNoneMatch="*", minio={"ignore-errors": "true"})
    assert headers["x-bleepstore-files-left-out"] == "3"
    assert stored(s3, bucket) == {"1": b"1", "2": b"old", "3": b"3"}
    assert refusal(s3, bucket, WHOLE, IfMatch='"x"')["Code"] == "NotImplemented"


def test_unpacked_objects_get_the_default_or_requested_retention(s3: Any) -> None:
    name = fresh_name()
    s3.create_bucket(Bucket=name, ObjectLockEnabledForBucket=True)
    rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}
    s3.put_object_lock_configuration(
        Bucket=name, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule}
    )
    put(s3, name, WHOLE)
    assert s3.get_object_retention(Bucket=name, Key="1")["Retention"]["Mode"] == "GOVERNANCE"
    until = datetime.now(UTC) + timedelta(days=1)
    put(s3, name, WHOLE, ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=until)
    assert s3.get_object_retention(Bucket=name, Key="3")["Retention"]["Mode"] == "COMPLIANCE"


@pytest.mark.parametrize("compression", [False, True])
def test_snowball_upload_from_minio_py_is_unpacked(crowd: Crowd, s3: Any, bucket: str, compression: bool) -> None:
    minio = require_python("minio")
    from minio.commonconfig import SnowballObject

    server, (access_key, secret_key) = crowd.server, crowd.alice.keys
    client = minio.Minio(
        endpoint=f"{server.host}:{server.port}", access_key=access_key, secret_key=secret_key, secure=False
    )
    client.upload_snowball_objects(
        bucket, [SnowballObject(name, data=io.BytesIO(data), length=len(data)) for name, data in FILES.items()],
        compression=compression,
    )  # fmt: skip
    assert stored(s3, bucket) == FILES


@pytest.mark.each_path
@pytest.mark.full
def test_snowball_upload_from_mc_is_unpacked(crowd: Crowd, s3: Any, bucket: str, tmp_path: Path) -> None:
    server, (access_key, secret_key) = crowd.server, crowd.alice.keys
    (tmp_path / "a.tar").write_bytes(tar(FILES.items()))
    environ = {"PATH": "/usr/bin:/bin", "HOME": str(tmp_path), "MC_UPDATE": "off"}
    environ["MC_HOST_b"] = f"http://{access_key}:{secret_key}@{server.host}:{server.port}"
    options = ["--disable-multipart", "--attr", "X-Amz-Meta-Snowball-Auto-Extract=true"]
    run([require_mc(), "cp", *options, "a.tar", f"b/{bucket}/"], environ=environ, cwd=tmp_path)
    assert stored(s3, bucket) == FILES


@pytest.mark.ci
@pytest.mark.parametrize("count", [300, pytest.param(6_000, marks=pytest.mark.full)])
def test_kill_during_unpacking_leaves_only_complete_objects(
    start_server: StartServer, metadata_engine: str | None, count: int
) -> None:
    if metadata_engine is not None:
        count //= 4  # other engines need one commit per file
    files = {f"{number:05d}": b"%d" % number * 100 for number in range(count)} | {HELD: b"last"}
    server = start_server(module="tests.api.s3.archives.held_archive")
    s3, name = server.client(read_timeout=NEVER_S), fresh_name()
    s3.create_bucket(Bucket=name)
    with ThreadPoolExecutor(1) as pool:
        upload = pool.submit(put, s3, name, tar(files.items()))
        try:
            wait_until(lambda: s3.list_objects_v2(Bucket=name, MaxKeys=1)["KeyCount"], "the first object")
            assert not upload.done()
        finally:
            server.kill9()
        assert upload.exception() is not None
    server.module = "bleepstore"
    s3 = server.start().client()
    found = keys(s3, name)
    assert 0 < len(found) < len(files)
    for key in (found[0], found[-1]):
        assert s3.get_object(Bucket=name, Key=key)["Body"].read() == files[key]
    put(s3, name, tar(files.items()))
    assert keys(s3, name) == list(files)
