"""Lifecycle rules on real metadata, with a clock that the tests control."""

from __future__ import annotations

import random
from contextlib import closing
from dataclasses import replace
from json import JSONDecodeError

import apsw
import pytest

from bleepstore.core.lifecycle import rules as lifecycle
from bleepstore.core.lifecycle.worker import LifecycleRunner
from bleepstore.core.mode import DELETES_SUSPENDED
from bleepstore.core.objects import replicas
from bleepstore.core.objects.rename_prefix import PrefixRenamer
from bleepstore.core.objects.versions import put_tags
from bleepstore.domain.config.lifecycle import DAY_MS, Configuration, Filter, Rule, due_verdict
from bleepstore.domain.config.replication import rules_of
from bleepstore.domain.replication_state import COMPLETED, Copy
from bleepstore.domain.types import NewBucket, Upload, Version, Versioning
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.support.cases import full_except
from tests.support.stores import mode_in
from tests.unit.core.lifecycle.rules import DAY_S, expire, keys, remove, rows, rules, run, world
from tests.unit.core.world import BUCKET, OWNER, START_MS, World

__all__ = ["world"]  # a fixture


def test_objects_expire_at_the_first_midnight_after_reaching_their_age(world: World) -> None:
    rules(world, expire(2, "logs/"))
    world.put_inline("logs/a", b"a")
    world.put_inline("other", b"o")
    world.later(DAY_S / 4)
    world.put_inline("logs/b", b"b")
    runner = run(world)
    world.later(2 * DAY_S)
    assert keys(world) == ["logs/a", "logs/b", "other"]
    run(world, runner)
    assert keys(world) == ["logs/a", "logs/b", "other"]  # two days old, but the day has not ended
    world.later(DAY_S / 4)
    run(world, runner)
    assert keys(world) == ["other"]
    assert runner.report.objects_expired == 2


@pytest.mark.parametrize("has_rule_first", [True, False])
def test_a_moved_object_ages_from_its_move_and_delays_no_other(world: World, has_rule_first: bool) -> None:
    if has_rule_first:
        rules(world, expire(3, "trash/"))
    world.put_inline("a/moved", b"m")
    world.later(5 * DAY_S)
    world.put_inline("trash/older", b"o")
    runner = run(world)
    world.later(2 * DAY_S)
    PrefixRenamer(world.store, BUCKET, "a/", "trash/", OWNER).run()
    rules(world, expire(3, "trash/"))
    left = []
    for _ in range(5):
        run(world, runner)
        left.append(keys(world))
        world.later(DAY_S)
    assert left == [["trash/moved", "trash/older"]] * 2 + [["trash/moved"]] * 2 + [[]]


def test_no_rule_runs_while_deletes_are_suspended(world: World) -> None:
    rules(world, expire())
    world.put_inline("k", b"overdue")
    world.later(3 * DAY_S)
    suspended = replace(world.store, mode=mode_in(DELETES_SUSPENDED))
    run(world, LifecycleRunner(suspended, "test"))
    assert keys(world) == ["k"]
    run(world)
    assert keys(world) == []


def test_an_error_in_one_bucket_is_raised_after_the_other_buckets_are_done(tmp_path, caplog):
    engine = SqliteStore.from_path(tmp_path / "metadata.db")
    engine.migrate()
    engine.open()
    with closing(engine), closing(apsw.Connection(str(tmp_path / "metadata.db"))) as database:
        world = World(engine)
        engine.create_bucket(NewBucket("broken", OWNER, "us-east-1", world.clock_ms), world.op())
        broken = engine.bucket("broken")
        lifecycle.put_configuration(world.store, broken, Configuration((expire(),)))
        rules(world, expire())
        world.put_inline("damaged", b"d")
        database.execute("UPDATE versions SET bucket_id = ?, tags = 'not JSON'", (broken.id,))
        world.put_inline("due", b"d")
        world.later(2 * DAY_S)
        with pytest.raises(JSONDecodeError):
            run(world)
        assert engine.look_up(BUCKET, "due").version is None
        assert [each.bucket for each in caplog.records if each.message == "lifecycle.postponed"] == ["broken"]
        database.execute("UPDATE versions SET tags = NULL")
        run(world)
        assert keys(world) == []


