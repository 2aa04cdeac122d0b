"""The progress counter, which detects that the metadata was rolled back to an older state.

The counter is stored in the metadata and only ever increases, so a lower value reveals a rollback. It is used with
engines that do not implement `MetadataStore.progress`.

    property "ticks"    {session: its highest count}, for the last SESSIONS_MAX sessions, in ascending order of count

The stored count is compared with two copies of an earlier count. One copy is in each ownership marker, which outlives
the server, and the other is in each process's memory.

Each session (one run of a server) has its own count. A server that starts on restored metadata increments only its new
session's count, so it cannot hide the rollback by catching up with the count in a marker.
"""

from __future__ import annotations

import json
from typing import Final

from bleepstore.core.ownership.marker import OwnershipMarker
from bleepstore.metadata.base import MetadataStore, attempts_at

NOTE: Final = "ticks"
TICK_S: Final = 5.0  # how often running servers increment the counter, if their metadata is in a database server
SESSIONS_MAX: Final = 16


class Ticks:
    """Reads and increments the progress counter for one process. Thread-safe.

    `went_back` becomes True when a read finds a lower count than this process saw earlier, which means that the
    metadata was rolled back. `is_needed` is False if the engine implements `MetadataStore.progress` or keeps its data
    only in memory.
    """

    def __init__(self, metadata: MetadataStore) -> None:
        self.went_back = False
        self._metadata = metadata
        self.is_needed = type(metadata).progress is MetadataStore.progress and not metadata.is_volatile
        self._seen: dict[str, int] = {}
        self._after_last_advance: dict[str, int] | None = None

    def read(self) -> dict[str, int]:
        """Return the progress counter's value for each recent session, by session id."""
        return self._read()[1]

    def count(self, session: str) -> int:
        """Increment a session's count and return it, or return 0 if the engine needs no counter. Raises: SlowDown."""
        for _ in attempts_at("the store's counter") if self.is_needed else ():
            text, counts = self._read()
            count = max(counts.values(), default=0) + 1
            others = [item for item in counts.items() if item[0] != session]
            counts = dict([*others, (session, count)][-SESSIONS_MAX:])
            # Fails if another process has just incremented it.
            if self._metadata.put_note(NOTE, json.dumps(counts), text):
                self._seen = counts
                return count
        return 0

    def advance(self, session: str) -> None:
        """Increment the progress counter, unless another process has incremented it since the previous call.

        With a remote metadata engine, every worker calls this once per TICK_S. However many workers there are, the
        counter is written about once in that time.
        """
        if self.read() == self._after_last_advance:
            self.count(session)
        self._after_last_advance = self._seen

    def is_behind(self, marker: OwnershipMarker) -> bool:
        """Return whether the metadata is older than an ownership marker, judging by their progress counters.

        The caller must have read `marker` before this call. Otherwise a marker written in between would look like a
        rollback.
        """
        return _lacks(self.read(), marker.session, marker.ticks) or marker.progress > self._metadata.progress()

    def _read(self) -> tuple[str | None, dict[str, int]]:
        # Copy the last seen count before reading, because another thread may see a later count meanwhile.
        last = list(self._seen.items())[-1:]
        text = self._metadata.note(NOTE) if self.is_needed else None
        counts: dict[str, int] = json.loads(text or "{}")
        if any(_lacks(counts, session, count) for session, count in last):
            self.went_back = True
        self._seen = counts
        return text, counts


def _lacks(counts: dict[str, int], session: str, count: int) -> bool:
    """Return whether the count of `session` in `counts` is below `count`.

    `counts` holds at most SESSIONS_MAX sessions. If it is full and lacks the session, the session may have been dropped
    to make room. The lowest remaining count is then used, because any dropped session's count was lower still.
    """
    dropped_below = min(counts.values()) if len(counts) >= SESSIONS_MAX else 0
    return counts.get(session, dropped_below) < count
