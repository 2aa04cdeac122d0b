"""The directory in which the power-loss tests record a server and rebuild the states of its disk."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

MEMORY = Path("/dev/shm")  # used if large enough, because each state is read once and synced often
MEMORY_MIN_BYTES = 2 << 30


@pytest.fixture
def folder() -> Iterator[Path]:
    has_room = MEMORY.is_dir() and shutil.disk_usage(MEMORY).free >= MEMORY_MIN_BYTES
    with TemporaryDirectory(dir=MEMORY if has_room else None) as directory:
        yield Path(directory)
