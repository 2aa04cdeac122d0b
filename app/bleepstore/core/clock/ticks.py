"""The progress counter, which detects that the metadata was rolled back to an older state.

The counter is stored in the metadata, and holds one count for each session (one run of a server). A count only ever
increases. It is also copied to two places that a rollback does not affect: each process's memory, and the ownership
marker (a small document alongside the blobs, which survives restarts). If the marker says that a session reached 120
but the metadata says 100, the metadata was rolled back.

A single count for all sessions would not be enough. A server that started on the restored metadata could count from 100
back up to 120 and hide the rollback. With separate counts, the old session's count stays at 100, so the rollback can
still be detected.

With rqlite, the counter rests while nothing else is committed, because a rollback then has nothing to lose. The next
increment makes up for the rounds that were skipped. A process that starts on rolled-back metadata therefore needs as
long to reach the lost count as if the counter had never rested.

The counts of the last SESSIONS_MAX sessions are stored in ascending order under the name "ticks" (see
`MetadataStore.note`). Engines that implement `MetadataStore.progress` do not need this counter.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from bleepstore.core.ownership.marker import OwnershipMarker
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore, attempts_at
from bleepstore.metadata.features.upkeep import Position, Proposal, Swap
from bleepstore.metadata.features.upkeep_engines import upkeep_tables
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

    The attribute `position` is the newest commit at the last call of `advance`, if the engine numbers its commits.
    """

    def __init__(self, metadata: MetadataStore) -> None:
        self.went_back = False
        self._metadata = metadata
        self.is_needed = type(metadata).progress is MetadataStore.progress and not metadata.is_volatile
        self.position: Position | None = None
        self._tables = upkeep_tables(metadata)
        self._skipped = 0  # the rounds since the counter last changed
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
        for _ in attempts_at(_COUNTS.subject):
            if (tick := self.propose(lambda: session)) is None:
                break
            if self._tables is None:
                _, text, expected = tick.swap
                is_stored = _COUNTS.swap(self._metadata, _COUNTS.load(text), expected)
            else:
                is_stored = bool(self._tables.commit((), [tick.swap], tick.after).notes)
            if is_stored:
                tick.confirm()
                return _COUNTS.load(tick.swap.text)[session]
        return 0

    def propose(self, session: Callable[[], str]) -> Proposal | None:
        """Return an increment that can share a commit, or None if the engine needs no counter."""
        if not self.is_needed:
            return None
        name, after, seen = session(), self.newest(), self._seen
        text = _COUNTS.text(self._metadata)
        counts = self._compared(seen, _COUNTS.load(text))
        others = [item for item in counts.items() if item[0] != name]
        new = dict([*others, (name, max(counts.values(), default=0) + 1 + self._skipped)][-SESSIONS_MAX:])

        def confirm() -> None:
            self._seen, self._skipped = new, 0

        return Proposal(Swap(_COUNTS.name, _COUNTS.dump(new), text), confirm, after)

    def covering(self, session: str) -> int:
        """Return a count of `session` that was reached after all commits so far. Increment the counter if necessary."""
        if (position := self.newest()) is not None and position.is_counted:
            for name, count in list(self.read().items())[-1:]:
                if name == session:
                    return count
        return self.count(session)

    def newest(self) -> Position | None:
        """Return the newest commit, or None if the engine does not number its commits."""
        return None if self._tables is None else self._tables.position()

    def advance(self, session: Callable[[], str]) -> None:
        """Increment the rollback-detection counter, unless another worker has done so since this worker's last call.

        With a remote metadata engine, every worker calls this once per TICK_S. The first worker increments the counter,
        and the others see the change and skip their write. This results in about one write per TICK_S in total.
        Nothing is written if the engine shows that the last increment is its newest commit.
        """
        position = self.newest()
        counts = self._seen if position is not None and position == self.position else self.read()
        self.position = position
        if counts == self._after_last_advance:
            if position is not None and position.is_counted:
                self._skipped += 1
            else:
                self.count(session())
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
        if counts != seen:
            self._skipped = 0
        self._seen = counts
        return counts


def _lacks(counts: dict[str, int], session: str, count: int) -> bool:
    """Return whether a server run (`session`) has definitely not reached `count`, according to `counts`."""
    # A missing session normally counts as 0. But `counts` keeps only the SESSIONS_MAX highest entries, so if it is
    # full, the session may have been evicted. Assume the highest value that it could have had: the lowest one left.
    dropped_below = min(counts.values()) if len(counts) >= SESSIONS_MAX else 0
    return counts.get(session, dropped_below) < count
