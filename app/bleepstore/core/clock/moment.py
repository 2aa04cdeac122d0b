"""Computes the age of rows and files from their timestamps, even if the wall clock has jumped since they were written.

Timestamps come from the wall clock. Ages are measured in *steady time*, a counter that is driven by monotonic clocks
and never goes back (see store_clock.py).

To convert between the two, steady time is divided into periods called *spans*. Each span records what the wall clock
showed during that period. When the wall clock jumps, a new span begins:

  steady time   ├─── old span ───┼─ gap ─┼─── new span ───>
  wall clock     500, 501, 502 …     ?     200, 201, 202 …

Here the clock was set back at some unknown point between two readings. The gap between those readings is also stored as
a span, but only a lower bound for its wall-clock time is known.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

UNWATCHED_MAX_MS: Final = 3_600_000  # the most steady time that can pass between two readings of the clock
JUMP_MIN_MS: Final = 1_000  # a larger drift between the wall clock and steady time means that the wall clock was set


class Span(NamedTuple):
    """One period in the history of the wall clock. The period lasts until the next `Span` starts.

    * `start_ms`: when the period began, measured on the store's monotonic counter.
    * `wall_ms`: no timestamp written during the period is earlier than this.
    * `is_steady`: True if the wall clock started the period at exactly `wall_ms` and ran without a jump. If False,
      `wall_ms` is only a lower bound.
    """

    start_ms: int
    wall_ms: int
    is_steady: bool


class Moment(NamedTuple):
    """A point in time, with the clock readings that are needed to compute ages even if the wall clock has jumped.

    * `steady_ms`: the value of a counter that is driven by monotonic clocks and never goes back ("steady time").
    * `wall_ms`: the wall-clock time. If the store runs on several machines, this is the earliest time that any of
      their clocks shows, minus a safety margin. A timestamp written now is never earlier than this.
    * `spans`: the history of the wall clock up to this point.
    * `date_ms`: the store's own estimate of the current date, which is never later than the true date. Object locks
      and lifecycle rules use this estimate, because wall clocks can be wrong.
    * `is_ahead`: True if this machine's wall clock is far ahead of another machine's.
    """

    steady_ms: int
    wall_ms: int
    spans: tuple[Span, ...]
    date_ms: int = 0
    is_ahead: bool = False

    def before(self, age_s: float) -> int:
        """Return a cut-off timestamp in ms. Any row or file with an earlier timestamp is at least `age_s` seconds old.

        Return 0, so that nothing counts as old enough, if the recorded history of the wall clock covers less than
        `age_s`.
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
        """Return whether the wall clock once showed a later time than it shows at this moment.

        This happens when the clock is set back. Rows that were written before then may have timestamps in the future.
        """
        reached_ms = (span.wall_ms + end_ms - span.start_ms for span, end_ms in self._ended() if span.is_steady)
        return max(reached_ms, default=0) > self.wall_ms + JUMP_MIN_MS

    def is_past(self, stamp_ms: int, age_s: float) -> bool:
        """Return whether a row with a future timestamp (`stamp_ms`) is in fact at least `age_s` seconds old.

        Setting the wall clock back can leave existing rows with such timestamps. This method finds the row's real age
        from the history of the wall clock.

        If `stamp_ms` is not in the future, the result is always False. Use `before()` in that case.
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
        """Yield each period in the wall clock's history (`spans`), paired with its end time on the monotonic counter.

        A period ends when the next one starts. The last period ends now, at `steady_ms`.
        """
        return zip(self.spans, [*(span.start_ms for span in self.spans[1:]), self.steady_ms], strict=True)
