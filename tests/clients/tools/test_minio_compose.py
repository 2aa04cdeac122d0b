"""Tests the scripts in Compose files written for MinIO, with the real client and server but without containers.

tests/packaging/image/test_compose.py starts the same files with an image built from this tree.
"""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests import ROOT
from tests.support.components import require_mc
from tests.support.servers import RunningServer

FILES = ROOT / "tests/packaging/image/minio"
WAIT_MAX_S = 120


def variables(service: dict[str, Any]) -> dict[str, str]:
    given = service.get("environment", {})
    return dict(given) if isinstance(given, dict) else dict(each.split("=", 1) for each in given)


def arguments(service: dict[str, Any], name: str) -> list[str]:
    """Return a command's arguments as Compose reads them: from a list, or from a string split by shell rules."""
    given = service.get(name, [])
    found = shlex.split(given) if isinstance(given, str) else given
    return [each.replace("$$", "$") for each in found]


def localised(text: str, server: RunningServer, home: Path) -> str:
    """Replace the container's host names and paths in a string from the Compose file with local ones."""
    here = {"http://minio:9000": server.endpoint, "/usr/bin/mc": "mc", "/tmp/": f"{home}/"}
    for there, replacement in here.items():
        text = text.replace(there, replacement)
    return text


def run_service(service: dict[str, Any], server: RunningServer, home: Path, command: list[str]) -> str:
    """Run a command with the variables of a service."""
    environ: Mapping[str, str] = {
        "PATH": f"{Path(require_mc()).parent}:{os.environ['PATH']}", "HOME": str(home), "MC_UPDATE": "off",
        "TERM": "dumb", **{name: localised(value, server, home) for name, value in variables(service).items()},
    }  # fmt: skip
    done = subprocess.run(
        command, env=environ, cwd=home, capture_output=True, text=True,
        timeout=WAIT_MAX_S, check=False, stdin=subprocess.DEVNULL,
    )  # fmt: skip
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


@pytest.mark.parametrize(
    ("file", "setup"),
    [
        pytest.param("docker-compose", "createbuckets", marks=pytest.mark.ci),
        ("users", "setup"),
        ("access-keys", "setup"),
    ],
)
def test_a_compose_files_script_prepares_the_server(tmp_path: Path, file: str, setup: str) -> None:
    """The script runs twice, as on a second `docker compose up`.

    The application then uses the keys that it was given.
    """
    services = yaml.safe_load((FILES / f"{file}.yaml").read_text())["services"]
    root = variables(services["minio"])
    server = RunningServer(
        tmp_path / "data", access_key=root["MINIO_ROOT_USER"], secret_key=root["MINIO_ROOT_PASSWORD"]
    )
    try:
        server.start()
        script = arguments(services[setup], "entrypoint") + arguments(services[setup], "command")
        script = [localised(each, server, tmp_path) for each in script]
        for _ in range(2):
            said = run_service(services[setup], server, tmp_path, script)
            assert "<ERROR>" not in said, said
        said = run_service(services["app"], server, tmp_path, [sys.executable, str(FILES / "app.py")])
        assert "the application is content" in said
    finally:
        server.kill9()
