"""Counts the requests that the filters of buckets' metrics configurations select (specs/reports.md)."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from bleepstore.observe.metrics import families
from bleepstore.observe.metrics.bucket_labels import OTHER_BUCKETS, BucketLabels
from bleepstore.observe.metrics.counted_request import Request
from bleepstore.observe.metrics.instruments import Series, adder, observer
from bleepstore.observe.metrics.mmap_values import MmapValues

_TYPES: Final = {"GET": "get", "HEAD": "head", "PUT": "put", "POST": "post", "DELETE": "delete"}
_TYPES_OF_OPERATIONS: Final = {
    "ListObjects": "list",
    "ListObjectsV2": "list",
    "ListObjectVersions": "list",
    "GetFolderSizes": "list",
    "ListRows": "list",
    "DeleteObjects": "delete",
}
_OTHER: Final = (OTHER_BUCKETS, OTHER_BUCKETS)


class FilterCounts:
    """Counts requests by bucket and filter. Use it only in the thread that runs gevent's event loop.

    `labels` chooses the filters that get their own label values. It knows each filter as "BUCKET/ID".
    """

    def __init__(self, mmap_values: Callable[[], MmapValues], labels: BucketLabels) -> None:
        self._labels = labels
        self._requests = Series(mmap_values, adder, families.FILTER_REQUESTS)
        self._received = Series(mmap_values, adder, families.FILTER_RECEIVED)
        self._sent = Series(mmap_values, adder, families.FILTER_SENT)
        self._first_byte = Series(mmap_values, observer, families.FILTER_FIRST_BYTE)
        self._duration = Series(mmap_values, observer, families.FILTER_DURATION)

    def first(self, request: Request, ids: Iterable[str], seconds: float) -> Sequence[tuple[str, str]]:
        """Count a request whose response is about to be sent. Return the labels to pass to `last`."""
        type_ = _TYPES_OF_OPERATIONS.get(request.operation) or _TYPES.get(request.method, "other")
        chosen = tuple({self._labels_of(request.bucket, id_) for id_ in ids})
        for labels in chosen:
            self._requests(*labels, type_, f"{request.status // 100}xx")(1)
            self._received(*labels)(request.bytes_in)
            self._first_byte(*labels)(seconds)
        return chosen

    def last(self, chosen: Sequence[tuple[str, str]], seconds: float, sent_bytes: int) -> None:
        for labels in chosen:
            self._sent(*labels)(sent_bytes)
            self._duration(*labels)(seconds)

    def _labels_of(self, bucket: str, id_: str) -> tuple[str, str]:
        return _OTHER if self._labels.label(f"{bucket}/{id_}") == OTHER_BUCKETS else (bucket, id_)
