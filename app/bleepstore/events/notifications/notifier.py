"""The consumer of the change feed that sends the notifications of all buckets to one target."""

from __future__ import annotations

import logging
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import chain
from typing import Final

from bleepstore import runtime
from bleepstore.core.feed.consumer import Consumer, DeliveryFailed, NotConfigured
from bleepstore.core.feed.descriptions import current_epoch_s
from bleepstore.core.iterate import bucket_names
from bleepstore.core.store import Store
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.events import Event
from bleepstore.domain.names import new_request_id
from bleepstore.events.notifications import records, refused, targets
from bleepstore.events.notifications.config import configuration, consumer_name
from bleepstore.events.targets.base import Message, Refused, Target, TargetError
from bleepstore.events.targets.factory import build_target

REFUSALS_MAX: Final = 7  # of one event; with the pauses and a last attempt, this takes 13 seconds

_log = logging.getLogger("bleepstore.notifications")


class Notifier(Consumer):
    """Each target has its own notifier, position and thread, so a slow target delays nothing else."""

    batch_max = 200
    linger_s = 0.01  # reading the feed and waking the thread cost as much as several events
    retry_max_s = 10.0

    def __init__(self, store: Store, target_id: str) -> None:
        self._store = store
        self._target_id = target_id
        self._thread = runtime.Threads(1)
        self._target: Target | None = None
        self._settings = next((each for each in targets.configured(store) if each.id == target_id), None)
        self._is_configured = self._settings is not None
        self._revision: str | None = None  # of the declared targets
        self._built: dict[str, list[Message]] = {}  # by event id; a slow target is offered the same events many times
        self._accepted: Message | None = None  # the last message that the target confirmed
        self._refused_id, self._refusals, self._accepts_others = "", 0, False
        self._used_by = ""  # the last bucket that was found to use the target

    def deliver(self, events: Sequence[Event]) -> int:
        built, epoch_s = self._built, current_epoch_s(self._store)
        self._built = {
            each.id: built.get(each.id) or [*self._messages(each, epoch_s)] for each in runtime.paced(events)
        }
        waiting = [(at, message) for at, event in enumerate(events) for message in self._built[event.id]]
        if not waiting:
            return len(events)
        self._follow_declaration()
        sent = 0
        # Progress is counted in whole events, and the first event may have two messages.
        while sent < len(waiting) and waiting[sent][0] == waiting[0][0]:
            try:
                sent += self._thread.offload(self._send, [message for _, message in waiting[sent:]])
            except TargetError as error:
                at, message = waiting[sent]
                self._set_aside_or_retry(events[at], message, error)
                sent += 1
        return waiting[sent][0] if sent < len(waiting) else len(events)

    def is_needed(self) -> bool:
        for name in runtime.paced(chain(filter(None, [self._used_by]), bucket_names(self._store.metadata))):
            with suppress(NoSuchBucket):
                if any(rule.target == self._target_id for rule in configuration(self._store.metadata.bucket(name))):
                    self._used_by = name
                    return True
        return False

    def close(self) -> None:
        if self._target is not None:
            self._thread.offload(self._target.close)

    def _follow_declaration(self) -> None:
        """Adopt the latest settings of a declared target."""
        if self._is_configured:
            return
        revision = targets.revision(self._store)
        if revision != self._revision or self._settings is None:
            settings = next((each for each in targets.available(self._store) if each.id == self._target_id), None)
            if settings != self._settings:
                self.close()
                # What the former receiver accepted or refused says nothing about the new one.
                self._target, self._accepted, self._refused_id = None, None, ""
            self._settings, self._revision = settings, revision

    def _messages(self, event: Event, epoch_s: int) -> Iterator[Message]:
        """Yield the event once in each format that a rule asks for, even if several rules match."""
        formats = set()
        for rule in event.rules:
            if rule.target == self._target_id and rule.is_minio not in formats:
                name = records.name_among(event, rule.events, is_minio=rule.is_minio)
                if name:
                    formats.add(rule.is_minio)
                    yield records.message(self._store, event, epoch_s, name, rule)

    def _send(self, messages: Sequence[Message]) -> int:
        if self._target is None:
            if self._settings is None:
                raise NotConfigured(
                    f"The target {self._target_id} is not in notifications.targets, and no stored target has that name."
                )
            self._target = build_target(self._settings)
        count = self._target.send(messages)
        self._accepted = messages[count - 1]
        return count

    def _set_aside_or_retry(self, event: Event, message: Message, error: TargetError) -> None:
        """Make a dead letter of a message that the target keeps refusing while it accepts another.

        All buckets would wait otherwise. A receiver with a wrong secret refuses everything, and its events keep their
        order. The other message is the last one that the target accepted, because repeating it disturbs nothing.

        Raises: DeliveryFailed if the event must be sent again.
        """
        if event.id != self._refused_id or not isinstance(error, Refused):
            self._refused_id, self._refusals, self._accepts_others = event.id, 0, False
        if isinstance(error, Refused) and self._accepts_others:
            if not refused.keep(self._store, consumer_name(self._target_id), event, message, error.reason):
                raise DeliveryFailed(f"there is no room for another dead letter, and {error.reason}")
            about = {"bucket": event.bucket, "key": event.key, "position": event.position}
            _log.error("notification.refused", extra={"target": self._target_id, **about, "reason": error.reason})
            return
        self._refusals += isinstance(error, Refused)
        if self._refusals >= REFUSALS_MAX:
            probe = self._accepted or records.test_event(event.bucket, new_request_id(), self._store.now_ms())
            with suppress(TargetError):
                self._accepts_others = self._thread.offload(self._send, [probe]) > 0
        raise DeliveryFailed(error.reason)
