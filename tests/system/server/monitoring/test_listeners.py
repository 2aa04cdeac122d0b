"""Tests for the separate metrics port: which paths each port serves, and how it follows the workers' lifetime."""

from __future__ import annotations

import http.client
import os
import signal
import socket
import ssl
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.conftest import StartServer
from tests.support.launchers import IN_MEMORY, PlainGunicorn
from tests.support.plain_http import ask, bearer, status
from tests.support.ports import free_port
from tests.support.servers import ServerDied
from tests.support.waiting import NEVER_S, PATIENCE_S, eventually
from tests.system.server.certificates import self_signed
from tests.system.server.conftest import paused
from tests.system.server.monitoring.worker_checks import received, replace_workers_and_stop, start

METRICS = ("/metrics", "/minio/v2/metrics/cluster", "/minio/v2/metrics/node", "/minio/v2/metrics/bucket")
HEALTH = ("/health", "/healthz", "/readyz", "/minio/health/live", "/minio/health/ready", "/minio/health/cluster")
TOKEN = "a-token-of-the-scraper"


@pytest.fixture
def port() -> int:
    return free_port()


@pytest.fixture(scope="module")
def shared_port() -> int:
    """The metrics port of the shared server without a token."""
    return free_port()


@pytest.fixture(scope="module")
def guarded_port() -> int:
    """The metrics port of the shared server with a token. That server receives no S3 requests."""
    return free_port()


@pytest.mark.ci
def test_the_metrics_port_has_metrics_and_health_and_nothing_else(shared_server: StartServer, shared_port: int) -> None:
    server, port = start(shared_server, shared_port), shared_port
    client = server.client()
    for name in ("metrics", "minio", "photos"):
        client.create_bucket(Bucket=name, ACL="public-read-write")
    client.put_object(Bucket="photos", Key="k", Body=b"x", ACL="public-read")
    for path in (*HEALTH, "/metrics"):
        assert status(port, path) == 200, path
        assert status(port, path, "HEAD") == 200, path
    assert b"bleepstore_s3_operations_total" in ask(port, "/metrics?name=x")[2]
    url = client.generate_presigned_url("list_buckets").removeprefix(server.endpoint)
    for path in (
        "/",
        "/photos",
        "/photos/k",
        "/docs",
        "/openapi.json",
        "/.bleepstore/docs/docs.css",
        url,
        "/metrics/",
        "//metrics",
    ):
        assert status(port, path) == 404, path
    for method in ("PUT", "POST", "DELETE", "OPTIONS"):
        assert status(port, "/metrics", method) == 404
    assert status(port, "/photos/new", "PUT") == 404
    assert client.list_objects_v2(Bucket="photos")["KeyCount"] == 1


@pytest.mark.ci
def test_s3_port_serves_buckets_but_no_metrics_when_metrics_have_their_own_port(
    start_server: StartServer, port: int
) -> None:
    server = start(start_server, port)
    for path in METRICS:
        code, headers, body = ask(server.port, path)
        assert (code, headers["Content-Type"]) == (404, "application/json"), path
        assert b"bleepstore" not in body
        assert status(server.port, path, "HEAD") == 404
        assert status(server.port, path, headers=bearer("x")) == 404
    for path in HEALTH:
        assert status(server.port, path) == 200, path
    client = server.client()
    client.create_bucket(Bucket="metrics")
    assert client.list_objects_v2(Bucket="metrics")["KeyCount"] == 0
    assert status(server.port, "/metrics", "PUT") == 403


@pytest.mark.ci
def test_request_cached_on_the_s3_port_is_not_served_on_the_metrics_port(
    shared_server: StartServer, shared_port: int
) -> None:
    """The fast path serves a cached request head without routing it again.

    That must never happen on the metrics port.
    """
    server = start(shared_server, shared_port)
    server.client().create_bucket(Bucket="albums")
    server.client().put_object(Bucket="albums", Key="k", Body=b"secret", ACL="public-read")
    head = b"GET /albums/k HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n"
    with socket.create_connection(("127.0.0.1", server.port)) as known:
        for _ in range(3):
            known.sendall(head)
            assert b"secret" in received(known)
    with socket.create_connection(("127.0.0.1", shared_port)) as other:
        for _ in range(3):
            other.sendall(head)
            assert received(other).startswith(b"HTTP/1.1 404 ")


@pytest.mark.full
def test_both_ports_survive_worker_replacement_and_close_on_shutdown(start_server: StartServer, port: int) -> None:
    replace_workers_and_stop(start_server, port)


@pytest.mark.full
def test_worker_at_its_connection_limit_still_serves_the_metrics_port(
    start_server: StartServer, port: int, opened: ExitStack
) -> None:
    limits = ("--server.limits.worker_connections", "4", "--server.limits.header_timeout_s", str(NEVER_S))
    server = start(start_server, port, *limits)
    with paused(*server.worker_pids()):
        clients = [opened.enter_context(socket.create_connection(("127.0.0.1", server.port))) for _ in range(4)]
        for client in clients:
            # The first request proves that the connection was accepted. The second never ends, so the connection is
            # never idle.
            client.sendall(b"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\nGET /x HTTP/1.1\r\n")
    for client in clients:
        assert b" 200 " in received(client)
    assert status(port, "/metrics") == 200


