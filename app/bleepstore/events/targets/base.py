"""The interface of a target: a webhook or broker that receives messages in order and confirms them."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import NamedTuple

from bleepstore.util import logins


class Message(NamedTuple):
    id: str  # printable ASCII, and the same in every attempt, so that brokers and receivers can drop duplicates
    body: bytes  # JSON
    ordering_key: str  # the bucket; selects the Kafka partition and the FIFO message group
    topic: str = ""  # the event's type; RabbitMQ's routing key, unless the target has a fixed one
    object_key: str = ""  # only for Kafka targets with `message_key: object`


class TargetError(Exception):
    """The target did not confirm a message. It may have received the message all the same.

    `reason` is for the operator. It may contain the target's host and port, but never a secret. `summary` contains no
    address, so it can be shown to the users of a bucket.
    """

    def __init__(self, summary: str, detail: object = "") -> None:
        self.summary = summary
        self.reason = f"{summary}: {logins.masked_in(str(detail))}" if str(detail) else summary
        super().__init__(self.reason)


class Unreachable(TargetError):
    """The target accepts no messages at present: it is down, slow or full, or it rejects our credentials."""


class Refused(TargetError):
    """The target works, but rejects the first of the given messages, for example because it is too large."""


class Target(ABC):
    """All methods block, for a bounded time. One thread at a time may call them.

    The constructor does not connect. Any call connects if necessary, also after an error or after `close`.
    """

    @abstractmethod
    def send(self, messages: Sequence[Message]) -> int:
        """Send one or more messages in order, and return how many leading messages the target has confirmed.

        The result is at least 1. A short count is not an error: call again at once with the remaining messages.

        Raises: TargetError if the first message was not confirmed.
        """

    @abstractmethod
    def check(self) -> None:
        """Verify that the target answers, without sending a message. Raises: TargetError."""

    @abstractmethod
    def close(self) -> None:
        """Close the connection. Never raises."""
