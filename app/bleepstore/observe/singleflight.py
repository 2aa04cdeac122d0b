"""Share expensive results: with callers that ask at the same time (`Shared`), and for some time after (`Kept`)."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Generic, TypeVar, cast

from bleepstore import runtime

T = TypeVar("T")

WAIT_STEP_S = 0.005
WAIT_MAX_S = 10.0  # for another caller's result; after that, a caller makes its own
KEPT_FOR = 20  # an expensive reading is kept for this many times the time that it took
CHEAP_S = 0.01


class Shared(Generic[T]):
    """Makes one result at a time for each kind, and gives it to all callers that ask meanwhile. Only on the hub.

    So a result is from after the caller asked, or from the moment before. There must be few kinds.
    """

    def __init__(self) -> None:
        self._under_way: dict[str, _Making[T]] = {}

    def get(self, kind: str, make: Callable[[], T]) -> T:
        """Return what `make` returns, or what it is returning to another caller. Raises: what `make` raises."""
        making = self._under_way.get(kind)
        if making is not None:
            outcome = _outcome_of(making)
            if outcome is not None:
                return outcome.given()
        making = self._under_way[kind] = _Making()
        try:
            result = make()
            making.outcome = _Outcome(result, None)
            return result
        except Exception as error:
            making.outcome = _Outcome(None, error)
            raise
        finally:
            if self._under_way.get(kind) is making:
                del self._under_way[kind]


class _Making(Generic[T]):
    outcome: _Outcome[T] | None = None


@dataclass(frozen=True, slots=True)
class _Outcome(Generic[T]):
    result: T | None
    error: Exception | None

    def given(self) -> T:
        if self.error is not None:
            raise self.error
        return cast("T", self.result)


def _outcome_of(making: _Making[T]) -> _Outcome[T] | None:
    """Wait for another caller's outcome, and return it, or None after WAIT_MAX_S."""
    until_s = time.monotonic() + WAIT_MAX_S
    while making.outcome is None and time.monotonic() < until_s:
        runtime.sleep(WAIT_STEP_S)
    return making.outcome


class Kept(Generic[T]):
    """A reading for callers in threads. A cheap one is repeated for each call.

    An expensive one is kept for KEPT_FOR times the processor time that it took, so readings take at most a twentieth of
    one processor's time.
    """

    def __init__(
        self,
        read: Callable[[], T],
        clock_s: Callable[[], float] = time.monotonic,
        cost_s: Callable[[], float] = time.thread_time,
    ) -> None:
        """`cost_s` returns the calling thread's processor time, which does not include waiting for other threads."""
        self._read = read
        self._clock_s = clock_s
        self._cost_s = cost_s
        self._lock = threading.Lock()
        self._until_s = 0.0
        self._value: tuple[T] | tuple[()] = ()

    def __call__(self) -> T:
        """Return the reading. Raises: what `read` raises; errors are not kept."""
        with self._lock:
            if self._value and self._clock_s() < self._until_s:
                return self._value[0]
            began_s = self._cost_s()
            value = self._read()
            took_s = self._cost_s() - began_s
            self._value = (value,)
            self._until_s = self._clock_s() + (KEPT_FOR * took_s if took_s > CHEAP_S else 0.0)
            return value
