"""Tests clients that use Signature Version 2: boto3's default presigned URLs, boto3 configured for it, and s3cmd."""

from __future__ import annotations

import subprocess
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import boto3
import pytest
import requests
from botocore.config import Config
from botocore.exceptions import ClientError

from tests.support.components import require
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S


@pytest.fixture(scope="module")
def old(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    server = RunningServer(
        tmp_path_factory.mktemp("old") / "data", args=("--auth.allow_v2", "true", "--server.domain", "s3.localhost")
    )
    try:
        server.start()
        yield server
    finally:
        server.kill9()


def client(server: RunningServer, style: str = "path", **options: Any) -> Any:
    endpoint = server.endpoint if style == "path" else f"http://s3.localhost:{server.port}"
    return boto3.session.Session().client(
        "s3", endpoint_url=endpoint, aws_access_key_id=server.access_key, aws_secret_access_key=server.secret_key,
        region_name="us-east-1", config=Config(s3={"addressing_style": style}, retries={"total_max_attempts": 1}, **options),
    )  # fmt: skip


def fetch(method: str, url: str, body: bytes | None = None, headers: dict[str, str] | None = None) -> tuple[int, bytes]:
    request = urllib.request.Request(url, data=body, headers=headers or {}, method=method)
    try:
        with urllib.request.urlopen(request, timeout=PATIENCE_S) as answer:
            return answer.status, answer.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()


@pytest.mark.ci
def test_boto3s_default_presigned_urls_use_v2_and_are_verified(old: RunningServer) -> None:
    s3 = client(old)
    s3.create_bucket(Bucket="urls")
    s3.put_object(Bucket="urls", Key="a b/é+.txt", Body=b"an object")
    url = s3.generate_presigned_url("get_object", Params={"Bucket": "urls", "Key": "a b/é+.txt"})
    assert "AWSAccessKeyId=" in url
    assert fetch("GET", url) == (200, b"an object")
    shown = {"Bucket": "urls", "Key": "a b/é+.txt", "ResponseContentType": "text/x-odd; charset=utf-8"}
    with urllib.request.urlopen(s3.generate_presigned_url("get_object", Params=shown), timeout=PATIENCE_S) as answer:
        assert answer.headers["Content-Type"] == "text/x-odd; charset=utf-8"
    put = s3.generate_presigned_url("put_object", Params={"Bucket": "urls", "Key": "put", "ContentType": "text/plain"})
    assert fetch("PUT", put, b"put by a stranger", {"Content-Type": "text/plain"})[0] == 200
    assert fetch("PUT", put, b"another type", {"Content-Type": "text/html"})[0] == 403
    assert s3.get_object(Bucket="urls", Key="put")["Body"].read() == b"put by a stranger"
    assert fetch("DELETE", put)[0] == 403
    assert fetch("GET", url.replace("txt", "tx"))[0] == 403


@pytest.mark.ci
@pytest.mark.parametrize("style", ["path", "virtual"])
def test_boto3_works_with_v2_header_signatures(old: RunningServer, style: str, monkeypatch: pytest.MonkeyPatch) -> None:
    import socket

    resolve = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda host, *rest, **options: resolve("127.0.0.1", *rest, **options))
    s3, bucket = client(old, style, signature_version="s3"), f"told-{style}"
    s3.create_bucket(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key="k é", Body=bytes(200_000), Metadata={"name": "value"}, ContentType="text/plain")
    assert s3.get_object(Bucket=bucket, Key="k é", Range="bytes=5-9")["Body"].read() == bytes(5)
    assert s3.head_object(Bucket=bucket, Key="k é")["Metadata"] == {"name": "value"}
    upload = s3.create_multipart_upload(Bucket=bucket, Key="parts")["UploadId"]
    part = s3.upload_part(Bucket=bucket, Key="parts", UploadId=upload, PartNumber=1, Body=b"part")
    s3.complete_multipart_upload(
        Bucket=bucket,
        Key="parts",
        UploadId=upload,
        MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]},
    )
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/parts")
    assert [each["Key"] for each in s3.list_objects_v2(Bucket=bucket, Prefix="")["Contents"]] == [
        "copy",
        "k é",
        "parts",
    ]
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "copy"}]})
    assert len(s3.list_object_versions(Bucket=bucket)["DeleteMarkers"]) == 1


