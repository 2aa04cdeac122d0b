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
from contextlib import suppress
from typing import Final

from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.system_property import compact_json

PIN_TTL_MS: Final = 120_000
RENEW_EVERY_S: Final = 30.0


def is_pinned(metadata: MetadataStore, now_ms: int) -> bool:
    """Return whether any backup has paused garbage collection, that is, holds a GC pin that has not expired.

    A pin that expires more than PIN_TTL_MS from now was written with a wrong clock, and is ignored.
    """
    return bool(_valid(properties.GC_PINS.read(metadata), now_ms))


def set_pin(metadata: MetadataStore, backup: str, now_ms: int) -> bool:
    """Set or renew a backup's GC pin, which pauses garbage collection for the next PIN_TTL_MS milliseconds.

    Return whether the backup already had a valid pin before this call.
    """
    return _change(metadata, backup, now_ms, now_ms + PIN_TTL_MS)


def release(metadata: MetadataStore, backup: str, now_ms: int) -> None:
    _change(metadata, backup, now_ms, 0)


def _change(metadata: MetadataStore, backup: str, now_ms: int, until_ms: int) -> bool:
    lasted = False

    def edited(text: str) -> str:
        nonlocal lasted
        pins = _valid(text, now_ms)
        lasted = pins.pop(backup, None) is not None
        return compact_json(pins | ({backup: until_ms} if until_ms else {}))

    properties.GC_PINS.update(metadata, edited)
    return lasted


def _valid(text: str, now_ms: int) -> dict[str, int]:
    try:
        return {name: until for name, until in json.loads(text).items() if now_ms < int(until) <= now_ms + PIN_TTL_MS}
    except ValueError, TypeError, AttributeError:
        return {}


class GcPin:
    """Pauses garbage collection for one backup, by keeping an expiring record (a pin) in the metadata. Not thread-safe.

    If the pin cannot be written because the metadata disk is full, the backup continues without it. If garbage
    collection then deletes a blob that the backup needs, the backup tries again with a fresh copy of the metadata.
    """

    def __init__(self, store: Store, backup: str) -> None:
        self._store = store
        self._backup = backup
        self._until_s: float | None = None  # None while no pin is set
        self._renewed_s = 0.0

    def begin(self, seconds: float) -> None:
        """Pause garbage collection for at most `seconds`."""
        self._until_s = time.monotonic() + seconds
        self._renewed_s = time.monotonic()
        self._put()

    def renew(self) -> None:
        """Keep garbage collection paused by renewing the pin when a renewal is due. Call this often.

        Once the duration that was passed to `begin()` has elapsed, the pin is released instead.
        """
        now_s = time.monotonic()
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
        self._renewed_s = time.monotonic()
        lasted = self._put()
        if not lasted:
            self.end()
        return lasted

    def _put(self) -> bool:
        try:
            return set_pin(self._store.metadata, self._backup, self._store.now_ms())
        except S3Error:
            return False
