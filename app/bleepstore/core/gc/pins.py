"""Holds garbage back while a backup copies the blobs that a snapshot needs.

A note in the metadata names each backup that needs this, and until when. The sweep reads the note after it has
condemned blobs and before it deletes them. This leaves no gap: blobs that were condemned before the hold began are in
no later snapshot, and blobs that are condemned after that are not deleted.

A backup renews its hold while it lives. Otherwise the hold ends after HOLD_MS, so a killed backup does not stop the
sweep for longer. The correctness of a backup does not depend on its hold: it looks for every blob, and takes another
snapshot if one is gone.
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.metadata.base import MetadataStore

NOTE: Final = "backup"
HOLD_MS: Final = 120_000
RENEW_EVERY_S: Final = 30.0
TRIES_MAX: Final = 100


def is_held(metadata: MetadataStore, now_ms: int) -> bool:
    """Return whether any backup holds garbage back now.

    A hold that lasts for more than HOLD_MS from now was written by a clock that was wrong, and is ignored.
    """
    return any(now_ms < until_ms <= now_ms + HOLD_MS for until_ms in _holds(metadata.note(NOTE)).values())


def hold(metadata: MetadataStore, backup: str, now_ms: int) -> bool:
    """Hold garbage back for HOLD_MS from now; return whether an earlier hold of this backup lasted until now."""
    return _change(metadata, backup, now_ms, now_ms + HOLD_MS)


def release(metadata: MetadataStore, backup: str, now_ms: int) -> None:
    _change(metadata, backup, now_ms, 0)


def _change(metadata: MetadataStore, backup: str, now_ms: int, until_ms: int) -> bool:
    for _ in range(TRIES_MAX):
        text = metadata.note(NOTE)
        holds = _holds(text)
        lasted = now_ms < holds.get(backup, 0) <= now_ms + HOLD_MS
        others = {name: until for name, until in holds.items() if name != backup and now_ms < until <= now_ms + HOLD_MS}
        new = json.dumps(others | ({backup: until_ms} if until_ms else {}))
        if new == text or metadata.put_note(NOTE, new, text):
            return lasted
    return False


def _holds(text: str | None) -> dict[str, int]:
    try:
        found = json.loads(text or "{}")
        return {str(name): int(until_ms) for name, until_ms in found.items()}
    except (ValueError, TypeError, AttributeError):
        return {}


class Hold:
    """The hold of one backup. Use by one thread.

    If the metadata take no writes because their disk is full, nothing is held back. The backup goes on, and may need
    another round.
    """

    def __init__(self, store: Store, backup: str, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._store = store
        self._backup = backup
        self._monotonic = monotonic
        self._until_s: float | None = None  # None: nothing is held back
        self._renewed_s = 0.0

    def begin(self, seconds: float) -> None:
        """Hold garbage back, for `seconds` at most."""
        self._until_s = self._monotonic() + seconds
        self._renewed_s = self._monotonic()
        self._put()

    def renew(self) -> None:
        """Renew the hold if that is due, or end it if its time is over. Call this often."""
        now_s = self._monotonic()
        if self._until_s is None:
            return
        if now_s >= self._until_s:
            self.end()
        elif now_s - self._renewed_s >= RENEW_EVERY_S:
            self._go_on()

    def has_lasted(self) -> bool:
        """Return whether the hold has lasted since `begin`, so that no garbage was deleted."""
        return self._until_s is not None and self._go_on()

    def end(self) -> None:
        if self._until_s is not None:
            self._until_s = None
            with suppress(S3Error):  # it ends by itself
                release(self._store.metadata, self._backup, self._store.now_ms())

    def _go_on(self) -> bool:
        self._renewed_s = self._monotonic()
        lasted = self._put()
        if not lasted:
            self.end()
        return lasted

    def _put(self) -> bool:
        try:
            return hold(self._store.metadata, self._backup, self._store.now_ms())
        except S3Error:
            return False


__all__ = ["HOLD_MS", "Hold", "hold", "is_held", "release"]
