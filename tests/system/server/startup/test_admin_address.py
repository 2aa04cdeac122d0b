"""Tests for `server.admin_bind: auto`, the image's setting: local-only administration that never blocks S3."""

from __future__ import annotations

import json
import socket

import pytest

from bleepstore.config import load_config
from tests.conftest import StartServer
from tests.support.launchers import IN_MEMORY
from tests.support.plain_http import status
from tests.support.ports import free_port
from tests.support.waiting import PATIENCE_S

AUTO = {"BLEEPSTORE_SERVER_ADMIN_BIND": "auto"}


@pytest.mark.parametrize(
    ("settings", "address"),
    [
        ({}, "127.0.0.1:9002"),
        ({"server.port": "9100"}, "127.0.0.1:9102"),
        ({"server.console_bind": ":9002"}, ""),
        ({"observability.metrics_bind": "127.0.0.1:9002"}, ""),
        ({"server.port": "65534"}, ""),
        ({"server.admin_bind": ":9005"}, ":9005"),
    ],
)
def test_auto_admin_address_is_derived_from_the_s3_port(settings: dict[str, str], address: str) -> None:
    assert load_config({"auth.secret_key": "a-secret-of-ours", **settings}, AUTO).admin_address == address


@pytest.mark.full
def test_auto_admin_port_serves_the_admin_api_but_not_s3(start_server: StartServer) -> None:
    server = start_server(*IN_MEMORY, environ=AUTO)
    assert status(server.port + 2, "/admin/status") == 401
    assert status(server.port + 2, "/photos") == 404


@pytest.mark.full
def test_server_starts_without_the_admin_api_if_the_auto_port_is_in_use(start_server: StartServer) -> None:
    with socket.socket() as other:
        port = free_port()
        other.bind(("127.0.0.1", port + 2))
        other.listen()
        server = start_server(*IN_MEMORY, "--server.log_format", "json", port=port, environ=AUTO)
        assert status(server.port, "/healthz") == 200
    (event,) = [json.loads(line) for line in server.log().splitlines() if "server.no_administration" in line]
    assert f"port {port + 2} is already in use" in event["reason"]


@pytest.mark.full
def test_startup_fails_if_an_explicit_admin_port_is_in_use(start_server: StartServer) -> None:
    with socket.socket() as other:
        other.bind(("127.0.0.1", 0))
        other.listen()
        taken = f"127.0.0.1:{other.getsockname()[1]}"
        server = start_server(*IN_MEMORY, "--server.admin_bind", taken, wait=False)
        assert server.process is not None
        assert server.process.wait(PATIENCE_S) == 1
        assert "choose another port with server.admin_bind" in server.log()
