"""Delivering the feed to a consumer, with a simulated clock."""

import json
import random

import pytest

from bleepstore.core import leases, restore_hold
from bleepstore.core.feed import descriptions, runner, tail
from bleepstore.core.feed.consumer import Consumer, DeliveryFailed, FeedObserver, NotConfigured
from bleepstore.core.feed.history import History
from bleepstore.core.feed.subscriptions import HISTORY, drop_backlog, subscribe
from bleepstore.core.mode import RESTORED
from bleepstore.core.objects import write
from bleepstore.domain.payload import BytesPayload
from bleepstore.metadata import properties
from tests.unit.core.world import BUCKET, OWNER, World

NAME = "test"


class Recorder(Consumer):
    batch_max = 3

    def __init__(self):
        self.keys, self.gaps = [], []
        self.error, self.needed, self.accepts = None, True, 3

    def deliver(self, events):
        if self.error:
            raise self.error
        self.keys += [event.key for event in events[: self.accepts]]
        return len(events[: self.accepts])

    def is_needed(self):
        return self.needed() if callable(self.needed) else self.needed

    def skipped(self, first, last):
        self.gaps.append((first, last))


@pytest.fixture
def world(metadata):
    world = World(metadata)
    subscribe(world.store, NAME)
    return world


def put(world, *keys):
    for key in keys:
        write.put_object(world.store, write.NewObject(BUCKET, key, OWNER), BytesPayload(b""), None)


def runner_of(world, consumer, name=NAME):
    return runner.Runner(world.store, tail.Tail(world.store), name, lambda: consumer, FeedObserver())


def run(world, running, seconds):
    for _ in range(seconds):
        world.seconds += 1
        running.lease.keep()
        if running.lease.is_held:
            running.step()


def test_events_arrive_in_order_whatever_part_of_a_batch_is_accepted(world):
    consumer = Recorder()
    consumer.accepts = 2
    put(world, *"abcde")
    run(world, runner_of(world, consumer), 4)
    assert consumer.keys == list("abcde")
    head, positions = world.metadata.feed_positions()
    assert positions[NAME] == head


def test_a_restored_store_keeps_its_backlog_within_the_limit_until_it_is_confirmed(world):
    consumer = Recorder()
    restore_hold.start(world.metadata)
    running = runner_of(world, consumer)
    put(world, "a")
    drop_backlog(world.store, NAME)
    put(world, "b")
    run(world, running, 2 * int(runner.RETIRE_AFTER_S))
    assert (consumer.keys, len(consumer.gaps)) == ([], 1)
    assert leases.last_error(world.store, NAME) == RESTORED.message
    assert restore_hold.confirm(world.metadata)
    run(world, running, 5)
    assert (consumer.keys, leases.last_error(world.store, NAME)) == (["b"], "")


def test_a_failure_is_published_and_retried_with_growing_pauses(world):
    consumer = Recorder()
    consumer.error = DeliveryFailed("The target is down.")
    running = runner_of(world, consumer)
    running.lease.keep()
    put(world, "a")
    waits = [running.step() for _ in range(12)]
    assert waits == sorted(waits)
    assert (waits[0], waits[-1]) == (Consumer.retry_min_s, Consumer.retry_max_s)
    run(world, running, 4)
    assert leases.last_error(world.store, NAME) == "The target is down."
    consumer.error = None
    run(world, running, 4)
    assert (consumer.keys, leases.last_error(world.store, NAME)) == (["a"], "")


def test_a_second_worker_continues_only_after_the_first_has_fallen_silent(world):
    first, second = Recorder(), Recorder()
    old, new = runner_of(world, first), runner_of(world, second)
    put(world, "a")
    for _ in range(15):
        run(world, old, 1)
        run(world, new, 1)
    put(world, "b")
    run(world, new, int(leases.HEARTBEAT_TTL_S) + 1)
    put(world, "c")
    old.step()  # it wakes up, and must notice that its lease has run out
    run(world, new, 1)
    assert (first.keys, second.keys) == (["a"], ["b", "c"])


def test_the_lease_of_a_dead_process_on_this_machine_is_taken_at_once(world):
    leases.HeartbeatLease(world.store, NAME).keep()
    note = properties.LEASES.of(NAME).name
    text = world.metadata.note(note)
    state = json.loads(text)
    state["holder"][1] = 1 << 30  # above the kernel's highest process id
    world.metadata.put_note(note, json.dumps(state), text)
    mine = leases.HeartbeatLease(world.store, NAME)
    mine.keep()
    assert mine.is_held


