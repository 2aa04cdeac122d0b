"""The progress counter, which detects that the metadata was rolled back to an older state.

The counter is stored in the metadata and only ever increases, so a lower value reveals a rollback. It is used with
engines that do not implement `MetadataStore.progress`.

Each session (one run of a server) has its own count. The system property "ticks" maps each of the last SESSIONS_MAX
sessions to its highest count, in ascending order of count.

To detect a rollback, the stored count is compared with an earlier count that was kept outside the metadata. Each
process keeps such a count in memory. Each ownership marker also contains a count, which outlives the server.

With a single count for all sessions, a server that started on restored metadata could catch up with the count in a
marker, and so hide the rollback. Separate counts prevent this, because the server increments only the count of its new
session.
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
    """Reads and increments the progress counter, a number in the metadata that reveals rollbacks. Thread-safe.

    The attribute `went_back` becomes True when a read finds a lower count than this process saw earlier, which means
    that the metadata was rolled back.

    The attribute `is_needed` is False if the engine needs no such counter, because it reports its own progress
    (`MetadataStore.progress`) or keeps its data only in memory.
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
    """Return whether the stored progress counters (`counts`) show that `session` has not reached the value `count`.

    At most SESSIONS_MAX sessions are stored, and those with the lowest counts are dropped to make room. If `counts` is
    full and does not contain the session, the session may have been dropped. Its count was then below all the remaining
    counts, so the lowest of those is used in its place.
    """
    dropped_below = min(counts.values()) if len(counts) >= SESSIONS_MAX else 0
    return counts.get(session, dropped_below) < count
