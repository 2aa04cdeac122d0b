"""Tests for `bleepstore server` with MinIO's arguments and variables, used by clients that expect MinIO."""

from __future__ import annotations

import hashlib
import http.client
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.httpsession import URLLib3Session

from tests import ROOT
from tests.support.launchers import InImage, LikeMinio
from tests.support.namespaces import own_network
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import PATIENCE_S, eventually
from tests.system.server.wire import ask, get


@pytest.fixture(scope="module")
def like_minio(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LikeMinio]:
    server = LikeMinio(tmp_path_factory.mktemp("like-minio") / "data")
    try:
        server.start()
        yield server
    finally:
        server.kill9()


def status(
    server: RunningServer, path: str, method: str = "GET", port: int | None = None, host: str = "127.0.0.1"
) -> int:
    connection = http.client.HTTPConnection(host, port or server.port, timeout=PATIENCE_S)
    try:
        connection.request(method, path)
        answer = connection.getresponse()
        answer.read()
        return answer.status
    finally:
        connection.close()


def test_server_listens_on_all_interfaces_and_accepts_any_region(like_minio: LikeMinio) -> None:
    for region in ("us-east-1", "eu-west-3", "mars"):
        like_minio.client(region=region).list_buckets()
    assert f"//0.0.0.0:{like_minio.port}" in like_minio.log() or f"//[::]:{like_minio.port}" in like_minio.log()


def test_the_line_that_test_libraries_wait_for_is_printed(like_minio: LikeMinio) -> None:
    assert f"API: {like_minio.endpoint}" in like_minio.log().splitlines()


@pytest.mark.full
def test_a_json_log_has_that_line_as_an_event(tmp_path: Path) -> None:
    server = InImage(tmp_path / "data")
    server.args = ["--json", "server", str(server.data_dir), "--port", str(server.port), "--log-level", "error"]
    with server.running():
        assert [json.loads(line)["message"] for line in server.log().splitlines()] == [f"API: {server.endpoint}"]


@pytest.mark.full
def test_ipv6_is_served_and_ipv4_callers_keep_their_address(tmp_path: Path) -> None:
    with own_network():
        server = LikeMinio(tmp_path / "data").start()
        try:
            s3 = server.client()
            s3.create_bucket(Bucket="local")
            only = {"IpAddress": {"aws:SourceIp": "127.0.0.1/32"}}
            rule = {"Effect": "Allow", "Principal": "*", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::local"}
            s3.put_bucket_policy(Bucket="local", Policy=json.dumps({"Statement": [rule | {"Condition": only}]}))
            assert (status(server, "/local"), status(server, "/local", host="::1")) == (200, 403)
            assert status(server, "/docs", port=server.console_port, host="::1") == 200
            assert eventually(lambda: "remote_address=::1" in server.log())
            assert "remote_address=127.0.0.1" in server.log()
            assert "::ffff:" not in server.log()
        finally:
            server.kill9()


@pytest.mark.full
@pytest.mark.parametrize("switch", ["bindv6only", "conf/all/disable_ipv6"])
def test_ipv4_is_served_however_ipv6_is_set_up(tmp_path: Path, switch: str) -> None:
    with own_network():
        Path("/proc/sys/net/ipv6", switch).write_text("1")  # of this namespace only
        LikeMinio(tmp_path / "data").start().kill9()


def test_cors_allows_any_origin_without_credentials(like_minio: LikeMinio) -> None:
    asked = ("Origin: http://localhost:3000", "Access-Control-Request-Method: PUT")
    answer = ask(like_minio.port, get("/photos/k", *asked, method="OPTIONS"))
    assert (answer.status, answer.header("access-control-allow-origin")) == (200, "*")
    assert answer.header("access-control-allow-credentials") is None


def test_ignored_variable_is_logged_once_without_its_value(like_minio: LikeMinio) -> None:
    log = like_minio.log()
    assert log.count("MINIO_IDENTITY_LDAP_LOOKUP_BIND_PASSWORD") == 1
    assert "not-for-the-log" not in log


@pytest.mark.parametrize("path", ["live", "ready", "cluster", "cluster/read"])
def test_minio_health_paths_return_200(like_minio: LikeMinio, path: str) -> None:
    assert status(like_minio, f"/minio/health/{path}") == 200
    assert status(like_minio, f"/minio/health/{path}", "HEAD") == 200


@pytest.mark.full
def test_console_port_serves_the_api_docs_but_not_s3(like_minio: LikeMinio) -> None:
    shown = {"/": 302, "/docs": 200, "/openapi.json": 200, "/.bleepstore/docs/docs.js": 200, "/minio/health/live": 200}
    for path, code in shown.items():
        assert status(like_minio, path, port=like_minio.console_port) == code
    like_minio.client().create_bucket(Bucket="docs", ACL="public-read-write")
    like_minio.client().delete_public_access_block(Bucket="docs")
    for method, path in (
        ("GET", "/docs/"),
        ("PUT", "/docs/k"),
        ("GET", "/metrics"),
        ("GET", "/.bleepstore/x"),
        ("POST", "/"),
    ):
        assert status(like_minio, path, method, port=like_minio.console_port) == 404


@pytest.mark.full
def test_directories_created_before_startup_become_buckets(like_minio: LikeMinio) -> None:
    (like_minio.data_dir / "made-by-hand").mkdir()
    like_minio.restart()
    like_minio.client().put_object(Bucket="made-by-hand", Key="k", Body=b"")


def test_minio_admin_api_is_served(like_minio: LikeMinio) -> None:
    """The request is signed with an empty region, as `mc admin` does. This server accepts any region."""
    url = f"{like_minio.endpoint}/minio/admin/v3/info"
    request = AWSRequest("GET", url, headers={"x-amz-content-sha256": hashlib.sha256(b"").hexdigest()})
    SigV4Auth(Credentials(like_minio.access_key, like_minio.secret_key), "s3", "").add_auth(request)
    answer = URLLib3Session().send(request.prepare())
    assert (answer.status_code, json.loads(answer.content)["mode"]) == (200, "online")


def test_bucket_may_be_named_minio(like_minio: LikeMinio) -> None:
    s3 = boto_client(like_minio.endpoint, like_minio.access_key, like_minio.secret_key)
    s3.create_bucket(Bucket="minio")
    s3.put_object(Bucket="minio", Key="health/live", Body=b"an object")
    assert s3.get_object(Bucket="minio", Key="health/live")["Body"].read() == b"an object"
    assert status(like_minio, "/minio/health/else") == 403


def test_server_refuses_to_start_without_a_root_password(tmp_path: Path) -> None:
    """Without MINIO_ROOT_PASSWORD, MinIO would use the well-known default "minioadmin"."""
    done = subprocess.run(
        [sys.executable, "-m", "bleepstore", "server", str(tmp_path)],
        env={"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "app")},
        capture_output=True, text=True, timeout=PATIENCE_S, check=False,
    )  # fmt: skip
    assert done.returncode == 2
    assert "default secret key" in done.stderr
    assert "MINIO_ROOT_PASSWORD" in done.stderr
