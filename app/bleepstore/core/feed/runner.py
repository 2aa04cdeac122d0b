"""Offers the feed's events to one consumer, records its progress, and enforces the limit on its backlog."""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from bleepstore import runtime
from bleepstore.core.feed import descriptions
from bleepstore.core.feed.consumer import Consumer, DeliveryFailed, FeedObserver, NotConfigured
from bleepstore.core.feed.subscriptions import HISTORY, dropped_up_to, last_subscription
from bleepstore.core.feed.tail import Tail
from bleepstore.core.leases import HeartbeatLease
from bleepstore.core.mode import RESTORED, Effect
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.runtime.back_off import pause_after

POLL_MIN_S: Final = 0.005
EMBEDDED_POLL_MAX_S: Final = 0.05  # reading an embedded engine costs next to nothing
POLL_GROWTH: Final = 1.25
CHECK_EVERY_S: Final = 1.0
FULL_RATE_CONSUMERS: Final = 20  # on a database server, more consumers check and save their positions less often
GIVE_WAY_S: Final = 30.0  # after NotConfigured
RETIRE_AFTER_S: Final = 60.0  # since the last subscription

_log = logging.getLogger("bleepstore.feed")


class Runner:
    """Runs one consumer for as long as this process holds its lease. The caller keeps the lease."""

    def __init__(
        self, store: Store, tail: Tail, name: str, build: Callable[[], Consumer], observer: FeedObserver
    ) -> None:
        self.lease = HeartbeatLease(store, name)
        self.is_running = False
        self._store = store
        self._tail = tail
        self._name = name
        self._build = build
        self._observer = FeedObserver() if name == HISTORY else observer
        self._consumer: Consumer | None = None
        self._position = self._acknowledged = self._failures = 0
        self._acknowledged_s = self._checked_s = self._subscribed_s = 0.0
        self._subscription: str | None = None
        self._poll_s = POLL_MIN_S
        self._has_other_work = False
        self._is_behind = True
        self._is_on_hold = False

    def start(self) -> None:
        self.is_running = True
        self._store.tasks.run(self._name, Effect.NONE, self._run)

    def step(self) -> float:
        """Deliver one batch, and return the seconds to wait before the next. Any failure is retried after a pause."""
        try:
            wait_s = self._deliver(self._consumer or self._open())
        except Exception as error:
            return self._failed(error)
        if self._failures:
            _log.info("feed.recovered", extra={"consumer": self._name, "failures": self._failures})
        self._failures, self.lease.error = 0, RESTORED.message if self._is_on_hold else ""
        return wait_s

    def stop(self) -> None:
        """Save the position and release the lease, so that another worker continues at once and repeats little."""
        with suppress(S3Error):  # the lease then expires
            if self.lease.is_held:
                self._acknowledge()
                self.lease.release()

    def _run(self) -> None:
        try:
            while self.lease.is_held:
                runtime.sleep(self.step())
        finally:
            consumer, self._consumer, self.is_running = self._consumer, None, False
            if consumer is not None:
                consumer.close()

    def _open(self) -> Consumer:
        position = self._store.metadata.feed_positions().consumers.get(self._name)
        if position is None:
            raise DeliveryFailed("The consumer is no longer registered.")
        self._position = self._acknowledged = position
        self._subscription, self._subscribed_s = last_subscription(self._store, self._name), self._store.monotonic()
        self._is_behind = True
        self._notice_hold()
        self._consumer = self._build()
        return self._consumer

    def _deliver(self, consumer: Consumer) -> float:
        now_s = self._store.monotonic()
        slowdown = max(len(self._store.feed.known) / FULL_RATE_CONSUMERS, 1) if self._store.metadata.is_remote else 1
        is_check_due = now_s - self._checked_s >= CHECK_EVERY_S * slowdown
        if is_check_due:
            self._checked_s = now_s
            if self._is_behind:
                self._limit_backlog(consumer)
            self._notice_hold()
        self._is_behind = True
        if self._is_on_hold:
            return CHECK_EVERY_S
        events = self._tail.read(self._position, consumer.batch_max, self._poll_s / 2)
        done = consumer.deliver(events) if events and self.lease.is_held else 0
        self._is_behind = done < len(events) or done == consumer.batch_max
        if done:
            self._position = events[done - 1].position
            self._observer.delivered(self._name, done, max(runtime.now_ms() - events[0].committed_ms, 0) / 1_000)
        if self._store.monotonic() - self._acknowledged_s >= consumer.acknowledge_every_s * slowdown:
            self._acknowledge()
        if not events and (is_check_due or self._has_other_work):
            self._has_other_work = True  # if `idle` raises, it is retried like a delivery
            self._has_other_work = consumer.idle()
        if is_check_due and not (done or self._has_other_work):
            self._retire_if_unused(consumer)
        if done == consumer.batch_max or (self._has_other_work and not events):
            return 0.0
        poll_max_s = consumer.poll_max_s if self._store.metadata.is_remote else EMBEDDED_POLL_MAX_S
        self._poll_s = POLL_MIN_S if done else min(self._poll_s * POLL_GROWTH, poll_max_s, consumer.poll_max_s)
        return max(self._poll_s, consumer.linger_s)

    def _notice_hold(self) -> None:
        """Learn whether deliveries must wait for `confirm-restore`. The backlog's limit applies meanwhile."""
        was_on_hold, self._is_on_hold = (
            self._is_on_hold,
            self._name != HISTORY and bool(self._store.mode.refusal(Effect.SEND)),
        )
        if self._is_on_hold and not was_on_hold:
            _log.warning("feed.held", extra={"consumer": self._name, "reason": RESTORED.message})

    def _acknowledge(self) -> None:
        position = self._position
        if position > self._acknowledged:
            if self._consumer is not None:
                self._consumer.flush()
            self._store.metadata.acknowledge(self._name, position)
            self._acknowledged, self._acknowledged_s = position, self._store.monotonic()

    def _limit_backlog(self, consumer: Consumer) -> None:
        """Skip the oldest changes if the backlog is above its limit, or if an operator has dropped them."""
        store = self._store
        last = max(store.metadata.feed_positions().head - store.feed.backlog_max, dropped_up_to(store, self._name))
        if last <= self._position:
            return
        consumer.skipped(self._position + 1, last)
        count, self._position = last - self._position, last
        self._acknowledge()
        self._observer.dropped(self._name, count)
        if self._name != HISTORY:
            up_to = descriptions.position_offset(self._store) + last
            _log.error("feed.dropped", extra={"consumer": self._name, "changes": count, "up_to": up_to})

    def _retire_if_unused(self, consumer: Consumer) -> None:
        """Unregister the consumer if nothing needs it and nobody has subscribed for RETIRE_AFTER_S."""
        store, now_s = self._store, self._store.monotonic()
        if now_s - self._subscribed_s < RETIRE_AFTER_S:
            return
        seen, self._subscription = self._subscription, last_subscription(store, self._name)
        self._subscribed_s = now_s
        if self._subscription != seen or consumer.is_needed():
            return
        if self._name != HISTORY and descriptions.read(store, self._position, 1):
            return  # committed just before the last rule was deleted
        store.metadata.unregister_consumer(self._name)
        if last_subscription(store, self._name) == seen:
            _log.info("feed.retired", extra={"consumer": self._name})
            self.lease.release()
        else:
            # Someone subscribed just now. HISTORY has kept the changes since, so reading continues where it was.
            self._acknowledged = store.metadata.register_consumer(self._name)

    def _failed(self, error: Exception) -> float:
        settings = self._consumer or Consumer
        self._failures += 1
        wait_s = pause_after(self._failures, settings.retry_min_s, settings.retry_max_s)
        if isinstance(error, DeliveryFailed) and error.retry_s is not None:
            wait_s = error.retry_s
        is_expected = isinstance(error, DeliveryFailed | S3Error)
        self.lease.error = str(error) if is_expected else f"An internal error occurred ({type(error).__name__})."
        self._observer.failed(self._name)
        fields = {"consumer": self._name, "reason": self.lease.error, "retry_s": wait_s, "failures": self._failures}
        _log.warning("feed.failed", extra=fields, exc_info=not is_expected)
        with suppress(S3Error):
            self._acknowledge()
            if isinstance(error, NotConfigured):
                self.lease.release(GIVE_WAY_S)
                return 0.0
        return wait_s
