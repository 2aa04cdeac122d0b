"""The metrics of the feed's consumers and of the event queue. A server that uses neither never imports this module."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING, Final, Protocol

from bleepstore.observe.metrics import families
from bleepstore.observe.metrics.instruments import Series, adder, observer
from bleepstore.observe.metrics.mmap_values import MmapValues
from bleepstore.observe.metrics.store_collector import gauge

if TYPE_CHECKING:
    from prometheus_client import Metric

CONSUMER_LABELS_MAX: Final = 200  # each replicated bucket has consumers of its own
OTHER_CONSUMERS: Final = "__other__"


class FeedMetrics:
    """Counts the work of the consumers that run in this worker. Use it only from the gevent hub's thread."""

    def __init__(self, mmap_values: Callable[[], MmapValues]) -> None:
        self._labels: set[str] = set()
        self._delivered = Series(mmap_values, adder, families.FEED_DELIVERED)
        self._failures = Series(mmap_values, adder, families.FEED_FAILURES)
        self._dropped = Series(mmap_values, adder, families.FEED_DROPPED)
        self._lag = Series(mmap_values, observer, families.FEED_LAG)

    def delivered(self, consumer: str, count: int, lag_s: float) -> None:
        label = self._label(consumer)
        self._delivered(label)(count)
        self._lag(label)(lag_s)

    def failed(self, consumer: str) -> None:
        self._failures(self._label(consumer))(1)

    def dropped(self, consumer: str, count: int) -> None:
        self._dropped(self._label(consumer))(count)

    def _label(self, consumer: str) -> str:
        if consumer not in self._labels:
            if len(self._labels) >= CONSUMER_LABELS_MAX:
                return OTHER_CONSUMERS
            self._labels.add(consumer)
            # Prometheus misses the first increase of a series that does not start at zero.
            for series in (self._delivered, self._failures, self._dropped):
                series(consumer)
        return consumer


class QueueMetrics:
    """Counts the work of the event queue. Use it only from the gevent hub's thread."""

    def __init__(self, mmap_values: Callable[[], MmapValues]) -> None:
        self._published = Series(mmap_values, adder, families.QUEUE_PUBLISHED)
        self._seconds = Series(mmap_values, observer, families.QUEUE_PUBLISH_DURATION)
        self._errors = Series(mmap_values, adder, families.QUEUE_ERRORS)
        self._held = Series(mmap_values, observer, families.QUEUE_SYNC_WAIT)

    def published(self, types: Iterable[str], seconds: float) -> None:
        for each in types:
            self._published(each)(1)
        self._seconds()(seconds)

    def failed(self, *, is_refusal: bool) -> None:
        self._errors("refused" if is_refusal else "unreachable")(1)

    def held(self, seconds: float, *, is_confirmed: bool) -> None:
        self._held("confirmed" if is_confirmed else "unconfirmed")(seconds)


class Backlog(Protocol):
    @property
    def name(self) -> str: ...
    @property
    def backlog(self) -> int: ...
    @property
    def oldest_age_s(self) -> float: ...
    @property
    def error(self) -> str: ...


def feed_gauges(consumers: Sequence[Backlog], backlog_max: int) -> list[Metric]:
    """Describe the consumers with the largest backlogs."""
    shown = sorted(consumers, key=lambda each: -each.backlog)[:CONSUMER_LABELS_MAX]

    def of_each(name: str, text: str, value: Callable[[Backlog], float]) -> Metric:
        return gauge(name, text, {(each.name,): value(each) for each in shown}, "consumer")

    return [
        of_each("feed_backlog", "Changes that a consumer has yet to handle", lambda each: each.backlog),
        of_each("feed_backlog_limit", "The backlog beyond which the oldest changes are dropped", lambda _: backlog_max),
        of_each("feed_oldest_age_seconds", "Age of the oldest change in the backlog", lambda each: each.oldest_age_s),
        of_each("feed_failing", "1 while a consumer's last attempt has failed", lambda each: 1 if each.error else 0),
    ]


def notification_gauge(dead_letters: int) -> Metric:
    return gauge("notification_dead_letters", "Events that notification targets refused", {(): dead_letters})


def queue_gauges(backlog: int, dead_letters: int, *, is_up: bool) -> list[Metric]:
    return [
        gauge("queue_up", "1 if the queue is publishing its events, as /health reports", {(): int(is_up)}),
        gauge("queue_backlog", "Changes that the queue has yet to publish", {(): backlog}),
        gauge("queue_dead_letters", "Events that the broker refused, which wait for the operator", {(): dead_letters}),
    ]
