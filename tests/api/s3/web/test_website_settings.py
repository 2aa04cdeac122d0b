"""Tests the website settings: which values are rejected at startup, and which requests each port serves."""

from __future__ import annotations

import http.client
import ssl
from pathlib import Path

import pytest

from bleepstore.config import load_config
from bleepstore.config.kinds import ConfigError
from tests.conftest import StartServer
from tests.support.ports import free_port
from tests.support.servers import boto_client
from tests.support.waiting import PATIENCE_S
from tests.system.server.certificates import self_signed

IN_MEMORY = ("--metadata.engine", "memory", "--storage.backend", "memory")


@pytest.mark.parametrize(
    ("settings", "says"),
    [
        ({"DOMAIN": "s3.a.b", "WEBSITE_DOMAIN": "A.b."}, "the S3 domain s3.a.b "),
        ({"DOMAIN": "x,a.b", "WEBSITE_DOMAIN": "c,a.b"}, "the S3 domain a.b "),
        ({"PORT": "9000", "WEBSITE_BIND": ":9000"}, "server.website_bind|SERVER_WEBSITE_BIND.*port 9000 is already used by S3"),
        ({"WEBSITE_BIND": "9000"}, "expected HOST:PORT"),
        ({"WEBSITE_DOMAIN": "a b"}, "expected a host name"),
    ],
)  # fmt: skip
def test_invalid_website_settings_are_rejected(settings: dict[str, str], says: str) -> None:
    with pytest.raises(ConfigError, match=says):
        load_config({}, {f"BLEEPSTORE_SERVER_{name}": text for name, text in settings.items()}, None)


def test_website_domain_may_be_a_subdomain_of_the_s3_domain() -> None:
    load_config({"server.domain": "a.b", "server.website_domain": "web.a.b"}, {}, None)


@pytest.mark.each_path
@pytest.mark.full
def test_requests_are_routed_to_s3_website_or_console_by_port_and_host(start_server: StartServer) -> None:
    console, websites = free_port(), free_port()
    server = start_server(
        *IN_MEMORY,
        *("--server.domain", "s3.test", "--server.website_domain", "web.test"),
        *("--server.console_bind", f"127.0.0.1:{console}", "--server.website_bind", f"127.0.0.1:{websites}"),
    )
    client = server.client()
    client.create_bucket(Bucket="shop", ACL="public-read")
    client.put_object(Bucket="shop", Key="index.html", Body=b"page", ACL="public-read")
    client.put_bucket_website(Bucket="shop", WebsiteConfiguration={"IndexDocument": {"Suffix": "index.html"}})

    def ask(port: int, host: str, path: str = "/") -> tuple[int, bytes]:
        return _ask(
            connections.setdefault(port, http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)), host, path
        )

    connections: dict[int, http.client.HTTPConnection] = {}
    for _ in range(3):  # reuse one connection per port, because the server caches repeated requests
        assert ask(server.port, "shop.web.test") == (200, b"page")
        assert ask(server.port, "shop.s3.test")[1].startswith(b"<?xml")
        assert ask(server.port, "shop.s3.test", "/index.html") == (200, b"page")
        for port, path in ((server.port, "/.bleepstore/docs/docs.css"), (websites, "/health")):
            status, page = ask(port, "shop.web.test", path)
            assert (status, page[:15]) == (404, b"<!DOCTYPE html>"), path
        assert ask(server.port, "127.0.0.1", "/shop/index.html") == (200, b"page")
        assert ask(websites, "shop") == (200, b"page")
        assert ask(websites, "127.0.0.1", "/shop/index.html")[0] == 404
        assert ask(console, "shop.web.test")[0] == 302
        assert ask(console, "shop.web.test", "/health")[0] == 200
    for connection in connections.values():
        connection.close()


def _ask(connection: http.client.HTTPConnection, host: str, path: str) -> tuple[int, bytes]:
    connection.request("GET", path, headers={"Host": host})
    answer = connection.getresponse()
    return answer.status, answer.read()


@pytest.mark.ci
def test_redirects_keep_the_scheme_that_the_client_used(start_server: StartServer, tmp_path: Path) -> None:
    both, port = str(self_signed(tmp_path)), free_port()
    server = start_server(
        *(*IN_MEMORY, "--server.website_bind", f"127.0.0.1:{port}", "--server.trusted_proxies", "127.0.0.1"),
        *("--server.tls.cert_file", both, "--server.tls.key_file", both),
        scheme="https",
    )
    client = boto_client(f"https://localhost:{server.port}", server.access_key, server.secret_key, verify=both)
    client.create_bucket(Bucket="shop")
    everything = {"RedirectAllRequestsTo": {"HostName": "example.com"}}
    client.put_bucket_website(Bucket="shop", WebsiteConfiguration=everything)
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=PATIENCE_S, context=context)
    for headers, where in (({}, "https://example.com/a"), ({"X-Forwarded-Proto": "http"}, "http://example.com/a")):
        connection.request("GET", "/a", headers={"Host": "shop", **headers})
        answer = connection.getresponse()
        assert (answer.status, answer.headers["Location"], answer.read()) == (301, where, b"")
    connection.close()


@pytest.mark.ci
def test_website_port_keeps_150_connections_open(start_server: StartServer) -> None:
    port = free_port()
    start_server(*IN_MEMORY, "--server.website_bind", f"127.0.0.1:{port}")
    visitors = [http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S) for _ in range(150)]
    for visitor in visitors:
        assert _ask(visitor, "nobody", "/")[0] == 404
    kept = [visitor.sock for visitor in visitors]
    for visitor in visitors:
        assert _ask(visitor, "nobody", "/")[0] == 404
    assert [visitor.sock for visitor in visitors] == kept  # http.client would have reconnected silently
    for visitor in visitors:
        visitor.close()
