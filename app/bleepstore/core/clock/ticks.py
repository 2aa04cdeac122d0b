"""The progress counter, which detects that the metadata was rolled back to an older state.

The counter is stored in the metadata and only ever increases. Copies of its value are kept outside the metadata, so a
stored value that is lower than a copy reveals a rollback. Each process keeps a copy in memory. Another copy survives
restarts: it is in the ownership marker, a small document that is stored alongside the blobs.

Each session (one run of a server) has its own count. If all sessions shared one count, a server that started on
restored metadata could increment that count until it reached the marker's copy, which would hide the rollback. With
separate counts, the old session's count stays too low.

The counts of the last SESSIONS_MAX sessions are stored in ascending order under the name "ticks" (see
`MetadataStore.note`). Engines that implement `MetadataStore.progress` do not need this counter.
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
        """Return the stored counts, which reveal metadata rollbacks, by the id of each recent server run (session)."""
        return self._read()[1]

    def count(self, session: str) -> int:
        """Increment the rollback-detection counter for one server run (`session`), and return the new count.

        Return 0 if the metadata engine needs no such counter. Raises: SlowDown.
        """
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
        """Increment the rollback-detection counter, unless another process has done so since this method's last call.

        With a remote metadata engine, every worker calls this once per TICK_S. Because a worker skips the write when
        another has made it, the counter is written only about once per TICK_S in total.
        """
        if self.read() == self._after_last_advance:
            self.count(session)
        self._after_last_advance = self._seen

    def is_behind(self, marker: OwnershipMarker) -> bool:
        """Return whether the metadata has been rolled back to a state from before `marker` was written.

        The marker is stored alongside the blobs, and holds copies of counters in the metadata that only ever increase.
        A lower value in the metadata therefore reveals a rollback.

        Read `marker` before calling this method. A marker that was read after the metadata could hold newer values,
        which would look like a rollback.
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
    """Return whether the count that `counts` holds for a server run (`session`) is lower than `count`.

    A missing session normally counts as 0. However, `counts` keeps only the SESSIONS_MAX highest counts, so if it is
    full, the session may have been dropped. The lowest remaining count is then used, as an upper bound for the dropped
    one.
    """
    dropped_below = min(counts.values()) if len(counts) >= SESSIONS_MAX else 0
    return counts.get(session, dropped_below) < count
