"""The interface between the change feed and whatever acts on its events."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence

from bleepstore.domain.events import Event


class DeliveryFailed(Exception):
    """An event could not be delivered. The message is shown to operators, and must not contain secrets.

    `retry_s` replaces the usual pause before the next attempt.
    """

    def __init__(self, reason: str, retry_s: float | None = None) -> None:
        super().__init__(reason)
        self.retry_s = retry_s


class NotConfigured(DeliveryFailed):
    """This server's configuration lacks the consumer's target. The worker lets others try, and the events wait."""


class Consumer(ABC):
    """Receives every event at least once, in order within each bucket.

    A worker builds the consumer when it gets the consumer's lease, and closes it when it loses the lease. All methods
    are called from one greenlet, so they must run blocking work in a thread.
    """

    batch_max = 100  # events in one call of `deliver`
    linger_s = 0.0  # the pause after a batch that was not full or not completely delivered
    acknowledge_every_s = 1.0  # after a kill, the events of this period are delivered again
    poll_max_s = 0.5  # the longest pause between reads of an idle feed on a database server
    retry_min_s = 0.1  # the pause after a failure; it doubles with each further failure
    retry_max_s = 30.0

    @abstractmethod
    def deliver(self, events: Sequence[Event]) -> int:
        """Act on the events, and return how many leading events are done. The rest are offered again.

        Raises: DeliveryFailed. After any exception, all the events are offered again.
        """

    @abstractmethod
    def is_needed(self) -> bool:
        """Return whether any configuration still refers to this consumer. If none does, it is unregistered."""

    def skipped(self, first: int, last: int) -> None:  # noqa: B027 - optional
        """Called before the positions from `first` to `last` are dropped. If this raises, they are not dropped."""

    def flush(self) -> None:  # noqa: B027 - optional
        """Finish what `deliver` has put off. This precedes each saving of the position, in any greenlet."""

    def idle(self) -> bool:
        """Do other work. This is called about once a second while there are no events, and may raise DeliveryFailed.

        Return True to be called again as soon as there are no events.
        """
        return False

    def close(self) -> None:  # noqa: B027 - optional
        """Release connections and threads."""


class FeedObserver:
    """Receives the metrics of consumers. `consumer` is the consumer's name. This base class records nothing."""

    def delivered(self, consumer: str, count: int, lag_s: float) -> None: ...
    def failed(self, consumer: str) -> None: ...
    def dropped(self, consumer: str, count: int) -> None: ...
