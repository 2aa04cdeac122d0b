"""Delays the response to a write until the cold tier has that write, for `ack: cold`."""

from __future__ import annotations

import time
from typing import Final

from bleepstore import runtime
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.tiering.log import CommitLog

PAUSE_MIN_S: Final = 0.005
PAUSE_MAX_S: Final = 0.25


def await_cold(log: CommitLog, timeout_s: float, position: int | None = None) -> None:
    """Wait until the high-water mark reaches `position`, by default the last commit. Raises: ServiceUnavailable."""
    began_s = time.monotonic()
    state = log.state()
    position = state.lwm if position is None else position
    while state.hwm < position:
        waited_s = time.monotonic() - began_s
        if waited_s > timeout_s or state.fence:
            raise ServiceUnavailable(
                "The write is in the hot tier, but the cold tier has not confirmed it in time. Please try again."
            )
        runtime.sleep(min(PAUSE_MIN_S + waited_s / 20, PAUSE_MAX_S))
        state = log.recent_state()
