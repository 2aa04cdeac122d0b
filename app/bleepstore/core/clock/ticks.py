"""The progress counter, which detects that the metadata was rolled back to an older state.

The counter is stored in the metadata, and holds one count for each session (one run of a server). A count only ever
increases. It is also copied to two places that a rollback does not affect: each process's memory, and the ownership
marker (a small document alongside the blobs, which survives restarts). If the marker says that a session reached 120
but the metadata says 100, the metadata was rolled back.

A single count for all sessions would not be enough. A server that started on the restored metadata could count from 100
back up to 120 and hide the rollback. With separate counts, the old session's count stays at 100, so the rollback can
still be detected.

The counts of the last SESSIONS_MAX sessions are stored in ascending order under the name "ticks" (see
`MetadataStore.note`). Engines that implement `MetadataStore.progress` do not need this counter.
"""

from __future__ import annotations

from typing import Final

from bleepstore.core.ownership.marker import OwnershipMarker
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.system_property import Property

_COUNTS: Final[Property[dict[str, int]]] = properties.TICKS.as_json()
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
        """Return the tick counter of each recent server run, keyed by the run's session id."""
        seen = self._seen
        return self._compared(seen, _COUNTS.read(self._metadata) if self.is_needed else {})

    def count(self, session: str) -> int:
        """Increment the rollback-detection counter for one server run (`session`), and return the new count.

        Return 0 if the metadata engine needs no such counter. Raises: SlowDown.
        """
        if not self.is_needed:
            return 0
        seen = self._seen

        def incremented(counts: dict[str, int]) -> dict[str, int]:
            nonlocal seen
            seen = self._compared(seen, counts)
            others = [item for item in counts.items() if item[0] != session]
            return dict([*others, (session, max(counts.values(), default=0) + 1)][-SESSIONS_MAX:])

        self._seen = counts = _COUNTS.update(self._metadata, incremented)
        return counts[session]

    def advance(self, session: str) -> None:
        """Increment the rollback-detection counter, unless another worker has done so since this worker's last call.

        With a remote metadata engine, every worker calls this once per TICK_S. The first worker increments the counter,
        and the others see the change and skip their write. This results in about one write per TICK_S in total.
        """
        if self.read() == self._after_last_advance:
            self.count(session)
        self._after_last_advance = self._seen

    def is_behind(self, marker: OwnershipMarker) -> bool:
        """Return whether the metadata has been rolled back to a state from before `marker` was written.

        The metadata has counters that only ever increase. The marker, which is stored alongside the blobs, records
        their values. A counter that is now lower than its recorded value therefore reveals a rollback.

        Read `marker` before calling this method. A marker that was read after the metadata could hold newer values,
        which would look like a rollback.
        """
        return _lacks(self.read(), marker.session, marker.ticks) or marker.progress > self._metadata.progress()

    def _compared(self, seen: dict[str, int], counts: dict[str, int]) -> dict[str, int]:
        """Check for a rollback. Take `seen` before reading `counts`, because another thread may see later counts."""
        if any(_lacks(counts, session, count) for session, count in list(seen.items())[-1:]):
            self.went_back = True
        self._seen = counts
        return counts


def _lacks(counts: dict[str, int], session: str, count: int) -> bool:
    """Return whether a server run (`session`) has definitely not reached `count`, according to `counts`."""
    # A missing session normally counts as 0. But `counts` keeps only the SESSIONS_MAX highest entries, so if it is
    # full, the session may have been evicted. Assume the highest value that it could have had: the lowest one left.
    dropped_below = min(counts.values()) if len(counts) >= SESSIONS_MAX else 0
    return counts.get(session, dropped_below) < count
