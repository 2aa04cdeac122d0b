"""The contract of a writable origin, for every kind. Each change is read back with the origin's own client."""

import hashlib
import random
import secrets
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
from botocore.exceptions import ClientError

from tests.api.origins.services import new_bucket, started
from tests.support.origins import Attached, files_in, with_origins, writable, write_files

MIB = 1 << 20
KINDS = ("bleepstore", "minio", "garage", "gcp", "azure")
IGNORED = {"minio": "delete", "gcp": "delete", "garage": "create and a replace and a delete"}  # by the tested programs


class Directory:
    """Has the methods of a service's bucket."""

    def __init__(self, root):
        self.root = root

    def origin(self, options):
        return writable(self.root) | options

    def put(self, key, body):
        write_files(self.root, {key: body})

    def delete(self, key):
        (self.root / key).unlink()

    def get(self, key):
        return files_in(self.root).get(key)

    def keys(self):
        return sorted(files_in(self.root))


@pytest.fixture(
    scope="module",
    params=[
        pytest.param("directory", marks=pytest.mark.ci),
        *(pytest.param(each, marks=pytest.mark.full) for each in KINDS),
    ],
)
def sides(request, shared_server, tmp_path_factory):
    kind, directory = request.param, tmp_path_factory.mktemp("origin")
    with ExitStack() as stack:
        if kind == "directory":
            origin = Directory(directory)
        else:
            origin = new_bucket(kind, stack.enter_context(started(kind, directory)))
            stack.enter_context(origin.proxy)
        entry = origin.origin({"writable": True, "exclude": ["*.secret"], "tags": kind != "garage"})
        server = shared_server(workers=2, environ=with_origins(old=entry))
        yield Attached(server, "through").attach("old"), origin, kind


@pytest.fixture
def bucket(sides):
    return sides[0]


@pytest.fixture
def origin(sides):
    return sides[1]


@pytest.fixture
def key():
    return f"{secrets.token_hex(4)}/a b/ü+%.txt"


def needs_condition(sides, change):
    if change in IGNORED.get(sides[2], ""):
        pytest.skip(f"this service ignores the condition of a {change}")


def upload(bucket, key, parts, **options):
    named = {"Bucket": bucket.bucket, "Key": key}
    named["UploadId"] = bucket.s3.create_multipart_upload(**named, **options)["UploadId"]
    etags = [bucket.s3.upload_part(**named, PartNumber=n, Body=each)["ETag"] for n, each in enumerate(parts, 1)]
    return named | {"MultipartUpload": {"Parts": [{"PartNumber": n, "ETag": each} for n, each in enumerate(etags, 1)]}}


@pytest.mark.parametrize("size_bytes", [0, 1, 70_000, 9 * MIB + 1])
def test_the_origin_has_each_change_when_it_is_acknowledged(bucket, origin, key, size_bytes):
    for seed in (1, 2):
        body = random.Random(seed).randbytes(size_bytes)
        assert bucket.put(key, body) == f'"{hashlib.md5(body).hexdigest()}"'
        assert origin.get(key) == body == bucket.get(key)
    bucket.delete(key)
    assert origin.get(key) is None
    assert "NoSuchKey" in bucket.error("get_object", Key=key)
    bucket.delete(key)


def test_scans_keep_what_was_written_with_an_object(bucket, key):
    headers = {"ContentType": "text/odd", "CacheControl": "no-cache", "Metadata": {"plain": "1", "with-hyphen": "2"}}
    etag = bucket.put(key, b"bytes", **headers, Tagging="colour=red", ACL="public-read", ChecksumAlgorithm="SHA256")
    named = {"Bucket": bucket.bucket, "Key": key}

    def state():
        head = bucket.head(key, ChecksumMode="ENABLED")
        described = {name: head[name] for name in (*headers, "ETag", "ChecksumSHA256")}
        return described, bucket.s3.get_object_tagging(**named)["TagSet"], bucket.s3.get_object_acl(**named)["Grants"]

    before = state()
    assert before[0].items() >= (headers | {"ETag": etag}).items()
    assert (before[1], len(before[2])) == ([{"Key": "colour", "Value": "red"}], 2)
    for depth in ("quick", "full"):
        assert bucket.run("scan", scan=depth)["changed"] == 0
        assert state() == before
    bucket.s3.put_object_tagging(**named, Tagging={"TagSet": [{"Key": "size", "Value": "L"}]})
    bucket.s3.put_object_acl(**named, ACL="private")
    bucket.run("scan", scan="full")
    assert state() == (
        before[0],
        [{"Key": "size", "Value": "L"}],
        [each for each in before[2] if "ID" in each["Grantee"]],
    )


