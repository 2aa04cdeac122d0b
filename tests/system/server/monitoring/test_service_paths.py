"""Tests for the health, metrics and documentation paths, including buckets with the same names."""

from __future__ import annotations

import http.client
import re
from collections.abc import Iterator

import pytest

from tests.conftest import StartServer
from tests.support.launchers import IN_MEMORY
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, eventually
from tests.system.server.monitoring.worker_checks import replace_worker


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    found = RunningServer(tmp_path_factory.mktemp("paths") / "data", IN_MEMORY)
    try:
        yield found.start()
    finally:
        found.kill9()


def fetch(server: RunningServer, path: str, method: str = "GET") -> tuple[int, http.client.HTTPMessage, bytes]:
    connection = http.client.HTTPConnection(server.host, server.port, timeout=PATIENCE_S)
    try:
        connection.request(method, path)
        answer = connection.getresponse()
        return answer.status, answer.headers, answer.read()
    finally:
        connection.close()


def operations(server: RunningServer, operation: str) -> float:
    text = fetch(server, "/metrics")[2].decode()
    counts = re.findall(rf'^bleepstore_s3_operations_total{{operation="{operation}",.*}} (\S+)$', text, re.MULTILINE)
    return sum(map(float, counts))


@pytest.mark.full
@pytest.mark.parametrize(
    "path", ["/health", "/healthz", "/readyz", "/metrics", "/_health", "/_ready", "/_metrics", "/openapi.json", "/docs"]
)
def test_service_paths_need_no_signature(server: RunningServer, path: str) -> None:
    status, _, body = fetch(server, path)
    assert status == 200
    assert body
    status, headers, body = fetch(server, path, "HEAD")
    assert (status, body) == (200, b"")
    assert int(headers["Content-Length"]) > 0


@pytest.mark.full
@pytest.mark.parametrize("method", ["GET", "HEAD", "PUT", "POST", "DELETE"])
def test_unknown_paths_under_the_service_prefix_return_404(server: RunningServer, method: str) -> None:
    for path in ("/.bleepstore/", "/.bleepstore/x", "/.bleepstore/x/y?acl"):
        assert fetch(server, path, method)[0] == 404
    assert "Traceback" not in server.log()


@pytest.mark.full
def test_buckets_may_be_named_like_service_paths(server: RunningServer) -> None:
    """Signed requests go to S3 whatever their path. So do all other methods and all longer paths."""
    client = server.client()
    for name in ("health", "metrics", "docs"):
        client.create_bucket(Bucket=name)
        client.put_object(Bucket=name, Key="a/b", Body=b"x")
        assert client.list_objects_v2(Bucket=name)["KeyCount"] == 1
        client.head_bucket(Bucket=name)
        assert fetch(server, f"/{name}/a/b")[0] == 403
        assert fetch(server, f"/{name}", "DELETE")[0] == 403
        assert fetch(server, f"/{name}")[0] == 200
    assert [bucket["Name"] for bucket in client.list_buckets()["Buckets"]] == ["docs", "health", "metrics"]


@pytest.mark.full
def test_strangers_can_list_a_public_bucket_that_is_named_like_a_service_path(start_server: StartServer) -> None:
    server = start_server(*IN_MEMORY)
    client = server.client()
    for name, queries in {"docs": ("list-type=2", "versions"), "metrics": ("list-type=2", "prefix=a")}.items():
        client.create_bucket(Bucket=name)
        client.put_object(Bucket=name, Key="a/b", Body=b"x")
        assert [fetch(server, f"/{name}?{query}")[0] for query in queries] == [403, 403]
        client.put_bucket_acl(Bucket=name, ACL="public-read")
        assert all(b"<Key>a/b</Key>" in fetch(server, f"/{name}?{query}")[2] for query in queries)
    assert b"<html" in fetch(server, "/docs")[2]
    assert b"# HELP" in fetch(server, "/metrics?name_prefix=a")[2]


@pytest.mark.full
def test_counters_survive_a_killed_worker(start_server: StartServer) -> None:
    server = start_server(*IN_MEMORY)
    for _ in range(7):
        server.client().list_buckets()
    assert operations(server, "ListBuckets") == 7
    replace_worker(server)
    assert operations(server, "ListBuckets") == 7
    server.client().list_buckets()
    assert operations(server, "ListBuckets") == 8


@pytest.mark.full
def test_disabled_health_and_metrics_paths_return_404(start_server: StartServer) -> None:
    server = start_server(*IN_MEMORY, "--observability.metrics", "false", "--observability.health_check", "false")
    for path in ("/health", "/healthz", "/readyz", "/metrics"):
        assert fetch(server, path)[0] == 404


@pytest.mark.ci
def test_log_contains_no_signature_and_no_secret(start_server: StartServer) -> None:
    """S-14, checked for presigned, signed and rejected requests."""
    server = start_server(*IN_MEMORY)
    client = server.client(signature_version="s3v4")
    client.create_bucket(Bucket="photos")
    client.put_object(Bucket="photos", Key="k", Body=b"x")
    url = client.generate_presigned_url("get_object", Params={"Bucket": "photos", "Key": "k"})
    assert fetch(server, url.removeprefix(server.endpoint))[0] == 200
    assert fetch(server, url.removeprefix(server.endpoint) + "0")[0] == 403
    assert eventually(lambda: server.log().count("request.finished") >= 4)  # log lines are written after the responses
    log = server.log()
    assert log.count("request.finished") == 4
    signature = url.partition("X-Amz-Signature=")[2][:64]
    for word in (signature, "X-Amz", server.secret_key, "Credential"):
        assert word not in log
