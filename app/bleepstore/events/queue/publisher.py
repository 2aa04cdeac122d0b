"""The consumer of the feed that publishes the queue's events.

An outage of the broker says nothing about an event, so the publisher waits for as long as the outage lasts. Only an
event that the broker refuses uses up retries, and then becomes a dead letter, so that it cannot block all others.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from itertools import takewhile
from typing import Final

from bleepstore.config.sections.queue import Queue
from bleepstore.config.values.queue_target import target_of
from bleepstore.core.feed.consumer import Consumer, DeliveryFailed
from bleepstore.core.feed.descriptions import position_offset, with_content
from bleepstore.core.store import Store
from bleepstore.domain.events import Event
from bleepstore.events.queue import dead_letters, losses
from bleepstore.events.queue.broker import Broker
from bleepstore.events.queue.envelope import DELETIONS, Envelope, envelopes, source_of, type_of
from bleepstore.events.targets.base import Refused, TargetError
from bleepstore.metadata.base import CHANGES_PAGE_MAX
from bleepstore.observe.metrics.feed import QueueMetrics
from bleepstore.runtime import paced

ASYNC_LINGER_S: Final = 0.25
SYNC_POLL_MAX_S: Final = 0.02
OUTAGE_RETRY_MAX_S: Final = 5.0
CHECK_EVERY_S: Final = 5.0  # while there is nothing to publish, so that /health still notices an outage
# A DeleteObjects request may take several commits. It counts as complete when it has not grown for some time.
SETTLE_S: Final = 0.05
SETTLE_PER_KEY_S: Final = 0.0005
SETTLED_AGE_MS: Final = 10_000  # an older request needs no wait, which would slow down the work on a backlog

_log = logging.getLogger("bleepstore.queue")


class Publisher(Consumer):
    batch_max = CHANGES_PAGE_MAX  # as many as one DeleteObjects request can make

    def __init__(self, store: Store, settings: Queue, metrics: QueueMetrics | None) -> None:
        if settings.consistency == "async":
            self.linger_s = ASYNC_LINGER_S
        elif settings.consistency == "sync":
            self.acknowledge_every_s = 0.0
            self.poll_max_s = SYNC_POLL_MAX_S
        self.retry_min_s = settings.retry_delay_ms / 1_000
        self.retry_max_s = max(self.retry_min_s, OUTAGE_RETRY_MAX_S)
        self._store = store
        self._retries_max = settings.max_retries
        self._metrics = metrics
        self._source = source_of(store)
        self._broker = Broker(target_of(settings))
        self._done: set[int] = set()  # the positions of finished changes that may be offered again
        self._seen_s: dict[str, float] = {}  # when each objects.deleted was first seen, by id
        self._refusals = (0, 0)  # the position of the last refused event, and how often it was refused
        self._check_due_s = 0.0

    def deliver(self, events: Sequence[Event]) -> int:
        self._done = {position for position in self._done if position >= events[0].position}
        waiting = envelopes([each for each in events if each.position not in self._done])
        if ready := self._ready(waiting, is_cut_off=len(events) == self.batch_max):
            for envelope in ready[: self._publish(ready)]:
                self._done.update(change.position for change in envelope.changes)
        return sum(1 for _ in takewhile(lambda each: each.position in self._done or not type_of(each), events))

    def is_needed(self) -> bool:
        return True

    def skipped(self, first: int, last: int) -> None:
        losses.record(self._store.metadata, losses.ANY_REQUEST)

    def idle(self) -> bool:
        if self._store.monotonic() >= self._check_due_s:
            try:
                self._broker.check()
            except TargetError as error:
                raise self._outage(error) from None
            self._check_due_s = self._store.monotonic() + CHECK_EVERY_S
        return False

    def close(self) -> None:
        self._broker.close()

    def _ready(self, waiting: list[Envelope], *, is_cut_off: bool) -> list[Envelope]:
        """Return the events before the first objects.deleted that may still grow."""
        now_s = self._store.monotonic()
        seen_s = self._seen_s = {
            each.id: self._seen_s.get(each.id, now_s) for each in waiting if each.type == DELETIONS
        }
        if is_cut_off and len(waiting) > 1 and waiting[-1].type == DELETIONS:
            waiting = waiting[:-1]

        def is_complete(envelope: Envelope) -> bool:
            count, age_ms = len(envelope.changes), self._store.now_ms() - envelope.first.committed_ms
            if envelope.type != DELETIONS or count == self.batch_max or age_ms > SETTLED_AGE_MS:
                return True
            return now_s - seen_s[envelope.id] >= SETTLE_S + count * SETTLE_PER_KEY_S

        return list(takewhile(is_complete, waiting))

    def _publish(self, ready: Sequence[Envelope]) -> int:
        """Publish events, and return how many leading ones are confirmed or dead letters. Raises: DeliveryFailed."""
        for each in ready:
            each.changes[0] = with_content(self._store, each.first)
        began_s, offset = self._store.monotonic(), position_offset(self._store)
        try:
            count = self._broker.send([each.document(self._source, offset) for each in paced(ready)])
        except Refused as error:
            self._on_refusal(ready[0], error)
            return 1
        except TargetError as error:
            raise self._outage(error) from None
        if self._metrics is not None:
            self._metrics.published((each.type for each in ready[:count]), self._store.monotonic() - began_s)
        return count

    def _outage(self, error: TargetError) -> DeliveryFailed:
        if self._metrics is not None:
            self._metrics.failed(is_refusal=False)
        self._check_due_s = 0.0
        return DeliveryFailed(error.reason)

    def _on_refusal(self, envelope: Envelope, error: Refused) -> None:
        """Make the event a dead letter. Raises: DeliveryFailed if it has retries left, or if there is no room."""
        if self._metrics is not None:
            self._metrics.failed(is_refusal=True)
        first, metadata = envelope.first, self._store.metadata
        count = self._refusals[1] + 1 if self._refusals[0] == first.position else 1
        self._refusals = first.position, count
        if count <= self._retries_max:
            raise DeliveryFailed(error.reason, self.retry_min_s)
        document = envelope.document(self._source, position_offset(self._store))
        letter = dead_letters.DeadLetter(document, error.reason, self._store.now_ms())
        if not dead_letters.add(metadata, letter):
            raise DeliveryFailed(f"there is no room for another dead letter, and {error.reason}")
        losses.record(metadata, first.request_id)
        _log.error(
            "queue.dead_letter", extra={"position": letter.position, "type": envelope.type, "reason": error.reason}
        )
