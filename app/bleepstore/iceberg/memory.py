"""Counts the catalogue's documents against the memory for transfers (specs/limits.md)."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from typing import Any, Final
from weakref import WeakValueDictionary

from bleepstore import runtime
from bleepstore.iceberg import shapes
from bleepstore.iceberg.shapes import Json
from bleepstore.runtime.transfer_memory import BUDGET, SMALL_BYTES, Share

ON_HUB_MAX_BYTES: Final = 1 << 20  # a larger document is handled in a thread, and shared by the responses that have it
UNREFUSED_BYTES: Final = 256 << 10
VALUE_BYTES: Final = 48  # of each that `shapes.count_values` counts, once parsed
WAIT_MAX_S: Final = 60.0
STUCK_AFTER_S: Final = 5.0  # for a request that holds much, because those for which it waits may be waiting for it
POLL_S: Final = 0.02


def sized[R](size_bytes: int, function: Callable[..., R], *args: Any) -> R:
    """Call a function whose time depends on the size of a document. A large one must not hold up the hub (I8)."""
    return function(*args) if size_bytes <= ON_HUB_MAX_BYTES else runtime.offload_scan(function, *args)


def parsed_bytes(text: bytes, values: int) -> int:
    """Estimate the parsed form. One wide character makes Python use four bytes for each."""
    return len(text) * (1 if text.isascii() else 4) + VALUE_BYTES * values


class Memory:
    """What one request holds, by purpose. It counts as half of the budget at most, so that any valid request fits."""

    def __init__(self) -> None:
        self._parts: dict[str, int] = {}
        self._share = Share()

    def hold(self, purpose: str, size_bytes: int) -> bool:
        """Wait until there is room for at least so much, and return whether that took time. Raises: SlowDown."""
        parts = self._parts | {purpose: max(size_bytes, self._parts.get(purpose, 0))}
        limit_bytes, held_bytes, has_waited = BUDGET.limit_bytes, self._share.size_bytes, False
        counted_bytes = min(sum(parts.values()), limit_bytes // 2)
        if counted_bytes > max(held_bytes, UNREFUSED_BYTES):
            needed_bytes = counted_bytes - held_bytes + limit_bytes // 8  # its own S3 requests need room too
            until_s = time.monotonic() + (WAIT_MAX_S if held_bytes <= UNREFUSED_BYTES else STUCK_AFTER_S)
            while not BUDGET.has_room(needed_bytes) and time.monotonic() < until_s:
                runtime.sleep(POLL_S)
                has_waited = True
            BUDGET.require_room(needed_bytes)
        self._parts = parts
        self._share.resize(counted_bytes)
        return has_waited

    def parse(self, purpose: str, text: bytes, what: str, values_max: int) -> tuple[Json, int]:
        """Return the object in a text, and its size. Raises: BadRequestException, SlowDown."""
        size_bytes = parsed_bytes(text, sized(len(text), shapes.count_values, text, what, values_max))
        self.hold(purpose, 2 * len(text) + size_bytes)
        return sized(len(text), shapes.decode, text, what), size_bytes

    def admit(self, text: bytes) -> None:
        """Raise SlowDown unless a response with this text fits, as for a download."""
        if len(text) > max(SMALL_BYTES, self._share.size_bytes) and id(text) not in _sent:
            BUDGET.require_room(len(text))

    def release(self, purpose: str) -> None:
        self._parts.pop(purpose, None)
        self._share.resize(min(sum(self._parts.values()), self._share.size_bytes))

    def close(self) -> None:
        self._parts.clear()
        self._share.close()


class _Sent:
    """A text that responses are sending. It counts once, until the last of them ends."""

    def __init__(self, text: bytes) -> None:
        self.text, self._share = text, Share(len(text))

    def between(self, before: bytes, after: bytes) -> Iterator[bytes]:
        yield before
        at = 0
        while chunk := self.text[at : at + BUDGET.chunk_bytes()]:
            at += len(chunk)
            yield chunk
        yield after


_sent: Final = WeakValueDictionary[int, _Sent]()  # by the id of the text


def embedding(before: bytes, text: bytes, after: bytes) -> bytes | Iterator[bytes]:
    """Return a response's body, without copying a large `text`."""
    if len(text) <= ON_HUB_MAX_BYTES:
        return b"".join((before, text, after))
    sent = _sent[id(text)] = _sent.get(id(text)) or _Sent(text)
    return sent.between(before, after)
