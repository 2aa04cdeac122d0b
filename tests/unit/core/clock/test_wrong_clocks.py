"""R-20: no single wrong clock or sequence of jumps expires an object, ends a lock or shortens a grace period.

Several simulated machines, each with its own clocks, share real metadata. Each test names the fault that makes it fail.
"""

from __future__ import annotations

import json
import logging
import random
from dataclasses import replace

import pytest

from bleepstore.core.buckets import object_lock
from bleepstore.core.clock.local_clock import LocalClock
from bleepstore.core.clock.store_clock import ABSENT_AFTER_MS, LAG_MAX_MS, SLEW, StoreClock
from bleepstore.core.gc.sweep import Sweeper
from bleepstore.core.lifecycle import rules as lifecycle
from bleepstore.core.lifecycle.worker import LifecycleRunner
from bleepstore.core.objects import write as objects
from bleepstore.core.objects.write import DeleteTarget, NewObject
from bleepstore.core.store import Limits
from bleepstore.domain.config.lifecycle import Configuration, Rule
from bleepstore.domain.errors import ObjectLocked
from bleepstore.domain.object_lock import COMPLIANCE, Configuration as LockConfiguration, Lock, Retention
from bleepstore.domain.types import Content, NewBucket, Version, Versioning
from bleepstore.metadata import properties
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.storage.memory.backend import MemoryStorage
from tests.contract.storage_contract import put
from tests.support.stores import store_of
from tests.unit.core.world import BUCKET, OWNER, START_MS, md5

MINUTE_S, HOUR_S, DAY_S = 60, 3_600, 86_400
LOOK_EVERY_S = 20
CAUGHT_UP_S = ABSENT_AFTER_MS // 1_000 + 3 * MINUTE_S


class ClockRig:
    """A store, the machines that run it, and the true time."""

    def __init__(self) -> None:
        self.true_s = 0
        self.metadata, self.storage = MemoryStore(), MemoryStorage(now_ms=self.true_ms)
        self.storage.open()
        self.metadata.create_bucket(NewBucket(BUCKET, OWNER, "us-east-1", START_MS), "create")
        self.running: list[Machine] = []
        self._boots = 0

    def true_ms(self) -> int:
        return START_MS + self.true_s * 1_000

    def boot(self, wrong_s: int = 0, kernel: str = "") -> Machine:
        self._boots += 1
        self.running.append(Machine(self, f"{kernel or self._boots}/{self._boots}", wrong_s))
        return self.running[-1]

    def power_off(self, seconds: int) -> None:
        self.running.clear()
        self.true_s += seconds

    def later(self, seconds: int) -> None:
        """Advance time. The machines read the store clock in rotation, as often as a server does.

        A single machine may read it less often.
        """
        end_s = self.true_s + seconds
        while self.true_s < end_s:
            for machine in self.running:
                step_s = LOOK_EVERY_S // len(self.running) if len(self.running) > 1 else HOUR_S
                self.true_s = min(self.true_s + step_s, end_s)
                machine.clock.read()

    def expire_after(self, days: int) -> None:
        rules = Configuration((Rule("expire", True, expiration_days=days),))
        lifecycle.put_configuration(self.running[0].store, self.metadata.bucket(BUCKET), rules)

    def has(self, key: str) -> bool:
        return self.metadata.look_up(BUCKET, key).version is not None


class Machine:
    """A server whose wall clock is `wrong_s` ahead."""

    def __init__(self, site: ClockRig, boot: str, wrong_s: int) -> None:
        self.wrong_s, booted_s = wrong_s, site.true_s
        local = LocalClock(lambda: site.true_ms() + self.wrong_s * 1_000, lambda: site.true_s - booted_s)
        self.store = store_of(
            site.metadata, site.storage, local.stamp_ms, Limits(garbage_grace_s=1_800), local_clock=local
        )
        self.clock = StoreClock(self.store, boot=boot)
        self.clock.read()

    def put(self, key: str, lock: Lock | None = None, default: Retention | None = None) -> Version:
        new = NewObject(BUCKET, key, OWNER, lock=lock, object_lock=LockConfiguration(default))
        objects.publish(self.store, new, 1, md5(b"x"), Content(blob=put(self.store.storage, b"x")), None, None, None)
        version = self.store.metadata.look_up(BUCKET, key).version
        assert version is not None
        return version

    def delete(self, key: str, version_id: str | None = None) -> None:
        objects.delete_object(self.store, BUCKET, key, version_id, OWNER, None)

    def run_rules(self) -> None:
        runner = LifecycleRunner(self.store, "test")
        while runner.run(self.clock.read()):
            pass

    def sweep(self) -> int:
        sweeper = Sweeper(self.store, "test")
        sweeper._clock = self.clock
        return sweeper.run_once().blobs_deleted


@pytest.fixture
def site() -> ClockRig:
    return ClockRig()


# -- objects ----------------------------------------------------------------------------------------------------------


