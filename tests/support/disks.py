"""Mounts separate file systems for tests. This requires root."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from tests.support.components import require, require_root


def mount_tmpfs(place: Path, size: str) -> None:
    """Mount a small in-memory file system. The caller must always call `unmount` afterwards."""
    require_root()
    made = subprocess.run([require("mount"), "-t", "tmpfs", "-o", f"size={size}", "tmpfs", str(place)], check=False)
    if made.returncode:
        pytest.skip("component missing: tmpfs mounts. Get it by: run where mount(2) is allowed")


def unmount(place: Path) -> None:
    """Unmount lazily, because a failed test may still hold a file open."""
    subprocess.run(["umount", "-l", str(place)], check=True)
