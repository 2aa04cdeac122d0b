"""Keeps the sweep away from the blobs that running downloads have yet to read.

An open file outlives its deletion, but the later parts of an object are not open yet, and most backends keep nothing
open. So each worker regularly restarts the grace period of any garbage that its long downloads are reading. Nothing is
written for a download that is short, or whose object still exists. If the worker dies, the grace period simply ends.
"""

from __future__ import annotations

import logging
from typing import Final

from bleepstore import runtime
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store

RENEWALS: Final = 4  # in each grace period
EVERY_MIN_S: Final = 0.25
RETRY_S: Final = 1.0

_log = logging.getLogger("bleepstore.sweep")


def renew_holds(store: Store) -> float:
    """Postpone the garbage that long downloads are reading. Return the seconds until that is due again."""
    every_s = max(store.garbage_grace_s / RENEWALS, EVERY_MIN_S)
    held = store.downloads.held(store.monotonic(), every_s)
    if held and not store.mode.refusal(Effect.CHANGE):
        try:
            store.metadata.postpone_garbage(held, store.now_ms())
        except Exception as error:  # the loop must outlive any fault of the metadata
            _log.warning("sweep.holds_not_renewed", extra={"reason": str(error)})
            return min(every_s, RETRY_S)
    return every_s


def renew_holds_forever(store: Store) -> None:
    while True:
        runtime.sleep(renew_holds(store))
