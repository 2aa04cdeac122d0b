"""Returns a worker's unused memory to the system, which would otherwise follow the largest burst that it has served."""

from __future__ import annotations

import gc
import resource
from collections.abc import Callable
from itertools import count
from typing import Final

from bleepstore import runtime
from bleepstore.util import syscalls

EVERY_S: Final = 15.0
COLLECT_EVERY: Final = 20  # rounds between full garbage collections, which block the hub for some milliseconds
GROWTH_MIN: Final = 1.25  # a worker that has grown by less has little to return, and need not load ctypes


def trim_forever(sleep: Callable[[float], object] = runtime.sleep) -> None:
    start_size = _peak_size()
    for round_ in count(1):
        sleep(EVERY_S)
        if round_ % COLLECT_EVERY == 0:
            gc.collect()  # Python collects only while the number of objects rises, so old cycles can wait for days
        if _peak_size() > start_size * GROWTH_MIN:
            syscalls.trim_heaps()


def _peak_size() -> int:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
