"""Detects slow clients: those that stall for too long, or transfer too few bytes in a time window."""

from __future__ import annotations

CHECKS_PER_STALL = 20  # how often a reader's progress is checked while its socket stays full


class TooSlow(Exception):
    """The client stalled or fell below the minimum transfer rate."""


class MinTransferRate:
    """Enforces a minimum transfer rate on a client that sends a body. Only time spent waiting for the client counts.

    The waiting time is divided into windows of fixed length, and the rate is checked at the end of each window. A fast
    start therefore does not make up for a slow finish. Nothing is checked against the minimum rate before the first
    window ends, which gives the client a grace period.
    """

    __slots__ = ("_moved_bytes", "_required_bytes", "_silent_s", "_stall_s", "_waited_s", "_window_s")

    def __init__(self, stall_ms: int, window_ms: int, rate_min_bytes_per_s: int) -> None:
        self._stall_s = stall_ms / 1_000
        self._window_s = window_ms / 1_000
        self._required_bytes = rate_min_bytes_per_s * self._window_s
        self._silent_s = 0.0
        self._waited_s = 0.0
        self._moved_bytes = 0

    def wait_s(self) -> float:
        """Return how many seconds the caller may wait for the client before the transfer rate must be checked again.

        After waiting, the caller must pass the time that it actually waited to `note`.
        """
        return max(0.001, min(self._stall_s - self._silent_s, self._window_s - self._waited_s))

    def note(self, waited_s: float, moved_bytes: int) -> None:
        """Record that the server waited `waited_s` seconds for the client, and transferred `moved_bytes` (possibly 0).

        Raises: TooSlow if the client has stalled for too long or has fallen below the minimum rate.
        """
        self._silent_s = 0.0 if moved_bytes else self._silent_s + waited_s
        self._waited_s += waited_s
        self._moved_bytes += moved_bytes
        if self._silent_s >= self._stall_s:
            raise TooSlow
        if self._waited_s >= self._window_s:
            if self._moved_bytes < self._required_bytes:
                raise TooSlow
            self._waited_s, self._moved_bytes = 0.0, 0


class MinReadRate:
    """Enforces a minimum rate on a client that reads a response. Only time spent waiting for the client counts.

    A client's kernel accepts data in bursts, which can be minutes apart while the client reads steadily. So the client
    has an allowance of `stall_ms`. Waiting uses it up, and each byte restores the time that the minimum rate gives it.
    """

    __slots__ = ("_left_s", "_rate_min_bytes_per_s", "_stall_s")

    def __init__(self, stall_ms: int, rate_min_bytes_per_s: int) -> None:
        self._left_s = self._stall_s = stall_ms / 1_000
        self._rate_min_bytes_per_s = rate_min_bytes_per_s

    def wait_s(self) -> float:
        """Return how long the caller may wait before it must call `note`."""
        return min(self._left_s, self._stall_s / CHECKS_PER_STALL)

    def note(self, waited_s: float, moved_bytes: int) -> None:
        """Record a wait, and the bytes that the client has accepted. Raises: TooSlow if the allowance is used up."""
        self._left_s = min(self._stall_s, self._left_s - waited_s + moved_bytes / self._rate_min_bytes_per_s)
        if self._left_s <= 0:
            raise TooSlow
