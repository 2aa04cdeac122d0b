"""What is particular to a writable directory: paths, modes, marks, other programs, and what such a bucket refuses."""

import json
import os
import random
import shutil
import stat
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial

import pytest
from botocore.exceptions import ClientError

from bleepstore.cli.admin.client import AdminError
from tests.support.commands import admin_request
from tests.support.origins import Attached, files_in, with_origins, writable, write_files
from tests.support.servers import boto_client
from tests.support.waiting import eventually, let_pass, wait_until

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def unused(shared_server, tmp_path_factory):
    roots = {f"writable-{number}": tmp_path_factory.mktemp("origin") for number in range(30)}
    server = shared_server(workers=2, environ=with_origins(**{name: writable(root) for name, root in roots.items()}))
    return ((Attached(server, name), root) for name, root in roots.items())


@pytest.fixture
def attach(unused):
    def attach(**files):
        bucket, root = next(unused)
        write_files(root, files)
        return bucket.attach(bucket.bucket), root

    return attach


def mark_of(root):
    (mark,) = (root / ".bleepstore").iterdir()
    return mark


def test_keys_that_no_path_can_be_are_refused_with_the_reason(attach):
    bucket, root = attach(file=b"x")
    bucket.put("folder/inner")
    reasons = {
        "file/below": "one of its folders is a file", "folder": "a folder has that name", "a//b": "an empty part",
        "/a": "an empty part", "n" * 256: "more than 255 bytes", "d/" * 65 + "f": "more than 64 folders",
        "with-bytes/": "cannot have bytes",
    }  # fmt: skip
    for key, reason in reasons.items():
        for body in (b"x", bytes(300_000)):
            error = bucket.error("put_object", Key=key, Body=body)
            assert error.startswith("InvalidRequest")
            assert reason in error
    for key in ("a//b", "folder", "n" * 256, "file/below"):
        bucket.delete(key)
    assert sorted(os.listdir(root)) == [".bleepstore", "file", "folder"]
    assert files_in(root) == {"file": b"x", "folder/inner": b"x"}


@pytest.mark.ci
def test_nothing_is_written_through_a_link(attach, tmp_path):
    bucket, root = attach()
    outside = write_files(tmp_path, {"file": b"outside"})
    bucket.put("was-a-folder/file")
    shutil.rmtree(root / "was-a-folder")
    for name, target in (("was-a-folder", outside), ("file", outside / "file"), ("dangling", outside / "new")):
        (root / name).symlink_to(target)
    for key in ("was-a-folder/file", "was-a-folder/new/file", "file", "dangling"):
        for body in (b"x", bytes(300_000)):
            assert "symbolic link" in bucket.error("put_object", Key=key, Body=body)
        assert "symbolic link" in bucket.error("delete_object", Key=key)
    assert (files_in(outside), os.listdir(outside)) == ({"file": b"outside"}, ["file"])


def test_a_key_with_a_final_slash_is_a_folder(attach):
    bucket, root = attach()
    bucket.put("a/b/", b"", Metadata={"mode": "493"})
    bucket.run("scan", scan="full")
    assert (root / "a/b").is_dir()
    assert (bucket.keys(), bucket.get("a/b/"), bucket.head("a/b/")["Metadata"]) == (["a/b/"], b"", {"mode": "493"})
    assert "a folder has that name" in bucket.error("put_object", Key="a", Body=b"x")
    bucket.put("a/b/file")
    bucket.delete("a/b/")
    assert bucket.keys() == ["a/b/file"]
    bucket.put("c/", b"")
    bucket.put("d/", b"")
    bucket.delete("c/")
    (root / "d").rmdir()
    bucket.run("scan")
    assert (bucket.keys(), (root / "c").exists()) == (["a/b/file"], False)


def test_emptied_folders_stay_until_a_file_needs_their_name(attach):
    bucket, root = attach()
    bucket.put("a/b/c")
    bucket.delete("a/b/c")
    assert (root / "a/b").is_dir()
    assert "CommonPrefixes" not in bucket.s3.list_objects_v2(Bucket=bucket.bucket, Delimiter="/")
    bucket.put("a", b"now a file")
    assert files_in(root) == {"a": b"now a file"}


def test_a_file_gets_the_mode_of_the_umask_or_of_its_predecessor_but_never_setuid(attach):
    bucket, root = attach(private=b"x", program=b"x")
    (root / "private").chmod(0o600)
    (root / "program").chmod(0o4755)
    (root / "reference").touch()
    owner = (1234, 5678) if os.geteuid() == 0 else (os.geteuid(), os.getegid())
    os.chown(root / "private", *owner)
    for key in ("private", "program", "new"):
        bucket.put(key, b"new bytes")
    modes = {each.name: stat.S_IMODE(each.stat().st_mode) for each in root.iterdir()}
    usual = modes["reference"]
    assert modes == {"private": 0o600, "program": 0o755, "new": usual, "reference": usual, ".bleepstore": 0o700}
    assert ((root / "private").stat().st_uid, (root / "private").stat().st_gid) == owner


