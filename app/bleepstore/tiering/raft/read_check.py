"""Records whether this node can read from the cold tier. Only one node ships, but all serve evicted objects.

    DATA_DIR/cold-tier-error    why the last read failed; absent after a success

The shipper's process makes the reads. Status checks only read this file, so they never wait for the storage service.
"""

from __future__ import annotations

import os
from contextlib import suppress
from typing import Final

from bleepstore.storage.local import files
from bleepstore.util import durable_files

FILE: Final = "cold-tier-error"


def last_error(data_dir: str) -> str:
    """Return why this node's last read failed, or ""."""
    with suppress(OSError), open(os.path.join(data_dir, FILE), errors="replace") as file:
        return file.read()
    return ""


def record(data_dir: str, reason: str) -> None:
    """Record why a read failed, or "" after a success. Raises: OSError."""
    path = os.path.join(data_dir, FILE)
    if not reason:
        files.unlink(path)
    elif reason != last_error(data_dir):
        durable_files.replace(path, reason.encode(errors="replace"))