@pytest.mark.parametrize("takes_v2", [True, False])
def test_s3cmd_uses_v2_or_changes_to_v4(request: pytest.FixtureRequest, tmp_path: Path, takes_v2: bool) -> None:
    program, server = require("s3cmd"), request.getfixturevalue("old" if takes_v2 else "server")
    file = tmp_path / "file.txt"
    file.write_bytes(b"from s3cmd")
    flags = [
        "--no-ssl", f"--host=127.0.0.1:{server.port}", "--host-bucket=", f"--access_key={server.access_key}",
        "--signature-v2", f"--secret_key={server.secret_key}", "--config=/dev/null",
    ]  # fmt: skip

    def s3cmd(*arguments: str) -> str:
        return subprocess.run(
            [program, *flags, *arguments], check=True, capture_output=True, text=True, timeout=60
        ).stdout

    s3cmd("mb", "s3://by-s3cmd")
    s3cmd("put", str(file), "s3://by-s3cmd/dir/file.txt")
    assert "dir/file.txt" in s3cmd("ls", "-r", "s3://by-s3cmd")
    file.unlink()
    if takes_v2:  # this begins with HEAD, whose rejection has no message
        s3cmd("get", "s3://by-s3cmd/dir/file.txt", str(file))
    else:
        s3cmd("sync", "s3://by-s3cmd/dir/", f"{tmp_path}/")
    assert file.read_bytes() == b"from s3cmd"


@pytest.mark.ci
def test_v2_urls_and_forms_work_with_default_client_and_server_settings(
    server: RunningServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Neither the client nor the server has any signature setting."""
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", server.access_key)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", server.secret_key)
    s3 = boto3.client("s3", endpoint_url=server.endpoint, region_name="us-east-1")
    s3.create_bucket(Bucket="by-default")
    key = {"Bucket": "by-default", "Key": "k"}
    put, get = (s3.generate_presigned_url(name, Params=key) for name in ("put_object", "get_object"))
    assert "AWSAccessKeyId=" in get
    assert fetch("PUT", put, b"content", {"Content-Type": ""})[0] == 200
    assert [fetch("GET", get) for _ in range(4)] == [(200, b"content")] * 4
    assert fetch("GET", get.replace("Signature=", "Signature=A"))[0] == 403
    assert fetch("DELETE", get)[0] == 403
    form = s3.generate_presigned_post("by-default", "posted")
    assert "AWSAccessKeyId" in form["fields"]
    assert (
        requests.post(form["url"], data=form["fields"], files={"file": b"by a form"}, timeout=PATIENCE_S).status_code
        == 204
    )
    assert s3.get_object(Bucket="by-default", Key="posted")["Body"].read() == b"by a form"


@pytest.mark.ci
def test_v2_header_signatures_are_rejected_by_default_with_advice(server: RunningServer) -> None:
    with pytest.raises(ClientError, match=r"Please use AWS4-HMAC-SHA256\.$") as caught:
        client(server, signature_version="s3").list_buckets()
    assert "allow_v2: true" in caught.value.response["Error"]["Advice"]


@pytest.mark.ci
def test_disabling_allow_v2_also_rejects_urls_and_forms(start_server: Callable[..., RunningServer]) -> None:
    server = start_server("--auth.allow_v2", "false")
    s3 = client(server)
    s3.create_bucket(Bucket="strict")
    status, text = fetch("GET", s3.generate_presigned_url("get_object", Params={"Bucket": "strict", "Key": "k"}))
    assert (status, b"AWS4-HMAC-SHA256" in text) == (400, True)
    form = s3.generate_presigned_post("strict", "posted")
    answer = requests.post(form["url"], data=form["fields"], files={"file": b"x"}, timeout=PATIENCE_S)
    assert (answer.status_code, b"AWS4-HMAC-SHA256" in answer.content) == (400, True)
