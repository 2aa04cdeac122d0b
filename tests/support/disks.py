"""Mounts separate file systems for tests. This requires root."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.components import require, require_root


def mount_tmpfs(place: Path, size: str) -> None:
    """Mount a small in-memory file system. The caller must always call `unmount` afterwards."""
    require_root()
    made = subprocess.run([require("mount"), "-t", "tmpfs", "-o", f"size={size}", "tmpfs", str(place)], check=False)
    if made.returncode:
        pytest.skip("component missing: tmpfs mounts. Get it by: run where mount(2) is allowed")


@contextmanager
def mounted_image(folder: Path, kind: str, *options: str) -> Iterator[Path]:
    """Yield the root of a new file system, which `mkfs` has made with these options in a sparse file."""
    require_root()
    image, root = folder / "image", folder / "root"
    root.mkdir()
    with image.open("wb") as file:
        file.truncate(4 << 30)
    subprocess.run([require(f"mkfs.{kind}"), "-q", *options, image], check=True)
    subprocess.run([require("mount"), "-o", "loop", image, root], check=True)
    try:
        yield root
    finally:
        unmount(root)


def unmount(place: Path) -> None:
    """Unmount lazily, because a failed test may still hold a file open."""
    subprocess.run(["umount", "-l", str(place)], check=True)
