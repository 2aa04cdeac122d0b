"""The events that the queue's broker or a notification target has refused (I18).

They are kept until the operator sends them again or discards them. Each consumer of the feed has its own. They are
records beside those of the users, because only such records can be listed and deleted on every engine:

    kind "dead_letter/CONSUMER", name POSITION (20 digits)   {"event": {…}, "reason": "…", "failed_ms": 1767225600000}
    kind "dead_letters", name CONSUMER                       their number, changed in the same commit

For the queue, the first kind is "dead_letter", and the second name is "count".
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from bleepstore.core.iterate import identities_of
from bleepstore.events.queue import CONSUMER as QUEUE
from bleepstore.metadata.base import MetadataStore, attempts_at
from bleepstore.metadata.features.identities import IdentityEdit

DEAD_LETTERS_MAX = 1_000  # for each consumer
PAGE: Final = 20  # a letter may have a quarter of a megabyte

_COUNTS: Final = "dead_letters"
_QUEUE_COUNT: Final = "count"


class DeadLetter(NamedTuple):
    event: dict[str, Any]  # the queue's envelope; of a notification, only `position`, `type` and `data`
    reason: str
    failed_ms: int
    messages: Sequence[dict[str, str]] = ()  # of a notification: the fields of each refused `Message`

    @property
    def position(self) -> int:
        return int(self.event["position"])


def counts(metadata: MetadataStore) -> dict[str, int]:
    """Return the number of dead letters of each consumer that has any."""
    found = identities_of(metadata, _COUNTS, PAGE)
    return {QUEUE if name == _QUEUE_COUNT else name: int(text) for name, text in found if int(text)}


def find(metadata: MetadataStore, position: int, consumer: str = QUEUE) -> DeadLetter | None:
    text = metadata.identity(_kind(consumer), _name(position))
    return None if text is None else DeadLetter(**json.loads(text))


def after(metadata: MetadataStore, position: int, consumer: str = QUEUE) -> Iterator[DeadLetter]:
    """Yield the dead letters after a position, oldest first."""
    found = identities_of(metadata, _kind(consumer), PAGE, _name(position))
    return (DeadLetter(**json.loads(text)) for _, text in found)


def add(metadata: MetadataStore, letter: DeadLetter, consumer: str = QUEUE) -> bool:
    """Keep a dead letter. Return False if there is no room for it. Safe to repeat."""
    text = json.dumps(letter._asdict(), ensure_ascii=False, separators=(",", ":"))
    return _change(metadata, consumer, letter.position, text)


def remove(metadata: MetadataStore, position: int, consumer: str = QUEUE) -> None:
    _change(metadata, consumer, position, None)


def _change(metadata: MetadataStore, consumer: str, position: int, text: str | None) -> bool:
    letter, counter = (_kind(consumer), _name(position)), (_COUNTS, _QUEUE_COUNT if consumer == QUEUE else consumer)
    for _ in attempts_at("the dead letters"):
        old_count, old_text = metadata.identity(*counter), metadata.identity(*letter)
        new_count = int(old_count or 0) + (text is not None) - (old_text is not None)
        if new_count > DEAD_LETTERS_MAX:
            return False
        edits = (IdentityEdit(*letter, old_text, text), IdentityEdit(*counter, old_count, str(new_count)))
        if metadata.change_identities(edits):
            break
    return True


def _kind(consumer: str) -> str:
    return "dead_letter" if consumer == QUEUE else f"dead_letter/{consumer}"


def _name(position: int) -> str:
    return f"{position:020}"