@pytest.mark.full
def test_with_tls_both_ports_speak_tls(start_server: StartServer, port: int, tmp_path: Path) -> None:
    both = str(self_signed(tmp_path))
    files = ("--server.tls.cert_file", both, "--server.tls.key_file", both)
    bind = ("--observability.metrics_bind", f"127.0.0.1:{port}")
    start_server(*IN_MEMORY, *bind, *files, scheme="https")
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=PATIENCE_S, context=context)
    connection.request("GET", "/metrics")
    assert connection.getresponse().status == 200
    connection.close()


@pytest.mark.full
def test_startup_fails_if_the_metrics_port_equals_the_s3_port(start_server: StartServer, port: int) -> None:
    with pytest.raises(ServerDied, match="port .* is already used by S3"):
        start_server(*IN_MEMORY, "--observability.metrics_bind", f":{port}", port=port)


# -- The token ---------------------------------------------------------------------------------------------------


@pytest.mark.ci
@pytest.mark.parametrize("apart", [False, True])
def test_metrics_need_the_token_and_health_does_not(shared_server: StartServer, guarded_port: int, apart: bool) -> None:
    token = ("--observability.metrics_token", TOKEN)
    server = start(shared_server, guarded_port, *token) if apart else shared_server(*IN_MEMORY, *token)
    asked = guarded_port if apart else server.port
    for headers in (
        {},
        bearer("x"),
        bearer(TOKEN[:-1]),
        bearer(TOKEN + "x"),
        bearer(""),
        {"Authorization": f"Basic {TOKEN}"},
    ):
        code, answered, body = ask(asked, "/metrics", headers=headers)
        if "Basic" in headers.get("Authorization", "") and not apart:
            assert code in (400, 403), "another scheme is S3's"
            continue
        assert (code, answered["WWW-Authenticate"]) == (401, 'Bearer realm="metrics"'), headers
        assert b"bleepstore_" not in body
    assert status(asked, "/metrics", headers=bearer(TOKEN)) == 200
    assert status(asked, "/metrics", "HEAD", headers=bearer(TOKEN)) == 200
    assert status(asked, "/metrics", headers={"authorization": f"bearer {TOKEN}"}) == 200
    for path in HEALTH:
        assert status(asked, path) == 200
        assert status(asked, path, headers=bearer("whatever")) == 200
    assert TOKEN not in server.log()


@pytest.mark.ci
def test_rejected_scrape_is_not_counted_or_logged_as_an_s3_request(
    shared_server: StartServer, guarded_port: int
) -> None:
    server, port = start(shared_server, guarded_port, "--observability.metrics_token", TOKEN), guarded_port
    for _ in range(3):
        assert status(port, "/metrics", headers=bearer("wrong")) == 401
    text = ask(port, "/metrics", headers=bearer(TOKEN))[2].decode()
    assert not [line for line in text.splitlines() if line.startswith("bleepstore_s3_operations_total")]
    assert "request.finished" not in server.log()


@pytest.mark.full
def test_the_token_may_be_in_a_file(start_server: StartServer, port: int, tmp_path: Path) -> None:
    (tmp_path / "token").write_text(f"{TOKEN}\n")
    start(start_server, port, "--observability.metrics_token_file", str(tmp_path / "token"))
    assert status(port, "/metrics") == 401
    assert status(port, "/metrics", headers=bearer(TOKEN)) == 200


# -- A reload ----------------------------------------------------------------------------------------------------


class Configured(PlainGunicorn):
    """A server with its data on disk and a configuration file next to the data directory."""

    @property
    def file(self) -> Path:
        return self.data_dir.parent / "bleepstore.yaml"

    def environment(self) -> dict[str, str]:
        kept = {
            name: value for name, value in super().environment().items() if not name.endswith(("ENGINE", "BACKEND"))
        }
        workers = {"BLEEPSTORE_SERVER_WORKERS": str(self.workers)}
        return kept | workers | {"BLEEPSTORE_DATA_DIR": str(self.data_dir), "BLEEPSTORE_CONFIG": str(self.file)}

    def reload(self) -> None:
        """Reload the configuration file, and wait until the workers have been replaced."""
        before = set(self.worker_pids())
        os.kill(self.pid, signal.SIGHUP)
        assert eventually(lambda: len(self.worker_pids()) == 2 and not before & set(self.worker_pids()))


@pytest.mark.full
def test_reload_that_changes_only_the_metrics_port_keeps_all_listeners(tmp_path: Path) -> None:
    """Otherwise Gunicorn would bind the S3 port again while its own workers still hold it, fail, and exit."""
    server, ports = Configured(tmp_path / "data", workers=2), [free_port(), free_port()]
    text = 'observability: {metrics_bind: "127.0.0.1:%d"}'
    server.file.write_text(text % ports[0])
    try:
        server.start()
        for content in (text % ports[0], text % ports[1], ""):
            server.file.write_text(content)
            server.reload()
            assert status(server.port, "/healthz") == 200
            assert status(server.port, "/metrics") == (404 if content else 200)
            assert (status(ports[0], "/metrics"), status(ports[0], "/")) == (200, 404)
        assert server.log().count("reload.listeners_kept") == 2
        assert server.terminate() == 0
    finally:
        server.kill9()