def test_a_server_with_a_fast_clock_expires_nothing_early(site: ClockRig) -> None:
    """Fails if a moment's date is the machine's wall clock."""
    site.boot().put("k")
    site.expire_after(14)
    wrong = site.boot(20 * DAY_S)
    site.later(10 * MINUTE_S)
    wrong.run_rules()
    site.running = [wrong]
    site.later(2 * DAY_S)
    wrong.run_rules()
    assert site.has("k")
    site.later(13 * DAY_S)
    wrong.run_rules()
    assert not site.has("k")


def test_a_server_with_a_fast_clock_does_not_take_the_lifecycle_lease(site: ClockRig) -> None:
    """Otherwise the garbage that it creates would stay for years. Fails if `Moment.is_ahead` is never true."""
    right = site.boot()
    right.put("k")
    site.expire_after(1)
    site.later(2 * DAY_S)
    wrong = site.boot(3_650 * DAY_S)
    assert not LifecycleRunner(wrong.store, "wrong")._take_lease(wrong.clock.read())
    wrong.run_rules()
    right.run_rules()
    site.later(HOUR_S)
    assert wrong.sweep() == 1


def test_many_jumps_and_restarts_expire_nothing(site: ClockRig) -> None:
    """Fails if an earlier boot of the same machine counts as an independent witness of the time."""
    machine = site.boot()
    machine.put("k")
    site.expire_after(14)
    for number in range(1, 10):
        site.power_off(0)
        machine = site.boot(number * 29 * DAY_S)
        for _ in range(3):
            site.later(MINUTE_S)
            machine.run_rules()
            machine.wrong_s += DAY_S
    site.later(HOUR_S)
    machine.run_rules()
    assert site.has("k")


def test_containers_on_one_machine_count_as_one_clock(site: ClockRig) -> None:
    """Fails if containers on one machine count as independent witnesses of the time."""
    site.boot(kernel="one").put("k")
    site.expire_after(14)
    site.boot(kernel="one")
    for machine in site.running:
        machine.wrong_s = 20 * DAY_S
    site.later(10 * MINUTE_S)
    site.running[0].run_rules()
    assert site.has("k")


def test_objects_written_under_a_slow_clock_do_not_expire_early(site: ClockRig) -> None:
    """Fails if `stamp_ms` is the wall clock."""
    machine = site.boot()
    site.expire_after(14)
    machine.wrong_s = -20 * DAY_S
    machine.put("before the next look")
    site.later(MINUTE_S)
    machine.put("after it")
    machine.wrong_s = 0
    site.later(13 * DAY_S)
    machine.run_rules()
    assert (site.has("before the next look"), site.has("after it")) == (True, True)
    site.later(2 * DAY_S)
    machine.run_rules()
    assert (site.has("before the next look"), site.has("after it")) == (False, False)


# -- locks ------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("has_looked", [False, True])
def test_a_server_with_a_fast_clock_does_not_end_retention_early(site: ClockRig, has_looked: bool) -> None:
    """Fails if `Store.date_ms` is `now_ms`."""
    machine = site.boot()
    site.metadata.set_versioning(BUCKET, Versioning.ENABLED, "enable")
    version = machine.put("k", Lock(COMPLIANCE, site.true_ms() + 5 * MINUTE_S * 1_000))
    machine.wrong_s = 10 * MINUTE_S
    site.later(4 * MINUTE_S if has_looked else 0)
    with pytest.raises(ObjectLocked):
        machine.delete("k", version.version_id)
    (outcome,) = objects.delete_objects(machine.store, BUCKET, OWNER, [DeleteTarget("k", version.version_id)])
    assert isinstance(outcome, ObjectLocked)
    with pytest.raises(ObjectLocked):
        object_lock.put_retention(machine.store, version, None, None, bypasses_governance=False)
    site.true_s += 6 * MINUTE_S
    machine.delete("k", version.version_id)


def test_a_server_with_a_slow_clock_applies_the_full_default_retention(site: ClockRig) -> None:
    """Fails if `stamp_ms` is the wall clock."""
    right, wrong = site.boot(), site.boot(-2 * DAY_S)
    site.metadata.set_versioning(BUCKET, Versioning.ENABLED, "enable")
    version = wrong.put("k", default=Retention(COMPLIANCE, days=1))
    site.running = [right]
    site.later(DAY_S - MINUTE_S)
    with pytest.raises(ObjectLocked):
        right.delete("k", version.version_id)


def test_the_date_is_zero_until_the_store_clock_has_been_read() -> None:
    assert LocalClock(lambda: START_MS).date_ms() == 0


# -- grace periods ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("wrong_s", [600, -600, -15])
@pytest.mark.parametrize("deleter", [0, 1])
def test_clock_skew_does_not_shorten_the_grace_period(site: ClockRig, wrong_s: int, deleter: int) -> None:
    """Fails if the difference between two machines' wall clocks counts as elapsed time.

    It also fails if `State.wall_ms` does not use LAG_MAX_MS.
    """
    site.boot()
    site.later(HOUR_S + 50)
    site.running[0].clock.read()
    site.true_s += 50
    site.boot(wrong_s)
    site.running[deleter].put("k")
    site.running[deleter].delete("k")
    site.later(1_790)
    assert [machine.sweep() for machine in site.running] == [0, 0]
    site.later(abs(wrong_s) + 3 * MINUTE_S)
    assert site.running[0].sweep() == 1


