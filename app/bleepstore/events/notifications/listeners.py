"""Follows the change feed for the clients of one worker that listen to events, as `mc watch` does."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from bleepstore.core.feed import subscriptions
from bleepstore.core.feed.tail import Tail
from bleepstore.core.store import Store
from bleepstore.domain.errors import SlowDown
from bleepstore.domain.events import Event

LISTENERS_MAX: Final = 256
LISTENERS_PER_CALLER_MAX: Final = 64
BATCH_MAX: Final = 500
RENEWAL_WAIT_S: Final = 5.0
POLL_S: Final = 0.05
REMOTE_POLL_S: Final = 0.25  # on a database server, which may charge for each read


class Listeners:
    """Reads each change once for all listeners, and keeps the feed on while there are any."""

    def __init__(self, store: Store) -> None:
        self.poll_s = REMOTE_POLL_S if store.metadata.is_remote else POLL_S
        self._store = store
        self._callers: Counter[str] = Counter()
        self._tail = Tail(store)
        self._renewal_due_s = 0.0

    @classmethod
    def of(cls, store: Store) -> Listeners:
        if store.feed.listeners is None:
            store.feed.listeners = cls(store)
        listeners: Listeners = store.feed.listeners
        return listeners

    @contextmanager
    def joined(self, caller_id: str) -> Iterator[int]:
        """Count a listener for the duration of the block, and yield the position of the latest change.

        Raises: SlowDown if there are too many listeners.
        """
        if self._callers.total() >= LISTENERS_MAX or self._callers[caller_id] >= LISTENERS_PER_CALLER_MAX:
            raise SlowDown("Too many clients are listening to events.")
        self._callers[caller_id] += 1
        try:
            if self._store.monotonic() >= self._renewal_due_s:
                self._subscribe()
            yield self._store.metadata.feed_positions().head
        finally:
            self._callers -= Counter([caller_id])  # this also removes a count of zero
            if not self._callers:
                self._tail = Tail(self._store)

    def read(self, after: int) -> Sequence[Event]:
        """Return up to BATCH_MAX events after a position. The newest may appear only after `poll_s`."""
        if self._store.monotonic() >= self._renewal_due_s:
            self._renewal_due_s += RENEWAL_WAIT_S  # so that the other listeners do not renew as well
            self._subscribe()
        return self._tail.read(after, BATCH_MAX, self.poll_s)

    def _subscribe(self) -> None:
        subscriptions.listen(self._store)
        self._renewal_due_s = self._store.monotonic() + subscriptions.RENEW_EVERY_S
