"""Keeps the sweep away from the blobs that running downloads have yet to read.

An open file outlives its deletion, but the later parts of an object are not open yet, and most backends keep nothing
open. So each worker regularly restarts the grace period of any garbage that its long downloads are reading. Nothing is
written for a download that is short, or whose object still exists. If the worker dies, the grace period simply ends.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from itertools import count
from typing import TYPE_CHECKING, Final
from weakref import WeakValueDictionary

from bleepstore import runtime
from bleepstore.domain.types import BlobRef, GarbageKind

if TYPE_CHECKING:
    from bleepstore.core.store import Store

HOLD_MAX_S: Final = 24 * 3_600
RENEWALS: Final = 4  # in each grace period
EVERY_MIN_S: Final = 0.25
RETRY_S: Final = 1.0

_log = logging.getLogger("bleepstore.sweep")


class Hold:
    """What a download is reading: a blob, the parts of an upload, or both. The hold ends with its last reference."""

    __slots__ = ("__weakref__", "blob", "since_s", "upload_id")

    def __init__(self, since_s: float, blob: BlobRef | None, upload_id: str | None) -> None:
        self.since_s, self.blob, self.upload_id = since_s, blob, upload_id


class Downloads:
    """The holds of this process's downloads."""

    def __init__(self) -> None:
        self._holds = WeakValueDictionary[int, Hold]()
        self._numbers = count()

    def hold(self, now_s: float, *, blob: BlobRef | None = None, upload_id: str | None = None) -> Hold:
        hold = self._holds[next(self._numbers)] = Hold(now_s, blob, upload_id)
        return hold

    def held(self, now_s: float, age_min_s: float) -> list[tuple[GarbageKind, str]]:
        """Return what the downloads that began at least `age_min_s` ago are reading."""
        holds = [each for ref in self._holds.valuerefs() if (each := ref())]
        long = [each for each in holds if age_min_s <= now_s - each.since_s < HOLD_MAX_S]
        found = {(GarbageKind.BLOB, str(each.blob)) for each in long if each.blob}
        return sorted(found | {(GarbageKind.MANIFEST, each.upload_id) for each in long if each.upload_id})


def renew_holds(store: Store) -> float:
    """Postpone the garbage that long downloads are reading. Return the seconds until that is due again."""
    every_s = max(store.garbage_grace_s / RENEWALS, EVERY_MIN_S)
    held = store.downloads.held(store.monotonic(), every_s)
    if held and not store.why_read_only():
        try:
            store.metadata.postpone_garbage(held, store.now_ms())
        except Exception as error:  # the loop must outlive any fault of the metadata
            _log.warning("sweep.holds_not_renewed", extra={"reason": str(error)})
            return min(every_s, RETRY_S)
    return every_s


def renew_holds_forever(store: Store, sleep: Callable[[float], object] = runtime.sleep) -> None:
    while True:
        sleep(renew_holds(store))
