"""Counts requests for the Prometheus metrics.

To keep counting cheap, a request updates a single *record*, an array of counters, instead of every metric family. A
scrape computes the families from the records (request_samples.py). There is one record for each combination of
operation, method, path, status, S3 error code, bucket, and the size ranges of the request and response bodies.
Responses served from the response cache are counted separately (cached_responses.py).

A response that is sent in one chunk is recorded in one step. A streamed response is counted with its first chunk, and
its duration and size are recorded after its last chunk.

A request is counted *before* the client can have received the complete response. Every response that a client has
received is therefore counted, even if the worker is killed immediately afterwards (specs/decisions/0038).
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable
from functools import cached_property
from typing import TYPE_CHECKING, Final

from bleepstore.domain.errors import S3Error
from bleepstore.observe.metrics.bucket_labels import OTHER_BUCKETS, BucketLabels
from bleepstore.observe.metrics.cached_responses import CachedResponseCounts
from bleepstore.observe.metrics.counted_request import Request
from bleepstore.observe.metrics.families import DURATION_BUCKETS_S, OBJECT_SIZE, S3_IN_FLIGHT, SIZE_BUCKETS_BYTES
from bleepstore.observe.metrics.mmap_values import MmapValues

if TYPE_CHECKING:
    from bleepstore.observe.metrics.filters import FilterCounts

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


Labels = tuple[str, str, str, int, str, str]  # operation, method, path, status, code, bucket
RecordKey = tuple[
    str, str, str, int, str, str, int, int
]  # the labels, plus the size classes of the request and response


class RequestCounts:
    """Counts the requests that one process handles. Use it only in the thread that runs gevent's event loop.

    The instance is created before the workers are forked. Each worker opens the memory-mapped counters only when it
    counts its first request.
    """

    _mmap_values: MmapValues
    values: memoryview[float]
    _repeats: CachedResponseCounts
    _labels: BucketLabels
    _objects: int
    _in_flight: int

    def __init__(self, mmap_values: Callable[[], MmapValues], labels: Callable[[], BucketLabels]) -> None:
        self._make_mmap_values = mmap_values
        self._make_labels = labels
        self._is_open = False
        self._offsets: dict[RecordKey, int] = {}
        self._slow: dict[int, int] = {}  # offset of a cached response's record -> offset for slow responses
        self._codes = _codes(S3Error) | {""}

    @cached_property
    def by_filter(self) -> FilterCounts:
        """The counters for buckets' metrics configurations. Most servers have none, and never load their module."""
        from bleepstore.observe.metrics.filters import FilterCounts

        return FilterCounts(self._make_mmap_values, self._labels.sibling("filters"))

    def begun(self) -> None:
        """Increment the gauge of requests in flight. Requests served from the response cache skip this gauge."""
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
        offset = self._offset(request, request.bytes_in, sent_bytes)
        self._add(offset, seconds, sent_bytes)
        if request.bytes_in:
            self.values[offset + RECEIVED] += request.bytes_in
        if request.object_bytes is not None:
            self._count_object(request.object_bytes)

    def cached_offset(self, request: Request, sent_bytes: int) -> int:
        """Return the offset with which the caller can count later hits on a cached 200 response.

        The caller keeps the offset with the response. Any hit can be counted by passing the offset to `again()`.

        It is faster to add directly to `values[offset]` (see cached_responses.py), but that is allowed only for hits
        that take at most QUICK_S seconds. A negative offset means that no counter was free for direct use, so every hit
        must go through `again()`.
        """
        offset = self._offset(request, 0, sent_bytes)
        quick = self._repeats.offset(*self._labels_of(request), sent_bytes)
        if quick is None:
            # No more hit counters can be allocated. The minus sign makes the caller use `again()` for every hit.
            return -offset
        self._slow[quick] = offset
        return quick

    def again(self, cached_offset: int, seconds: float, sent_bytes: int) -> None:
        offset = -cached_offset if cached_offset < 0 else self._slow[cached_offset]
        self._add(offset, seconds, sent_bytes)

    def settle(self) -> None:
        """Keep the counters for cached responses from losing precision. Called a few times a second.

        Each counter packs a request count and a total duration into one floating-point number (see
        cached_responses.py). This method unpacks the counters that have grown large, adds their contents to separate
        totals, and resets those counters to zero.
        """
        if self._is_open:
            self._repeats.settle()

    def _add(self, offset: int, seconds: float, sent_bytes: int) -> None:
        values = self.values
        values[offset + bisect_left(DURATION_BUCKETS_S, seconds)] += 1.0
        values[offset + SECONDS] += seconds
        values[offset + SENT] += sent_bytes

    def first(self, request: Request, seconds: float) -> int:
        """Count a request whose response is about to be streamed.

        Return the offset to pass to `last()` when it ends.
        """
        offset = self._find_record(request, -1, bisect_left(SIZE_BUCKETS_BYTES, request.bytes_in))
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

    def _offset(self, request: Request, received_bytes: int, sent_bytes: int) -> int:
        """Return the offset of this request's counters in `values`. Only for responses that are sent in one chunk."""
        received = bisect_left(SIZE_BUCKETS_BYTES, received_bytes) if received_bytes else 0
        return self._find_record(request, bisect_left(SIZE_BUCKETS_BYTES, sent_bytes), received)

    def _find_record(self, request: Request, sent_class: int, received_class: int) -> int:
        """Return the offset in `values` of the record that counts this request. Create the record if necessary.

        There is one record for each combination of labels and size classes. A size class is the index of a histogram
        bucket. `received_class` is for the request body. `sent_class` is for the response body, and is -1 if the
        response is streamed.
        """
        key: RecordKey = (*self._labels_of(request), received_class, sent_class)
        found = self._offsets.get(key)
        return self._add_record(key) if found is None else found

    def _labels_of(self, request: Request) -> Labels:
        code = request.code
        return (
            request.operation,
            request.method if request.method in METHODS else OTHER_METHOD,
            "/{bucket}/{key}" if request.key else "/{bucket}" if request.bucket else "/",
            request.status,
            code if code in self._codes else OTHER_CODE,
            self._labels.label(request.bucket) if request.has_bucket else "",
        )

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
        self._repeats = CachedResponseCounts(self._mmap_values)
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
