"""A counter in the metadata that only grows. If it is found lower than it was, the metadata went back in time.

    note "ticks"    {session: the count that it has reached}, for the last SESSIONS_MAX sessions, by rising count

It stands in for `MetadataStore.progress` in engines that have none. There are two witnesses of what it was: the mark in
each place, which outlives the server, and the memory of each process. The count is kept by session, so restored
metadata cannot catch up with a mark that nobody has looked at yet.
"""

from __future__ import annotations

import json
from typing import Final

from bleepstore.core.ownership.marker import Mark
from bleepstore.metadata.base import MetadataStore, attempts_at

NOTE: Final = "ticks"
TICK_S: Final = 5.0  # how often running servers count, if their metadata are in a database server
SESSIONS_MAX: Final = 16


class Ticks:
    """One process's view of the counter. Thread-safe.

    Any read that finds less than this process has seen before sets `went_back`. `is_needed` is False for
    an engine that reports its own progress, or keeps nothing.
    """

    def __init__(self, metadata: MetadataStore) -> None:
        self.went_back = False
        self._metadata = metadata
        self.is_needed = type(metadata).progress is MetadataStore.progress and not metadata.is_volatile
        self._seen: dict[str, int] = {}
        self._after_last_turn: dict[str, int] | None = None

    def read(self) -> dict[str, int]:
        """Return the counts by session."""
        return self._read()[1]

    def count(self, session: str) -> int:
        """Raise the count in a session and return it, or 0 if the engine needs no counter. Raises: SlowDown."""
        for _ in attempts_at("the store's counter") if self.is_needed else ():
            text, counts = self._read()
            count = max(counts.values(), default=0) + 1
            others = [item for item in counts.items() if item[0] != session]
            counts = dict([*others, (session, count)][-SESSIONS_MAX:])
            if self._metadata.put_note(NOTE, json.dumps(counts), text):  # else another process has just counted
                self._seen = counts
                return count
        return 0

    def take_turn(self, session: str) -> None:
        """Count, unless another process has since the last call. So all servers together write once in TICK_S."""
        if self.read() == self._after_last_turn:
            self.count(session)
        self._after_last_turn = self._seen

    def is_behind(self, mark: Mark) -> bool:
        """Return whether the metadata have not come as far as a mark says. Read the mark before calling this."""
        return _lacks(self.read(), mark.session, mark.ticks) or mark.progress > self._metadata.progress()

    def _read(self) -> tuple[str | None, dict[str, int]]:
        # Take what was seen before reading: another thread may see a later count meanwhile.
        last = list(self._seen.items())[-1:]
        text = self._metadata.note(NOTE) if self.is_needed else None
        counts: dict[str, int] = json.loads(text or "{}")
        if any(_lacks(counts, session, count) for session, count in last):
            self.went_back = True
        self._seen = counts
        return text, counts


def _lacks(counts: dict[str, int], session: str, count: int) -> bool:
    """Return whether a session has not reached a count. One that made room for others was below all of them."""
    dropped_below = min(counts.values()) if len(counts) >= SESSIONS_MAX else 0
    return counts.get(session, dropped_below) < count
