"""The generation counter that several machines poll. No machine trusts a stale value once a change is acknowledged."""

from __future__ import annotations

import threading
from collections.abc import Callable
from types import SimpleNamespace

import pytest

from bleepstore import runtime
from bleepstore.metadata import polled_generation
from bleepstore.metadata.polled_generation import UNKNOWN, PolledGeneration
from tests.support.waiting import PATIENCE_S, eventually


def test_a_change_is_acknowledged_only_once_no_process_trusts_the_old_generation(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(polled_generation, "LIFETIME_S", 0.3)
    monkeypatch.setattr(polled_generation, "REFRESH_S", 0.05)
    shared = [1]
    one, other = PolledGeneration(lambda: shared[0]), PolledGeneration(lambda: shared[0])
    assert eventually(lambda: one.value() == other.value() == 2)
    for number in range(2, 7):
        assert one.change(lambda number=number: bool(shared.__setitem__(0, number)) or True)  # type: ignore[misc]
        assert one.value() in (UNKNOWN, 2 * number)
        assert other.value() in (UNKNOWN, 2 * number)
    one.stop()
    other.stop()


def test_the_generation_is_unknown_while_polling_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(polled_generation, "LIFETIME_S", 0.2)
    monkeypatch.setattr(polled_generation, "REFRESH_S", 0.01)
    is_away = [False]

    def read() -> int:
        if is_away[0]:
            raise OSError
        return 7

    number = PolledGeneration(read)
    assert eventually(lambda: number.value() == 14)
    is_away[0] = True
    assert eventually(lambda: number.value() == UNKNOWN)
    is_away[0] = False
    assert eventually(lambda: number.value() == 14)
    number.stop()
    assert number.value() == UNKNOWN


def test_stop_waits_for_a_read_in_progress(monkeypatch: pytest.MonkeyPatch) -> None:
    """The store closes its connections next, and would miss the connection that this read is using."""
    monkeypatch.setattr(polled_generation, "STOP_MAX_S", PATIENCE_S)
    has_begun, may_end, happened = threading.Event(), threading.Event(), list[str]()

    def read() -> int:
        has_begun.set()
        may_end.wait(PATIENCE_S)
        happened.append("read")
        return 7

    number = PolledGeneration(read)
    number.value()
    assert has_begun.wait(PATIENCE_S)
    threading.Timer(0.1, may_end.set).start()
    number.stop()
    happened.append("stopped")
    assert happened == ["read", "stopped"]
    assert number.value() == UNKNOWN


def test_a_stop_gives_up_on_a_read_that_hangs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(polled_generation, "STOP_MAX_S", 0.01)
    has_begun, may_end, has_ended = threading.Event(), threading.Event(), threading.Event()

    def read() -> int:
        has_begun.set()
        may_end.wait(PATIENCE_S)
        has_ended.set()
        return 7

    number = PolledGeneration(read)
    number.value()
    assert has_begun.wait(PATIENCE_S)
    number.stop()
    assert not has_ended.is_set()
    may_end.set()


def test_polling_stops_when_idle_and_restarts_on_demand(monkeypatch: pytest.MonkeyPatch) -> None:
    now_s, reads, started = [100.0], [0], list[Callable[[], object]]()
    monkeypatch.setattr(polled_generation, "REFRESH_S", 0)
    monkeypatch.setattr(runtime, "start_thread", started.append)

    def read() -> int:
        reads[0] += 1
        now_s[0] += 1
        return 1

    number = PolledGeneration(read, lambda: now_s[0])
    assert number.value() == UNKNOWN
    started[0]()  # the poller stops by itself, because the value is not requested again
    assert reads[0] == polled_generation.IDLE_S
    number.value()
    assert len(started) == 2


def test_a_change_that_was_not_applied_does_not_wait_for_other_processes(monkeypatch: pytest.MonkeyPatch) -> None:
    sleeps: list[float] = []
    monkeypatch.setattr(polled_generation, "runtime", SimpleNamespace(sleep=sleeps.append))
    assert not PolledGeneration(lambda: 1).change(lambda: False)
    assert sleeps == []
    assert PolledGeneration(lambda: 1).change(lambda: True)
    assert sleeps == [polled_generation.LIFETIME_S]
