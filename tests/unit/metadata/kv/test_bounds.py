"""Every call terminates, even if the database is slow or the call loses every race."""

from __future__ import annotations

from collections.abc import Callable
from types import SimpleNamespace

import pytest

from bleepstore.core.clock.ticks import Ticks
from bleepstore.core.ownership.marker_store import MarkerStore
from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.metadata.base import RACES_MAX, MetadataStore
from bleepstore.metadata.engines.memory import MemoryKeyspace
from bleepstore.metadata.kv import base as plumbing, layout
from bleepstore.metadata.kv.base import SEQUENCE_BLOCK_MIN, SEQUENCES_S
from bleepstore.metadata.kv.keyspace import Batch, Entry
from bleepstore.metadata.kv.store import KeyValueStore
from tests.contract.metadata.annotations import annotate, put
from tests.contract.metadata.scene import Scene, inline


class Distant(MemoryKeyspace):
    """A shared keyspace with a clock. Each call takes `trip_s`, and `meanwhile` runs before the next reservation."""

    shared = True

    def __init__(self) -> None:
        super().__init__()
        self.now_s = self.trip_s = 0.0
        self.reservations = 0
        self.meanwhile: list[Callable[[], object]] = []

    def get(self, scope: bytes, key: bytes) -> Entry | None:
        self.now_s += self.trip_s
        return super().get(scope, key)

    def commit(self, scope: bytes, batch: Batch) -> None:
        is_reservation = layout.NEXT_SEQUENCE in batch.writes
        if is_reservation and self.meanwhile:
            self.meanwhile.pop()()
        self.now_s += self.trip_s
        super().commit(scope, batch)
        self.reservations += is_reservation
        assert self.reservations < 10, "it reserves without end"


@pytest.fixture
def distant(monkeypatch: pytest.MonkeyPatch) -> Distant:
    keyspace = Distant()
    monkeypatch.setattr(plumbing, "time", SimpleNamespace(monotonic=lambda: keyspace.now_s, time_ns=lambda: 0))
    return keyspace


def process(keyspace: MemoryKeyspace) -> Scene:
    return Scene(KeyValueStore(keyspace, inline_max_bytes=1, sleep=lambda _: None))


@pytest.mark.parametrize("trip_s", [0.3, 30.0])
def test_a_put_needs_one_reservation_however_slow_the_database_is(distant: Distant, trip_s: float) -> None:
    scene = process(distant)
    bucket = scene.bucket()
    distant.trip_s = trip_s
    scene.put(bucket, "k", inline(b""))
    assert distant.reservations == 1


def test_an_expired_block_of_sequence_numbers_is_discarded(distant: Distant) -> None:
    """Otherwise a version could appear at a sequence number that the lifecycle scan cursor has already passed."""
    one, other = process(distant), process(distant)
    bucket = one.bucket()
    one.put(bucket, "first", inline(b""))
    overtaking = other.put(bucket, "second", inline(b""))
    distant.now_s += SEQUENCES_S * 1.01
    assert one.put(bucket, "third", inline(b"")).sequence > overtaking.sequence


def test_a_process_that_seldom_writes_wastes_few_sequence_numbers(distant: Distant) -> None:
    scene = process(distant)
    bucket, sequences = scene.bucket(), []
    for number in range(4):
        sequences.append(scene.put(bucket, f"k{number}", inline(b"")).sequence)
        distant.now_s += SEQUENCES_S * 1.01
    assert sequences[3] - sequences[1] == 2 * SEQUENCE_BLOCK_MIN
    before = distant.reservations
    for number in range(200):
        scene.put(bucket, f"burst{number}", inline(b""))
    assert distant.reservations == before + 2


def test_a_bucket_never_takes_the_sequence_numbers_of_the_next_one(distant: Distant) -> None:
    scene = process(distant)
    bucket = scene.bucket()
    id_ = layout.bucket_of(scene.put(bucket, "k", inline(b"")).sequence)
    batch = Batch()
    batch.writes[layout.NEXT_SEQUENCE] = b"%d" % (((id_ + 1) << layout.SEQUENCE_BITS) - 1)
    distant.commit(layout.bucket_scope(id_), batch)
    distant.now_s += SEQUENCES_S * 1.01
    with pytest.raises(ServiceUnavailable, match="has used all of its sequence numbers"):
        scene.put(bucket, "other", inline(b""))
    assert scene.current(bucket, "k") is not None


def test_a_thread_that_loses_the_reservation_race_uses_the_winners_block(distant: Distant) -> None:
    scene = process(distant)
    bucket = scene.bucket()
    distant.meanwhile.append(lambda: scene.put(bucket, "winner", inline(b"")))
    scene.put(bucket, "loser", inline(b""))
    assert distant.reservations == 1


def test_sequence_numbers_keep_increasing_after_a_restore_loses_the_reservation(distant: Distant) -> None:
    scene = process(distant)
    bucket = scene.bucket()
    old = scene.put(bucket, "k", inline(b""))
    scope = layout.bucket_scope(layout.bucket_of(old.sequence))
    distant.commit(scope, Batch({}, {layout.NEXT_SEQUENCE: None}))
    assert process(distant).put(bucket, "k", inline(b"")).sequence > old.sequence


class Raced(MemoryKeyspace):
    """A keyspace in which a rival process acts before each read of a key that begins with `tag`."""

    def __init__(self, tag: bytes) -> None:
        super().__init__()
        self.tag = tag
        self.races = 0
        self.rival: Callable[[], object] | None = None

    def get(self, scope: bytes, key: bytes) -> Entry | None:
        if self.rival is not None and key.startswith(self.tag):
            self.races += 1
            assert self.races <= 3 * RACES_MAX, "it tries without end"
            rival, self.rival = self.rival, None
            rival()
            self.rival = rival
        return super().get(scope, key)


@pytest.mark.parametrize(
    ("note", "change"),
    [
        ("run", lambda store: MarkerStore(store, str, "", int).begin()),
        ("ticks", lambda store: Ticks(store).count("session")),
    ],
)
def test_endless_contention_on_a_system_property_ends_with_slow_down(
    note: str, change: Callable[[MetadataStore], object]
) -> None:
    keyspace = Raced(layout.NOTE + note.encode())
    store = process(keyspace).store
    keyspace.rival = lambda: store.put_note(note, f'{{"rival": {keyspace.races}}}', store.note(note))
    with pytest.raises(SlowDown, match="keep changing"):
        change(store)


def test_reading_a_constantly_replaced_annotation_ends_with_slow_down() -> None:
    keyspace = Raced(layout.PAYLOAD)
    scene = process(keyspace)
    version = put(scene, scene.bucket(), "k")
    annotate(scene, version, "name")
    keyspace.rival = lambda: annotate(scene, version, "name")
    with pytest.raises(SlowDown, match="keep changing the annotation"):
        scene.store.annotation(version, "name")
