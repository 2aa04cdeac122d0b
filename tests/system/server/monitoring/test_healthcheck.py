"""Tests for `bleepstore healthcheck` against real servers."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests import ROOT
from tests.conftest import StartServer
from tests.support.guard.long_timeouts import real_timeouts
from tests.support.nowhere import ADDRESS
from tests.support.servers import GUARD, RunningServer
from tests.support.waiting import PATIENCE_S
from tests.system.server.certificates import self_signed


def healthcheck(*arguments: str, **environ: str) -> tuple[int, str]:
    kept = {"PATH": os.environ["PATH"], "PYTHONPATH": f"{ROOT}/app:{GUARD}", **real_timeouts()}
    command = [sys.executable, "-m", "bleepstore", "healthcheck", *arguments]
    done = subprocess.run(command, env=kept | environ, capture_output=True, text=True, timeout=PATIENCE_S, check=False)
    return done.returncode, done.stderr


def at(server: RunningServer) -> dict[str, str]:
    return {"BLEEPSTORE_SERVER_PORT": str(server.port)}


@pytest.mark.full
def test_running_server_is_healthy(server: RunningServer) -> None:
    assert healthcheck(**at(server)) == (0, "")
    assert healthcheck("--live", **at(server)) == (0, "")
    assert healthcheck("--port", str(server.port), "--host", "0.0.0.0") == (0, "")


def test_unreachable_server_is_unhealthy() -> None:
    code, said = healthcheck("--port", ADDRESS.rpartition(":")[2])
    assert code == 1
    assert said.startswith("unhealthy: no response")


@pytest.mark.full
def test_unready_server_fails_readiness_but_passes_liveness(start_server: StartServer) -> None:
    server = start_server("--storage.reserve_bytes", str(1 << 50))
    code, said = healthcheck(**at(server))
    assert code == 1
    assert "503" in said
    assert "storage" in said
    assert healthcheck("--live", **at(server)) == (0, "")


@pytest.mark.full
def test_any_response_is_healthy_when_probes_are_disabled(start_server: StartServer) -> None:
    server = start_server("--observability.health_check", "false")
    assert healthcheck("--observability.health_check", "false", **at(server)) == (0, "")
    assert healthcheck(**at(server))[0] == 1


@pytest.mark.full
def test_healthcheck_uses_tls_when_configured(start_server: StartServer, tmp_path: Path) -> None:
    pem = str(self_signed(tmp_path))
    flags = ("--server.tls.cert_file", pem, "--server.tls.key_file", pem)
    server = start_server(*flags, scheme="https")
    assert healthcheck(*flags, **at(server)) == (0, "")


@pytest.mark.full
def test_serve_fsck_and_sweep_still_require_credentials(tmp_path: Path) -> None:
    """The exemption that lets `healthcheck` run without credentials must not let an unprotected server start."""
    for command in ("serve", "fsck", "sweep"):
        done = subprocess.run(
            [sys.executable, "-m", "bleepstore", command, "--host", "0.0.0.0", "--data-dir", str(tmp_path)],
            env={"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "app")},
            capture_output=True, text=True, timeout=PATIENCE_S, check=False,
        )  # fmt: skip
        assert done.returncode == 2, command
        assert "default secret key" in done.stderr
