"""R-20: when the wall clock jumps or machines sleep or restart, nothing expires early and nothing is kept for ever."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable

import pytest

from bleepstore.core.clock import store_clock
from bleepstore.core.clock.moment import Moment, Span
from bleepstore.core.clock.store_clock import SPANS_MAX, Reading, State, StoreClock, advanced, dumped, loaded
from bleepstore.core.gc.sweep import LEASE, Sweeper
from bleepstore.core.leases import LEASE_TTL_MS
from bleepstore.domain.errors import SlowDown
from bleepstore.domain.types import Content
from bleepstore.metadata import properties
from bleepstore.metadata.base import BlobCondemned, MetadataStore
from bleepstore.metadata.engines.memory import MemoryStore
from tests.unit.core.world import START_MS, World

MINUTE_S, HOUR_S, DAY_S = 60, 3_600, 86_400


@pytest.fixture
def world(metadata: MetadataStore) -> World:
    return World(metadata)


def sweep(world: World) -> Sweeper:
    """Run one sweep as a newly started process would."""
    sweeper = Sweeper(world.store, "test")
    sweeper.run_once()
    return sweeper


def is_open(world: World, upload_id: str) -> bool:
    return any(each.upload_id == upload_id for each in world.metadata.stale_uploads(1 << 60, 100))


# -- the sweep under a wrong clock ------------------------------------------------------------------------------------


def uploads_survive_a_jump(jump_s: float) -> None:
    """Check that an upload expires after a week, and no earlier. Raises: AssertionError."""
    world = World(MemoryStore())
    world.later(10 * DAY_S)
    before = world.upload("before", [b"one"])
    world.later(DAY_S)
    world.jump(jump_s)
    sweep(world)
    during = world.upload("during", [b"one"])
    world.later(HOUR_S)
    sweep(world)
    world.jump(-jump_s)
    after = world.upload("after", [b"one"])
    sweep(world)
    world.later(5 * DAY_S)
    sweep(world)
    assert all(is_open(world, each) for each in (before, during, after))
    world.later(3 * DAY_S)
    sweep(world)
    assert not is_open(world, before)
    assert not is_open(world, after)


JUMPS = [
    pytest.param(sign * seconds, id=f"{name} {'ahead' if sign > 0 else 'back'}")
    for seconds, name in (
        (HOUR_S, "an hour"),
        (30 * DAY_S, "a month"),
        (365 * DAY_S, "a year"),
        (56 * 365 * DAY_S, "1970"),
    )
    for sign in (1, -1)
]


@pytest.mark.parametrize("jump_s", JUMPS)
def test_a_clock_jump_does_not_expire_an_upload_early(jump_s: float) -> None:
    """R-20."""
    uploads_survive_a_jump(jump_s)


def tombstones_survive(passing: Callable[[World], None]) -> None:
    """Check that a publish still in progress cannot refer to a deleted blob.

    Raises: AssertionError, or pytest's DID NOT RAISE failure.
    """
    world = World(MemoryStore())
    orphan = world.blob(b"nobody's")
    world.put("k", b"old")
    copied = world.version("k").content
    world.delete("k")
    world.later(HOUR_S + 1)
    sweep(world)
    assert world.blobs() == set()
    for _ in range(3):
        passing(world)
        sweep(world)
    for content in (Content(blob=orphan), copied):
        with pytest.raises(BlobCondemned):
            world.publish("late", content, 8, "e")


@pytest.mark.parametrize("jump_s", JUMPS)
def test_a_clock_jump_does_not_expire_records_of_condemned_blobs(jump_s: float) -> None:
    """R-20."""
    tombstones_survive(lambda world: world.jump(jump_s))


def test_pausing_all_processes_does_not_expire_records_of_condemned_blobs() -> None:
    """When a container resumes after days, its unfinished copies resume together with its sweep."""
    tombstones_survive(lambda world: world.unwatched(5 * DAY_S))


def test_records_of_condemned_blobs_expire_after_a_day(world: World) -> None:
    world.blob(b"nobody's")
    world.later(HOUR_S + 1)
    sweep(world)
    world.later(DAY_S - MINUTE_S)
    assert sweep(world).report.condemned_expired == 0
    world.later(2 * MINUTE_S)
    assert sweep(world).report.condemned_expired == 1


def test_a_month_of_downtime_does_not_expire_uploads(world: World) -> None:
    world.upload("k", [b"one"])
    world.later(6 * DAY_S)
    world.unwatched(30 * DAY_S)
    assert sweep(world).report.uploads_expired == 0
    world.later(DAY_S)
    assert sweep(world).report.uploads_expired == 1


def test_a_clock_jump_does_not_shorten_the_garbage_grace_period(world: World) -> None:
    for jump_s in (HOUR_S, -HOUR_S, 30 * DAY_S, -30 * DAY_S):
        world.put("k", b"old")
        world.delete("k")
        world.jump(jump_s)
        assert sweep(world).report.blobs_deleted == 0
        world.later(2 * MINUTE_S)
        sweep(world)


@pytest.mark.parametrize("jump_s", [HOUR_S, 365 * DAY_S])
def test_garbage_and_uploads_stamped_by_a_fast_clock_still_expire(world: World, jump_s: int) -> None:
    """R-20."""
    world.jump(jump_s)
    world.later(MINUTE_S)
    world.put("k", b"old")
    world.delete("k")
    upload_id = world.upload("u", [b"one"])
    world.unwatched(10)
    world.put("k", b"old")
    world.delete("k")
    world.jump(-jump_s)
    assert sweep(world).report.blobs_deleted == 0
    world.later(2 * MINUTE_S)
    assert sweep(world).report.blobs_deleted == 2
    world.later(7 * DAY_S - 10 * MINUTE_S)
    sweep(world)
    assert is_open(world, upload_id)
    world.later(HOUR_S + 10 * MINUTE_S)
    sweep(world)
    assert not is_open(world, upload_id)


def test_a_future_timestamp_expires_only_if_the_clock_history_explains_it(world: World) -> None:
    world.jump(DAY_S)
    world.later(MINUTE_S)
    world.jump(-DAY_S)
    world.later(1)
    world.later(HOUR_S)
    moment = StoreClock(world.store).read()
    assert moment.was_ahead()
    assert moment.is_past(START_MS + (DAY_S + 30) * 1_000, MINUTE_S)
    assert not moment.is_past(START_MS + 30 * DAY_S * 1_000, MINUTE_S)
    assert not moment.is_past(START_MS + 30_000, MINUTE_S)


def test_a_zero_grace_period_applies_even_after_a_clock_jump(world: World) -> None:
    world.storage.garbage_grace_s = 0
    world.store = dataclasses.replace(world.store, limits=dataclasses.replace(world.store.limits, garbage_grace_s=0))
    for jump_s in (0, DAY_S):
        world.jump(jump_s)
        world.later(1)
        world.put("k", b"old")
        world.delete("k")
        world.later(1)
        assert sweep(world).report.blobs_deleted == 1


def test_a_lease_taken_under_a_wrong_clock_expires_on_time(world: World) -> None:
    lease = world.metadata.lease
    world.jump(30 * DAY_S)
    assert lease(LEASE, "one", StoreClock(world.store).read().steady_ms, LEASE_TTL_MS)
    world.jump(-30 * DAY_S)
    world.later(LEASE_TTL_MS / 1_000 - 1)
    assert not lease(LEASE, "two", StoreClock(world.store).read().steady_ms, LEASE_TTL_MS)
    world.later(1)
    assert lease(LEASE, "two", StoreClock(world.store).read().steady_ms, LEASE_TTL_MS)


# -- the same scenarios fail without the store clock ------------------------------------------------------------------


def trusts_the_wall_clock(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(StoreClock, "read", lambda self: Moment(now := self._local.wall_ms(), now, (Span(0, 0, True),)))


def counts_what_nobody_watched(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(store_clock, "UNWATCHED_MAX_MS", 1 << 60)


def sees_no_jumps(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(store_clock, "JUMP_MIN_MS", 1 << 60)


@pytest.mark.parametrize(
    ("seed", "check"),
    [
        (trusts_the_wall_clock, lambda: uploads_survive_a_jump(30 * DAY_S)),
        (trusts_the_wall_clock, lambda: tombstones_survive(lambda world: world.jump(30 * DAY_S))),
        (counts_what_nobody_watched, lambda: tombstones_survive(lambda world: world.unwatched(5 * DAY_S))),
        (sees_no_jumps, lambda: uploads_survive_a_jump(-30 * DAY_S)),
    ],
)
def test_a_seeded_fault_is_found(
    seed: Callable[[pytest.MonkeyPatch], None], check: Callable[[], None], monkeypatch: pytest.MonkeyPatch
) -> None:
    seed(monkeypatch)
    with pytest.raises((AssertionError, pytest.fail.Exception)):
        check()


# -- the clock itself -------------------------------------------------------------------------------------------------


def reading(monotonic_s: float, wall_s: float, boot: str = "one") -> Reading:
    return Reading(boot, int(monotonic_s * 1_000), int(wall_s * 1_000))


def after(*readings: Reading) -> State:
    state = None
    for each in readings:
        state = advanced(state, each)
    assert state is not None
    return state


def test_without_jumps_ages_follow_the_wall_clock() -> None:
    moment = after(reading(5, 1_000), reading(65, 1_060), reading(605, 1_600)).moment()
    assert (moment.steady_ms, moment.wall_ms) == (1_600_000, 1_600_000)
    assert moment.before(0) == 1_600_000
    assert moment.before(300) == 1_300_000
    assert moment.before(600) == 1_000_000
    assert moment.before(601) == 0  # unknown: earlier than the clock's history


def test_a_small_clock_correction_is_not_treated_as_a_jump() -> None:
    assert after(reading(5, 1_000), reading(65, 1_060.9)).moment().before(0) == 1_060_900


@pytest.mark.parametrize("jump_s", [500, -500])
def test_an_ambiguous_timestamp_around_a_jump_gets_the_youngest_possible_age(jump_s: int) -> None:
    moment = after(reading(0, 1_000), reading(60, 1_060 + jump_s), reading(160, 1_160 + jump_s)).moment()
    assert moment.steady_ms == 1_160_000
    assert moment.before(0) == (1_160 + jump_s) * 1_000
    assert moment.before(99) == (1_061 + jump_s) * 1_000
    assert moment.before(101) == min(1_000, 1_000 + jump_s) * 1_000


@pytest.mark.parametrize("wall_s", [10, 1_100, 10**6])
def test_a_restart_of_the_machine_counts_as_no_time(wall_s: int) -> None:
    state = after(reading(900, 1_000), reading(5, wall_s, "two"))
    assert (state.steady_ms, state.date_ms) == (1_000_000, 1_000_000)


def test_a_thousand_jumps_keep_the_state_bounded_and_overstate_no_age() -> None:
    readings = [reading(60 * number, 10**6 + 60 * number + (number % 2) * 10**5) for number in range(1_000)]
    state = after(*readings)
    assert len(state.spans) <= SPANS_MAX
    for count in (1, 10, 30, 500):
        stamps = [each.wall_ms for each in readings[-count:]]
        assert state.moment().before(60 * (count - 1)) <= min(stamps)
    assert len(dumped(state)) < 4_096


def test_clock_state_round_trips_and_invalid_state_is_ignored() -> None:
    state = after(reading(0, 1_000), reading(60, 5_000))
    assert loaded(dumped(state)) == state
    for text in (None, "", "null", "[]", "{", '"clock"', "[1,[2],[]]", '[1,["a",2,3],[]]'):
        assert loaded(text) is None


def test_processes_of_one_machine_agree_without_writing_each_time(world: World) -> None:
    one, two = StoreClock(world.store), StoreClock(world.store)
    one.read()
    noted = world.metadata.note(properties.CLOCK.name)
    world.unwatched(30)
    assert one.read() == two.read()
    assert world.metadata.note(properties.CLOCK.name) == noted
    world.unwatched(40)
    assert two.read() == one.read()
    assert world.metadata.note(properties.CLOCK.name) != noted


def test_the_sweep_runs_when_a_full_disk_prevents_saving_the_clock(world: World) -> None:
    class Full:
        def __getattr__(self, name: str) -> object:
            return getattr(world.metadata, name)

        def put_note(self, *_: object) -> bool:
            raise SlowDown("The disk is full.")

    world.put("k", b"old")
    world.delete("k")
    world.unwatched(2 * MINUTE_S)
    store = dataclasses.replace(world.store, metadata=Full())  # type: ignore[arg-type]
    assert Sweeper(store, "test").run_once().blobs_deleted == 1
