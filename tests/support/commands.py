"""Runs `bleepstore` commands against a server, as an operator on its machine would."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from tests.support.ports import free_port
from tests.support.servers import RunningServer
from tests.support.waiting import LONG_PATIENCE_S

MASTER_KEY = f"main:{'A' * 43}="


def administered(**more: str) -> dict[str, str]:
    """Return the variables of a server with the administration API and a master key."""
    return {
        "BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{free_port()}",
        "BLEEPSTORE_ENCRYPTION_KEYS": MASTER_KEY,
        **more,
    }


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
