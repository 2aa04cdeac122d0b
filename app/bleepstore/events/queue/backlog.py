"""The queue's health, and what happens to its backlog while the queue is switched off."""

from __future__ import annotations

import logging
from contextlib import suppress
from typing import Final

from bleepstore import runtime
from bleepstore.core.feed import descriptions, status
from bleepstore.core.feed.consumer import FeedObserver
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import Health
from bleepstore.events.queue import CONSUMER, losses

LATE_S: Final = 60.0
LIMIT_EVERY_S: Final = 5.0

_log = logging.getLogger("bleepstore.feed")


def health(store: Store) -> Health:
    """Judge the queue by what its publisher has reported. The broker is not asked, so it cannot delay a probe."""
    return next(map(judge, status.consumers(store, CONSUMER)), Health(True))


def judge(queue: status.ConsumerStatus) -> Health:
    # The detail omits the error, because the error may name the broker's address and anybody may read /health.
    if queue.error:
        return Health(False, f"publishing fails; {queue.backlog} changes wait; see `bleepstore admin feed status`")
    if queue.oldest_age_s > LATE_S:
        return Health(False, f"{queue.backlog} changes wait, the oldest for {queue.oldest_age_s:.0f} s")
    return Health(True)


def remove(store: Store) -> None:
    """Stop keeping changes for the queue. A node on which the queue is enabled registers it again."""
    losses.record(store.metadata, losses.ANY_REQUEST)
    store.metadata.unregister_consumer(CONSUMER)


def limit_forever(store: Store, observer: FeedObserver) -> None:
    """Enforce the limit on the queue's backlog from a node on which the queue is off, in case it is off everywhere.

    Such a node does not compete for the queue's lease, because that would delay the nodes that can publish.
    """
    while not store.mode.is_retired:
        with suppress(S3Error):  # the next round may succeed
            if CONSUMER in store.feed.known:
                _limit(store, observer)
        runtime.sleep(LIMIT_EVERY_S)


def _limit(store: Store, observer: FeedObserver) -> None:
    head, positions = store.metadata.feed_positions()
    last = head - store.feed.backlog_max
    if (count := last - positions.get(CONSUMER, last)) > 0:
        losses.record(store.metadata, losses.ANY_REQUEST)
        store.metadata.acknowledge(CONSUMER, last)
        observer.dropped(CONSUMER, count)
        up_to = descriptions.position_offset(store) + last
        _log.error("feed.dropped", extra={"consumer": CONSUMER, "changes": count, "up_to": up_to})