def test_a_body_that_fails_its_digest_leaves_nothing(attach):
    bucket, root = attach()
    for body in (b"x", bytes(300_000)):
        assert "BadDigest" in bucket.error("put_object", Key="a/b", Body=body, ContentMD5="A" * 22 + "==")
    assert (os.listdir(root), files_in(root)) == ([".bleepstore"], {})


def test_a_running_download_ends_with_the_bytes_that_it_began_with(attach):
    bucket, _ = attach()
    old = os.urandom(40 << 20)
    bucket.put("file", old)
    download = bucket.s3.get_object(Bucket=bucket.bucket, Key="file")["Body"]
    bucket.put("file", b"new")
    assert download.read() == old


def test_no_conditional_write_replaces_a_change_of_another_program(attach):
    """The writers copy the number that they have read, so a smaller one than the program's last is a lost change."""
    bucket, root = attach(file=b"0 theirs")
    outcomes, lost = Counter(), []

    def rewrite():
        while not theirs.done():
            try:
                found = bucket.s3.get_object(Bucket=bucket.bucket, Key="file")
                bucket.put("file", found["Body"].read().split()[0] + b" ours", IfMatch=found["ETag"])
                outcomes["written"] += 1
            except ClientError as error:
                outcomes[error.response["Error"]["Code"]] += 1

    def has(number):
        """A swap that has displaced the program's file is undone within moments, or else that file is kept."""
        with suppress(FileNotFoundError):
            paths = [root / "file", *mark_of(root).iterdir(), root / "file"]
            return any(each.read_bytes().startswith(b"%d " % number) for each in paths)

    def change():
        dice = random.Random(0)
        for number in range(1, 10_001):
            (root / "next").write_bytes(b"%d theirs" % number)
            os.utime(root / "next", ns=(number, number * 1_000))
            (root / "next").rename(root / "file")
            let_pass(dice.random() / 200)
            if not eventually(partial(has, number)):
                lost.append(number)
                return
        written = outcomes["written"]
        wait_until(lambda: outcomes["written"] > written, "a write that wins")

    with ThreadPoolExecutor(4) as threads:
        theirs = threads.submit(change)
        for each in [threads.submit(rewrite) for _ in range(3)] + [theirs]:
            each.result()
    assert not lost


def test_a_scan_removes_what_killed_writes_have_left_but_keeps_and_names_any_other_file(attach):
    bucket, root = attach()
    mark = write_files(mark_of(root), {"old": b"old", "new": b"newer", "theirs": b"displaced", "draft-1": b"cut"})
    tokens = {each.name: f"{each.stat().st_size:x}-{each.stat().st_mtime_ns:x}" for each in mark.iterdir()}
    for name in ("old", "new", "theirs"):
        (mark / name).rename(mark / f"{tokens['old']}+{tokens['new']}+{name}+key")
    status = bucket.run("scan")
    assert list(files_in(root).items()) == [(status["kept"][0], b"displaced")]
    assert status["kept"][0] in status["warnings"][0]
    assert bucket.keys() == []


def test_another_program_may_empty_the_directory_without_stopping_writes(attach):
    bucket, root = attach(**{f"f{number}": b"x" for number in range(20)})
    for each in root.glob("f*"):
        each.unlink()
    assert "NoSuchKey" in bucket.error("get_object", Key="f1")
    assert bucket.run("scan")["objects"] == 0
    bucket.put("again")


@pytest.mark.ci
@pytest.mark.parametrize("files", [{}, {"file": b"x"}])
def test_a_directory_without_its_mark_is_away_and_never_empty(attach, files):
    bucket, root = attach(**files)
    root.rename(root.with_suffix(".disk"))
    write_files(root, {"file": b"of the mount point", "stray": b"x"})
    for _ in range(2):
        assert "ServiceUnavailable" in bucket.error("put_object", Key="new", Body=b"x")
        assert "ServiceUnavailable" in bucket.error("delete_object", Key="file")
        assert not files or "ServiceUnavailable" in bucket.error("get_object", Key="file")
        assert "--accept-location" in bucket.refusal("scan")
        assert bucket.keys() == list(files)
    assert sorted(os.listdir(root)) == ["file", "stray"]
    assert "lacks its mark" in bucket.status()["write_error"]
    shutil.rmtree(root)
    root.with_suffix(".disk").rename(root)
    bucket.run("scan")
    bucket.put("new")
    shutil.rmtree(root / ".bleepstore")
    bucket.run("scan", accept_location=True)
    bucket.put("newer")
    assert files_in(root) == files | {"new": b"x", "newer": b"x"}


