"""Inventories and analytics exports on servers whose days last a second. Source: specs/reports.md."""

from __future__ import annotations

import base64
import json
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from bleepstore.domain.config.reports import OPTIONAL_FIELDS
from bleepstore.domain.names import canonical_id
from tests.api.s3.conftest import customer_key, ring
from tests.api.s3.naming import fresh_name, refusal
from tests.api.s3.report_files import files_of, keys_in, put_analytics, put_inventory, read, rows_of, wait_for_manifest
from tests.conftest import StartServer
from tests.support.components import require_python
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until
from tests.system.reliability.aftermath import run
from tests.system.reliability.counting import samples, scrape

pytestmark = pytest.mark.full

SHORT_DAYS = ("--lifecycle.day_seconds", "1")
FUTURE = datetime(2120, 1, 1, tzinfo=UTC)


@pytest.fixture(scope="module")
def server(shared_server: StartServer) -> RunningServer:
    return shared_server(*SHORT_DAYS, workers=2, environ={"BLEEPSTORE_ENCRYPTION_KEYS": ring("main", "other")})


@pytest.fixture(scope="module")
def s3(server: RunningServer) -> Any:
    return server.client()


def created(s3: Any, **options: Any) -> str:
    name = fresh_name()
    s3.create_bucket(Bucket=name, **options)
    return name


def one_inventory(s3: Any, source: str, target: str, format_: str = "CSV", **options: Any) -> Any:
    put_inventory(s3, source, target, format_, **options)
    manifest = wait_for_manifest(s3, target)
    s3.delete_bucket_inventory_configuration(Bucket=source, Id="all")
    return manifest


@pytest.mark.each_engine
@pytest.mark.each_backend
@pytest.mark.parametrize("format_", ["CSV", "Parquet"])
def test_every_field_describes_the_version(s3: Any, format_: str) -> None:
    source = created(s3, ObjectLockEnabledForBucket=True)
    rule = {"Status": "Enabled", "Filter": {"Prefix": "rich"}, "Expiration": {"Date": FUTURE}}
    s3.put_bucket_lifecycle_configuration(Bucket=source, LifecycleConfiguration={"Rules": [rule]})
    put = s3.put_object(
        Bucket=source, Key="rich", Body=b"abc", ACL="public-read", ChecksumAlgorithm="SHA256",
        ServerSideEncryption="aws:kms", BucketKeyEnabled=True, StorageClass="STANDARD_IA",
        ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=FUTURE, ObjectLockLegalHoldStatus="ON",
    )  # fmt: skip
    upload = {"Bucket": source, "Key": "gone", **customer_key(b"k")}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    part = {"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"x")["ETag"]}
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    s3.delete_object(Bucket=source, Key="gone")

    manifest = one_inventory(s3, source, created(s3), format_, all_versions=True, fields=OPTIONAL_FIELDS)
    marker, old, rich = ({name: cell for name, cell in row.items() if cell} for row in rows_of(s3, manifest))
    grants = json.loads(base64.b64decode(rich.pop("objectaccesscontrollist")))["grants"]
    assert {"uri": "http://acs.amazonaws.com/groups/global/AllUsers", "type": "Group", "permission": "READ"} in grants
    assert rich == {
        "bucket": source, "key": "rich", "versionid": put["VersionId"], "islatest": "true", "isdeletemarker": "false",
        "size": "3", "etag": put["ETag"].strip('"'), "storageclass": "STANDARD_IA", "ismultipartuploaded": "false",
        "lastmodifieddate": f"{s3.head_object(Bucket=source, Key='rich')['LastModified']:%Y-%m-%dT%H:%M:%S}.000Z",
        "encryptionstatus": "SSE-KMS", "bucketkeystatus": "ENABLED", "checksumalgorithm": "SHA256",
        "objectlockretainuntildate": "2120-01-01T00:00:00.000Z", "objectlockmode": "GOVERNANCE",
        "objectlocklegalholdstatus": "ON", "objectowner": canonical_id("root"),
        "lifecycleexpirationdate": "2120-01-01T00:00:00.000Z",
    }  # fmt: skip
    assert [old[name] for name in ("islatest", "ismultipartuploaded", "encryptionstatus")] == ["false", "true", "SSE-C"]
    assert marker["isdeletemarker"] == "true"
    assert set(marker) == {
        "bucket",
        "key",
        "versionid",
        "islatest",
        "isdeletemarker",
        "lastmodifieddate",
        "objectowner",
    }
    assert [row["key"] for row in rows_of(s3, one_inventory(s3, source, created(s3), format_))] == ["rich"]


@pytest.mark.parametrize(
    ("format_", "query"),
    [
        ("CSV", "SELECT url_decode(key), size FROM read_csv(?, header = false, names = ['bucket', 'key', 'size'])"),
        ("Parquet", "SELECT key, size FROM read_parquet(?)"),
    ],
)
def test_duckdb_reads_an_inventory(s3: Any, tmp_path: Path, format_: str, query: str) -> None:
    duckdb, source = require_python("duckdb", "duckdb"), created(s3)
    expected = [(key, len(key)) for key in sorted(("-1", "=1+1", 'a,"b"\nc', "d e+f%20", "é/日本"))]
    for key, size_bytes in expected:
        s3.put_object(Bucket=source, Key=key, Body=bytes(size_bytes))
    manifest = one_inventory(s3, source, created(s3), format_, fields=["Size"])
    path = tmp_path / Path(manifest["files"][0]["key"]).name
    path.write_bytes(*files_of(s3, manifest))
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as connection:
        assert connection.execute(query, [str(path)]).fetchall() == expected


def test_reports_get_the_configured_encryption_and_the_defaults_of_their_bucket(s3: Any) -> None:
    source, target = created(s3), created(s3, ObjectLockEnabledForBucket=True)
    s3.put_object(Bucket=source, Key="a", Body=b"")
    lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}}
    s3.put_object_lock_configuration(Bucket=target, ObjectLockConfiguration=lock)
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(Bucket=target, ServerSideEncryptionConfiguration={"Rules": [rule]})
    unknown = {"SSEKMS": {"KeyId": "unknown"}}
    assert refusal(put_inventory, s3=s3, source=source, destination=target, Encryption=unknown)[0] == 400

    assert rows_of(s3, one_inventory(s3, source, target, Encryption={"SSEKMS": {"KeyId": "other"}}))
    put_analytics(s3, source, target)
    export = f"{source}/all.csv"  # the second run has to decrypt the first one's file
    wait_until(lambda: len(s3.list_object_versions(Bucket=target, Prefix=export).get("Versions", ())) > 1, "two runs")
    s3.delete_bucket_analytics_configuration(Bucket=source, Id="all")
    assert b'"STANDARD","ALL","1"' in read(s3, target, export)
    for key in keys_in(s3, target):
        head = s3.head_object(Bucket=target, Key=key)
        assert head["ObjectLockMode"] == "GOVERNANCE"
        assert (head["ServerSideEncryption"], "other" in head.get("SSEKMSKeyId", "")) == (
            ("AES256", False) if key == export else ("aws:kms", True)
        )


