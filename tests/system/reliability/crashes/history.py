"""Tracks which states a key may be in after writes that were acknowledged, rejected or cut off. Does no I/O.

An acknowledged write is in effect from its response onwards. A write that was cut off may have taken effect at any
moment between its start and the loss of its connection, or not at all. It cannot take effect later, because a process's
connections close only when its last thread has ended. So the state left by a write remains possible unless an
acknowledged write began after that write ended.

A database in another process may still commit a write that a dead worker sent it. With `commits_late`, a write that was
cut off may therefore take effect at any time until `settle` is called for its key.

A gateway's file has no ETag. With `loses_etags`, a write that was not acknowledged may therefore be served with any.
"""

from __future__ import annotations

import math
import threading
from dataclasses import dataclass, field


@dataclass(frozen=True)
class State:
    """The result of reading a key. `blobs` has the MD5 digests of the object's files, and is empty if it is inline."""

    etag: str = ""
    sha256: str = ""
    size_bytes: int = 0
    blobs: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"{self.size_bytes} bytes with ETag {self.etag}" if self.sha256 or self.etag else "nothing"


ABSENT = State()


@dataclass(eq=False)
class Attempt:
    """One write. All times come from one monotonic clock. `ended_s` is infinite while the write may still apply."""

    state: State
    began_s: float
    ended_s: float = math.inf
    is_acknowledged: bool = False


@dataclass
class History:
    """A thread-safe record of the writes to each key. A key that was never written is absent."""

    commits_late: bool = False
    loses_etags: bool = False
    _attempts: dict[str, list[Attempt]] = field(default_factory=dict)
    _touched: set[str] = field(default_factory=set)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def begin(self, key: str, state: State, now_s: float) -> Attempt:
        """Record a write.

        Call this before sending it, because a reader may see its effect before the response arrives.
        """
        attempt = Attempt(state, now_s)
        with self._lock:
            self._attempts.setdefault(key, [_beginning(ABSENT)]).append(attempt)
            self._touched.add(key)
        return attempt

    def acknowledge(self, attempt: Attempt, now_s: float) -> None:
        with self._lock:
            attempt.ended_s, attempt.is_acknowledged = now_s, True

    def cut_off(self, attempt: Attempt, now_s: float) -> None:
        """Record that a write was cut off. It may have applied by now, but cannot apply later unless `commits_late`."""
        with self._lock:
            attempt.ended_s = math.inf if self.commits_late else now_s

    def refuse(self, key: str, attempt: Attempt) -> None:
        """Remove a write that certainly had no effect."""
        with self._lock:
            self._attempts[key].remove(attempt)

    def latest(self, key: str) -> State:
        """Return the state left by the last acknowledged write, which is a good guess at the key's current state."""
        with self._lock:
            done = [attempt for attempt in self._attempts.get(key, []) if attempt.is_acknowledged]
            return max(done, key=lambda attempt: attempt.began_s).state if done else ABSENT

    def keys(self) -> list[str]:
        with self._lock:
            return sorted(self._attempts)

    def touched(self) -> list[str]:
        """Return the keys that were written since their last `settle`."""
        with self._lock:
            return sorted(self._touched)

    def complaint(self, key: str, seen: State, began_s: float, ended_s: float) -> str | None:
        """Return why a read between `began_s` and `ended_s` cannot have returned `seen`, or None if it can."""
        with self._lock:
            attempts = list(self._attempts.get(key, [_beginning(ABSENT)]))
        alike = [each for each in attempts if self._has_left(each, seen) and each.began_s <= ended_s]
        settled_s = max(each.began_s for each in attempts if each.is_acknowledged and each.ended_s < began_s)
        if any(each.ended_s >= settled_s for each in alike):
            return None
        expected = " or ".join(sorted({str(each.state) for each in attempts if each.ended_s >= settled_s}))
        if alike:
            return f"lost: {key} holds {seen}, which was superseded by {expected}"
        if seen == ABSENT:
            return f"lost: {key} holds nothing, not {expected}"
        is_known = any(each.state.etag == seen.etag for each in attempts)
        return f"{'torn' if is_known else 'phantom'}: {key} holds {seen}, not {expected}"

    def settle(self, key: str, seen: State, now_s: float) -> None:
        """Replace the key's history with `seen`, as if an acknowledged write had left it. No write may be in flight."""
        with self._lock:
            alike = [each.state for each in self._attempts.get(key, []) if _is_same(each.state, seen)]
            self._attempts[key] = [Attempt((alike or [seen])[0], now_s, now_s, is_acknowledged=True)]
            self._touched.discard(key)

    def states(self) -> dict[str, State]:
        """Return the state of each key that has an object. Call `settle` for all keys first."""
        with self._lock:
            last = {key: attempts[-1].state for key, attempts in self._attempts.items()}
        return {key: state for key, state in last.items() if state != ABSENT}

    def _has_left(self, attempt: Attempt, seen: State) -> bool:
        if self.loses_etags and not (attempt.is_acknowledged and seen.etag):
            return attempt.state.sha256 == seen.sha256
        return _is_same(attempt.state, seen)


def _beginning(state: State) -> Attempt:
    return Attempt(state, -math.inf, -math.inf, is_acknowledged=True)


def _is_same(one: State, other: State) -> bool:
    return (one.etag, one.sha256, one.size_bytes) == (other.etag, other.sha256, other.size_bytes)
