"""When scheduled backups are due, and which settings they accept."""

from __future__ import annotations

from dataclasses import replace

import pytest

from bleepstore.backup import schedule
from bleepstore.bootstrap.store_factory import build_store
from bleepstore.config import ConfigError, load_config
from bleepstore.core.clock.local_clock import LocalClock
from bleepstore.core.clock.store_clock import StoreClock

YEAR_S = 365 * 86_400
SETTINGS = {"backup.repository": "/backups", "backup.every_s": "7200"}


class Timed:
    def __init__(self) -> None:
        self.wall_s, self.monotonic_s = 1_800_000_000, 0
        clock = LocalClock(lambda: self.wall_s * 1_000, lambda: self.monotonic_s)
        store = build_store(load_config({"metadata.engine": "memory", "storage.backend": "memory"}, {}))
        self.store = replace(store, local_clock=clock, now_ms=clock.wall_ms)
        self.store.metadata.open()
        self.schedule = schedule.of_backups(load_config(SETTINGS, {}))

    def minutes_until_due(self) -> int:
        for minutes in range(1_000):
            if self.schedule.is_due(self.schedule.read(self.store), StoreClock(self.store).read().steady_ms):
                return minutes
            self.wall_s, self.monotonic_s = self.wall_s + 60, self.monotonic_s + 60
        raise AssertionError("it is never due")


@pytest.mark.parametrize("jump_s", [0, YEAR_S, -YEAR_S])
def test_a_jump_of_the_wall_clock_does_not_move_the_next_backup(jump_s: int) -> None:
    timed = Timed()
    assert timed.minutes_until_due() == 0
    timed.schedule.succeed(timed.store)
    timed.wall_s += jump_s
    assert timed.minutes_until_due() == 120


def test_attempts_back_off_even_if_they_are_killed_and_become_overdue() -> None:
    timed, pauses = Timed(), []
    for _ in range(10):
        record = timed.schedule.begin(timed.store)
        pauses.append(timed.minutes_until_due())
    assert pauses == [1, 2, 4, 8, 16, 32, 60, 60, 60, 60]
    assert timed.schedule.is_overdue(record, StoreClock(timed.store).read().steady_ms)


def test_another_repository_is_due_at_once() -> None:
    timed = Timed()
    timed.schedule.succeed(timed.store)
    timed.schedule = timed.schedule._replace(repository="/other")
    assert timed.minutes_until_due() == 0


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"metadata.engine": "local"}, "sqlite, raft, postgres, but not local"),
        ({"storage.backend": "memory"}, "cannot read the storage backend memory"),
        ({"backup.repository": "backups"}, "absolute path"),
        ({"backup.repository": "s3:///prefix"}, "s3://bucket/prefix"),
    ],
)
def test_a_schedule_that_cannot_work_is_rejected(settings: dict[str, str], message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        load_config(SETTINGS | settings, {})


@pytest.mark.parametrize(
    "settings", [{"backup.safety_copy_every_s": "0"}, {"server.read_only": "true"}, {"metadata.engine": "memory"}]
)
def test_safety_copies_are_on_by_default_but_not_always(settings: dict[str, str]) -> None:
    assert load_config({}, {}).makes_safety_copies
    assert not load_config(settings, {}).makes_safety_copies
