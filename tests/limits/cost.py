"""What a call costs in processor time, on a machine of any speed and beside other work."""

from __future__ import annotations

import gc
import time
from collections.abc import Callable

STEPS = 200_000
STEPS_S = 0.006  # what so many empty steps take on a usual machine


def cost_s(call: Callable[[], object], rounds: int = 5) -> float:
    """The cheapest of some calls, in seconds of a usual machine. The test run's own objects are not collected in them."""
    gc.collect()
    gc.freeze()  # for good: otherwise each call of this function would walk through all of them again
    return min(_seconds(call) * STEPS_S / _seconds(_step) for _ in range(rounds))


def slowness() -> float:
    """How many times longer Python takes now than on a usual machine; 1 at least."""
    return max(1.0, min(_seconds(_step) for _ in range(5)) / STEPS_S)


def _seconds(call: Callable[[], object]) -> float:
    began_s = time.process_time()
    call()
    return time.process_time() - began_s


def _step() -> None:
    for _ in range(STEPS):
        pass
