"""Checks a backend's health in a background thread, so that callers never block on a service that hangs."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable

from bleepstore.domain.types import Health
from bleepstore.runtime.may_hang import Job

FRESH_S = 5.0  # a result is reused for this long
SLOW_S = 2.0  # if a probe takes longer than this, the service is considered hung
WAIT_MAX_S = 0.8


class Probe:
    """A background health check with a cached result.

    `attempt` runs the check, such as a small write, and raises on failure. `explain` describes that exception for the
    operator.
    """

    def __init__(
        self,
        attempt: Callable[[], object],
        explain: Callable[[Exception], str],
        *,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self._attempt = attempt
        self._explain = explain
        self._monotonic = monotonic
        self._lock = threading.Lock()
        self._health: Health | None = None  # result of the last finished probe
        self._began_s = self._ended_s = 0.0
        self._job = Job(self._run)

    def health(self) -> Health:
        """Return the result of the latest health check. This call takes less than a second.

        A result older than FRESH_S triggers a new check. If that check does not finish in time, the previous result is
        returned. A check that appears to hang is reported as a failure.
        """
        with self._lock:
            now_s = self._monotonic()
            if not self._job.is_running:
                if self._health is not None and now_s - self._ended_s < FRESH_S:
                    return self._health
                self._began_s = now_s
                self._job.request()
        self._job.join(WAIT_MAX_S)
        with self._lock:
            running_s = self._monotonic() - self._began_s if self._job.is_running else 0.0
            if self._health is None or running_s > SLOW_S:  # there is no result to fall back on, or the check hangs
                return Health(ok=False, detail=f"no answer for {running_s:.0f} s")
            return self._health

    def _run(self) -> None:
        try:
            self._attempt()
            health = Health(ok=True)
        except Exception as error:
            health = Health(ok=False, detail=self._explain(error))
        with self._lock:
            self._health, self._ended_s = health, self._monotonic()