def test_another_programs_object_does_not_inherit_a_public_acl(bucket, origin, key):
    bucket.put(key, b"public", ACL="public-read")
    origin.put(key, b"confidential")
    assert bucket.get(key) == b"confidential"
    assert len(bucket.s3.get_object_acl(Bucket=bucket.bucket, Key=key)["Grants"]) == 1


def test_a_multipart_upload_becomes_one_object_and_can_be_completed_again(bucket, origin, key):
    parts = [random.Random(3).randbytes(5 * MIB), b"the end"]
    completion = upload(bucket, key, parts, Metadata={"a": "b"})
    assert origin.get(key) is None
    etag = bucket.s3.complete_multipart_upload(**completion)["ETag"]
    assert origin.get(key) == b"".join(parts) == bucket.get(key)
    assert etag.endswith('-2"')
    assert bucket.s3.complete_multipart_upload(**completion)["ETag"] == etag
    assert "Uploads" not in bucket.s3.list_multipart_uploads(Bucket=bucket.bucket, Prefix=key)
    bucket.run("scan", scan="full")
    assert (bucket.head(key)["ETag"], bucket.head(key)["Metadata"]) == (etag, {"a": "b"})
    bucket.put(key, b"newer")
    with pytest.raises(ClientError, match="NoSuchUpload"):
        bucket.s3.complete_multipart_upload(**completion)


@pytest.mark.parametrize("size_bytes", [5, MIB])
def test_copies_go_in_out_and_onto_themselves(bucket, origin, key, size_bytes):
    s3, body, other = bucket.s3, random.Random(4).randbytes(size_bytes), f"ordinary-{secrets.token_hex(4)}"
    s3.create_bucket(Bucket=other)
    s3.put_object(Bucket=other, Key="source", Body=body, Metadata={"a": "1"})
    s3.copy_object(Bucket=bucket.bucket, Key=key, CopySource=f"{other}/source")
    source = {"Bucket": bucket.bucket, "Key": key}
    s3.copy_object(Bucket=bucket.bucket, Key=f"{key}2", CopySource=source)
    s3.copy_object(**source, CopySource=source, MetadataDirective="REPLACE", Metadata={"a": "2"})
    s3.copy_object(Bucket=other, Key="back", CopySource=source)
    assert origin.get(key) == origin.get(f"{key}2") == body == s3.get_object(Bucket=other, Key="back")["Body"].read()
    assert [bucket.head(each)["Metadata"] for each in (key, f"{key}2")] == [{"a": "2"}, {"a": "1"}]


def test_a_write_without_a_condition_wins_over_changes_that_the_index_lacks(bucket, origin, key):
    origin.put(key, b"theirs")
    bucket.put(key, b"ours")
    assert origin.get(key) == b"ours"
    origin.put(key, b"theirs again")
    bucket.put(key, b"ours again")
    assert origin.get(key) == b"ours again"
    origin.delete(key)
    bucket.put(key, b"back")
    origin.put(key, b"changed")
    origin.put(f"{key}2", b"unknown")
    deleted = bucket.s3.delete_objects(Bucket=bucket.bucket, Delete={"Objects": [{"Key": key}, {"Key": f"{key}2"}]})
    assert (len(deleted["Deleted"]), origin.get(key), origin.get(f"{key}2")) == (2, None, None)


@pytest.mark.parametrize("first", [b"first", b""])
def test_a_condition_is_judged_by_what_the_origin_really_has(sides, bucket, origin, key, first):
    needs_condition(sides, "replace")
    origin.put(key, b"theirs")
    assert "PreconditionFailed" in bucket.error("put_object", Key=key, Body=b"ours", IfNoneMatch="*")
    origin.delete(key)
    etag = bucket.put(key, first, IfNoneMatch="*")
    etag = bucket.put(key, first, IfMatch=etag)
    origin.put(key, b"changed by them")
    assert "PreconditionFailed" in bucket.error("put_object", Key=key, Body=b"ours", IfMatch=etag)
    completion = upload(bucket, key, [b"part"])
    with pytest.raises(ClientError, match="PreconditionFailed"):
        bucket.s3.complete_multipart_upload(**completion, IfNoneMatch="*")
    assert origin.get(key) == b"changed by them"
    bucket.s3.complete_multipart_upload(**completion, IfMatch=bucket.head(key)["ETag"])
    assert origin.get(key) == b"part"
    etag = bucket.head(key)["ETag"]
    origin.delete(key)
    assert "NoSuchKey" in bucket.error("put_object", Key=key, Body=b"ours", IfMatch=etag)
    assert origin.get(key) is None


