"""Lets threads share a call such as fsync, which serves everybody who was ready before it began."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from threading import Lock
from weakref import WeakValueDictionary


class _Subject:
    def __init__(self) -> None:
        self.lock = Lock()
        self.begun = self.succeeded = 0  # the numbers of the last calls


class SharedCalls:
    def __init__(self) -> None:
        self._subjects: WeakValueDictionary[Hashable, _Subject] = WeakValueDictionary()

    def run(self, key: Hashable, call: Callable[[], object]) -> None:
        """Return when `call`, or another thread's call for the same key, has begun after this one and succeeded."""
        subject = self._subjects.setdefault(key, _Subject())
        earlier = subject.begun
        with subject.lock:
            if subject.succeeded <= earlier:
                subject.begun += 1
                call()
                subject.succeeded = subject.begun
