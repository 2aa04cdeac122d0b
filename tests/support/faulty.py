"""Wraps a backend or an engine so that a chosen call crashes, as if the process were killed at that point."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any, cast

from bleepstore.domain.types import BlobRef


class Crash(BaseException):
    """Simulates the death of the process. `except Exception` does not catch it."""


class Countdown:
    """Counts the calls to all objects that share it, and crashes call number `fail_at` (counting from 1).

    The crash happens before the call takes effect, or afterwards if `after` is true. Pass `error` to raise an ordinary
    error instead of `Crash`.
    """

    def __init__(self, fail_at: int, *, after: bool = False, error: Callable[[], BaseException] = Crash) -> None:
        self.calls = 0
        self._fail_at = fail_at
        self._after = after
        self._error = error

    @property
    def has_failed(self) -> bool:
        return 0 < self._fail_at <= self.calls

    def run(self, call: Callable[..., Any], *args: Any, **options: Any) -> Any:
        self.calls += 1
        if self.calls != self._fail_at:
            return call(*args, **options)
        if self._after:
            call(*args, **options)
        raise self._error()


def faulty[T](target: T, countdown: Countdown, methods: Collection[str]) -> T:
    """Wrap `target` so that calls to `methods` go through the countdown. Everything else is unchanged."""
    return cast("T", _Faulty(target, countdown, methods))


class _Faulty:
    def __init__(self, target: Any, countdown: Countdown, methods: Collection[str]) -> None:
        self._target = target
        self._countdown = countdown
        self._methods = methods

    def holder(self, ref: BlobRef) -> Any:
        """Return this wrapper for blobs that the target itself stores, so that calls for them are counted too."""
        found = self._target.holder(ref)
        return self if found is self._target else found

    def members(self) -> dict[str, Any]:
        return {name: self if each is self._target else each for name, each in self._target.members().items()}

    def __getattr__(self, name: str) -> Any:
        value = getattr(self._target, name)
        if name not in self._methods:
            return value
        return lambda *args, **options: self._countdown.run(value, *args, **options)
