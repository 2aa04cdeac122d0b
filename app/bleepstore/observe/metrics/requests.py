"""Counts requests for the Prometheus metrics.

To keep counting cheap, a request updates a single *record*, an array of counters, instead of every metric family. A
scrape computes the families from the records (request_samples.py). There is one record for each combination of
operation, method, path, status, S3 error code, bucket, and the size ranges of the request and response bodies.

A response that is sent in one chunk is recorded in one step. A streamed response is counted with its first chunk, and
its duration and size are recorded after its last chunk.

A request is counted *before* the client can have received the complete response. Every response that a client has
received is therefore counted, even if the worker is killed immediately afterwards (specs/decisions/0038).
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable
from functools import cached_property
from typing import Final

from bleepstore.domain.errors import S3Error
from bleepstore.observe.metrics.bucket_labels import OTHER_BUCKETS, BucketLabels
from bleepstore.observe.metrics.counted_request import Request
from bleepstore.observe.metrics.families import DURATION_BUCKETS_S, OBJECT_SIZE, S3_IN_FLIGHT, SIZE_BUCKETS_BYTES
from bleepstore.observe.metrics.filters import FilterCounts
from bleepstore.observe.metrics.mmap_values import MmapValues

# Once a process has this many records, new records use OTHER_BUCKETS as their bucket label.
RECORDS_MAX: Final = 8_192

METHODS: Final = frozenset({"GET", "HEAD", "PUT", "POST", "DELETE", "OPTIONS"})
OTHER_METHOD: Final = "OTHER"
OTHER_CODE: Final = "Other"
_SCRAPES: Final = ("/metrics", "/_metrics", "/minio/v2/metrics/")  # path prefixes of the metrics endpoints

DURATIONS: Final = len(DURATION_BUCKETS_S) + 1
SIZES: Final = len(SIZE_BUCKETS_BYTES) + 1

# The layout of a record for responses that are sent in one chunk:
#   [duration buckets …, total duration, bytes in, bytes out]
WHOLE: Final = "whole"
SECONDS: Final = DURATIONS
RECEIVED: Final = DURATIONS + 1
SENT: Final = DURATIONS + 2
WHOLE_WIDTH: Final = DURATIONS + 3

# The layout of a record for streamed responses:
#   [time to first byte buckets …, total time to first byte,
#    duration buckets …, total duration,
#    response size buckets …, bytes out, bytes in]
STREAMED: Final = "pieces"
FIRST_SECONDS: Final = DURATIONS
LAST: Final = DURATIONS + 1
LAST_SECONDS: Final = LAST + DURATIONS
OUT: Final = LAST_SECONDS + 1
OUT_BYTES: Final = OUT + SIZES
IN_BYTES: Final = OUT_BYTES + 1
STREAMED_WIDTH: Final = IN_BYTES + 1


# operation, method, path, status, code, bucket, and the size classes of the request and the response
RecordKey = tuple[str, str, str, int, str, str, int, int]


class RequestCounts:
    """Counts the requests that one process handles. Use it only in the thread that runs gevent's event loop.

    The instance is created before the workers are forked. Each worker opens the memory-mapped counters only when it
    counts its first request.
    """

    _mmap_values: MmapValues
    values: memoryview[float]
    _labels: BucketLabels
    _objects: int
    _in_flight: int

    def __init__(self, mmap_values: Callable[[], MmapValues], labels: Callable[[], BucketLabels]) -> None:
        self._make_mmap_values = mmap_values
        self._make_labels = labels
        self._is_open = False
        self._offsets: dict[RecordKey, int] = {}
        self._codes = _codes(S3Error) | {""}

    @cached_property
    def by_filter(self) -> FilterCounts:
        """The counters for buckets' metrics configurations. Most servers have none, and never load their module."""
        return FilterCounts(self._make_mmap_values, self._labels.sibling("filters"))

    def begun(self) -> None:
        """Increment the gauge of requests in flight."""
        if not self._is_open:
            self._open()
        self.values[self._in_flight] += 1.0

    def over(self) -> None:
        """Decrement the gauge of requests in flight."""
        self.values[self._in_flight] -= 1.0

    @property
    def in_flight(self) -> float:
        """The number of requests that this worker is serving."""
        return self.values[self._in_flight] if self._is_open else 0

    def whole(self, request: Request, seconds: float, sent_bytes: int) -> None:
        """Count a request whose response is about to be sent in one chunk."""
        offset = self._find_record(request, bisect_left(SIZE_BUCKETS_BYTES, sent_bytes))
        self._add(offset, seconds, sent_bytes)
        if request.bytes_in:
            self.values[offset + RECEIVED] += request.bytes_in
        if request.object_bytes is not None:
            self._count_object(request.object_bytes)

    def _add(self, offset: int, seconds: float, sent_bytes: int) -> None:
        values = self.values
        values[offset + bisect_left(DURATION_BUCKETS_S, seconds)] += 1.0
        values[offset + SECONDS] += seconds
        values[offset + SENT] += sent_bytes

    def first(self, request: Request, seconds: float) -> int:
        """Count a request whose response is about to be streamed.

        Return the offset to pass to `last()` when it ends.
        """
        offset = self._find_record(request, -1)
        values = self.values
        values[offset + bisect_left(DURATION_BUCKETS_S, seconds)] += 1.0
        values[offset + FIRST_SECONDS] += seconds
        values[offset + IN_BYTES] += request.bytes_in
        if request.object_bytes is not None:
            self._count_object(request.object_bytes)
        return offset

    def last(self, offset: int, seconds: float, sent_bytes: int) -> None:
        """Record the duration and size of a streamed response that has ended."""
        values = self.values
        values[offset + LAST + bisect_left(DURATION_BUCKETS_S, seconds)] += 1.0
        values[offset + LAST_SECONDS] += seconds
        values[offset + OUT + bisect_left(SIZE_BUCKETS_BYTES, sent_bytes)] += 1.0
        values[offset + OUT_BYTES] += sent_bytes

    def _find_record(self, request: Request, sent_class: int) -> int:
        """Return the offset in `values` of the record that counts this request. Create the record if necessary.

        There is one record for each combination of labels and size classes. A size class is the index of a histogram
        bucket. `sent_class` is that of the response body, or -1 if the response is streamed.
        """
        method, code, bucket = request.method, request.code, request.bucket
        key: RecordKey = (
            request.operation,
            method if method in METHODS else OTHER_METHOD,
            "/{bucket}/{key}" if request.key else "/{bucket}" if bucket else "/",
            request.status,
            code if code in self._codes else OTHER_CODE,
            self._labels.label(bucket) if request.has_bucket else "",
            request.bytes_in and bisect_left(SIZE_BUCKETS_BYTES, request.bytes_in),
            sent_class,
        )
        return self._offsets.get(key) or self._add_record(key)

    def service(self, method: str, path: str, status: int, seconds: float, sent_bytes: int) -> None:
        """Count a request to one of the server's own endpoints, just before its response is sent in one chunk.

        `path` becomes a metric label, so it must come from a bounded set of values. Requests for the metrics themselves
        are not counted, because on an idle server they would outnumber all other requests.
        """
        if path.startswith(_SCRAPES):
            return
        if not self._is_open:
            self._open()
        method = method if method in METHODS else OTHER_METHOD
        key: RecordKey = ("", method, path, status, "", "", 0, bisect_left(SIZE_BUCKETS_BYTES, sent_bytes))
        self._add(self._offsets.get(key) or self._add_record(key), seconds, sent_bytes)

    def _open(self) -> None:
        self._mmap_values, self._labels = self._make_mmap_values(), self._make_labels()
        self.values = self._mmap_values.values
        self._objects = self._mmap_values.offset((OBJECT_SIZE.name,), SIZES + 1)
        self._in_flight = self._mmap_values.offset((S3_IN_FLIGHT.name,), 1)
        self._is_open = True

    def _add_record(self, key: RecordKey) -> int:
        if len(self._offsets) >= RECORDS_MAX and key[5]:
            key = (*key[:5], OTHER_BUCKETS, *key[6:])
        is_whole = key[7] >= 0
        offset = self._mmap_values.offset(
            (WHOLE if is_whole else STREAMED, *key), WHOLE_WIDTH if is_whole else STREAMED_WIDTH
        )
        if len(self._offsets) < 2 * RECORDS_MAX:
            self._offsets[key] = offset
        return offset

    def _count_object(self, size_bytes: int) -> None:
        self.values[self._objects + bisect_left(SIZE_BUCKETS_BYTES, size_bytes)] += 1.0
        self.values[self._objects + SIZES] += size_bytes


def _codes(of: type[S3Error]) -> frozenset[str]:
    """Return the codes of an error class and of all its subclasses."""
    return frozenset({of.code}).union(*map(_codes, of.__subclasses__()))
