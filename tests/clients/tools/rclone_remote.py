"""Runs rclone, configured as described in docs/connect/clients.md, and provides files for it."""

from __future__ import annotations

import os
import secrets
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.clients.tools.drivers import run
from tests.clients.tools.scenarios import PART_BYTES
from tests.support.components import require
from tests.support.servers import RunningServer

TREE = {
    "a.txt": b"a",
    "dir/b c.txt": b"b" * 1000,
    "dir/deep/ü+%?#.txt": b"",
    "dir/large": secrets.token_bytes(2 * PART_BYTES + 9),
}


@dataclass
class Rclone:
    command: list[str]
    environ: Mapping[str, str]
    home: Path

    def __call__(self, *arguments: str, stdin: bytes = b"", expect: int = 0) -> str:
        return run([*self.command, *arguments], environ=self.environ, cwd=self.home, stdin=stdin, expect=expect)

    def files(self, where: str) -> list[str]:
        return sorted(self("lsf", "--recursive", "--files-only", where).splitlines())


@pytest.fixture
def rclone(service: RunningServer, tmp_path: Path) -> Rclone:
    config = tmp_path / "rclone.conf"
    config.write_text(
        f"[store]\ntype = s3\nprovider = Other\naccess_key_id = {service.access_key}\n"
        f"secret_access_key = {service.secret_key}\nendpoint = {service.endpoint}\nregion = us-east-1\n"
    )
    environ = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "RCLONE_CONFIG": str(config)}
    flags = ["--s3-upload-cutoff", "5M", "--s3-chunk-size", "5M", "--retries", "1", "--low-level-retries", "1"]
    return Rclone([require("rclone"), *flags], environ, tmp_path)


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    for name, content in TREE.items():
        path = tmp_path / "tree" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
        os.utime(path, (1_600_000_000.123, 1_600_000_000.123))
    return tmp_path / "tree"
