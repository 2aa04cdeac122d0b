"""Count each request once. Repeated answers from memory are counted in an even cheaper way (cached_responses.py).

A request is counted in one record, which is found by all its labels together: operation, method, path, status, S3's
code, bucket, and the size classes of the two bodies. For answers that are sent whole, the record has a histogram of
durations, and sums. So adding to one bucket counts the request in every family; a scrape derives the families
(request_samples.py). Answers that are sent in pieces are counted when the first piece is sent, and measured when the
last one has been sent.

    whole      [requests in each bucket of durations …, seconds, bytes in, bytes out]
    in pieces  [first pieces in each bucket …, seconds, durations …, seconds, sizes out …, bytes out, bytes in]

A request is counted *before* the bytes are sent that could tell the client that it has ended. So every answer that a
client has received was counted, even if the worker is killed directly afterwards (specs/decisions/0038).
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable
from typing import Final, Protocol

from bleepstore.domain.errors import S3Error
from bleepstore.observe.metrics.bucket_labels import OTHER_BUCKETS, BucketLabels
from bleepstore.observe.metrics.cached_responses import Repeats
from bleepstore.observe.metrics.families import DURATION_BUCKETS_S, OBJECT_SIZE, S3_IN_FLIGHT, SIZE_BUCKETS_BYTES
from bleepstore.observe.metrics.mmap_values import Cells

# Records of a process that may have their own bucket label. Later ones are counted under OTHER_BUCKETS.
RECORDS_MAX: Final = 8_192

METHODS: Final = frozenset({"GET", "HEAD", "PUT", "POST", "DELETE", "OPTIONS"})
OTHER_METHOD: Final = "OTHER"
OTHER_CODE: Final = "Other"
_SCRAPES: Final = ("/metrics", "/_metrics", "/minio/v2/metrics/")  # how the paths begin that metrics are read from

DURATIONS: Final = len(DURATION_BUCKETS_S) + 1
SIZES: Final = len(SIZE_BUCKETS_BYTES) + 1

WHOLE: Final = "whole"
SECONDS: Final = DURATIONS
RECEIVED: Final = DURATIONS + 1
SENT: Final = DURATIONS + 2
WHOLE_WIDTH: Final = DURATIONS + 3

PIECES: Final = "pieces"
FIRST_SECONDS: Final = DURATIONS
LAST: Final = DURATIONS + 1
LAST_SECONDS: Final = LAST + DURATIONS
OUT: Final = LAST_SECONDS + 1
OUT_BYTES: Final = OUT + SIZES
IN_BYTES: Final = OUT_BYTES + 1
PIECES_WIDTH: Final = IN_BYTES + 1


Labels = tuple[str, str, str, int, str, str]  # operation, method, path, status, code, bucket
Classed = tuple[str, str, str, int, str, str, int, int]  # the labels, and the classes of the sizes received and sent


class Request(Protocol):
    """What is known of a request when its answer begins."""

    method: str
    operation: str
    bucket: str
    key: str
    has_bucket: bool  # the bucket was looked up, and exists
    status: int
    code: str
    bytes_in: int
    object_bytes: int | None  # the size of the object that it wrote, if any


class RequestCounts:
    """The request counts of one process. Only for the thread of its hub.

    This is made before the fork. Its cells are made after it, by the first request.
    """

    _cells: Cells
    values: memoryview[float]
    _repeats: Repeats
    _labels: BucketLabels
    _objects: int
    _in_flight: int

    def __init__(self, cells: Callable[[], Cells], labels: Callable[[], BucketLabels]) -> None:
        self._make_cells = cells
        self._make_labels = labels
        self._is_open = False
        self._places: dict[Classed, int] = {}
        self._slow: dict[int, int] = {}  # place of a repeat -> place for those that took longer
        self._codes = _codes(S3Error) | {""}

    def begun(self) -> None:
        """Count a request as in flight. Answers from memory are not counted here."""
        if not self._is_open:
            self._open()
        self.values[self._in_flight] += 1.0

    def over(self) -> None:
        """Count a request as no longer in flight."""
        self.values[self._in_flight] -= 1.0

    def whole(self, request: Request, seconds: float, sent_bytes: int) -> None:
        """Count a request whose answer is about to be sent whole."""
        place = self._place(request, request.bytes_in, sent_bytes)
        self._add(place, seconds, sent_bytes)
        if request.bytes_in:
            self.values[place + RECEIVED] += request.bytes_in
        if request.object_bytes is not None:
            self._note_object(request.object_bytes)

    def repeat_place(self, request: Request, sent_bytes: int) -> int:
        """Return where repeats of this answer, of status 200, are counted.

        If the place is above 0, count a repeat by one addition (cached_responses.py), unless it took longer than QUICK_S. In
        that case, and for a place below 0, call `again`.
        """
        place = self._place(request, 0, sent_bytes)
        quick = self._repeats.place(*self._labels_of(request), sent_bytes)
        if quick is None:
            return -place
        self._slow[quick] = place
        return quick

    def again(self, repeat_place: int, seconds: float, sent_bytes: int) -> None:
        place = -repeat_place if repeat_place < 0 else self._slow[repeat_place]
        self._add(place, seconds, sent_bytes)

    def settle(self) -> None:
        """Settle the counts of repeats (cached_responses.py). Called a few times a second."""
        if self._is_open:
            self._repeats.settle()

    def _add(self, place: int, seconds: float, sent_bytes: int) -> None:
        values = self.values
        values[place + bisect_left(DURATION_BUCKETS_S, seconds)] += 1.0
        values[place + SECONDS] += seconds
        values[place + SENT] += sent_bytes

    def first(self, request: Request, seconds: float) -> int:
        """Count a request whose answer is about to be sent in pieces. Return the place for `last`."""
        place = self._found(request, -1, bisect_left(SIZE_BUCKETS_BYTES, request.bytes_in))
        values = self.values
        values[place + bisect_left(DURATION_BUCKETS_S, seconds)] += 1.0
        values[place + FIRST_SECONDS] += seconds
        values[place + IN_BYTES] += request.bytes_in
        if request.object_bytes is not None:
            self._note_object(request.object_bytes)
        return place

    def last(self, place: int, seconds: float, sent_bytes: int) -> None:
        """Record the duration and the size of an answer in pieces that has ended."""
        values = self.values
        values[place + LAST + bisect_left(DURATION_BUCKETS_S, seconds)] += 1.0
        values[place + LAST_SECONDS] += seconds
        values[place + OUT + bisect_left(SIZE_BUCKETS_BYTES, sent_bytes)] += 1.0
        values[place + OUT_BYTES] += sent_bytes

    def _place(self, request: Request, received_bytes: int, sent_bytes: int) -> int:
        """Return the place for an answer that is sent whole."""
        received = bisect_left(SIZE_BUCKETS_BYTES, received_bytes) if received_bytes else 0
        return self._found(request, bisect_left(SIZE_BUCKETS_BYTES, sent_bytes), received)

    def _found(self, request: Request, sent_class: int, received_class: int) -> int:
        """Return the place of a record. `sent_class` is -1 if the answer's size is not known before its end."""
        key: Classed = (*self._labels_of(request), received_class, sent_class)
        found = self._places.get(key)
        return self._made(key) if found is None else found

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
        """Count a request to one of the service's own paths, not S3's, whose answer is about to be sent whole.

        `path` must come from a bounded set. Scrapes are not counted: they would be most requests of an idle server.
        """
        if path.startswith(_SCRAPES):
            return
        if not self._is_open:
            self._open()
        method = method if method in METHODS else OTHER_METHOD
        key: Classed = ("", method, path, status, "", "", 0, bisect_left(SIZE_BUCKETS_BYTES, sent_bytes))
        self._add(self._places.get(key) or self._made(key), seconds, sent_bytes)

    def _open(self) -> None:
        self._cells, self._labels = self._make_cells(), self._make_labels()
        self.values = self._cells.values
        self._repeats = Repeats(self._cells)
        self._objects = self._cells.place((OBJECT_SIZE.name,), SIZES + 1)
        self._in_flight = self._cells.place((S3_IN_FLIGHT.name,), 1)
        self._is_open = True

    def _made(self, key: Classed) -> int:
        if len(self._places) >= RECORDS_MAX and key[5]:
            key = (*key[:5], OTHER_BUCKETS, *key[6:])
        is_whole = key[7] >= 0
        place = self._cells.place((WHOLE if is_whole else PIECES, *key), WHOLE_WIDTH if is_whole else PIECES_WIDTH)
        if len(self._places) < 2 * RECORDS_MAX:
            self._places[key] = place
        return place

    def _note_object(self, size_bytes: int) -> None:
        self.values[self._objects + bisect_left(SIZE_BUCKETS_BYTES, size_bytes)] += 1.0
        self.values[self._objects + SIZES] += size_bytes


def _codes(of: type[S3Error]) -> frozenset[str]:
    """Return the codes of an error class and of all its subclasses."""
    return frozenset({of.code}).union(*map(_codes, of.__subclasses__()))