def test_a_restart_with_a_wrong_clock_does_not_shorten_the_grace_period(site: ClockRig) -> None:
    """Fails if the downtime of a restart is taken from the wall clock, even when capped at an hour."""
    machine = site.boot()
    machine.put("k")
    machine.delete("k")
    site.power_off(10)
    machine = site.boot(DAY_S)
    site.later(1_700)
    assert machine.sweep() == 0
    site.later(HOUR_S)
    assert machine.sweep() == 1


# -- catching up ------------------------------------------------------------------------------------------------------


def lag_s(site: ClockRig, machine: Machine) -> float:
    return (site.true_ms() - machine.clock.read().date_ms) / 1_000


def test_a_server_that_was_stopped_for_a_month_catches_up_at_once(site: ClockRig) -> None:
    machine = site.boot()
    site.true_s += 30 * DAY_S
    assert lag_s(site, machine) == 0


def test_servers_stopped_together_count_the_elapsed_month_once(site: ClockRig) -> None:
    one, two = site.boot(), site.boot()
    site.true_s += 30 * DAY_S
    assert [one.clock.peek().date_ms, one.clock.read().date_ms, two.clock.peek().date_ms] == [site.true_ms()] * 3


def test_a_machine_that_was_off_for_minutes_catches_up_by_itself(site: ClockRig) -> None:
    site.boot()
    site.power_off(5 * MINUTE_S)
    machine = site.boot()
    site.later(5 * MINUTE_S * SLEW + HOUR_S)
    assert lag_s(site, machine) == 0


def test_two_machines_that_were_off_for_a_month_catch_up_by_themselves(site: ClockRig) -> None:
    site.boot()
    site.power_off(30 * DAY_S)
    site.boot()
    site.boot()
    site.later(CAUGHT_UP_S)
    assert all(0 <= lag_s(site, machine) <= LAG_MAX_MS / 1_000 for machine in site.running)


def test_two_machines_correct_an_initially_wrong_date(site: ClockRig) -> None:
    site.boot(20 * DAY_S).wrong_s = 0
    machine = site.boot()
    site.later(CAUGHT_UP_S)
    assert machine.put("k").modified_ms <= site.true_ms() + 2 * LAG_MAX_MS


def test_a_lone_machine_that_was_off_for_a_month_needs_its_clock_accepted(
    site: ClockRig, caplog: pytest.LogCaptureFixture
) -> None:
    site.boot().put("k")
    site.expire_after(14)
    site.power_off(30 * DAY_S)
    with caplog.at_level(logging.WARNING, "bleepstore.clock"):
        machine = site.boot()
    assert [(each.message, vars(each)["this_machine_ahead_s"]) for each in caplog.records] == [
        ("clock.differs", 30 * DAY_S)
    ]
    machine.run_rules()
    assert site.has("k")
    StoreClock(replace(machine.store, local_clock=None), boot="command").accept()
    machine.run_rules()
    assert not site.has("k")


def test_the_clock_continues_from_the_state_of_an_earlier_release(site: ClockRig) -> None:
    """The leases and condemned blobs of an earlier release are stamped with that release's steady time.

    Its system property is kept for servers that still use it.
    """
    former = json.dumps([5_000, ["boot", 7, START_MS], [[5_000, START_MS, True]]])
    assert site.metadata.put_note(properties.FORMER_CLOCK.name, former, None)
    moment = site.boot(20 * DAY_S).clock.read()
    assert (moment.steady_ms, moment.date_ms) == (5_000, START_MS)
    assert site.metadata.note(properties.FORMER_CLOCK.name) == former


# -- any sequence -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.full) for seed in range(2, 30))])
def test_a_wrong_clock_alongside_a_correct_one_never_puts_the_store_ahead(site: ClockRig, seed: int) -> None:
    dice = random.Random(seed)
    site.boot()
    wrong = site.boot()
    for _ in range(100):
        match dice.randrange(5):
            case 0 | 1:
                wrong.wrong_s = dice.choice((-1, 1)) * dice.choice((5, 600, 20 * DAY_S, 3_650 * DAY_S))
            case 2:
                site.running.remove(wrong)
                wrong = site.boot(wrong.wrong_s)
            case 3:
                site.true_s += dice.randrange(LOOK_EVERY_S)
        site.later(dice.randrange(200))
        for machine in site.running:
            assert machine.store.date_ms() <= site.true_ms()
            assert machine.store.now_ms() >= site.true_ms() - 2 * LAG_MAX_MS
            moment = machine.clock.read()
            assert max(moment.date_ms, moment.steady_ms) <= site.true_ms()