def test_a_worker_without_the_target_gives_way_to_one_that_has_it(world):
    lacking, able = Recorder(), Recorder()
    lacking.error = NotConfigured("No such target.")
    put(world, "a")
    run(world, runner_of(world, lacking), 2)
    assert leases.last_error(world.store, NAME) == "No such target."
    run(world, runner_of(world, able), 1)
    assert able.keys == ["a"]


def test_beyond_the_limit_the_oldest_changes_are_dropped_and_the_consumer_is_told(world):
    world.store.feed.backlog_max = 2
    consumer = Recorder()
    put(world, *"abcde")
    run(world, runner_of(world, consumer), 2)
    ((first, last),) = consumer.gaps
    assert (consumer.keys, last - first + 1) == (["d", "e"], 3)


def test_an_operator_can_drop_a_backlog_while_no_worker_runs(world):
    consumer = Recorder()
    put(world, "a", "b")
    last = drop_backlog(world.store, NAME)
    put(world, "c")
    run(world, runner_of(world, consumer), 2)
    assert (consumer.keys, consumer.gaps[0][1]) == (["c"], last)


def test_a_consumer_that_nothing_needs_delivers_its_backlog_and_then_the_feed_goes_off(world):
    consumer = Recorder()
    consumer.needed, consumer.error = False, DeliveryFailed("down")
    running, history = runner_of(world, consumer), runner_of(world, History(world.store), HISTORY)
    put(world, "a")
    run(world, running, 70)
    run(world, history, 70)
    assert set(world.metadata.feed_positions().consumers) == {HISTORY, NAME}
    consumer.error = None
    run(world, running, 2)
    run(world, history, 70)
    assert (consumer.keys, world.metadata.feed_positions().consumers) == (["a"], {})


def test_a_subscription_during_the_retirement_keeps_the_consumer(world):
    consumer = Recorder()
    consumer.needed = lambda: subscribe(world.store, NAME)  # returns None, so the consumer seems unneeded
    running = runner_of(world, consumer)
    run(world, running, 70)
    put(world, "a")
    run(world, running, 1)
    assert consumer.keys == ["a"]
    assert NAME in world.metadata.feed_positions().consumers


def test_consumers_that_share_a_tail_get_every_event_at_their_own_pace(world, monkeypatch):
    monkeypatch.setattr(tail, "KEPT_MAX", 5)
    shared, rng = tail.Tail(world.store), random.Random(1)
    seen = [[], [], []]
    for turn in range(300):
        if turn < 150 and rng.random() < 0.4:
            put(world, f"k{turn}")
        world.seconds += 1
        (events,) = rng.choices(seen, weights=(6, 3, 1))
        events += shared.read(events[-1].position if events else 0, rng.randint(1, 8), max_age_s=2)
    assert seen == [descriptions.read(world.store, 0, 1_000)] * 3


def test_a_consumer_that_holds_events_back_is_offered_the_later_ones_too(world):
    shared = tail.Tail(world.store)
    for key in "ab":
        put(world, key)
        assert shared.read(0, 100, max_age_s=0)[-1].key == key


def test_history_keeps_a_change_for_the_configured_time(world):
    put(world, "a")
    (change,) = world.metadata.changes(0, 10)
    history = runner_of(world, History(world.store), HISTORY)
    world.clock_ms = change.committed_ms + world.store.feed.keep_ms
    run(world, history, 2)
    assert world.metadata.feed_positions().consumers[HISTORY] < change.sequence
    world.clock_ms += 1
    run(world, history, 2)
    assert world.metadata.feed_positions().consumers[HISTORY] == change.sequence


def test_a_consumer_does_not_repeat_a_read_that_is_under_way(world, monkeypatch):
    shared, changes, meanwhile = tail.Tail(world.store), world.metadata.changes, []

    def slow_changes(after, limit):
        monkeypatch.undo()
        meanwhile.append(shared.read(0, 100, max_age_s=0))
        return changes(after, limit)

    put(world, "a")
    monkeypatch.setattr(world.metadata, "changes", slow_changes)
    assert [event.key for event in shared.read(0, 100, max_age_s=0)] == ["a"]
    assert meanwhile == [[]]


def test_many_consumers_on_a_database_server_deliver_at_once_but_save_less_often(world, monkeypatch):
    monkeypatch.setattr(world.metadata, "is_remote", True)
    subscribe(world.store, *(f"other:{number}" for number in range(5 * runner.FULL_RATE_CONSUMERS - 2)))
    consumer, saved = Recorder(), []
    running = runner_of(world, consumer)
    for second in range(21):
        put(world, str(second))
        run(world, running, 1)
        assert consumer.keys[-1] == str(second)
        saved.append(world.metadata.feed_positions().consumers[NAME])
    assert len(set(saved)) == 5
