"""Tests for what a first-time user sees: the start page, and the reasons why the server does not start."""

from __future__ import annotations

import http.client
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from tests.conftest import StartServer
from tests.support.servers import RunningServer, ServerDied
from tests.support.waiting import PATIENCE_S
from tests.system.server.startup.port_checks import start_on_a_port_in_use

BROWSER = {"Accept": "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"}


def get(server: RunningServer, target: str, headers: dict[str, str]) -> tuple[int, str | None, bytes]:
    """Send a GET, and return the status, the Location header and the body."""
    connection = http.client.HTTPConnection(server.host, server.port, timeout=PATIENCE_S)
    try:
        connection.request("GET", target, headers=headers)
        answer = connection.getresponse()
        return answer.status, answer.getheader("Location"), answer.read()
    finally:
        connection.close()


@pytest.mark.full
@pytest.mark.parametrize("option", ["--port", "--observability.metrics_bind"])
def test_port_in_use_is_reported_with_the_setting_to_change(start_server: StartServer, option: str) -> None:
    port, said = start_on_a_port_in_use(start_server, option)
    assert f"cannot start: port {port} is already in use by another program" in said
    assert option.strip("-") in said
    assert "Retrying" not in said


@pytest.mark.full
def test_startup_fails_on_a_non_local_address(start_server: StartServer) -> None:
    with pytest.raises(ServerDied, match=r"203\.0\.113\.1 is not an address of this machine"):
        start_server("--host", "203.0.113.1")


def test_browser_request_for_the_root_is_redirected_to_the_start_page(server: RunningServer) -> None:
    assert get(server, "/", BROWSER)[:2] == (302, "/docs")
    status, _, page = get(server, "/docs", BROWSER)
    assert (status, b"<html" in page) == (200, True)


@pytest.mark.parametrize(
    ("target", "headers"),
    [
        ("/", {}),
        ("/", {"Accept": "*/*"}),
        ("/?prefix=a", BROWSER),
        ("/bucket", BROWSER),
    ],
)
def test_only_browser_requests_for_the_bare_root_are_redirected(
    server: RunningServer, target: str, headers: dict[str, str]
) -> None:
    status, _, body = get(server, target, headers)
    assert (status, b"<Error>" in body) == (404 if target == "/bucket" else 403, True)


def test_invalid_bucket_name_error_states_the_broken_rule(server: RunningServer) -> None:
    with pytest.raises(ClientError, match="lower-case letters, digits, hyphens and dots only"):
        server.client().create_bucket(Bucket="My_Bucket")


class WithoutCommand(RunningServer):
    def command(self) -> list[str]:
        return [each for each in super().command() if each != "serve"]


@pytest.mark.full
def test_options_alone_serve_a_file_that_lists_every_section(tmp_path: Path) -> None:
    file = tmp_path / "store.yaml"
    file.write_text("metadata: {engine: sqlite}\nstorage: {backend: local}\ncluster: {peers: ['127.0.0.1:1']}")
    server = WithoutCommand(tmp_path / "data", ("--config", str(file))).start()
    try:
        assert server.client().list_buckets()["Buckets"] == []
        assert "config.cluster_unused" in server.log()
    finally:
        server.kill9()
