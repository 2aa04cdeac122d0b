"""A point in time on the store's clock (store_clock.py), used to compute the age of timestamps on rows and files.

Timestamps come from the wall clock, which can jump. Ages are measured in steady time, which is counted with monotonic
clocks. A list of spans maps one to the other:

  steady time   ├──── S ────────┼─ gap ─┼──────── S' ─────────>      counted, never goes back
  wall clock    W, W+1, W+2 …     W…?     W', W'+1, W'+2 …           one span for each period without a jump

Each span records what the wall clock showed during a period of steady time. A jump of the wall clock therefore does not
change the age of anything.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

UNWATCHED_MAX_MS: Final = 3_600_000  # the most steady time that can pass between two readings of the clock
JUMP_MIN_MS: Final = 1_000  # a larger drift between the wall clock and steady time means that the wall clock was set


class Span(NamedTuple):
    """Records what the wall clock showed during one period of steady time (monotonic time, which never jumps).

    The period begins at the steady time `start_ms`, and lasts until the next span starts. No timestamp written during
    the period is earlier than the wall-clock time `wall_ms`. If `is_steady` is True, the wall clock showed exactly
    `wall_ms` at the start of the period and did not jump during it.
    """

    start_ms: int
    wall_ms: int
    is_steady: bool


class Moment(NamedTuple):
    """A point in time on the store's clock, with the history of the wall clock (`spans`) up to that point.

    The other fields are:

     * `steady_ms`: the steady time, which is counted with monotonic clocks and never goes back.
     * `wall_ms`: a lower bound for the timestamps that the store's machines write at this moment.
     * `date_ms`: the store's estimate of the current date and time, which is never later than the true time.
     * `is_ahead`: True if this machine's wall clock is far ahead of another machine's.
    """

    steady_ms: int
    wall_ms: int
    spans: tuple[Span, ...]
    date_ms: int = 0
    is_ahead: bool = False

    def before(self, age_s: float) -> int:
        """Return a cut-off time in ms. Any row or file with an earlier timestamp is at least `age_s` old.

        Returns 0 if the store's clock has been running for less than `age_s`.
        """
        since_ms = self.steady_ms - int(age_s * 1_000)
        if since_ms < self.spans[0].start_ms:
            return 0
        # The last span ends now. Count back from its end, so that small wall-clock corrections do not accumulate.
        last_ms = self.wall_ms - (self.steady_ms - max(since_ms, self.spans[-1].start_ms))
        earlier_ms = (
            span.wall_ms + (max(since_ms - span.start_ms, 0) if span.is_steady else 0)
            for span, end_ms in self._ended()
            if end_ms > since_ms and span is not self.spans[-1]
        )
        return min((last_ms, *earlier_ms))

    def was_ahead(self) -> bool:
        """Return whether the wall clock has been set back from a time that it has not yet reached again.

        If so, rows that were written before the clock was set back may have timestamps that are still in the future.
        """
        reached_ms = (span.wall_ms + end_ms - span.start_ms for span, end_ms in self._ended() if span.is_steady)
        return max(reached_ms, default=0) > self.wall_ms + JUMP_MIN_MS

    def is_past(self, stamp_ms: int, age_s: float) -> bool:
        """Return whether a row is at least `age_s` seconds old, although its timestamp (`stamp_ms`) is in the future.

        A row has such a timestamp if the wall clock was ahead when the row was written, and was set back later. The
        row's real age is then derived from the history of the wall clock. The result is always False if `stamp_ms` is
        not in the future.
        """
        latest_ms = None
        for span, end_ms in self._ended():
            # A wall-clock jump is detected only at the next reading. The wall clock may therefore have had this span's
            # offset for a while before the span, and for a while after it.
            slack_ms = 0 if span is self.spans[-1] else UNWATCHED_MAX_MS
            since_ms = stamp_ms - span.wall_ms
            is_known = span.is_steady and -slack_ms <= since_ms <= end_ms - span.start_ms + slack_ms
            if is_known or (latest_ms is not None and not span.is_steady and stamp_ms >= span.wall_ms):
                latest_ms = end_ms
        is_to_come = stamp_ms > self.wall_ms + JUMP_MIN_MS
        return is_to_come and latest_ms is not None and latest_ms <= self.steady_ms - age_s * 1_000

    def _ended(self) -> Iterator[tuple[Span, int]]:
        """Return a (span, end time in steady time) pair for each span.

        A span ends when the next span starts. The last span ends at this moment.
        """
        return zip(self.spans, [*(span.start_ms for span in self.spans[1:]), self.steady_ms], strict=True)


__all__ = ["JUMP_MIN_MS", "UNWATCHED_MAX_MS", "Moment", "Span"]
