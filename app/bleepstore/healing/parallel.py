"""Runs blocking calls to several disks at the same time."""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from typing import TypeVar

T = TypeVar("T")
R = TypeVar("R")


def in_parallel(
    function: Callable[[T], R], items: Sequence[T], threads_max: int | None = None, timeout_s: float | None = None
) -> dict[T, R]:
    """Return the function's result for each item, except for the calls that have not finished within `timeout_s`.

    The threads are daemon threads, unlike those of `concurrent.futures`, so that a disk that hangs cannot prevent the
    process from exiting. Never call this function in the gevent hub's thread.

    Raises: the first exception of any call. No further call is started after an exception.
    """
    waiting = deque(items)
    results: dict[T, R] = {}
    errors: list[BaseException] = []

    def work() -> None:
        while not errors:
            try:
                item = waiting.popleft()
            except IndexError:
                return
            try:
                results[item] = function(item)
            except BaseException as error:
                errors.append(error)

    threads = [threading.Thread(target=work, daemon=True) for _ in items[:threads_max]]
    for thread in threads:
        thread.start()
    until_s = None if timeout_s is None else time.monotonic() + timeout_s
    for thread in threads:
        thread.join(None if until_s is None else max(until_s - time.monotonic(), 0))
    if errors:
        raise errors[0]
    return {item: results[item] for item in items if item in results}
