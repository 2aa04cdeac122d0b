"""When the noncurrent versions of a bucket are summed, and how long a caller waits for that."""

from __future__ import annotations

import threading
from collections.abc import Sequence

import pytest

from bleepstore.core.buckets import noncurrent
from bleepstore.core.buckets.noncurrent import KEPT_MAX_S, NoncurrentSizes
from bleepstore.domain.types import Versioning
from bleepstore.metadata.engines.memory import MemoryKeyspace
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.keyspace import Entry
from bleepstore.metadata.kv.store import KeyValueStore
from tests.contract.metadata.scene import Scene
from tests.support.waiting import NEVER_S


class Gated(MemoryKeyspace):
    """Counts the scans of whole buckets, and holds them while `is_open` is not set."""

    def __init__(self) -> None:
        super().__init__()
        self.scans, self.is_open = 0, threading.Event()
        self.is_open.set()

    def scan(self, scope: bytes, start: bytes, end: bytes, limit: int) -> Sequence[tuple[bytes, Entry]]:
        if start == layout.VERSION:
            self.scans += 1
            self.is_open.wait()
        return super().scan(scope, start, end, limit)


class Bench:
    def __init__(self, wait_max_s: float = NEVER_S) -> None:
        self.keyspace, self.now_s = Gated(), 0.0
        self.scene = Scene(KeyValueStore(self.keyspace, inline_max_bytes=1_000))
        self.bucket = self.scene.bucket(Versioning.ENABLED)
        self.sizes = NoncurrentSizes(lambda: self.now_s, wait_max_s)

    def after(self, puts: int) -> int | None:
        for _ in range(puts):
            self.scene.put(self.bucket, "k")
        return self.sizes.of(self.scene.store, self.scene.store.usage(1).largest)[self.bucket]


def test_a_small_bucket_is_summed_again_when_it_has_changed() -> None:
    bench = Bench()
    assert [(bench.after(puts), bench.keyspace.scans) for puts in (1, 1, 0, 1)] == [(0, 0), (10, 1), (10, 1), (20, 2)]
    bench.now_s += KEPT_MAX_S
    assert (bench.after(0), bench.keyspace.scans) == (20, 3)


def test_the_sum_of_a_large_bucket_is_kept_for_a_while(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(noncurrent, "SMALL_MAX_VERSIONS", 2)
    bench = Bench()
    assert [bench.after(3), bench.after(1)] == [20, 20]
    bench.now_s += 1
    assert bench.after(0) == 30


def test_nobody_waits_long_for_a_large_bucket(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(noncurrent, "SMALL_MAX_VERSIONS", 2)
    bench = Bench(wait_max_s=0)
    bench.keyspace.is_open.clear()
    assert [bench.after(3), bench.after(0)] == [None, None]
    bench.keyspace.is_open.set()
    bench.sizes._job.join(NEVER_S)
    assert (bench.after(0), bench.keyspace.scans) == (20, 1)
