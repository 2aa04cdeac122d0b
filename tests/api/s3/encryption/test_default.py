"""A master key alone makes SSE-S3 the default, and the other features work with the objects."""

from __future__ import annotations

import secrets
from pathlib import Path
from typing import Any

import pytest

from bleepstore.testing import Server
from tests.api.iam.conftest import code_of
from tests.api.s3.conftest import ring
from tests.api.s3.naming import fresh_name
from tests.conftest import StartServer
from tests.support.launchers import LikeMinio
from tests.support.origins import FILES, Attached, with_origins, write_files
from tests.support.plain_bytes import found_in_plain

KEY = {"BLEEPSTORE_ENCRYPTION_KEYS": ring("first")}


def default_of(s3: Any) -> str | None:
    s3.create_bucket(Bucket=(bucket := fresh_name()))
    found: str | None = s3.put_object(Bucket=bucket, Key="k", Body=b"x").get("ServerSideEncryption")
    return found


@pytest.mark.each_backend
def test_every_way_to_write_encrypts(shared_server: StartServer) -> None:
    server, bucket = shared_server(environ=KEY), fresh_name()
    s3, at = server.client(), {"Bucket": bucket}
    bodies = {key: secrets.token_bytes(90_000) for key in ("put", "parts", "appended")} | {
        "inline": secrets.token_bytes(99)
    }
    s3.create_bucket(**at)
    rules = s3.get_bucket_encryption(**at)["ServerSideEncryptionConfiguration"]["Rules"]
    assert rules[0]["ApplyServerSideEncryptionByDefault"] == {"SSEAlgorithm": "AES256"}
    s3.put_object(**at, Key="inline", Body=bodies["inline"])
    s3.put_object(**at, Key="old", Body=bodies["put"])
    s3.rename_object(**at, Key="put", RenameSource="old")
    s3.put_object(**at, Key="appended", Body=b"", WriteOffsetBytes=0)
    s3.put_object(**at, Key="appended", Body=bodies["appended"], WriteOffsetBytes=0)
    upload = at | {"Key": "parts", "UploadId": s3.create_multipart_upload(**at, Key="parts")["UploadId"]}
    etag = s3.upload_part(**upload, PartNumber=1, Body=bodies["parts"])["ETag"]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
    for key, body in bodies.items():
        found = s3.get_object(**at, Key=key)
        assert (found["ServerSideEncryption"], found["Body"].read()) == ("AES256", body)
    assert found_in_plain(server.data_dir, bodies) == set()


@pytest.mark.ci
def test_objects_from_before_the_key_stay_plain_until_they_are_copied(start_server: StartServer) -> None:
    server, where = start_server(), {"Bucket": "data", "Key": "k"}
    s3 = server.client()
    s3.create_bucket(Bucket="data")
    s3.put_object(**where, Body=b"old")
    server.environ = {**server.environ, **KEY}
    server.restart()
    assert "ServerSideEncryption" not in s3.put_object(**where, Body=b" and new", WriteOffsetBytes=3)
    assert s3.copy_object(**where, CopySource=where)["ServerSideEncryption"] == "AES256"
    assert s3.get_object(**where)["Body"].read() == b"old and new"


@pytest.mark.ci
def test_a_bucket_with_an_origin_is_skipped_until_it_is_detached(start_server: StartServer, tmp_path: Path) -> None:
    environ = with_origins(nas=write_files(tmp_path / "nas", FILES))
    server = start_server(environ=environ | {"BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "auto"})
    site, s3, at = Attached(server, "attached").attach("nas", copy="on-read"), server.client(), {"Bucket": "attached"}
    site.run("take-over")
    assert code_of(s3.get_bucket_encryption, **at) == "ServerSideEncryptionConfigurationNotFoundError"
    assert "ServerSideEncryption" not in s3.put_object(**at, Key="new", Body=b"x")
    s3.put_object(**at, Key="secret", Body=b"x", ServerSideEncryption="AES256")
    assert s3.copy_object(**at, Key="copy", CopySource="attached/secret")["ServerSideEncryption"] == "AES256"
    assert default_of(s3) == "AES256"
    site.run("detach")
    assert s3.put_object(**at, Key="new", Body=b"x")["ServerSideEncryption"] == "AES256"


@pytest.mark.ci
@pytest.mark.parametrize(("variable", "expected"), [("", None), ("off", None), ("on", "AES256")])
def test_bleepstore_server_follows_minios_variable(tmp_path: Path, variable: str, expected: str | None) -> None:
    environ = {"MINIO_KMS_SECRET_KEY": ring("first"), "MINIO_KMS_AUTO_ENCRYPTION": variable}
    server = LikeMinio(tmp_path / "data", environ=environ)
    try:
        assert default_of(server.start().client()) == expected
    finally:
        server.kill9()


@pytest.mark.ci
def test_the_server_for_tests_encrypts_only_on_request() -> None:
    with Server(sets_environ=False) as server:
        assert default_of(server.client()) is None