def test_each_version_is_scanned_once_until_the_rules_change(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    rules(world, expire(1, "due/"))
    for number in range(30):
        world.put_inline(f"other/{number}", b"o")
    looked = []
    really = world.metadata.written_after
    monkeypatch.setattr(
        world.metadata, "written_after", lambda *args: (found := really(*args), looked.extend(found.versions))[0]
    )
    world.later(2 * DAY_S)
    runner = run(world)
    assert len(looked) == 30
    world.put_inline("due/1", b"d")
    world.later(2 * DAY_S)
    run(world)  # a new runner, as in another process
    assert len(looked) == 31
    assert "due/1" not in keys(world)
    world.later(DAY_S)
    run(world, runner)
    assert len(looked) == 31
    rules(world, expire(1, "other/"))
    run(world)
    assert keys(world) == []


def test_noncurrent_days_count_from_a_replicas_arrival(world: World) -> None:
    world.metadata.set_versioning(BUCKET, Versioning.ENABLED, world.op())
    rules(world, Rule("old", True, Filter(""), noncurrent_days=3))
    world.put_inline("k", b"good")
    then_ms, bucket = world.clock_ms + 1, world.metadata.bucket(BUCKET)
    world.later(5 * DAY_S)
    replicas.add_marker(world.store, bucket, "k", "r" * 32, then_ms, OWNER)
    sent_on = rules_of(bucket).with_copy(rows(world)[-1], "1f2e3d4c", Copy(COMPLETED))
    assert sent_on.arrived_ms == world.clock_ms
    counts = []
    for _ in range(5):
        run(world)
        counts.append(len(rows(world)))
        world.later(DAY_S)
    assert counts == [2, 2, 2, 2, 1]


def test_an_object_overwritten_during_its_expiry_is_kept(world: World) -> None:
    rules(world, expire(1))
    world.put_inline("k", b"old")
    world.later(2 * DAY_S)
    put_again = world.metadata.remove_all

    def race(removals: object) -> object:
        world.put_inline("k", b"new")
        return put_again(removals)  # type: ignore[arg-type]

    world.metadata.remove_all = race  # type: ignore[assignment, method-assign]
    runner = run(world)
    assert keys(world) == ["k"]
    assert runner.report.objects_expired == 0


def test_deleting_the_rules_stops_expiry_immediately(world: World) -> None:
    rules(world, expire(1))
    for number in range(250):
        world.put_inline(f"{number:03}", b"x")
    world.later(2 * DAY_S)
    runner = LifecycleRunner(world.store, "test", monotonic=lambda: world.seconds)
    assert runner.run(runner._clock.read())
    left = len(keys(world))
    assert 100 <= left < 250
    lifecycle.delete_configuration(world.store, world.metadata.bucket(BUCKET))
    run(world, runner)
    assert len(keys(world)) == left


def test_rules_that_cannot_be_read_delete_nothing(world: World) -> None:
    world.put_inline("k", b"k")
    world.metadata.put_document(BUCKET, "lifecycle", '["all",[{"days":1}]]', world.op())
    world.later(10 * DAY_S)
    run(world)
    assert keys(world) == ["k"]


def test_a_clock_jump_expires_nothing(world: World) -> None:
    rules(world, expire(365))
    world.put_inline("k", b"k")
    runner = run(world)
    world.jump(3_650 * DAY_S)
    run(world, runner)
    assert keys(world) == ["k"]
    world.jump(-3_650 * DAY_S)  # the clock is corrected
    world.later(2 * DAY_S)
    run(world, runner)
    assert keys(world) == ["k"]


def test_objects_stamped_by_a_fast_clock_expire_according_to_their_timestamp(world: World) -> None:
    rules(world, expire(1))
    world.jump(20 * DAY_S)
    world.put_inline("ahead", b"a")
    world.jump(-20 * DAY_S)
    world.put_inline("k", b"k")
    runner = run(world)
    world.later(2 * DAY_S)
    run(world, runner)
    assert keys(world) == ["ahead"]
    world.later(21 * DAY_S)
    run(world, runner)
    assert keys(world) == []


def test_unfinished_uploads_are_aborted(world: World) -> None:
    rules(world, Rule("abort", True, Filter("a/"), abort_days=1))
    for key in ("a/1", "a/2", "b"):
        world.metadata.create_upload(Upload(f"u{key[-1]}", BUCKET, key, OWNER, OWNER, world.clock_ms), world.op())
    run(world)
    world.later(2 * DAY_S)
    runner = run(world)
    assert runner.report.uploads_aborted == 2
    assert [each.key for each in world.metadata.stale_uploads(world.clock_ms + 1, 10)] == ["b"]


@pytest.mark.ci
def test_a_rule_without_days_expires_excess_noncurrent_versions_immediately(world: World) -> None:
    """This follows MinIO's documentation of `mc ilm rule add --noncurrent-expire-newer`.

    The current version does not count towards the number.
    """

    def ids(key: str) -> list[str]:
        return [each.version_id for each in rows(world) if each.key == key]

    def write(*names: str) -> None:
        for name in names:
            world.put_inline(name, b"x")
        world.later(60)

    world.metadata.set_versioning(BUCKET, Versioning.ENABLED, world.op())
    write(*["in/many"] * 5, *["in/few"] * 3, *["out"] * 5)
    many, few, out = ids("in/many"), ids("in/few"), ids("out")
    rules(world, Rule("two", True, Filter("in/"), newer_noncurrent=2))
    runner = run(world)
    assert (ids("in/many"), ids("in/few"), ids("out")) == (many[-3:], few, out)
    remove(world, "in/many")  # a delete marker makes one more version noncurrent
    write("in/few")
    many, few = ids("in/many"), ids("in/few")
    run(world, runner)
    assert (ids("in/many"), ids("in/few")) == (many[-3:], few[-3:])
    world.later(400 * DAY_S)
    run(world, runner)
    assert (ids("in/many"), ids("in/few"), ids("out")) == (many[-3:], few[-3:], out)


@pytest.mark.parametrize("days", [None, 1])
def test_delete_markers_do_not_take_the_place_of_versions_that_a_rule_keeps(world: World, days: int | None) -> None:
    world.metadata.set_versioning(BUCKET, Versioning.ENABLED, world.op())
    rules(world, Rule("two", True, noncurrent_days=days, newer_noncurrent=2))
    for _ in range(3):
        world.put_inline("k", b"x")
    objects = rows(world)
    for _ in range(5):  # as a client does that repeats its delete
        remove(world, "k")
    markers = rows(world)[3:]
    world.later(3 * DAY_S)
    run(world)
    assert [each.version_id for each in rows(world)] == [each.version_id for each in (*objects[1:], *markers[2:])]


ALL_RULES = (
    expire(3, "a"),
    Rule("old", True, Filter("a"), noncurrent_days=2),
    Rule("many", True, Filter("b"), noncurrent_days=1, newer_noncurrent=2),
    Rule("newest", True, Filter("d"), newer_noncurrent=1),
    Rule("markers", True, Filter(), deletes_lone_markers=True),
    Rule("tagged", True, Filter(tags=(("tmp", "yes"),)), expiration_days=1),
    Rule("date", True, Filter("c"), expiration_date_ms=(START_MS // DAY_MS + 8) * DAY_MS),
    Rule("off", False, Filter(), expiration_days=1),
)


@pytest.mark.ci
@pytest.mark.parametrize("versioning", full_except(Versioning, Versioning.ENABLED))
@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.full) for seed in (1, 2, 3))])
def test_every_due_version_expires_and_other_keys_are_untouched(
    world: World, versioning: Versioning, seed: int
) -> None:
    dice = random.Random(seed)
    if versioning is not Versioning.UNVERSIONED:
        world.metadata.set_versioning(BUCKET, versioning, world.op())
    given = Configuration(ALL_RULES)
    rules(world, *ALL_RULES)
    runner = LifecycleRunner(world.store, "test", monotonic=lambda: world.seconds)

    def due() -> dict[int, Version]:
        judged = lifecycle.evaluate_bucket(world.metadata, BUCKET, given, DAY_MS)
        return {
            each.version.sequence: each.version
            for each in judged
            if due_verdict(each.verdicts, "STANDARD", world.clock_ms)
        }

    for _ in range(60):
        for _ in range(dice.randrange(4)):
            key = dice.choice(("a1", "a2", "b1", "b2", "c", "d"))
            there = [each for each in rows(world) if each.key == key]
            match dice.randrange(6):
                case 0 | 1 | 2:
                    world.put_inline(key, b"x")
                case 3:
                    remove(world, key)
                case 4 if there:
                    remove(world, key, dice.choice(there).version_id)
                case 5 if objects := [each for each in there if not each.is_delete_marker]:
                    put_tags(world.store, dice.choice(objects), (("tmp", dice.choice(("yes", "no"))),))
        world.later(dice.choice((60.0, DAY_S / 5, DAY_S / 2)))
        touched, before = {each.key for each in due().values()}, {each.sequence: each for each in rows(world)}
        run(world, runner)
        run(world, runner)  # a delete marker that has lost its last version is removed in the next round
        assert due() == {}
        gone = before.keys() - {each.sequence for each in rows(world)}
        assert {before[sequence].key for sequence in gone} <= touched
