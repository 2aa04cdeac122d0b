"""Ends the background work of a worker that a reload has replaced, while its last requests go on."""

from __future__ import annotations

from collections.abc import Callable


class Retired(Exception):
    """Interrupts a long batch of a `Background` task."""


class Retirement:
    """Once it has begun, every `Background` task returns, and no `HeartbeatLease` is held.

    A loop that changes something without either of them must check `has_begun` itself.
    """

    def __init__(self) -> None:
        self.has_begun = False
        self.callbacks: list[Callable[[], object]] = []  # they release the leases of tasks that are asleep

    def begin(self) -> None:
        self.has_begun = True
        while self.callbacks:
            self.callbacks.pop(0)()
