"""Lets a request wait until the broker has confirmed its events, for `queue.consistency: sync`.

The request sends nothing itself, because that would break the order of events. It reads the head of the feed after its
commit, and waits until the publisher, in whichever worker it runs, has acknowledged that position.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Final

from bleepstore import runtime
from bleepstore.core.feed.subscriptions import subscribe
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.events.queue import CONSUMER, losses

if TYPE_CHECKING:
    from bleepstore.observe.metrics.feed import QueueMetrics

PAUSE_MIN_S: Final = 0.001
PAUSE_MAX_S: Final = 0.1


class EventNotConfirmed(S3Error):
    code, status = "EventNotConfirmed", 504
    default = (
        "The write was committed, but the event queue did not confirm its event in time. "
        "The server keeps trying to publish the event."
    )


_LOST: Final = (
    "The write was committed, but the event queue did not confirm its event. "
    "The event was refused by the broker, or may have been dropped."
)


class Confirmations:
    """The requests of one worker that wait for the broker. Use it only from the gevent hub's thread."""

    def __init__(self, store: Store, timeout_s: float, metrics: QueueMetrics | None) -> None:
        self._store = store
        self._timeout_s = timeout_s
        self._metrics = metrics
        self._position = 0  # the queue's, when it was last read
        self._is_reading = False

    @contextmanager
    def holding(self, request_id: str) -> Iterator[None]:
        """After a block that has made its commits, wait for their events. Raises: EventNotConfirmed."""
        metadata = self._store.metadata
        before = losses.read(metadata)
        if CONSUMER not in metadata.feed_positions().consumers:
            subscribe(self._store, CONSUMER)  # a registration after the commit would start beyond its events
        yield
        began_s = self._store.monotonic()
        error = self._wait(request_id, before, began_s)
        if self._metrics is not None:
            self._metrics.held(self._store.monotonic() - began_s, is_confirmed=error is None)
        if error is not None:
            raise error

    def _wait(self, request_id: str, before: losses.Losses, began_s: float) -> EventNotConfirmed | None:
        metadata, head = self._store.metadata, None
        while (waited_s := self._store.monotonic() - began_s) <= self._timeout_s:
            # The client must not see an error of the metadata now, because it would take the write for rejected.
            with suppress(S3Error):
                if head is None:
                    head = metadata.feed_positions().head
                elif self._has_passed(head, is_late=waited_s > PAUSE_MAX_S):
                    is_lost = losses.read(metadata).may_include(request_id, before)
                    return EventNotConfirmed(_LOST) if is_lost else None
            runtime.sleep(min(PAUSE_MIN_S + waited_s / 4, PAUSE_MAX_S))
        return EventNotConfirmed()

    def _has_passed(self, head: int, *, is_late: bool) -> bool:
        """Return whether the queue is at `head` or beyond. Only one request at a time asks the metadata."""
        metadata = self._store.metadata
        if self._position < head and not self._is_reading:
            self._is_reading = True
            try:
                position = metadata.feed_positions().consumers.get(CONSUMER, 0)
                # Positions have gaps. If the head lies in one, the queue has nothing to publish but never reaches it.
                self._position = max(position, head) if is_late and not metadata.changes(position, 1) else position
            finally:
                self._is_reading = False
        return self._position >= head
