"""Cached readings, and results that are computed once for all concurrent callers."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from bleepstore.observe import singleflight as sharing
from bleepstore.observe.singleflight import CHEAP_S, KEPT_FOR, CachedReading, SingleFlight
from tests.support.waiting import NEVER_S, PATIENCE_S, wait_until


class Reading:
    """A reading that counts its calls. Each call advances a simulated clock by `cost_s`."""

    def __init__(self, cost_s: float) -> None:
        self._cost_s = cost_s
        self.now_s = 0.0
        self.spent_s = 0.0
        self.made = 0

    def __call__(self) -> int:
        self.now_s += self._cost_s
        self.spent_s += self._cost_s
        self.made += 1
        return self.made

    def kept(self) -> CachedReading[int]:
        return CachedReading(self, lambda: self.now_s, lambda: self.spent_s)


def test_a_cheap_reading_is_not_cached() -> None:
    reading = Reading(CHEAP_S)
    kept = reading.kept()
    assert [kept() for _ in range(3)] == [1, 2, 3]


def test_an_expensive_reading_is_cached_to_use_at_most_a_twentieth_of_the_time() -> None:
    reading = Reading(0.5)
    kept = reading.kept()
    while reading.now_s < 200:
        kept()
        reading.now_s += 0.25
    assert reading.spent_s <= reading.now_s / KEPT_FOR + 0.5
    assert reading.made > 10, "it is made anew in time"


def test_a_failed_reading_is_not_cached() -> None:
    numbers = [0, 1]
    kept = CachedReading(lambda: 7 // numbers.pop(0))
    with pytest.raises(ZeroDivisionError):
        kept()
    assert kept() == 7


@pytest.fixture
def waiting(monkeypatch: pytest.MonkeyPatch) -> list[object]:
    """Return a list that gains an entry whenever a caller begins to wait for another caller's result."""
    waiting, wait = list[object](), sharing._Call.wait
    monkeypatch.setattr(sharing._Call, "wait", lambda call: waiting.append(call) or wait(call))
    monkeypatch.setattr(sharing, "WAIT_MAX_S", NEVER_S)
    return waiting


def test_concurrent_callers_share_a_result_only_for_the_same_key(waiting: list[object]) -> None:
    shared: SingleFlight[int] = SingleFlight()
    has_begun, may_end, made = threading.Event(), threading.Event(), []

    def make() -> int:
        made.append(1)
        has_begun.set()
        assert may_end.wait(PATIENCE_S)
        return len(made)

    answers: list[int] = []
    first = threading.Thread(target=lambda: answers.append(shared.get("text", make)))
    first.start()
    assert has_begun.wait(PATIENCE_S)
    others = [threading.Thread(target=lambda: answers.append(shared.get("text", make))) for _ in range(5)]
    for other in others:
        other.start()
    wait_until(lambda: len(waiting) == 5, "the others to wait")
    assert shared.get("openmetrics", lambda: 99) == 99
    may_end.set()
    for thread in (first, *others):
        thread.join(PATIENCE_S)
    assert answers == [1] * 6
    assert shared.get("text", lambda: 5) == 5, "what was made is not kept"


def test_a_failure_reaches_waiting_callers_but_not_later_ones(waiting: list[object]) -> None:
    shared: SingleFlight[int] = SingleFlight()
    has_begun, error = threading.Event(), ZeroDivisionError()

    def fail() -> int:
        has_begun.set()
        wait_until(lambda: len(waiting) == 3, "the others to wait")
        raise error

    with ThreadPoolExecutor(4) as pool:
        first = pool.submit(shared.get, "text", fail)
        assert has_begun.wait(PATIENCE_S)
        others = [pool.submit(shared.get, "text", lambda: 2) for _ in range(3)]
    assert [call.exception() for call in (first, *others)] == [error] * 4
    assert shared.get("text", lambda: 3) == 3
