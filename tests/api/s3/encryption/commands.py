"""Runs a command on a server's data, with other master keys than the server's."""

from __future__ import annotations

import subprocess
import sys

from tests.support.servers import RunningServer


def command(server: RunningServer, *arguments: str, **environ: str) -> subprocess.CompletedProcess[str]:
    run = [sys.executable, "-m", "bleepstore", *arguments, "--data-dir", str(server.data_dir)]
    kept = {name: value for name, value in server.environment().items() if not name.startswith("BLEEPSTORE_ENCRYPTION")}
    return subprocess.run(run, env=kept | environ, capture_output=True, text=True, timeout=120)
