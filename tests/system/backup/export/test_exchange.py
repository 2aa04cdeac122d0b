"""End-to-end tests for `bleepstore export` and `import`: changing the metadata engine, and damaged files."""

from __future__ import annotations

import stat
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.conftest import StartServer
from tests.support.commands import command
from tests.support.databases import Database, Postgres, Rqlite
from tests.support.iam_users import iam_of
from tests.support.servers import RunningServer, boto_client
from tests.system.reliability.aftermath import run

LARGE = b"large" * 200_000


@pytest.mark.parametrize("kind", [Postgres, Rqlite])
@pytest.mark.full
def test_export_and_import_migrate_a_store_to_another_engine(
    start_server: StartServer, tmp_path: Path, kind: type[Database]
) -> None:
    """Objects, versions and users survive the change, and no orphans are left."""
    old = start_server(data_dir=tmp_path / "old")
    s3 = old.client()
    s3.create_bucket(Bucket="photos")
    s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
    ids = [s3.put_object(Bucket="photos", Key="k", Body=body)["VersionId"] for body in (b"small", LARGE)]
    upload = s3.create_multipart_upload(Bucket="photos", Key="parts")["UploadId"]
    part = {"Bucket": "photos", "Key": "parts", "UploadId": upload}
    etag = s3.upload_part(**part, PartNumber=1, Body=LARGE)["ETag"]
    iam = iam_of(old)
    iam.create_user(UserName="ann")
    iam.attach_user_policy(UserName="ann", PolicyArn="arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess")
    key = iam.create_access_key(UserName="ann")["AccessKey"]
    old.kill9()
    file = tmp_path / "metadata.jsonl"
    run(old, "export", "--with-secrets", str(file))
    assert stat.S_IMODE(file.stat().st_mode) == 0o600

    (tmp_path / "database").mkdir()
    with kind.running(tmp_path / "database") as database:
        same_bytes = {"BLEEPSTORE_STORAGE_LOCAL_ROOT_DIR": str(old.data_dir / "objects")}
        new = RunningServer(tmp_path / "new", environ={**database.environ, **same_bytes})
        try:
            run(new, "import", str(file))
            new.start()
            s3 = new.client()
            found = [s3.get_object(Bucket="photos", Key="k", VersionId=each)["Body"].read() for each in ids]
            assert found == [b"small", LARGE]
            s3.complete_multipart_upload(**part, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
            ann = boto_client(new.endpoint, key["AccessKeyId"], key["SecretAccessKey"])
            assert ann.get_object(Bucket="photos", Key="parts")["Body"].read() == LARGE
            assert "errors 0, orphans 0" in run(new, "fsck")
        finally:
            new.kill9()


@pytest.fixture(scope="module")
def source(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    server = RunningServer(tmp_path_factory.mktemp("source") / "data")
    try:
        yield server.start()
    finally:
        server.kill9()


@pytest.fixture(scope="module")
def exported(source: RunningServer) -> bytes:
    source.client().create_bucket(Bucket="photos")
    source.client().put_object(Bucket="photos", Key="k\u00e9y", Body=b"small")
    file = source.data_dir.parent / "file"
    run(source, "export", str(file))  # while the server is running
    return file.read_bytes()


@pytest.mark.ci
def test_import_accepts_a_utf8_bom_and_crlf_line_endings(exported: bytes, tmp_path: Path) -> None:
    (tmp_path / "edited").write_bytes(b"\xef\xbb\xbf" + exported.replace(b"\n", b"\r\n") + b"\r\n")
    other = RunningServer(tmp_path / "other")
    assert "1 buckets, 1 versions" in run(other, "import", str(tmp_path / "edited"))


@pytest.mark.ci
@pytest.mark.parametrize(
    ("change", "why"),
    [
        (lambda text: text[: len(text) // 2], "is not complete"),
        pytest.param(lambda text: b"", "is not complete", marks=pytest.mark.full),
        pytest.param(lambda text: text.replace(b"\n", b"\n{}\n", 1), "lines before it", marks=pytest.mark.full),
        pytest.param(
            lambda text: b'{"some": "json"}\n' + text, "was not written by `bleepstore export`", marks=pytest.mark.full
        ),
        pytest.param(lambda text: text.replace(b'"format":1', b'"format":2'), "newer version", marks=pytest.mark.full),
        pytest.param(
            lambda text: text.replace(b'"created_ms":', b'"created_ms":"x'),
            "line 3: is not valid JSON",
            marks=pytest.mark.full,
        ),
        pytest.param(
            lambda text: text.replace(b'"kind":"settings"', b'"kind":"setting"'),
            "line 5: unknown kind setting",
            marks=pytest.mark.full,
        ),
    ],
)
def test_damaged_file_is_rejected_with_the_reason(exported: bytes, tmp_path: Path, change: Any, why: str) -> None:
    (tmp_path / "damaged").write_bytes(change(exported))
    with pytest.raises(AssertionError) as refused:
        run(RunningServer(tmp_path / "other"), "import", str(tmp_path / "damaged"))
    assert why in str(refused.value)


@pytest.mark.full
def test_file_with_an_invalid_line_imports_nothing(exported: bytes, tmp_path: Path) -> None:
    other, path = RunningServer(tmp_path / "other"), tmp_path / "changed"
    path.write_bytes(exported.replace(b'"kind":"settings"', b'"kind":"setting"').replace(b'"photos"', b'"videos"'))
    with pytest.raises(AssertionError, match="unknown kind setting"):
        run(other, "import", str(path))
    path.write_bytes(exported)
    run(other, "import", str(path))
    run(other, "export", str(path))
    assert path.read_bytes() == exported


@pytest.mark.full
def test_import_reports_skipped_users(start_server: StartServer, tmp_path: Path) -> None:
    source, target = start_server(), start_server()
    iam_of(source).create_user(UserName="ann")
    iam_of(target).create_user(UserName="bob")
    target.kill9()
    run(source, "export", str(tmp_path / "file"))
    said = command(target, "import", tmp_path / "file", status=1)[1]
    assert "1 users, keys, policies or targets of the file were left out" in said
    assert [user["UserName"] for user in iam_of(target.start()).list_users()["Users"]] == ["bob"]


@pytest.mark.full
def test_starting_with_another_engine_logs_migration_advice(start_server: StartServer, tmp_path: Path) -> None:
    old = start_server()
    old.client().create_bucket(Bucket="photos")
    old.kill9()
    new = start_server(data_dir=old.data_dir, environ={"BLEEPSTORE_METADATA_ENGINE": "local"})
    new.kill9()
    advice = "run `bleepstore export --with-secrets` with the engine sqlite"
    assert new.log().count(advice) == 1
    run(old, "export", "--with-secrets", str(tmp_path / "file"))
    run(new, "import", str(tmp_path / "file"))
    assert [each["Name"] for each in new.start().client().list_buckets()["Buckets"]] == ["photos"]
    assert new.log().count(advice) == 1


@pytest.mark.ci
def test_import_is_rejected_while_a_server_is_running(
    exported: bytes, start_server: StartServer, tmp_path: Path
) -> None:
    (tmp_path / "file").write_bytes(exported)
    with pytest.raises(AssertionError, match="Stop the server first"):
        run(start_server(data_dir=tmp_path / "running"), "import", str(tmp_path / "file"))