def test_a_conditional_delete_spares_a_changed_object(sides, bucket, origin, key):
    needs_condition(sides, "delete")
    etag = bucket.put(key, b"first")
    origin.put(key, b"changed by them")
    assert "PreconditionFailed" in bucket.error("delete_object", Key=key, IfMatch=etag)
    assert origin.get(key) == b"changed by them"
    bucket.delete(key, IfMatch=bucket.head(key)["ETag"])
    assert origin.get(key) is None


def test_a_condition_that_the_origin_ignores_is_refused_and_reported(sides, bucket, origin, key):
    ignored, etag = IGNORED.get(sides[2]), bucket.put(key, b"first")
    warnings = bucket.status()["warnings"]
    if ignored is None:
        assert not warnings
    else:
        assert f"condition of a {ignored}." in warnings[0]
        assert "NotImplemented" in bucket.error("delete_object", Key=key, IfMatch=etag)
        assert origin.get(key) == b"first"


def test_one_of_many_conditional_writers_wins(sides, bucket, origin, key):
    needs_condition(sides, "create")

    def attempt(number):
        try:
            return bucket.put(key, b"%d" % number, IfNoneMatch="*") and "won"
        except ClientError as error:
            return error.response["Error"]["Code"]

    with ThreadPoolExecutor(8) as threads:
        outcomes = list(threads.map(attempt, range(8)))
    assert sorted(outcomes) == ["PreconditionFailed"] * 7 + ["won"]
    assert origin.get(key) == b"%d" % outcomes.index("won")


def test_readers_get_one_whole_version_with_its_own_headers_while_a_key_is_rewritten(bucket, key):
    def write(number):
        bucket.put(key, b"%03d" % number * 100, Metadata={"number": f"{number:03}"})

    def read(_):
        found = bucket.s3.get_object(Bucket=bucket.bucket, Key=key)
        assert found["ResponseMetadata"]["RetryAttempts"] == 0
        assert found["Body"].read() == found["Metadata"]["number"].encode() * 100

    write(0)
    with ThreadPoolExecutor(7) as threads:
        list(threads.map(lambda number: (read if number % 2 else write)(number), range(120)))


def test_writes_and_deletes_during_scans_are_neither_undone_nor_doubted(bucket, origin, key):
    def churn(number):
        bucket.put(f"{key}{number}", b"x", Metadata={"kept": "yes"})
        if number % 4:
            bucket.delete(f"{key}{number}")

    with ThreadPoolExecutor(4) as threads:
        running = [threads.submit(churn, number) for number in range(80)]
        while not all(each.done() for each in running):
            assert bucket.run("scan")["skipped"] == 0
    for each in running:
        each.result()
    left = sorted(f"{key}{number}" for number in range(0, 80, 4))
    for keys in (bucket.keys(), origin.keys()):
        assert [each for each in keys if each.startswith(key)] == left
    assert all(bucket.head(each)["Metadata"] == {"kept": "yes"} for each in left)


@pytest.mark.parametrize(
    "name",
    [
        "a.secret",
        "a.secret/b",
        ".bleepstore/a",
        "a/.bleepstore/b",
        "../outside",
        "a/../b",
        "a/./b",
        "b/bleepstore-backup.json",
    ],
)
def test_excluded_names_and_paths_that_could_leave_the_origin_are_refused(bucket, origin, name):
    before = origin.keys()
    assert "cannot be changed in the bucket's origin" in bucket.error("put_object", Key=name, Body=b"x")
    assert "cannot be changed in the bucket's origin" in bucket.error("create_multipart_upload", Key=name)
    assert origin.keys() == before


def test_backups_and_exports_that_no_scan_has_seen_are_neither_replaced_nor_revealed(bucket, origin, key):
    hidden = {
        f"{key}/bleepstore-backup.json": b"{}",
        f"{key}/objects/one": b"of another bucket",
        f"{key}/all.jsonl": b'{"kind":"metadata","format":1}',
        f"{key}/a.secret": b"excluded",
    }
    for name, body in hidden.items():
        origin.put(name, body)
    for name, body in hidden.items():
        assert "cannot be changed" in bucket.error("put_object", Key=name, Body=b"x")
        assert "cannot be changed" in bucket.error("delete_object", Key=name)
        assert "NoSuchKey" in bucket.error("get_object", Key=name)
        assert origin.get(name) == body

    for name in hidden:
        origin.delete(name)
