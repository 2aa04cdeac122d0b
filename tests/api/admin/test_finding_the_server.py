"""How `bleepstore admin` finds the server when no endpoint is given, and what it reports if it cannot."""

from __future__ import annotations

import os
import socket
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest

from bleepstore.cli import main
from bleepstore.config import DEFAULT_SECRET_KEY
from tests import ROOT
from tests.support.components import require
from tests.support.ports import free_port
from tests.support.releases import BEFORE_BLOCKS, unpack_release
from tests.support.servers import RunningServer


@dataclass
class MakeRun(RunningServer):
    """A server started by `make run`, with a `bleepstore` script that runs the code of this checkout."""

    def command(self) -> list[str]:
        python, _, _, _, *arguments = super().command()
        script = self.data_dir.with_name("bleepstore")
        script.write_text(f'#!/bin/sh\nexec {python} -m bleepstore "$@"\n')
        script.chmod(0o755)
        options = ["-o", str(script), f"BIN={script.parent}", f"ARGS={' '.join(arguments)}"]
        return [require("make"), "-C", str(ROOT), "run", *options]


@pytest.fixture(autouse=True)
def no_settings(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.chdir(tmp_path)
    for name in [name for name in os.environ if name.startswith("BLEEPSTORE_")]:
        monkeypatch.delenv(name)


def status(port: int, *options: str) -> int:
    return main(["admin", "status", "--port", str(port), *options])


@pytest.mark.full
def test_admin_status_finds_a_server_started_by_make_run(tmp_path: Path) -> None:
    server = MakeRun(tmp_path / "data", access_key="bleepstore", secret_key=DEFAULT_SECRET_KEY)
    try:
        assert status(server.start().port) == 0
    finally:
        server.kill9()


@pytest.mark.full
@pytest.mark.parametrize("given", ["ARGS=--config b.yaml", "BLEEPSTORE_CONFIG=b.yaml"])
def test_make_run_opens_no_further_port_when_given_a_config_file(given: str) -> None:
    command = [require("make"), "-C", str(ROOT), "--dry-run", "-o", ".venv/bin/bleepstore", "run", given]
    said = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    assert "bleepstore serve" in said
    assert "--dev" not in said


@pytest.mark.parametrize(("options", "code"), [((), 2), (("--server.admin_bind", "auto"), 1)])
def test_the_error_suggests_the_config_flag_when_no_server_is_found(
    capsys: pytest.CaptureFixture[str], options: tuple[str, ...], code: int
) -> None:
    assert status(free_port(), *options) == code
    assert "--config" in capsys.readouterr().err


def test_the_error_says_which_address_was_tried_or_why_none_was(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        port = closed.getsockname()[1]
        assert status(port - 2) == 2
        assert f"nothing responds at the usual address, 127.0.0.1:{port}." in capsys.readouterr().err
        monkeypatch.setenv("BLEEPSTORE_AUTH_ADMIN_TOKEN", "token-of-the-operator-0123456789")
        assert status(port - 2) == 2
        assert "auth.admin_token is never sent to a guessed address" in capsys.readouterr().err


def test_the_error_suggests_the_config_flag_when_default_keys_are_rejected(
    administered: RunningServer, capsys: pytest.CaptureFixture[str]
) -> None:
    assert status(free_port(), "--server.admin_bind", administered.environ["BLEEPSTORE_SERVER_ADMIN_BIND"]) == 1
    assert "default keys. If the server has a configuration file, name it with --config" in capsys.readouterr().err


@pytest.mark.full
def test_default_keys_that_were_accepted_are_not_blamed(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    server = MakeRun(tmp_path / "data", access_key="bleepstore", secret_key=DEFAULT_SECRET_KEY)
    try:
        server.start().client().create_bucket(Bucket="photos")
        port = ("--port", str(server.port))
        assert main(["admin", "buckets", "fork", "photos", "frozen", "--read-only", *port]) == 0
        assert main(["admin", "buckets", "rewind", "frozen", "--to", "1s", *port]) == 1
    finally:
        server.kill9()
    said = capsys.readouterr().err
    assert "read-only" in said
    assert "default keys" not in said


@pytest.mark.full
def test_admin_status_understands_the_oldest_supported_release(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    keys = {"access_key": "bleepstore", "secret_key": DEFAULT_SECRET_KEY}
    old = unpack_release(BEFORE_BLOCKS, tmp_path / "old")
    server = RunningServer(tmp_path / "data", environ={"BLEEPSTORE_SERVER_ADMIN_BIND": "auto"}, cwd=old, **keys)
    try:
        assert status(server.start().port) == 0
    finally:
        server.kill9()
    said = capsys.readouterr().out
    assert "0.28.1" in said
    assert "lists them only in --json" in said


def test_the_admin_token_is_not_sent_to_a_guessed_address() -> None:
    port = free_port()
    with socket.create_server(("127.0.0.1", port + 2)) as other:
        other.setblocking(False)
        assert status(port, "--auth.admin_token", "a-token-that-is-long-enough-0123456789") == 2
        with pytest.raises(BlockingIOError):
            other.accept()
