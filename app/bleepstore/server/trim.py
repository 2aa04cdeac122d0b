"""Returns a worker's unused memory to the system, which would otherwise follow the largest burst that it has served."""

from __future__ import annotations

import gc
import resource
import sys
from itertools import count
from typing import Final

from bleepstore import runtime
from bleepstore.util import syscalls

POLL_S: Final = 1.0
EVERY_S: Final = 15.0
COLLECT_EVERY: Final = 20  # rounds between full garbage collections, which block the hub for some milliseconds
GROWTH_MIN: Final = 1.25


def trim_forever() -> None:
    # A worker that has hardly grown has less to return than ctypes would take. The first blob loads ctypes anyway.
    start_size = _peak_size()
    while "ctypes" not in sys.modules and _peak_size() < start_size * GROWTH_MIN:
        runtime.sleep(POLL_S)
    syscalls.share_heaps()
    for round_ in count(1):
        runtime.sleep(EVERY_S)
        if round_ % COLLECT_EVERY == 0:
            gc.collect()  # Python collects only while the number of objects rises, so old cycles can wait for days
        runtime.offload_scan(syscalls.trim_heaps)


def _peak_size() -> int:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