def test_a_failing_report_shows_in_the_metrics_until_it_succeeds(start_server: StartServer) -> None:
    server = start_server(*SHORT_DAYS)
    s3 = server.client()

    def gauge(name: str) -> float | None:
        return samples(scrape(server), f"bleepstore_reports_{name}").get((("kind", "analytics"),))

    source = created(s3)
    s3.put_object(Bucket=source, Key=f"{source}/all.csv", Body=b"in the way")
    assert gauge("failed") is None
    put_analytics(s3, source, source)
    wait_until(lambda: gauge("failed") == 1 and gauge("overdue_seconds"), "the failure")
    s3.delete_object(Bucket=source, Key=f"{source}/all.csv")
    wait_until(lambda: gauge("failed") == 0, "the retry")


def test_a_killed_run_leaves_no_manifest_and_is_repeated(start_server: StartServer) -> None:
    server = start_server(*SHORT_DAYS, module="tests.api.s3.reports.inventories_stall")
    s3 = server.client()
    source, target = created(s3), created(s3)
    s3.put_object(Bucket=source, Key="a", Body=b"")
    put_inventory(s3, source, target)
    (left,) = wait_until(lambda: keys_in(s3, target), "the data file")
    assert "/data/" in left
    server.module = "bleepstore"
    manifest = wait_for_manifest(server.restart().client(), target)
    assert [row["key"] for row in rows_of(s3, manifest)] == ["a"]
    assert left not in json.dumps(manifest)


def test_reports_continue_after_an_import_into_a_new_store(start_server: StartServer, tmp_path: Path) -> None:
    old = start_server()
    s3 = old.client()
    bucket = created(s3)
    put_inventory(s3, bucket, bucket)
    old.kill9()
    records = [json.loads(line) for line in run(old, "export", "-").splitlines()[:-1]]
    kept = [each for each in records if each["kind"] != "note"]
    (tmp_path / "export").write_text(
        "".join(f"{json.dumps(each)}\n" for each in (*kept, {"kind": "end", "lines": len(kept)}))
    )
    new = start_server(*SHORT_DAYS)
    new.kill9()
    run(new, "import", str(tmp_path / "export"))
    assert wait_for_manifest(new.start().client(), bucket)["sourceBucket"] == bucket


def test_parquet_is_refused_without_its_extra(start_server: StartServer, tmp_path: Path) -> None:
    (tmp_path / "arro3").mkdir()
    (tmp_path / "arro3" / "__init__.py").touch()  # hides the installed packages
    server = start_server(wait=False)
    server.environ = {"PYTHONPATH": f"{tmp_path}:{server.environment()['PYTHONPATH']}"}
    s3 = server.restart().client()
    bucket = created(s3)
    with pytest.raises(s3.exceptions.ClientError, match=r'NotImplemented[^/]*the extra "parquet"[^/]*$'):
        put_inventory(s3, bucket, bucket, "Parquet")
    assert "install 'arro3-io" in server.log()
