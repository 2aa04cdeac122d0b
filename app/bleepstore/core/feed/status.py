"""The status of the feed's consumers. Any worker can report it, whichever worker runs the consumer."""

from __future__ import annotations

from typing import NamedTuple

from bleepstore.core.feed.subscriptions import HISTORY
from bleepstore.core.leases import last_error
from bleepstore.core.store import Store


class ConsumerStatus(NamedTuple):
    name: str
    position: int  # the last one that the consumer has acknowledged
    backlog: int
    oldest_age_s: float  # 0 without a backlog
    error: str  # empty unless the last attempt failed


def consumers(store: Store, only: str = "") -> list[ConsumerStatus]:
    """Return the status of all consumers in order of their names, or just that of the consumer `only`.

    HISTORY is left out, because it lags on purpose.
    """
    head, positions = store.metadata.feed_positions()
    found = []
    for name, position in sorted(positions.items()):
        if only in ("", name) and name != HISTORY:
            oldest = store.metadata.changes(position, 1) if position < head else ()
            age_s = max(0, store.now_ms() - oldest[0].committed_ms) / 1_000 if oldest else 0.0
            backlog = head - position if oldest else 0
            found.append(ConsumerStatus(name, position, backlog, age_s, last_error(store, name)))
    return found
