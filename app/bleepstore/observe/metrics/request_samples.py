"""Builds the Prometheus request metrics at scrape time, from the counters that each worker keeps (requests.py).

A worker counts requests by operation, method, path template (such as "/{bucket}/{key}"), S3 bucket, status and size. It
may therefore have thousands of counter records, each with a whole histogram.

Reporting every record separately would make a scrape expensive, so the histograms are first summed by operation, method
and path template. These three labels have few combinations.
"""

from __future__ import annotations

from collections import defaultdict
from operator import add
from typing import Final

from bleepstore.domain.errors import SlowDown
from bleepstore.observe.metrics import families
from bleepstore.observe.metrics.aggregate import Tally
from bleepstore.observe.metrics.mmap_values import Key
from bleepstore.observe.metrics.requests import (
    DURATIONS,
    FIRST_SECONDS,
    IN_BYTES,
    LAST,
    LAST_SECONDS,
    OUT,
    OUT_BYTES,
    RECEIVED,
    SECONDS,
    SENT,
    SIZES,
    STREAMED,
    WHOLE,
)

Values = list[float]

_SLOW_DOWN: Final = SlowDown.code


class Histograms:
    """The duration and size histograms for one combination of operation, method and path template.

    Each histogram is stored as a list of counts, one for each histogram bucket, and the sum of all observed values.
    """

    __slots__ = ("durations", "first", "first_seconds", "received", "received_bytes", "seconds", "sent", "sent_bytes")

    def __init__(self) -> None:
        self.durations, self.first = [0.0] * DURATIONS, [0.0] * DURATIONS
        self.received, self.sent = [0.0] * SIZES, [0.0] * SIZES
        self.seconds = self.first_seconds = self.received_bytes = self.sent_bytes = 0.0

    def add_whole(self, values: Values, count: float, received_class: int, sent_class: int) -> None:
        """Update the histograms with `count` responses, each of which was sent in a single chunk.

        For these responses, the time to first byte equals the total duration. `received_class` and `sent_class` are the
        indexes of the histogram buckets for the request size and the response size.
        """
        durations = values[:DURATIONS]
        self.durations = list(map(add, self.durations, durations))
        self.first = list(map(add, self.first, durations))
        self.seconds += values[SECONDS]
        self.first_seconds += values[SECONDS]
        self.received[received_class] += count
        self.received_bytes += values[RECEIVED]
        self.sent[sent_class] += count
        self.sent_bytes += values[SENT]

    def add_streamed(self, values: Values, count: float, received_class: int) -> None:
        self.first = list(map(add, self.first, values[:DURATIONS]))
        self.first_seconds += values[FIRST_SECONDS]
        self.durations = list(map(add, self.durations, values[LAST : LAST + DURATIONS]))
        self.seconds += values[LAST_SECONDS]
        self.received[received_class] += count
        self.received_bytes += values[IN_BYTES]
        self.sent = list(map(add, self.sent, values[OUT : OUT + SIZES]))
        self.sent_bytes += values[OUT_BYTES]


class RequestSamples:
    def __init__(self) -> None:
        self._counts: dict[Key, float] = defaultdict(float)  # by operation, method, path, status, code and bucket
        self._histograms: dict[Key, Histograms] = defaultdict(Histograms)  # by operation, method and path

    def add(self, key: Key, values: Values) -> bool:
        """Add one record from a worker's metrics file to the request totals, and return True.

        If the record belongs to some other metric, ignore it and return False.
        """
        kind = key[0]
        if kind == WHOLE:
            count = sum(values[:DURATIONS])
            self._histograms[key[1:4]].add_whole(values, count, int(key[7]), int(key[8]))
        elif kind == STREAMED:
            count = sum(values[:DURATIONS])
            self._histograms[key[1:4]].add_streamed(values, count, int(key[7]))
        else:
            return False
        self._counts[key[1:7]] += count
        return True

    def add_to(self, tally: Tally) -> None:
        for key, count in self._counts.items():
            operation, method, path, status, code, bucket = map(str, key)
            tally.add(families.HTTP_REQUESTS, (method, path, status), count)
            if operation:
                tally.add(families.S3_OPERATIONS, (operation, status), count)
                tally.add(families.S3_REQUESTS, (operation, status, bucket), count)
            if code:
                tally.add(families.S3_ERRORS, (code,), count)
            if code == _SLOW_DOWN:
                tally.add(families.S3_REJECTED, ("slow_down",), count)
        for key, histograms in self._histograms.items():
            operation, method, path = map(str, key)
            _add_histograms(tally, operation, method, path, histograms)


def _add_histograms(tally: Tally, operation: str, method: str, path: str, histograms: Histograms) -> None:
    tally.add_buckets(families.HTTP_DURATION, (method, path), histograms.durations, histograms.seconds)
    tally.add_buckets(families.HTTP_REQUEST_SIZE, (method, path), histograms.received, histograms.received_bytes)
    tally.add_buckets(families.HTTP_RESPONSE_SIZE, (method, path), histograms.sent, histograms.sent_bytes)
    if operation:
        tally.add_buckets(families.S3_DURATION, (operation,), histograms.durations, histograms.seconds)
        tally.add_buckets(families.S3_FIRST_BYTE, (operation,), histograms.first, histograms.first_seconds)
        tally.add(families.BYTES_RECEIVED, (), histograms.received_bytes)
        tally.add(families.BYTES_SENT, (), histograms.sent_bytes)
