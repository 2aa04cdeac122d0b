"""The newest events of the feed, read and decoded once for all the consumers that a worker runs."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from operator import attrgetter
from typing import Final

from bleepstore.core.feed import descriptions
from bleepstore.core.store import Store
from bleepstore.domain.events import Event

KEPT_MAX: Final = 1_000

_POSITION: Final = attrgetter("position")


class Tail:
    """Caches the events from the position `_after` to the last one read. A slower consumer bypasses the cache."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._after = 0
        self._events: list[Event] = []
        self._fresh_s: float | None = None  # when a read began that has found, or may find, the end of the feed
        self._is_reading = False

    def read(self, after: int, limit: int, max_age_s: float) -> Sequence[Event]:
        """Return up to `limit` events after a position.

        The result may lack the events of the last `max_age_s`, and those that another consumer is still reading.
        Otherwise every consumer would send the same read to a slow database.
        """
        if after > self._last:
            self._after, self._events, self._fresh_s = after, [], None
        now_s = self._store.monotonic()
        missing = limit - (len(self._events) - bisect_right(self._events, after, key=_POSITION))
        is_stale = self._fresh_s is None or now_s - self._fresh_s >= max_age_s
        if after >= self._after and missing > 0 and is_stale and not self._is_reading:
            self._fresh_s = now_s
            self._extend(self._last, missing)
        if after < self._after:
            # Stop where the kept events begin. A reader that passed them would discard them for all other readers.
            found = descriptions.read(self._store, after, limit)
            return found[: bisect_right(found, self._after, key=_POSITION)] or found
        start = bisect_right(self._events, after, key=_POSITION)
        return self._events[start : start + limit]

    @property
    def _last(self) -> int:
        return self._events[-1].position if self._events else self._after

    def _extend(self, after: int, limit: int) -> None:
        self._is_reading = True
        try:
            found = descriptions.read(self._store, after, limit)
        except BaseException:
            self._fresh_s = None
            raise
        finally:
            self._is_reading = False
        if len(found) == limit:
            self._fresh_s = None
        self._events += found[bisect_right(found, self._last, key=_POSITION) :]  # a reader may have jumped ahead
        if (excess := len(self._events) - KEPT_MAX) > 0:
            self._after = self._events[excess - 1].position
            del self._events[:excess]
