"""The memory keyspace and the key layout: order, checks, bounds."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
from hypothesis import given, strategies as st

from bleepstore.domain.errors import SlowDown
from bleepstore.domain.types import ListQuery, NewBucket
from bleepstore.metadata.engines.memory import MemoryKeyspace
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.base import ATTEMPTS_MAX
from bleepstore.metadata.kv.keyspace import Batch, Conflict, Entry
from bleepstore.metadata.kv.store import KeyValueStore
from tests.contract.metadata.scene import Scene, inline

TEXTS = st.text(st.sampled_from("a\x00\x01/\U0010ffff"), max_size=5) | st.text(
    st.characters(exclude_categories=["Cs"]), max_size=5
)
S = b"scope"


@given(TEXTS, TEXTS)
def test_escaped_strings_preserve_order_and_prefixes(one: str, two: str) -> None:
    """I6."""
    assert (layout.ended(one) < layout.ended(two)) == (one.encode() < two.encode())
    assert layout.ended(one).startswith(layout.text(two)) == one.startswith(two)
    assert layout.split_text(layout.ended(one) + b"tail\x00\x01") == (one, b"tail\x00\x01")


@given(TEXTS, TEXTS)
def test_a_prefix_range_contains_exactly_the_keys_with_that_prefix(prefix: str, key: str) -> None:
    start = b"c" + layout.text(prefix)
    within = start <= b"c" + layout.ended(key) < layout.prefix_end(start)
    assert within == key.startswith(prefix)


def test_a_commit_with_a_failed_check_writes_nothing() -> None:
    keyspace = MemoryKeyspace()
    keyspace.commit(S, Batch({}, {b"a": b"1"}))
    entry = keyspace.get(S, b"a")
    assert entry is not None
    for checks in ({b"a": None}, {b"b": entry.token}, {b"a": entry.token, b"b": 0}):
        with pytest.raises(Conflict):
            keyspace.commit(S, Batch(dict(checks), {b"a": b"2", b"c": b"3"}))
    assert keyspace.get(S, b"a") == entry
    assert keyspace.get(S, b"c") is None


def test_tokens_are_never_reused() -> None:
    keyspace, tokens = MemoryKeyspace(), []
    for _ in range(3):
        keyspace.commit(S, Batch({}, {b"a": b"same"}))
        entry = keyspace.get(S, b"a")
        assert entry is not None
        tokens.append(entry.token)
        keyspace.commit(S, Batch({}, {b"a": None}))
    assert len(set(tokens)) == 3


def test_scopes_are_isolated_and_scans_are_bounded() -> None:
    keyspace = MemoryKeyspace()
    for number in range(5):
        keyspace.commit(S, Batch({}, {b"k%d" % number: b""}))
    keyspace.commit(b"other", Batch({}, {b"k2": b"x"}))
    assert [key for key, _ in keyspace.scan(S, b"k1", b"k4", 10)] == [b"k1", b"k2", b"k3"]
    assert [key for key, _ in keyspace.scan(S, b"k1", b"k4", 2)] == [b"k1", b"k2"]
    assert list(keyspace.scan(S, b"k1", b"k4", 0)) == list(keyspace.scan(b"none", b"", b"z", 9)) == []


def test_endless_conflicts_end_with_slow_down() -> None:
    class Contended(MemoryKeyspace):
        commits = 0

        def commit(self, scope: bytes, batch: Batch) -> None:
            self.commits += 1
            raise Conflict

    keyspace, pauses = Contended(), list[float]()
    store = KeyValueStore(keyspace, inline_max_bytes=1, sleep=pauses.append)
    with pytest.raises(SlowDown):
        store.create_bucket(NewBucket("b", "o" * 64, "r", 1), "op")
    assert keyspace.commits == len(pauses) == ATTEMPTS_MAX


@pytest.mark.ci
@pytest.mark.parametrize("keys", [2_000, pytest.param(20_000, marks=pytest.mark.full)])
def test_a_listing_with_a_delimiter_seeks_over_whole_prefixes(keys: int) -> None:
    """R-26, measured in rows read: the listing has 20 prefixes that cover many keys."""

    class Counting(MemoryKeyspace):
        rows = 0

        def scan(self, scope: bytes, start: bytes, end: bytes, limit: int) -> Sequence[tuple[bytes, Entry]]:
            found = super().scan(scope, start, end, limit)
            self.rows += len(found)
            return found

    keyspace = Counting()
    scene = Scene(KeyValueStore(keyspace, inline_max_bytes=1))
    bucket = scene.bucket()
    for number in range(keys):
        scene.put(bucket, f"{number % 20:02}/{number}", inline(b""))
    keyspace.rows = 0
    page = scene.store.list_current(ListQuery(bucket, delimiter="/"))
    assert page.common_prefixes == tuple(f"{number:02}/" for number in range(20))
    assert keyspace.rows <= 20 * 8


def test_creating_a_bucket_takes_a_constant_number_of_reads() -> None:
    class Watched(MemoryKeyspace):
        reads = 0

        def get(self, scope: bytes, key: bytes) -> Entry | None:
            self.reads += 1
            return super().get(scope, key)

        def scan(self, scope: bytes, start: bytes, end: bytes, limit: int) -> Sequence[tuple[bytes, Entry]]:
            self.reads += 1
            return super().scan(scope, start, end, limit)

    keyspace = Watched()
    scene, reads = Scene(KeyValueStore(keyspace, inline_max_bytes=0)), []
    for _ in range(30):
        before = keyspace.reads
        scene.bucket()
        reads.append(keyspace.reads - before)
    assert len(set(reads)) == 1
