"""Runs `bleepstore` commands against a server, as an operator on its machine would."""

from __future__ import annotations

import subprocess
import sys
from contextlib import closing
from pathlib import Path
from typing import Any

from bleepstore.cli.admin.client import AdminClient
from bleepstore.config import load_config
from tests.support.ports import free_port
from tests.support.servers import RunningServer
from tests.support.waiting import LONG_PATIENCE_S

MASTER_KEY = f"main:{'A' * 43}="


def administered(**more: str) -> dict[str, str]:
    """Return the variables of a server with the administration API, and a master key that it uses on request."""
    return {
        "BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{free_port()}",
        "BLEEPSTORE_ENCRYPTION_KEYS": MASTER_KEY,
        "BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false",
        **more,
    }


def admin_request(
    server: RunningServer, method: str, *path: str, body: object = None, keys: tuple[str, str] | None = None
) -> Any:
    """Call the administration API as root, or with an access key and its secret. Raises: AdminError."""
    environ = {name: value for name, value in server.environment().items() if name.startswith("BLEEPSTORE_AUTH_")}
    config = load_config({}, environ=signing_with(*keys) if keys else environ)
    with closing(AdminClient(config, server.environ["BLEEPSTORE_SERVER_ADMIN_BIND"])) as client:
        return client.request(method, *path, body=body)


def signing_with(access_key: str, secret_key: str) -> dict[str, str]:
    return {"BLEEPSTORE_AUTH_ACCESS_KEY": access_key, "BLEEPSTORE_AUTH_SECRET_KEY": secret_key}


def start_command(server: RunningServer, *arguments: str | Path, **environ: str) -> subprocess.Popen[str]:
    place = {"BLEEPSTORE_SERVER_PORT": str(server.port), "BLEEPSTORE_DATA_DIR": str(server.data_dir)}
    return subprocess.Popen(
        [sys.executable, "-m", "bleepstore", *arguments],
        env=server.environment() | place | environ,
        cwd=server.data_dir.parent,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )


def command(server: RunningServer, *arguments: str | Path, status: int = 0, **environ: str) -> tuple[str, str]:
    """Check a command's exit status, and return its output and its errors."""
    with start_command(server, *arguments, **environ) as process:
        try:
            out, err = process.communicate(timeout=LONG_PATIENCE_S)
        finally:
            process.kill()
    assert process.returncode == status, out + err
    return out, err
