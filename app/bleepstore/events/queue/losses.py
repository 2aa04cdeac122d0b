"""Records which events the queue has passed without a confirmation, so that no request takes them for confirmed.

A loss is recorded before the queue's position moves past it. The system property looks like this:

    {"total": 17, "latest": ["REQUEST ID", "*", …]}

`total` is the number of losses so far. `latest` has the request id of each recent dead letter, and "*" for each time
that events were dropped from the backlog.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore

ANY_REQUEST: Final = "*"
LATEST_MAX: Final = 100


class Losses(NamedTuple):
    total: int
    latest: tuple[str, ...]

    def may_include(self, request_id: str, since: Losses) -> bool:
        """Return whether an event of this request may have been lost after `since` was read."""
        added = self.total - since.total
        if not 0 <= added <= len(self.latest):
            return True
        return not {request_id, ANY_REQUEST}.isdisjoint(self.latest[len(self.latest) - added :])


_STORED: Final = properties.QUEUE_LOSSES.as_record(Losses(0, ()))


def read(metadata: MetadataStore) -> Losses:
    return _STORED.read(metadata)


def record(metadata: MetadataStore, request_id: str) -> None:
    _STORED.update(metadata, lambda old: Losses(old.total + 1, (*old.latest, request_id)[-LATEST_MAX:]))
