"""Measures the CPU time of a call, independently of the machine's speed and of other load on it."""

from __future__ import annotations

import gc
import time
from collections.abc import Callable

STEPS = 200_000
STEPS_S = 0.006  # the time that STEPS empty loop iterations take on a typical machine


def cost_s(call: Callable[[], object], rounds: int = 5) -> float:
    """Return the lowest CPU time of several calls, in seconds scaled to a typical machine.

    Existing objects are frozen first, so that garbage collecting them does not count towards the calls.
    """
    gc.collect()
    gc.freeze()  # never undone, because otherwise each call of this function would traverse all objects again
    return min(_seconds(call) * STEPS_S / _seconds(_step) for _ in range(rounds))


def slowness() -> float:
    """Return how many times slower Python currently runs than on a typical machine, and at least 1."""
    return max(1.0, min(_seconds(_step) for _ in range(5)) / STEPS_S)


def _seconds(call: Callable[[], object]) -> float:
    began_s = time.process_time()
    call()
    return time.process_time() - began_s


def _step() -> None:
    for _ in range(STEPS):
        pass
