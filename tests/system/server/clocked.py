"""Runs the server with a clock that the test controls: `start_server(**clock.fields)`.

For rate limits and identity provider retries, time only passes when the test advances it. The wall clock keeps running,
offset by the time that the test has added. The store's clock treats that offset as elapsed time, unless the test uses
`jump` to change only the wall clock.
"""

from __future__ import annotations

import os
import sys
import threading
import time
from functools import partial
from pathlib import Path
from typing import Any

VARIABLE = "TEST_CLOCK_FILE"
TEN_MINUTES_S = 600  # signatures survive a jump of this size, because they allow 15 minutes of skew


class Clock:
    """The time that the test has added, stored in a file that all workers read."""

    def __init__(self, folder: Path) -> None:
        self._path, self._added_s, self._lock = folder / "clock", 0.0, threading.Lock()
        self._wrong_s = 0.0
        self.advance(0)

    @property
    def fields(self) -> dict[str, Any]:
        """The fields of a `RunningServer` that uses this clock."""
        return self.with_environ({})

    def with_environ(self, environ: dict[str, str]) -> dict[str, Any]:
        """Return `fields` with additional environment variables."""
        return {"module": __name__, "environ": {VARIABLE: str(self._path), **environ}}

    def jump(self, seconds: float) -> None:
        """Change the wall clock without letting any time elapse."""
        self.advance(0, wrong_s=seconds)

    def advance(self, seconds: float, *, wrong_s: float = 0) -> None:
        with self._lock:
            self._added_s += seconds
            self._wrong_s += wrong_s
            fresh = self._path.with_suffix(".new")
            fresh.write_text(f"{self._added_s} {self._wrong_s}")
            fresh.replace(self._path)


def main() -> int:
    path, wall_ns = Path(os.environ[VARIABLE]), time.time_ns

    def added_s() -> float:
        return float(path.read_bytes().split()[0])

    def monotonic() -> float:
        return time.monotonic() + added_s()  # noqa: TID251 - the server's clock, not the test's

    # Patch before the imports, because modules bind these functions as default arguments.
    time.time_ns = lambda: wall_ns() + int(sum(map(float, path.read_bytes().split())) * 1e9)
    time.time = lambda: time.time_ns() / 1e9

    from bleepstore import cli
    from bleepstore.core.clock import local_clock
    from bleepstore.core.identities import issuers
    from bleepstore.s3.access.rate_counter import RateCounter

    take, wait_s = RateCounter.take, RateCounter.wait_s
    RateCounter.take = lambda rate, name, _: take(rate, name, added_s())  # type: ignore[method-assign, assignment]
    RateCounter.wait_s = lambda rate, name, _: wait_s(rate, name, added_s())  # type: ignore[method-assign, assignment]
    issuers.Issuers = partial(issuers.Issuers, added_s)  # type: ignore[misc, assignment]
    local_clock.LocalClock = partial(local_clock.LocalClock, monotonic=monotonic)  # type: ignore[misc, assignment]
    return cli.main(sys.argv[1:])


if __name__ == "__main__":
    sys.exit(main())
