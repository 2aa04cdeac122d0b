"""GC pins, which pause garbage collection while a backup copies the blobs that its snapshot needs.

A pin is a record in the metadata with an expiry time. A running backup keeps renewing its pin. If the backup is killed,
the pin expires after PIN_TTL_MS and garbage collection resumes.

The garbage collector first marks blobs for deletion, then checks for pins, and only then deletes the blobs. This order
leaves no race:

* If a blob was marked before the pin was set, the backup's snapshot does not refer to the blob.
* If a blob was marked afterwards, the collector sees the pin and does not delete the blob.

Pins are only an optimisation. A backup is correct without one, because it checks every blob and takes another snapshot
if a blob is gone.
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
PIN_TTL_MS: Final = 120_000
RENEW_EVERY_S: Final = 30.0
TRIES_MAX: Final = 100


def is_pinned(metadata: MetadataStore, now_ms: int) -> bool:
    """Return whether any backup has paused garbage collection, that is, holds a GC pin that has not expired.

    A pin that expires more than PIN_TTL_MS from now was written with a wrong clock, and is ignored.
    """
    return any(now_ms < until_ms <= now_ms + PIN_TTL_MS for until_ms in _pins(metadata.note(NOTE)).values())


def set_pin(metadata: MetadataStore, backup: str, now_ms: int) -> bool:
    """Set or renew a backup's GC pin, which pauses garbage collection for the next PIN_TTL_MS milliseconds.

    Return whether the backup already had a valid pin before this call.
    """
    return _change(metadata, backup, now_ms, now_ms + PIN_TTL_MS)


def release(metadata: MetadataStore, backup: str, now_ms: int) -> None:
    _change(metadata, backup, now_ms, 0)


def _change(metadata: MetadataStore, backup: str, now_ms: int, until_ms: int) -> bool:
    for _ in range(TRIES_MAX):
        text = metadata.note(NOTE)
        pins = _pins(text)
        lasted = now_ms < pins.get(backup, 0) <= now_ms + PIN_TTL_MS
        others = {
            name: until for name, until in pins.items() if name != backup and now_ms < until <= now_ms + PIN_TTL_MS
        }
        new = json.dumps(others | ({backup: until_ms} if until_ms else {}))
        if new == text or metadata.put_note(NOTE, new, text):
            return lasted
    return False


def _pins(text: str | None) -> dict[str, int]:
    try:
        found = json.loads(text or "{}")
        return {str(name): int(until_ms) for name, until_ms in found.items()}
    except (ValueError, TypeError, AttributeError):
        return {}


class GcPin:
    """Pauses garbage collection for one backup, by keeping an expiring record (a pin) in the metadata. Not thread-safe.

    If the pin cannot be written because the metadata disk is full, the backup continues without it. If garbage
    collection then deletes a blob that the backup needs, the backup tries again with a fresh copy of the metadata.
    """

    def __init__(self, store: Store, backup: str, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._store = store
        self._backup = backup
        self._monotonic = monotonic
        self._until_s: float | None = None  # None while no pin is set
        self._renewed_s = 0.0

    def begin(self, seconds: float) -> None:
        """Pause garbage collection for at most `seconds`."""
        self._until_s = self._monotonic() + seconds
        self._renewed_s = self._monotonic()
        self._put()

    def renew(self) -> None:
        """Keep garbage collection paused by renewing the pin when a renewal is due. Call this often.

        Once the duration that was passed to `begin()` has elapsed, the pin is released instead.
        """
        now_s = self._monotonic()
        if self._until_s is None:
            return
        if now_s >= self._until_s:
            self.end()
        elif now_s - self._renewed_s >= RENEW_EVERY_S:
            self._extend()

    def has_lasted(self) -> bool:
        """Return whether garbage collection has been paused without interruption since `begin()` was called.

        If so, the garbage collector cannot have deleted any blobs in that time.
        """
        return self._until_s is not None and self._extend()

    def end(self) -> None:
        if self._until_s is not None:
            self._until_s = None
            with suppress(S3Error):  # the pin expires anyway
                release(self._store.metadata, self._backup, self._store.now_ms())

    def _extend(self) -> bool:
        self._renewed_s = self._monotonic()
        lasted = self._put()
        if not lasted:
            self.end()
        return lasted

    def _put(self) -> bool:
        try:
            return set_pin(self._store.metadata, self._backup, self._store.now_ms())
        except S3Error:
            return False
