"""Registers consumers of the change feed. A consumer's name has the form "KIND" or "KIND:ARGUMENT"."""

from __future__ import annotations

import secrets
from typing import TYPE_CHECKING, Final

from bleepstore import runtime
from bleepstore.core import tasks
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore

if TYPE_CHECKING:
    from bleepstore.core.store import Store

HISTORY: Final = "history"  # the consumer that keeps recent changes for replays and listeners
RENEW_EVERY_S: Final = 20.0  # how often a caller must subscribe while no configuration needs its consumer
LISTENED_FOR_MS: Final = 300_000  # after a renewal; this allows for clocks that disagree


def subscribe(store: Store, *names: str) -> None:
    """Register consumers, so that they get every change that is committed after this call, and have workers run them.

    A consumer then stays registered for at least a minute (`runner.RETIRE_AFTER_S`), even if nothing needs it. A
    caller therefore subscribes first, and then saves the configuration that needs the consumer.
    """
    metadata = store.metadata
    tasks.announce(store, tasks.FEED)
    register(metadata, *names)
    store.feed.known |= {HISTORY, *names}
    store.feed.is_on = True


def register(metadata: MetadataStore, *names: str) -> None:
    """Do the part of `subscribe` that needs no running server."""
    tasks.record(metadata, tasks.FEED)
    for each in dict.fromkeys((HISTORY, *names)):
        properties.SUBSCRIBED.of(each).offer(metadata, secrets.token_hex(8))
        metadata.register_consumer(each)


def require(store: Store, name: str) -> None:
    """Subscribe, unless this process already knows that the consumer is registered."""
    if name not in store.feed.known:
        subscribe(store, name)


def listen(store: Store) -> None:
    """Subscribe to HISTORY, and have all workers record what MinIO's records need. Repeat this every RENEW_EVERY_S."""
    subscribe(store, HISTORY)
    until_ms = store.feed.listened_until_ms = runtime.now_ms() + LISTENED_FOR_MS
    properties.LISTENED_UNTIL_MS.offer(store.metadata, str(until_ms))


def notice_listeners(store: Store) -> None:
    """Learn whether another worker has called `listen`."""
    until_ms = int(properties.LISTENED_UNTIL_MS.text(store.metadata) or 0)
    store.feed.listened_until_ms = max(store.feed.listened_until_ms, until_ms)


def last_subscription(store: Store, name: str) -> str | None:
    """Return a value that changes whenever someone subscribes under this name."""
    return properties.SUBSCRIBED.of(name).text(store.metadata)


def drop_backlog(store: Store, name: str) -> int:
    """Ask a consumer's runner to skip everything that has been committed, and return the last position to be skipped."""
    head = store.metadata.feed_positions().head
    properties.DROPPED.of(name).update(store.metadata, lambda _: str(head))
    return head


def dropped_up_to(store: Store, name: str) -> int:
    return int(properties.DROPPED.of(name).read(store.metadata) or 0)