def test_what_the_bucket_lacks_is_refused_by_name(attach):
    bucket, root = attach(file=b"x")
    s3, name = bucket.s3, bucket.bucket
    s3.create_bucket(Bucket="encrypted")
    s3.put_object(Bucket="encrypted", Key="secret", Body=b"x", ServerSideEncryption="AES256")
    upload_id = s3.create_multipart_upload(Bucket=name, Key="new")["UploadId"]
    rule = {"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}}
    default = {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]}
    refusals = [
        ("versioning", "put_bucket_versioning", {"VersioningConfiguration": {"Status": "Enabled"}}),
        ("lifecycle", "put_bucket_lifecycle_configuration", {"LifecycleConfiguration": {"Rules": [rule]}}),
        ("Object Lock", "put_object_lock_configuration", {"ObjectLockConfiguration": {"ObjectLockEnabled": "Enabled"}}),
        ("encryption", "put_bucket_encryption", {"ServerSideEncryptionConfiguration": default}),
        ("encryption", "put_object", {"Key": "new", "ServerSideEncryption": "AES256"}),
        ("encryption", "create_multipart_upload", {"Key": "new", "ServerSideEncryption": "AES256"}),
        ("encrypted objects", "copy_object", {"Key": "new", "CopySource": "encrypted/secret"}),
        ("encrypted objects", "upload_part_copy", {"Key": "new", "CopySource": "encrypted/secret", "UploadId": upload_id, "PartNumber": 1}),
        ("appends", "put_object", {"Key": "file", "Body": b"x", "WriteOffsetBytes": 1}),
        ("RenameObject", "rename_object", {"Key": "new", "RenameSource": f"{name}/file"}),
        ("archives", "put_object", {"Key": "new", "Metadata": {"snowball-auto-extract": "true"}}),
        ("restart without", "delete_bucket", {}),
    ]  # fmt: skip
    for what, operation, parameters in refusals:
        error = bucket.error(operation, **parameters)
        assert what in error
        assert "writable origin" in error
    calls = [
        ("a quota", lambda: admin_request(bucket.server, "PUT", "buckets", name, "quota", body={"max_bytes": 5})),
        ("never copied", lambda: bucket.call("PUT", origin=name, copy="all")),
        ("writable: false", lambda: bucket.call("POST", "take-over")),
        ("writable: false", lambda: bucket.call("POST", "discard")),
    ]
    for what, call in calls:
        with pytest.raises(AdminError, match=what):
            call()
    assert files_in(root) == {"file": b"x"}


def test_a_user_with_a_quota_cannot_write_because_no_row_would_count(start_server, tmp_path):
    users = json.dumps([{"name": "ann", "access_key": "ann-key", "secret_key": "ann-secret-of-a-test"}])
    server = start_server(environ=with_origins(old=writable(tmp_path / "old")) | {"BLEEPSTORE_AUTH_USERS": users})
    bucket = Attached(server, "shared").attach("old")
    bucket.s3.put_bucket_acl(Bucket="shared", ACL="public-read-write")
    bucket.s3 = boto_client(server.endpoint, "ann-key", "ann-secret-of-a-test")
    bucket.put("before")
    admin_request(server, "PUT", "users", "ann", "quota", body={"max_objects": 100})
    assert "a user who has a quota" in bucket.error("put_object", Key="after", Body=b"x")
    bucket.delete("before")
    assert files_in(tmp_path / "old") == {}


def test_only_the_setting_makes_an_origin_writable_and_the_take_over_keeps_what_was_written(start_server, tmp_path):
    root = write_files(tmp_path / "old", {"file": b"x"})
    flags = ("--origin", f"photos={root}")
    server = start_server(*flags, environ=with_origins())
    bucket = Attached(server, "photos")
    bucket.wait_for(lambda status: status["state"] == "following")
    assert ("read-only" in bucket.error("put_object", Key="new"), os.listdir(root)) == (True, ["file"])
    server.args = (*flags, "--origin-writable", "photos")
    server.restart()
    assert bucket.run("scan")["writable"]
    etag = bucket.put("new", b"bytes", Metadata={"a": "b"})
    bucket.put("folder/", b"")
    server.args = flags
    server.restart()
    assert "read-only" in bucket.error("delete_object", Key="new")
    bucket.run("take-over")
    bucket.run("detach")
    shutil.rmtree(root)
    bucket.assert_serves({"file": b"x", "folder/": b"", "new": b"bytes"})
    assert (bucket.head("new")["ETag"], bucket.head("new")["Metadata"]) == (etag, {"a": "b"})
    bucket.s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
