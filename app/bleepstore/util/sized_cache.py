"""Caches that are limited in bytes. `functools.lru_cache` counts entries, so it suits only those that are always small.

A hit is a plain dictionary lookup. It records nothing, so the oldest entry is evicted first, however often it is used.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Sequence
from threading import Lock
from typing import Any, Final

ENTRY_BYTES: Final = 512  # an entry's bookkeeping, and a small key and value
PARSED_BYTES_PER_CHAR: Final = 12  # a text and the objects made from it, if those are mostly short strings
DOCUMENTS_MAX_BYTES: Final = 8 << 20  # for the cache of each kind of parsed bucket configuration
RULES_MAX_BYTES: Final = 64 << 20  # instead, for the kinds that have up to 1,000 rules and that every PUT needs

# Objects that several entries may refer to, each with a function that estimates its size in bytes.
Shared = Sequence[tuple[Any, Callable[[Any], int]]]


def parsed_bytes(text: str) -> int:
    """Estimate the size of an entry that maps a text to its parsed form."""
    return ENTRY_BYTES + PARSED_BYTES_PER_CHAR * len(text)


def sized_cache[K, V](
    max_bytes: int, size_of: Callable[[Any], int] = parsed_bytes, shared_by: Callable[[Any], Shared] = lambda _: ()
) -> Callable[[Callable[[K], V]], Callable[[K], V]]:
    """Cache the results of a function of one argument.

    `size_of` estimates an entry's bytes from the argument, and `shared_by` finds the shared objects of a result.
    """

    def decorate(function: Callable[[K], V]) -> Callable[[K], V]:
        def compute(key: K) -> V:
            value = function(key)
            cache.put(key, value, size_of(key), shared_by(value))
            return value

        cache = _Computing[K, V](max_bytes)
        cache.compute = compute
        return cache.__getitem__

    return decorate


class SharedObjects:
    """Counts an object's size once, for as long as any entry of a cache keeps the object alive."""

    def __init__(self) -> None:
        self._held: dict[int, list[Any]] = {}  # by id: the number of entries, the size, and the object

    def hold(self, shared: object, size_of: Callable[[Any], int]) -> int:
        """Return the bytes by which the cache grows."""
        held = self._held.get(id(shared))
        if held is not None:
            held[0] += 1
            return 0
        size_bytes = size_of(shared)
        self._held[id(shared)] = [1, size_bytes, shared]
        return size_bytes

    def release(self, shared: object) -> int:
        """Return the bytes by which the cache shrinks."""
        held = self._held[id(shared)]
        held[0] -= 1
        return 0 if held[0] else int(self._held.pop(id(shared))[1])


class SizedCache[K, V](dict[K, V]):
    """Read it like a dictionary, but change it only with `put` and `discard`. Any thread may use it.

    The newest entry stays even if it alone exceeds `max_bytes`, because the largest values take longest to make.
    """

    def __init__(self, max_bytes: int) -> None:
        self.size_bytes = 0
        self._max_bytes = max_bytes
        self._sizes: OrderedDict[K, tuple[int, Shared]] = OrderedDict()
        self._shared = SharedObjects()
        self._lock = Lock()

    def put(self, key: K, value: V, size_bytes: int, shared: Shared = ()) -> None:
        with self._lock:
            if key in self:
                self._drop(key)
            self[key], self._sizes[key] = value, (size_bytes, shared)
            self.size_bytes += size_bytes
            for each, size_of in shared:
                self.size_bytes += self._shared.hold(each, size_of)
            while self.size_bytes > self._max_bytes and len(self) > 1:
                self._drop(next(iter(self._sizes)))

    def discard(self, key: K) -> None:
        with self._lock:
            if key in self:
                self._drop(key)

    def _drop(self, key: K) -> None:
        del self[key]
        size_bytes, shared = self._sizes.pop(key)
        self.size_bytes -= size_bytes
        for each, _ in shared:
            self.size_bytes -= self._shared.release(each)


class _Computing[K, V](SizedCache[K, V]):
    compute: Callable[[K], V]

    def __missing__(self, key: K) -> V:
        return self.compute(key)
