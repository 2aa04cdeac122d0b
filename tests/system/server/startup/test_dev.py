"""`bleepstore serve --dev`: the listeners that it adds, and what it prints."""

from __future__ import annotations

import os
import re
import socket
import subprocess
from pathlib import Path

import pytest

from bleepstore.config import DEFAULT_SECRET_KEY, ConfigError
from bleepstore.minio.launch import DevLaunch
from tests.conftest import StartServer
from tests.support.components import require_aws_cli
from tests.support.plain_http import status
from tests.support.ports import free_port
from tests.support.servers import SECRET_KEY, RunningServer

pytestmark = pytest.mark.ci


def rows(server: RunningServer) -> dict[str, str]:
    return dict(re.findall(r"^  (\w+(?: \w+)?)  +(.+)$", server.log(), re.MULTILINE))


def paste(server: RunningServer, home: Path, secret: str = "", region: str = "us-east-1") -> None:
    (command,) = re.findall(r"^  (.*aws --endpoint-url .*)$", server.log(), re.MULTILINE)
    environ = {"PATH": f"{Path(require_aws_cli()).parent}:{os.environ['PATH']}", "HOME": str(home)}
    subprocess.run(["sh", "-c", command.replace("YOUR-SECRET-KEY", secret)], env=environ, check=True)
    s3 = server.client(region=region)
    assert [each["Name"] for each in s3.list_buckets()["Buckets"]] == ["photos"]


def test_the_printed_addresses_login_and_command_work(start_server: StartServer, tmp_path: Path) -> None:
    server = start_server("--dev", access_key="bleepstore", secret_key=DEFAULT_SECRET_KEY)
    assert rows(server) == {
        "S3": server.endpoint,
        "Console": f"http://127.0.0.1:{server.port + 1}",
        "Admin API": f"http://127.0.0.1:{server.port + 2}",
        "Objects": str(server.data_dir / "objects"),
        "Access key": "bleepstore",
        "Secret key": DEFAULT_SECRET_KEY,
    }
    assert (status(server.port + 1, "/login"), status(server.port + 2, "/docs/admin")) == (200, 200)
    paste(server, tmp_path)
    paste(server, tmp_path)
    assert "gunicorn" not in server.log()


@pytest.mark.full
def test_a_secret_of_ones_own_is_not_printed(start_server: StartServer, tmp_path: Path) -> None:
    server = start_server("--dev", "--server.region", "eu-west-1", access_key="it's")
    assert SECRET_KEY not in server.log()
    assert rows(server)["Secret key"] == "your own, from BLEEPSTORE_AUTH_SECRET_KEY"
    paste(server, tmp_path, SECRET_KEY, "eu-west-1")


@pytest.mark.full
def test_without_authentication_the_command_is_unsigned(start_server: StartServer, tmp_path: Path) -> None:
    server = start_server("--dev", "--auth.enabled", "false")
    assert "Secret key" not in rows(server)
    paste(server, tmp_path)


@pytest.mark.full
def test_a_setting_overrides_the_default_of_dev(start_server: StartServer) -> None:
    server = start_server("--dev", environ={"BLEEPSTORE_SERVER_CONSOLE_BIND": ""})
    assert (rows(server)["Console"], rows(server)["Admin API"]) == ("off", f"http://127.0.0.1:{server.port + 2}")


@pytest.mark.full
def test_a_console_whose_port_is_taken_is_reported(start_server: StartServer) -> None:
    with socket.create_server(("127.0.0.1", (port := free_port()) + 1)):
        assert rows(start_server("--dev", port=port))["Console"] == "off, because its port is taken"


def test_a_forgotten_configuration_file_does_not_bring_back_the_public_key(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "bleepstore.yaml").write_text("auth: {secret_key: a-long-random-text}")
    monkeypatch.chdir(tmp_path)
    with pytest.raises(ConfigError, match=r"public secret key\. Add --config bleepstore\.yaml"):
        DevLaunch([], {}, None).read()
    assert DevLaunch([], {}, "bleepstore.yaml").read()[0].auth.secret_key == "a-long-random-text"


@pytest.mark.full
def test_plain_serve_opens_one_port_and_only_logs(start_server: StartServer) -> None:
    server = start_server()
    for port in (server.port + 1, server.port + 2):
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", port))
    assert not rows(server)
    assert 'logger=gunicorn message="Listening at' in server.log()
