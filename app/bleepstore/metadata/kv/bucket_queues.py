"""Collects the concurrent calls for each bucket into batches. Different buckets do not wait for each other."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from threading import Lock
from typing import Final

from bleepstore.domain.errors import SlowDown
from bleepstore.metadata.batching import Batcher
from bleepstore.metadata.kv.overlay import Ungrouped

QUEUES_MAX: Final = 8  # each queue has a thread
WAIT_MAX_S: Final = 1.0  # how long a call waits behind a slow batch before it gives up on batching


type Perform[T, R] = Callable[[str, list[T]], Sequence[R | Exception]]


@dataclass(slots=True)
class _Call[T]:
    bucket: str
    item: T
    is_taken: bool = False


class _Queue[T, R]:
    batcher: Batcher[_Call[T], R]
    bucket: str | None = None
    calls = 0  # the calls that are waiting for a result
    began_s = math.inf  # when the running batch began, if there is one


class BucketQueues[T, R]:
    """Passes batches of items to `perform(bucket, items)`, which works as described in `Batcher`.

    A bucket has a queue and its thread to itself for as long as it has calls. Afterwards, another bucket can reuse
    the queue.

    If the database is distant, waiting for the previous batch costs more time than batching saves. While `overlaps`
    returns true, a bucket therefore uses all free queues, and its batches run concurrently.
    """

    def __init__(
        self, name: str, perform: Perform[T, R], batch_max: int, overlaps: Callable[[], bool], *, lingers: bool = False
    ) -> None:
        self._perform = perform
        self._overlaps = overlaps
        self.fastest_s = math.inf  # the duration of the fastest batch so far
        self._lock = Lock()
        self._queues = [_Queue[T, R]() for _ in range(QUEUES_MAX)]
        for queue in self._queues:
            queue.batcher = Batcher(name, partial(self._process, queue), batch_max=batch_max, lingers=lingers)

    def call(self, bucket: str, item: T) -> R:
        """Wait until a batch has processed the item, and return its result.

        Raises: the item's error; Ungrouped if other buckets occupy all queues, or if the batch before this one is slow.
        """
        queue, call = self._enter(bucket), _Call(bucket, item)
        try:
            return queue.batcher.call(call, WAIT_MAX_S)
        except SlowDown:
            if call.is_taken:
                raise
            raise Ungrouped from None
        finally:
            with self._lock:
                queue.calls -= 1

    def stop(self) -> None:
        for queue in self._queues:
            queue.batcher.stop()

    def _enter(self, bucket: str) -> _Queue[T, R]:
        """Choose a queue for a call, and count the call in it. Raises: Ungrouped."""
        with self._lock:
            queue = next((each for each in self._queues if each.bucket == bucket), None)
            if queue is None or self._overlaps():
                usable = [each for each in self._queues if each.bucket == bucket or not each.calls]
                if not usable:
                    raise Ungrouped
                queue = min(usable, key=lambda each: each.calls)
                queue.bucket = bucket
            if time.monotonic() > queue.began_s + WAIT_MAX_S:
                raise Ungrouped
            queue.calls += 1
            return queue

    def _process(self, queue: _Queue[T, R], calls: list[_Call[T]]) -> Sequence[R | Exception]:
        # A caller that was killed while it waited leaves its call in the queue, which another bucket may have taken.
        bucket = calls[-1].bucket
        for call in calls:
            call.is_taken = call.bucket == bucket
        began_s = queue.began_s = time.monotonic()
        try:
            results = iter(self._perform(bucket, [call.item for call in calls if call.is_taken]))
        finally:
            queue.began_s = math.inf
        self.fastest_s = min(self.fastest_s, time.monotonic() - began_s)
        return [next(results) if call.is_taken else Ungrouped() for call in calls]
