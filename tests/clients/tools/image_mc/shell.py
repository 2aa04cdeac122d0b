"""Runs command lines as a container would, with the image's `mc` or the real one."""

from __future__ import annotations

import os
import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol

from tests import ROOT
from tests.support.nowhere import ADDRESS
from tests.support.servers import GUARD

OURS = ROOT / "app/bleepstore/container/mc"
INSTALLATION = Path(__file__).with_name("bin")  # our `mc` runs the `python` that it finds beside `bleepstore`
# `bleepstore healthcheck` asks 127.0.0.1, so a server on this address is in "another container".
ELSEWHERE = "127.0.0.2"
LINE_MAX_S = 240


class Keys(Protocol):
    endpoint: str
    access_key: str
    secret_key: str


@dataclass
class Shell:
    """Lines find the server in $URL, and its root's keys in $KEYS."""

    home: Path
    server: Keys
    program: Path = OURS
    environ: dict[str, str] = field(default_factory=dict)

    def __call__(self, line: str) -> subprocess.CompletedProcess[str]:
        self.home.mkdir(exist_ok=True)
        environ = {
            "PATH": f"{self.program.parent}:{INSTALLATION}:{os.environ['PATH']}",
            "PYTHON": sys.executable,
            "PYTHONPATH": f"{ROOT}/app:{GUARD}",
            "HOME": str(self.home),
            "TMPDIR": str(self.home),
            "MC_UPDATE": "off",
            "BLEEPSTORE_SERVER_PORT": ADDRESS.rpartition(":")[2],
            "BLEEPSTORE_DATA_DIR": str(self.home / "volume"),  # so that no running server is taken for its own
            "URL": self.server.endpoint,
            "KEYS": f"{self.server.access_key} {self.server.secret_key}",
            **self.environ,
        }
        return subprocess.run(
            ["sh", "-ec", line], env=environ, cwd=self.home, input="", capture_output=True, text=True,
            timeout=LINE_MAX_S, check=False,
        )  # fmt: skip

    def expect(self, code: int, line: str) -> str:
        """Run a line, check its exit code, and return all that it has printed."""
        done = self(line)
        said = done.stdout + done.stderr
        assert done.returncode == code, f"{self.program}: {line}: {done.returncode}: {said}"
        assert "Traceback" not in said, said
        return said
