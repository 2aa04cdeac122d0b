"""A stopwatch that benchmarks pass to the scenarios of tests/system/server."""

from __future__ import annotations

import time


class Laps(list[float]):
    """The duration in seconds of each `with` block on this object."""

    def __enter__(self) -> None:
        self._began_s = time.monotonic()

    def __exit__(self, *_: object) -> None:
        self.append(time.monotonic() - self._began_s)
