"""The progress counter: a counter in the metadata that only increases, so a lower value reveals a rollback.

    property "ticks"    {session: its highest count}, for the last SESSIONS_MAX sessions, in ascending order of count

The counter replaces `MetadataStore.progress` in engines that do not implement it. It is compared with two copies of its
earlier value: one in each ownership marker, which outlives the server, and one in each process's memory. Counts are
kept per session, so restored metadata cannot catch up with a marker before that marker is checked.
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

    Any read that finds a lower value than this process saw before sets `went_back`. `is_needed` is False if the engine
    reports its own progress or keeps its data only in memory.
    """

    def __init__(self, metadata: MetadataStore) -> None:
        self.went_back = False
        self._metadata = metadata
        self.is_needed = type(metadata).progress is MetadataStore.progress and not metadata.is_volatile
        self._seen: dict[str, int] = {}
        self._after_last_advance: dict[str, int] | None = None

    def read(self) -> dict[str, int]:
        """Return the counts by session."""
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
        """Increment the counter, unless another process has done so since the last call.

        All servers together therefore write it about once per TICK_S.
        """
        if self.read() == self._after_last_advance:
            self.count(session)
        self._after_last_advance = self._seen

    def is_behind(self, marker: OwnershipMarker) -> bool:
        """Return whether the metadata has less progress than a marker records. Read the marker before calling this."""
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
    """Return whether a session's count is below `count`.

    A session that was dropped to make room had a lower count than all remaining sessions.
    """
    dropped_below = min(counts.values()) if len(counts) >= SESSIONS_MAX else 0
    return counts.get(session, dropped_below) < count
