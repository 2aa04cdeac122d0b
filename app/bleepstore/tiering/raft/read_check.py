"""Finds out whether this node can read from the cold tier. Only one node ships, but all serve evicted objects.

    DATA_DIR/cold-tier-error    why the last read failed; absent after a success

The shipper's process makes the reads. Status checks only read this file, so they never wait for the storage service.
"""

from __future__ import annotations

import os
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from bleepstore.runtime.back_off import pause_after
from bleepstore.storage.local import files
from bleepstore.util import durable_files

if TYPE_CHECKING:
    from bleepstore.tiering.tier import Tier

FILE: Final = "cold-tier-error"
CHECK_EVERY_S: Final = 10.0
RETRY_MIN_S: Final = 1.0


def last_error(data_dir: str) -> str:
    """Return why this node's last read failed, or ""."""
    with suppress(OSError), open(os.path.join(data_dir, FILE), errors="replace") as file:
        return file.read()
    return ""


def run(tier: Tier) -> None:
    """Read the cold tier's ownership marker periodically, and record the outcome. This never returns."""
    from bleepstore.tiering.cold import reason_of  # the supervisor needs only `last_error`
    from bleepstore.tiering.tasks import log_failure

    failures = 0
    while True:
        try:
            tier.cold.storage.read_mark()
            reason = ""
            failures = 0
        except Exception as error:
            reason = reason_of(error)
            failures += 1
        try:
            _record(tier.hot.data_dir, reason)
        except OSError as error:
            log_failure("read check", error)
        time.sleep(pause_after(failures, RETRY_MIN_S, CHECK_EVERY_S) or CHECK_EVERY_S)


def _record(data_dir: str, reason: str) -> None:
    path = os.path.join(data_dir, FILE)
    if not reason:
        files.unlink(path)
    elif reason != last_error(data_dir):
        durable_files.replace(path, reason.encode(errors="replace"))
