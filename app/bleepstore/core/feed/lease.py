"""A lease that changes hands within seconds and needs no shared clock.

`MetadataStore.lease` compares expiry times, on which two machines can disagree by a minute. That suits the sweep, but
events must not wait so long after a crash. This lease is a system property that its holder keeps rewriting:

    {"holder": [MACHINE, PID, TOKEN] or null, "beat": 17, "error": "the reason for the last failure, if it persists"}

Another process takes over when it has seen the same text for TTL_S on its own monotonic clock. If the holder was a
process on the same machine and no longer exists, it takes over immediately.
"""

from __future__ import annotations

import json
import os
import secrets
from contextlib import suppress
from typing import Final

from bleepstore.core.clock.store_clock import boot_id
from bleepstore.core.store import Store

NOTE_PREFIX: Final = "feed.lease."
TTL_S: Final = 10.0
RENEW_EVERY_S: Final = 3.0
ERROR_MAX_CHARS: Final = 500


class Lease:
    """One process's attempts to hold the lease of a consumer."""

    def __init__(self, store: Store, name: str) -> None:
        self.error = ""  # published with the next renewal
        self._store = store
        self._note = NOTE_PREFIX + name
        self._holder: list[object] = [_machine(), os.getpid(), secrets.token_hex(4)]
        self._seen: str | None = None
        self._seen_s = 0.0
        self._renewed_s: float | None = None
        self._abstains_until_s = 0.0
        self._beat = 0

    @property
    def is_held(self) -> bool:
        return self._renewed_s is not None and self._store.monotonic() - self._renewed_s < TTL_S

    def keep(self) -> None:
        """Renew the lease if that is due, or take it if it is free. Call this about once a second."""
        if self._store.why_read_only():  # such a store delivers nothing (I13)
            self._renewed_s = None
            return
        started_s = self._store.monotonic()
        if self._renewed_s is not None and started_s - self._renewed_s < RENEW_EVERY_S:
            return
        if started_s < self._abstains_until_s:
            return
        text = self._store.metadata.note(self._note)
        if text != self._seen:
            self._seen, self._seen_s = text, self._store.monotonic()
        is_taken = False
        if not text or started_s - self._seen_s >= TTL_S or self._may_replace(json.loads(text)["holder"]):
            is_taken = self._write(self._holder, text)
        self._renewed_s = started_s if is_taken else None

    def release(self, abstain_s: float = 0.0) -> None:
        """Give up the lease, and leave it to other processes for `abstain_s`."""
        self._renewed_s, self._abstains_until_s = None, self._store.monotonic() + abstain_s
        text = self._store.metadata.note(self._note)
        if text and json.loads(text)["holder"] == self._holder:
            self._write(None, text)

    def _write(self, holder: list[object] | None, expected: str | None) -> bool:
        self._beat += 1
        text = json.dumps({"holder": holder, "beat": self._beat, "error": self.error[:ERROR_MAX_CHARS]})
        return self._store.metadata.put_note(self._note, text, expected)

    def _may_replace(self, holder: list[object] | None) -> bool:
        if holder is None or holder == self._holder:
            return True
        machine, pid, _ = holder
        return machine == self._holder[0] and not os.path.exists(f"/proc/{pid}")


def last_error(store: Store, name: str) -> str:
    """Return the reason why a consumer is failing, or "" if it is not. The reason can be a few seconds old."""
    text = store.metadata.note(NOTE_PREFIX + name)
    return str(json.loads(text)["error"]) if text else ""


def _machine() -> str:
    """Return a name that two processes share only if their process ids are comparable."""
    with suppress(OSError):
        return f"{boot_id()}/{os.getuid()}/{os.readlink('/proc/self/ns/pid')}"
    return secrets.token_hex(8)
