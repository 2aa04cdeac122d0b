"""Runs Compose on one project."""

from __future__ import annotations

import subprocess
import urllib.request
from dataclasses import dataclass

from tests.support.waiting import PATIENCE_S


@dataclass
class Compose:
    command: list[str]
    ports: dict[str, str]

    def __call__(self, *arguments: str) -> str:
        done = subprocess.run([*self.command, *arguments], capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def status(self, place: str) -> int:
        port, path = place[1:].split("/", 1)
        with urllib.request.urlopen(f"http://127.0.0.1:{self.ports[port]}/{path}", timeout=PATIENCE_S) as answer:
            return int(answer.status)
