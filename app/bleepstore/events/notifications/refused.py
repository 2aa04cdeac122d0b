"""Turns the messages that a target has refused into dead letters, and back."""

from __future__ import annotations

from bleepstore.core.store import Store
from bleepstore.domain.events import Event
from bleepstore.events.queue import dead_letters
from bleepstore.events.queue.dead_letters import DeadLetter
from bleepstore.events.targets.base import Message


def keep(store: Store, consumer: str, event: Event, message: Message, reason: str) -> bool:
    """Add a message to its event's dead letter. Return False if there is no room. Safe to repeat."""
    earlier = dead_letters.find(store.metadata, event.position, consumer)
    others = [each for each in (earlier.messages if earlier else ()) if each["id"] != message.id]
    summary = {"position": event.position, "type": message.topic, "data": {"bucket": event.bucket, "key": event.key}}
    messages = [*others, message._asdict() | {"body": message.body.decode()}]
    return dead_letters.add(store.metadata, DeadLetter(summary, reason, store.now_ms(), messages), consumer)


def messages_of(letter: DeadLetter) -> list[Message]:
    return [
        Message(each["id"], each["body"].encode(), each["ordering_key"], each["topic"], each["object_key"])
        for each in letter.messages
    ]
