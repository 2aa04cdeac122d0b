"""Runs `bleepstore lifecycle preview` on a server's data."""

from __future__ import annotations

import subprocess
import sys

from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S


def preview(server: RunningServer, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "bleepstore", "lifecycle", "preview", "--data-dir", str(server.data_dir)]
    return subprocess.run(
        [*command, *arguments], env=server.environment(), capture_output=True, text=True, timeout=PATIENCE_S
    )
