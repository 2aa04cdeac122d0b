"""Helpers for servers that have a main backend and a named backend, both in local directories."""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path
from typing import Any

MIB = 1 << 20


def flags(root: Path, *, inline_max_bytes: int = 0, **entry: Any) -> list[str]:
    """Return the flags for a backend named "cold" with the settings in `entry`.

    By default it is local, in root/cold.
    """
    local = {} if "backend" in entry else {"backend": "local", "local": {"root_dir": str(root / "cold")}}
    cold = {**local, **entry}
    return [
        "--storage.backends", json.dumps({"cold": cold}),
        "--storage.inline_max_bytes", str(inline_max_bytes),
    ]  # fmt: skip


def blobs(directory: Path) -> list[int]:
    """Return the sizes of the blobs in a local backend's directory, in ascending order."""
    sizes = []
    for path in (directory / "blobs").glob("*/*/*"):
        with suppress(FileNotFoundError):  # the server's sweep has just deleted it
            sizes.append(path.stat().st_size)
    return sorted(sizes)


def body(seed: int, size: int = 100_000) -> bytes:
    line = bytes((seed + index) % 251 for index in range(1_000))
    return (line * (size // 1_000 + 1))[:size]
