"""Shares expensive results between concurrent callers (`SingleFlight`), and caches them briefly (`CachedReading`)."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable

from bleepstore import runtime

WAIT_STEP_S = 0.005
WAIT_MAX_S = 10.0  # a caller waits this long for another caller's result, and then computes its own
KEPT_FOR = 20  # an expensive reading is cached for this multiple of its CPU time
CHEAP_S = 0.01


class SingleFlight[T]:
    """Runs one computation of each `kind` at a time, and shares its result with all callers that arrive meanwhile.

    A caller may therefore get the result of a computation that began shortly before its own call. Use this class only
    from the gevent event loop's thread, and with only a few different values of `kind`.
    """

    def __init__(self) -> None:
        self._in_flight: dict[str, _Call[T]] = {}

    def get(self, kind: str, make: Callable[[], T]) -> T:
        """Call `make` and return its result. If a call for `kind` is already running, wait for its result instead.

        If `make` raises an exception, every waiting caller gets that exception.
        """
        call = self._in_flight.get(kind)
        if call is not None:
            call.wait()
            if call.error is not None:
                raise call.error
            if call.result:
                return call.result[0]
        call = self._in_flight[kind] = _Call()
        try:
            result = make()
            call.result = (result,)
            return result
        except Exception as error:
            call.error = error
            raise
        finally:
            if self._in_flight.get(kind) is call:
                del self._in_flight[kind]


class _Call[T]:
    result: tuple[T] | tuple[()] = ()  # empty until the computation has returned
    error: Exception | None = None

    def wait(self) -> None:
        """Wait until the computation has finished, but no longer than WAIT_MAX_S seconds."""
        until_s = time.monotonic() + WAIT_MAX_S
        while not self.result and self.error is None and time.monotonic() < until_s:
            runtime.sleep(WAIT_STEP_S)


class CachedReading[T]:
    """A thread-safe cache for the result of one function. Results that were cheap to compute are not cached.

    A result's lifetime is the call's CPU time multiplied by KEPT_FOR (20). For example, a call that takes 0.1 s is
    cached for 2 s. Expensive calls therefore use at most a twentieth of one CPU.
    """

    def __init__(
        self,
        read: Callable[[], T],
        clock_s: Callable[[], float] = time.monotonic,
        cost_s: Callable[[], float] = time.thread_time,
    ) -> None:
        """Wrap the function `read`, whose results are to be cached.

        The parameter `cost_s` is the clock that measures how expensive a call of that function is. By default it is the
        calling thread's CPU time, which excludes time spent waiting for other threads.
        """
        self._read = read
        self._clock_s = clock_s
        self._cost_s = cost_s
        self._lock = threading.Lock()
        self._until_s = 0.0
        self._value: tuple[T] | tuple[()] = ()

    def __call__(self) -> T:
        """Return the cached result, or call `read` for a new one. Exceptions from `read` are raised and not cached."""
        with self._lock:
            if self._value and self._clock_s() < self._until_s:
                return self._value[0]
            began_s = self._cost_s()
            value = self._read()
            took_s = self._cost_s() - began_s
            self._value = (value,)
            self._until_s = self._clock_s() + (KEPT_FOR * took_s if took_s > CHEAP_S else 0.0)
            return value
