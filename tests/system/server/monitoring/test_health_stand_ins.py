"""Tests the image's stand-ins for curl, wget and mc with health checks that are typical of Compose files."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from tests import ROOT
from tests.conftest import StartServer
from tests.support.nowhere import ADDRESS
from tests.support.servers import GUARD, RunningServer
from tests.support.waiting import PATIENCE_S
from tests.system.server.certificates import self_signed

NOBODY = int(ADDRESS.rpartition(":")[2])
Check = Callable[..., int]

CHECKS = [
    "curl -sf http://localhost:9000/minio/health/live -o /dev/null",
    "mc alias set local http://localhost:9000 admin a-secret && mc ready local",
]
FURTHER_CHECKS = [
    "curl -f http://localhost:9000/minio/health/live",
    "curl --fail --max-time 5 minio:9000/minio/health/cluster?maintenance=true -H 'Host: other:1'",
    "curl -s http://127.0.0.1:9000",
    "curl -sI http://localhost:9000/minio/health/live | grep -q '200 OK'",
    '[ "$(curl -s -o /dev/null -w "%{http_code}" --url http://localhost:9000/minio/health/ready/)" = 200 ]',
    "wget -q --spider http://localhost:9000/minio/health/live -O /dev/null",
    "mc config host add store http://127.0.0.2:9000 admin -secret --api S3v4 && mc --insecure ready store",
    "MC_HOST_local=http://admin:a-secret@localhost:9000 mc ping local --count 1",
    "BLEEPSTORE_SERVER_PORT=9000 mc ready local | grep -q 'is ready'",
    "MINIO_CONSOLE_ADDRESS=:9000 curl -f http://localhost:9000/minio/health/live",
]
EACH = pytest.mark.parametrize(
    "line", [*CHECKS, *(pytest.param(each, marks=pytest.mark.full) for each in FURTHER_CHECKS)]
)


@pytest.fixture
def check(tmp_path: Path) -> Check:
    """Return a function that runs a shell command line, with `port` in place of 9000, and returns its exit code."""
    command = tmp_path / "bleepstore"
    command.write_text(f'#!/bin/sh\nexec {sys.executable} -m bleepstore "$@"\n')
    command.chmod(0o755)
    python = tmp_path / "python"
    python.write_text(f'#!/bin/sh\nexec {sys.executable} "$@"\n')
    python.chmod(0o755)
    environ = {
        "PATH": f"{tmp_path}:{ROOT}/app/bleepstore/container:{os.environ['PATH']}",
        "PYTHONPATH": f"{ROOT}/app:{GUARD}",
        "HOME": str(tmp_path),
        "BLEEPSTORE_SERVER_PORT": str(NOBODY),
    }

    def run(line: str, port: int) -> int:
        shell = ["sh", "-c", line.replace("9000", str(port))]
        return subprocess.call(shell, env=environ, stdin=subprocess.DEVNULL, timeout=PATIENCE_S)

    return run


@pytest.mark.full
@EACH
def test_a_check_passes_with_a_server(check: Check, server: RunningServer, line: str) -> None:
    assert check(line, server.port) == 0


@pytest.mark.full
@EACH
def test_check_fails_without_a_server(check: Check, line: str) -> None:
    assert check(line, NOBODY) == (2 if " -secret " in line else 1)  # only a healthy server excuses an unknown flag


@pytest.mark.parametrize(
    "line",
    ["curl http://localhost:9000/photos/cat", "curl -X PUT http://localhost:9000/", "curl", "mc mb local/photos", "mc"],
)
def test_commands_other_than_health_checks_exit_with_status_2(check: Check, line: str) -> None:
    assert check(line, NOBODY) == 2


@pytest.mark.full
def test_https_check_passes_without_the_servers_tls_flags(
    check: Check, start_server: StartServer, tmp_path: Path
) -> None:
    pem = str(self_signed(tmp_path))
    server = start_server("--server.tls.cert_file", pem, "--server.tls.key_file", pem, scheme="https")
    assert check("curl -kf https://localhost:9000/minio/health/live", server.port) == 0
