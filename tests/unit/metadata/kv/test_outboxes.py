"""The key-value change feed reads only the outboxes of active buckets, and still loses and reorders nothing."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

import pytest

from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.keyspace import Batch, Entry
from bleepstore.metadata.kv.outboxes import IDLE_MS
from bleepstore.metadata.kv.store import KeyValueStore
from tests.contract.metadata.scene import Scene
from tests.unit.metadata.kv.interleaving import Case, cuts


class Reader:
    """Reads the feed in the case's second process, whose clock stands still unless a test advances it."""

    def __init__(self, case: Case) -> None:
        self.case = case
        self.now_ms = 0
        case.other._clock_ms = lambda: self.now_ms
        case.other.register_consumer("feed")
        self.keys()

    def keys(self) -> list[str]:
        return [change.key for change in self.case.other.changes(0, 1_000) if change.key]

    def wait(self, by_ms: int) -> list[str]:
        self.now_ms += by_ms
        return self.keys()


def earlier_release(case: Case) -> Scene:
    """Return a scene whose writes, like those of release 0.7, do not activate their bucket."""
    store = KeyValueStore(case.keyspace, inline_max_bytes=1_000)
    store._activate = lambda bucket_id: None  # type: ignore[method-assign]
    return Scene(store)


def calls_of_a_poll(buckets: int) -> int:
    case = Case(0)
    reader = Reader(case)
    for _ in range(buckets):
        case.scene.put(case.scene.bucket(), "k")
    for _ in range(3):
        assert len(reader.wait(IDLE_MS)) == buckets
    case.keyspace.calls = 0
    reader.keys()
    return case.keyspace.calls


def test_a_poll_costs_the_same_however_many_buckets_are_idle() -> None:
    assert calls_of_a_poll(1) == calls_of_a_poll(30) == 2


@pytest.mark.parametrize("first", ["writer", "reader"])
@pytest.mark.parametrize("state", ["new", "active", "announced by a killed writer"])
def test_a_write_that_races_with_the_deactivation_of_its_bucket_is_found(first: str, state: str) -> None:
    def run(case: Case) -> None:
        scene, bucket = case.scene, case.scene.bucket()
        reader = Reader(case)
        if state == "active":
            scene.put(bucket, "before")
        elif state != "new":
            case.other._activate(scene.store.bucket(bucket).id)
        before = reader.keys()

        def read() -> None:
            for _ in range(3):
                reader.wait(IDLE_MS)

        write = partial(scene.put, bucket, "k")
        case.run(*((write, read) if first == "writer" else (read, write)))
        written = ["k"] if first == "writer" or case.was_cut else []
        assert reader.keys() == [*before, *written]
        scene.put(bucket, "after")
        assert reader.keys() == [*before, *written, "after"]

    cuts(run)


def test_deleting_a_bucket_succeeds_whenever_the_feed_removes_its_last_rows() -> None:
    def run(case: Case) -> None:
        bucket = case.scene.bucket()
        reader = Reader(case)
        error, _ = case.run(partial(case.scene.store.delete_bucket, bucket, "op", 1), reader.keys)
        assert error is None
        assert [change.kind for change in case.other.changes(0, 10)] == ["delete_bucket"]

    cuts(run)


@pytest.mark.parametrize("victim", ["writer", "reader"])
def test_the_feed_has_exactly_what_was_committed_wherever_a_process_dies(victim: str) -> None:
    def die() -> None:
        raise KeyboardInterrupt

    def run(case: Case) -> None:
        scene, bucket = case.scene, case.scene.bucket()
        reader = Reader(case)
        if victim == "reader":
            scene.put(bucket, "k")
        try:
            case.run(
                partial(scene.put, bucket, "k")
                if victim == "writer"
                else lambda: [reader.wait(IDLE_MS) for _ in range(3)],
                die,
            )
        except KeyboardInterrupt:
            case.was_cut = True
        committed = ["k"] if scene.current(bucket, "k") else []
        assert reader.keys() == committed
        scene.put(bucket, "after")
        assert reader.keys() == [*committed, "after"]

    cuts(run)


def test_the_changes_of_an_earlier_release_arrive_in_order() -> None:
    case = Case(0)
    buckets = [case.scene.bucket() for _ in range(2)]
    reader, old = Reader(case), earlier_release(case)
    old.put(buckets[-1], "last")
    assert reader.keys() == []
    restarted = KeyValueStore(case.keyspace, inline_max_bytes=1_000)
    assert [change.key for change in restarted.changes(0, 10)] == ["last"]
    old.put(buckets[0], "old")
    case.keyspace.commit(layout.bucket_scope(1), Batch(writes={layout.ANNOUNCED: None}))  # it knows no such row
    case.scene.put(buckets[0], "new")
    assert reader.keys() == ["last", "old", "new"]


def test_a_bucket_is_created_after_the_changes_of_its_namesake_and_before_its_own() -> None:
    def run(case: Case) -> None:
        case.scene.bucket(name="same")
        Reader(case)
        old = earlier_release(case)
        case.scene.store._has_checked_all = True  # type: ignore[attr-defined]

        def create() -> None:
            case.scene.put(case.scene.bucket(name="same"), "k")

        case.run(create, lambda: old.delete_bucket("same"))
        case.other._has_checked_all = False
        kinds = [change.kind for change in case.other.changes(0, 10)]
        assert kinds in ([], ["delete_bucket"], ["delete_bucket", "create_bucket", "publish"])
        assert case.at > 1 or len(kinds) == 3

    cuts(run)


def test_a_slow_reader_does_not_repeat_the_changes_of_a_bucket_that_is_gone() -> None:
    def run(case: Case) -> None:
        scene, bucket = case.scene, case.scene.bucket()
        reader = Reader(case)
        scene.delete_bucket(bucket)
        case.run(partial(scene.store.changes, 0, 10), reader.keys)
        for _ in range(3):
            reader.wait(IDLE_MS)
        assert [change.kind for change in scene.store.changes(0, 10)] == ["delete_bucket"]
        assert case.other._ids_under(layout.ACTIVE) == case.other._scope_ids() == []

    cuts(run)


def test_a_change_that_a_scan_misses_is_not_skipped(monkeypatch: pytest.MonkeyPatch) -> None:
    """DynamoDB's scans are not snapshots, so one can pass a row before it is committed and see the next."""
    case = Case(0)
    reader, bucket, scan = Reader(case), case.scene.bucket(), case.keyspace.scan
    for key in "abcd":
        case.scene.put(bucket, key)

    def missing_one(scope: bytes, start: bytes, end: bytes, limit: int) -> Sequence[tuple[bytes, Entry]]:
        rows = list(scan(scope, start, end, limit))
        return [rows[0], *rows[2:]] if start == layout.OUTBOX and len(rows) == 4 else rows

    monkeypatch.setattr(case.keyspace, "scan", missing_one)
    assert reader.keys() == list("abcd")


def test_one_poll_drains_many_full_outboxes() -> None:
    case = Case(0)
    buckets = [case.scene.bucket() for _ in range(22)]
    reader = Reader(case)
    written = {bucket: [f"{bucket}/{n}" for n in range(90 if bucket in buckets[:2] else 2)] for bucket in buckets}
    for bucket, keys in written.items():
        for key in keys:
            case.scene.put(bucket, key)
    found = reader.keys()
    assert {bucket: [key for key in found if key.startswith(f"{bucket}/")] for bucket in buckets} == written
