"""Caches that are limited in bytes."""

from __future__ import annotations

import pytest

from bleepstore.util.sized_cache import SizedCache, sized_cache


def test_the_oldest_entries_make_room_and_a_replaced_entry_counts_once() -> None:
    cache = SizedCache[str, int](100)
    for key, size_bytes in (("a", 40), ("b", 40), ("a", 30), ("c", 30), ("d", 10)):
        cache.put(key, size_bytes, size_bytes)
    assert (cache, cache.size_bytes) == ({"a": 30, "c": 30, "d": 10}, 70)
    cache.discard("c")
    cache.discard("unknown")
    assert (cache, cache.size_bytes) == ({"a": 30, "d": 10}, 40)


def test_an_entry_above_the_limit_stays_alone_until_the_next_one() -> None:
    cache = SizedCache[str, None](100)
    cache.put("small", None, 1)
    cache.put("large", None, 1_000)
    assert list(cache) == ["large"]
    cache.put("small", None, 1)
    assert (list(cache), cache.size_bytes) == (["small"], 1)


def test_a_shared_object_counts_once_until_its_last_entry_is_gone() -> None:
    cache, shared = SizedCache[int, None](100), [(bytes(80), len)]
    for key in range(3):
        cache.put(key, None, 1, shared)
    cache.discard(0)
    assert cache.size_bytes == 82
    cache.put(3, None, 1, [(bytes(70), len)])
    assert (list(cache), cache.size_bytes) == ([3], 71)


def test_a_function_runs_again_only_after_an_eviction_or_an_error() -> None:
    calls = []

    @sized_cache(4, len)
    def parse(text: str) -> int:
        calls.append(text)
        return int(text)

    assert [parse(text) for text in ("11", "22", "11", "33", "22", "11")] == [11, 22, 11, 33, 22, 11]
    for _ in range(2):
        with pytest.raises(ValueError, match="invalid literal"):
            parse("x")
    assert calls == ["11", "22", "33", "11", "x", "x"]
