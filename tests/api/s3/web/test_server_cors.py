"""Tests `server.cors_origins`. As in MinIO, these origins may access anything that has no CORS rules of its own."""

from __future__ import annotations

from typing import Any

import pytest

from tests.api.s3.naming import fresh_name
from tests.api.s3.web.cors import PAGE, VARY, rule
from tests.conftest import StartServer
from tests.support.ports import free_port
from tests.support.servers import RunningServer
from tests.system.server.wire import Answer, Wire, ask, get

pytestmark = pytest.mark.ci

STRANGER = "https://stranger.example.org"
TIMES = 6  # the first responses are computed, and later ones may come from the cache


@pytest.fixture(scope="module")
def ports() -> dict[str, int]:
    return {name: free_port() for name in ("admin", "website")}


@pytest.fixture(scope="module")
def server(shared_server: StartServer, ports: dict[str, int]) -> RunningServer:
    binds = [each for name, port in ports.items() for each in (f"--server.{name}_bind", f"127.0.0.1:{port}")]
    return shared_server("--server.cors_origins", "http://localhost:*, https://*.example.co?", *binds)


@pytest.fixture
def s3(server: RunningServer) -> Any:
    return server.client()


@pytest.fixture
def bucket(s3: Any) -> str:
    """A bucket that contains the public object "k"."""
    name = fresh_name()
    s3.create_bucket(Bucket=name)
    s3.put_object(Bucket=name, Key="k", Body=b"bytes", ACL="public-read")
    return name


def preflight(server: RunningServer, path: str, origin: str) -> Answer:
    asked = (f"Origin: {origin}", "Access-Control-Request-Method: PUT", "Access-Control-Request-Headers: X-Amz-Date")
    return ask(server.port, get(path, *asked, method="OPTIONS"))


def read(server: RunningServer, path: str, origin: str) -> Answer:
    return ask(server.port, get(path, f"Origin: {origin}"))


def allowed(answer: Answer) -> str | None:
    return answer.header("access-control-allow-origin")


def test_configured_origins_pass_any_preflight_and_can_read_error_responses(server: RunningServer, bucket: str) -> None:
    for path, status in ((f"/{bucket}/k", 200), (f"/{bucket}/private", 403), ("/absent-bucket/k", 404), ("/", 403)):
        for origin in (PAGE, "http://localhost:3000"):
            answer = preflight(server, path, origin)
            assert (answer.status, allowed(answer)) == (200, origin)
            assert answer.header("access-control-allow-headers") == "x-amz-date"
            answer = read(server, path, origin)
            assert (answer.status, allowed(answer)) == (status, origin)
            assert answer.header("access-control-allow-credentials") == "true"
            assert "ETag" in str(answer.header("access-control-expose-headers"))
        assert preflight(server, path, STRANGER).status == 403
        assert allowed(read(server, path, STRANGER)) is None


def test_cached_responses_have_the_cors_headers_for_the_requests_origin(server: RunningServer, bucket: str) -> None:
    with Wire(server.port) as wire:
        for origin, expected in ((None, None), (PAGE, PAGE), (STRANGER, None), (None, None)):
            for _ in range(TIMES):
                wire.send(get(f"/{bucket}/k", *([f"Origin: {origin}"] if origin else [])))
                answer = wire.answer()
                assert (answer.body, allowed(answer), answer.header("vary")) == (b"bytes", expected, VARY)


def test_a_buckets_own_rules_replace_the_servers(server: RunningServer, s3: Any, bucket: str) -> None:
    s3.put_bucket_cors(
        Bucket=bucket, CORSConfiguration={"CORSRules": [rule([STRANGER], ["GET", "PUT"], AllowedHeaders=["*"])]}
    )
    for origin, expected in ((PAGE, None), (STRANGER, STRANGER)):
        assert allowed(preflight(server, f"/{bucket}/k", origin)) == expected
        assert allowed(read(server, f"/{bucket}/k", origin)) == expected
        wrongly_signed = ask(server.port, get(f"/{bucket}/k", f"Origin: {origin}", "Authorization: AWS4-HMAC-SHA256 x"))
        assert (wrongly_signed.status, allowed(wrongly_signed)) == (400, expected)
    s3.delete_bucket_cors(Bucket=bucket)
    assert allowed(read(server, f"/{bucket}/k", PAGE)) == PAGE


def test_server_cors_does_not_apply_to_websites_metrics_or_the_admin_listener(
    server: RunningServer, s3: Any, bucket: str, ports: dict[str, int]
) -> None:
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration={"IndexDocument": {"Suffix": "k"}})
    site = ask(ports["website"], get("/", f"Origin: {PAGE}").replace(b"localhost", bucket.encode()))
    admin = ask(ports["admin"], get("/admin/users", f"Origin: {PAGE}"))
    found = [(each.status, allowed(each)) for each in (site, read(server, "/metrics", PAGE), admin)]
    assert found == [(200, None), (200, None), (401, None)]
