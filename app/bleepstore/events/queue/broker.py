"""The queue's connection to its broker."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from bleepstore import runtime
from bleepstore.config.values.targets import TargetSettings
from bleepstore.events.queue.envelope import encode
from bleepstore.events.targets.base import Message, Target
from bleepstore.events.targets.factory import build_target

_THREADS: Final = runtime.Threads(4)  # for the publisher, and for operators who send dead letters again


class Broker:
    """Runs a target's blocking methods in a thread. One greenlet at a time may use it."""

    def __init__(self, settings: TargetSettings) -> None:
        self._target: Target = _THREADS.offload(build_target, settings)

    def send(self, events: Sequence[Mapping[str, Any]]) -> int:
        """Publish envelopes, and return how many leading ones the broker has confirmed. Raises: TargetError."""
        messages = [
            Message(each["id"], encode(each), each["data"]["bucket"], each["type"]) for each in runtime.paced(events)
        ]
        return self.send_messages(messages)

    def send_messages(self, messages: Sequence[Message]) -> int:
        return _THREADS.offload(self._target.send, messages)

    def check(self) -> None:
        _THREADS.offload(self._target.check)

    def close(self) -> None:
        _THREADS.offload(self._target.close)
