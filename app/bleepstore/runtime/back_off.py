"""Retries, and the pauses between them."""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Iterable, Iterator
from itertools import repeat, takewhile
from typing import Final

from bleepstore import runtime

FIRST_S: Final = 0.25  # before the first restart of a child process
PAUSE_MAX_S: Final = 10.0
STABLE_S: Final = 30.0  # after a run of this length, the next pause is the shortest again
CONFLICT_PAUSES_S: Final = (0.04, 0.3)  # the limits of the first pause and of the longest
DOUBLINGS_MAX: Final = 32  # so that a long outage cannot overflow a float


def retry[T, E: Exception](
    call: Callable[[], T],
    errors: type[E] | tuple[type[E], ...],
    pauses_s: Iterable[float],
    *,
    only_if: Callable[[E], object] = lambda _: True,
    sleep: Callable[[float], object] | None = None,
) -> T:
    """Return the result of `call`. If it raises one of `errors`, wait for the next pause and call it again.

    Raises: the call's error, if no pause is left or `only_if` returns false for it.
    """
    remaining = iter(pauses_s)
    while True:
        try:
            return call()
        except errors as error:
            pause_s = next(remaining, None)
            if pause_s is None or not only_if(error):
                raise
        (sleep or runtime.sleep)(pause_s)


def every(pause_s: float, *, for_s: float) -> Iterator[float]:
    """Return equal pauses for `retry`, which run out `for_s` seconds from now."""
    until_s = time.monotonic() + for_s
    return takewhile(lambda _: time.monotonic() < until_s, repeat(pause_s))


def pause_after[N: (int, float)](failures: int, first: N, longest: N) -> N:
    """Return the pause after this many consecutive failures. It is 0 for none, and doubles from `first` onwards."""
    return min(first * (1 << min(failures - 1, DOUBLINGS_MAX)), longest) if failures else 0


def give_way(conflicts: int) -> None:
    """Wait a random time after this many conflicts, so that concurrent changes to one record do not collide again."""
    if conflicts:
        runtime.sleep(random.random() * pause_after(conflicts, *CONFLICT_PAUSES_S))


class BackOff:
    """Paces the restarts of a child process. The pause doubles after each run that ends early."""

    def __init__(self, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._monotonic = monotonic
        self._failures = 0
        self._started_s = self._due_s = monotonic()

    @property
    def is_due(self) -> bool:
        return self._monotonic() >= self._due_s

    def started(self) -> None:
        self._started_s = self._monotonic()

    def failed(self) -> float:
        """Record that the process has ended unexpectedly, and return the seconds until it may start again."""
        now_s = self._monotonic()
        self._failures = 1 if now_s - self._started_s >= STABLE_S else self._failures + 1
        pause_s = pause_after(self._failures, FIRST_S, PAUSE_MAX_S)
        self._due_s = now_s + pause_s
        return pause_s
