"""The audit log has a record for each object, whoever has touched it."""

from __future__ import annotations

import io
import tarfile

import pytest

from tests.api.admin.api import Admin, Keys
from tests.api.history.scene import moment
from tests.api.s3 import raw
from tests.support.audit_log import audit_records
from tests.support.bucket_jobs import BucketJobs
from tests.support.jobs import client
from tests.support.ports import free_port
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until

ODD = 'é "odd"\\key'


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    folder = tmp_path_factory.mktemp("audited")
    flags = (
        "--observability.audit_file", str(folder / "audit.log"), "--lifecycle.day_seconds", "1",
    )  # fmt: skip
    server = RunningServer(folder / "data", flags, environ={"BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{free_port()}"})
    try:
        yield server.start()
    finally:
        server.kill9()


@pytest.fixture
def s3(server):
    return server.client()


@pytest.fixture
def versioned(s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    return bucket


@pytest.fixture
def records(server):
    """Return a function that waits for `count` records with the given fields, and returns the `shown` ones of each."""

    def wait(count, shown, **fields):
        def found():
            every = audit_records(server.data_dir.parent / "audit.log")
            mine = [each for each in every if all(each.get(name) == value for name, value in fields.items())]
            return len(mine) >= count and mine

        return [tuple(map(each.get, shown.split())) for each in wait_until(found, f"{count} records with {fields}")]

    return wait


def test_versions_and_markers_are_named(s3, versioned, records):
    where = {"Bucket": versioned, "Key": ODD}
    version = s3.put_object(**where)["VersionId"]
    s3.get_object(**where)["Body"].read()
    marker = s3.delete_object(**where)["VersionId"]
    s3.delete_object(**where, VersionId=marker)
    assert records(4, "operation version_id delete_marker", bucket=versioned, key=ODD) == [
        ("PutObject", version, None),
        ("GetObject", version, None),
        ("DeleteObject", marker, "created"),
        ("DeleteObject", marker, "removed"),
    ]


def test_each_key_of_a_quiet_batch_delete_has_its_result(s3, versioned, records):
    version = s3.put_object(Bucket=versioned, Key=ODD)["VersionId"]
    items = [{"Key": ODD, "VersionId": version}, {"Key": "current"}, {"Key": "wrong", "VersionId": "?"}]
    answer = s3.delete_objects(Bucket=versioned, Delete={"Objects": items, "Quiet": True})
    (marker,) = s3.list_object_versions(Bucket=versioned)["DeleteMarkers"]
    request_id = answer["ResponseMetadata"]["RequestId"]
    shown = "principal key version_id delete_marker status code"
    assert records(3, shown, event="object.delete", request_id=request_id) == [
        ("root", ODD, version, None, 204, None),
        ("root", "current", marker["VersionId"], "created", 204, None),
        ("root", "wrong", "?", None, 404, "NoSuchVersion"),
    ]


def test_sources_of_copies_and_renames_are_named(s3, versioned, records):
    version = s3.put_object(Bucket=versioned, Key="a", Body=b"123")["VersionId"]
    s3.copy_object(Bucket=versioned, Key="b", CopySource=f"{versioned}/a")
    s3.rename_object(Bucket=versioned, Key="c", RenameSource="b")
    shown = "operation key version_id size"
    assert records(1, shown, bucket=versioned, event="object.read") == [("CopyObject", "a", version, 3)]
    (marker,) = s3.list_object_versions(Bucket=versioned)["DeleteMarkers"]
    assert records(1, shown, bucket=versioned, delete_marker="created") == [
        ("RenameObject", "b", marker["VersionId"], 3)
    ]


def test_session_is_tied_to_its_caller(server, records):
    key = client(server, "sts").get_session_token()["Credentials"]["AccessKeyId"]
    assert records(1, "event principal", session_access_key=key) == [("session.issued", "root")]


def test_search_finds_a_path(server, s3, bucket, records):
    s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "gone"}]})
    records(1, "key", bucket=bucket, key="gone")
    answer = Admin(int(server.environ["BLEEPSTORE_SERVER_ADMIN_BIND"].rpartition(":")[2]), "").ask(
        "GET", f"/admin/audit?text={bucket}%2Fgone", keys=Keys(server.access_key, server.secret_key)
    )
    assert [each["event"] for each in answer.body["entries"]] == ["object.delete"]


def test_files_of_archives_are_named(server, s3, bucket, records):
    with tarfile.open(fileobj=(packed := io.BytesIO()), mode="w") as archive:
        for name in "ab":
            archive.addfile(tarfile.TarInfo(name))
    s3.put_object(Bucket=bucket, Key="all.tar", Body=packed.getvalue(), Metadata={"snowball-auto-extract": "true"})
    assert raw.request(server, "GET", f"/{bucket}?bleepstore-archive=tar").status == 200
    for event in ("object.write", "object.read"):
        assert sorted(records(2, "principal key", bucket=bucket, event=event)) == [("root", "a"), ("root", "b")]


def test_lifecycle_names_its_rule(s3, bucket, records):
    s3.put_object(Bucket=bucket, Key="old")
    s3.create_multipart_upload(Bucket=bucket, Key="unfinished")
    actions = {"Expiration": {"Days": 1}, "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 1}}
    rule = {"ID": "tidy", "Status": "Enabled", "Filter": {}, **actions}
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
    assert sorted(records(2, "event key rule principal", bucket=bucket, via="lifecycle")) == [
        ("object.delete", "old", "tidy", None),
        ("upload.abort", "unfinished", "tidy", None),
    ]


def test_rewind_names_its_caller_and_each_key(server, s3, versioned, records):
    s3.put_object(Bucket=versioned, Key="changed", Body=b"1")
    before = moment()
    for key in ("changed", "new"):
        s3.put_object(Bucket=versioned, Key=key, Body=b"22")
    BucketJobs(server).rewind(versioned, before, delete=True)
    found = records(2, "event key principal", bucket=versioned, via="rewind")
    assert [each[:2] for each in found] == [("object.write", "changed"), ("object.delete", "new")]
    assert all(each[2] for each in found)
