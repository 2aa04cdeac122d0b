"""Decides whether a heartbeat must rewrite an ownership marker that is otherwise in order."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple

from bleepstore.core.clock.ticks import Ticks
from bleepstore.core.ownership.marker import OwnershipMarker
from bleepstore.metadata.base import MetadataStore

REWRITE_EVERY_S: Final = 600.0  # a marker is rewritten at least this often, even if only its timestamp changes
# After a change, the marker follows the progress counter for this long. A worker that starts on rolled-back metadata
# advances the counter while it waits for the heartbeat's lease, and must not catch up with the marker in that time.
FOLLOW_S: Final = 180.0


class _Written(NamedTuple):
    at_s: float
    last_change: int | None  # see `Position`
    changed_s: float  # when the first marker after that change was written


class Renewals:
    """Remembers when this process last wrote the marker of each backend. Thread-safe."""

    def __init__(self, metadata: MetadataStore, ticks: Ticks, monotonic: Callable[[], float]) -> None:
        self._metadata = metadata
        self._ticks = ticks
        self._monotonic = monotonic
        self._written: dict[str, _Written] = {}

    def is_due(self, name: str, marker: OwnershipMarker) -> bool:
        """Return whether the marker is old, or the metadata may have changed since it was written."""
        written, now_s = self._written.get(name), self._monotonic()
        if written is None or now_s - written.at_s >= REWRITE_EVERY_S:
            return True
        if not self._ticks.is_needed:
            return marker.progress != self._metadata.progress()
        position = self._ticks.newest()
        if position is None or position.last_change != written.last_change:
            return True
        return now_s - written.changed_s < FOLLOW_S and marker.ticks != self._ticks.read().get(marker.session)

    @contextmanager
    def writing(self, name: str, session: str) -> Iterator[int]:
        """Yield the count to put into a marker. The marker counts as written unless the block raises."""
        position = self._ticks.newest()  # read first, so that the count covers it
        yield self._ticks.covering(session)
        before, now_s = self._written.get(name), self._monotonic()
        last_change = None if position is None else position.last_change
        changed_s = before.changed_s if before is not None and before.last_change == last_change else now_s
        self._written[name] = _Written(now_s, last_change, changed_s)
