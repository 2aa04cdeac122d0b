"""Lets a worker's conflicting changes take turns, because all but one of those that run together must start again."""

from __future__ import annotations

from collections.abc import Generator
from typing import Any, Final

from bleepstore import runtime
from bleepstore.runtime.back_off import give_way

WAIT_MAX_S: Final = 2.0  # a change then proceeds without its turn, so a slow one cannot hold up the others


class Turns:
    """Paces the attempts at one kind of optimistic change. It saves work, but excludes nobody."""

    def __init__(self, wait_max_s: float = WAIT_MAX_S) -> None:
        self._wait_max_s = wait_max_s
        self._turn: Any = None  # created when it is first needed, in the hub's thread

    def attempts(self, limit: int) -> Generator[None]:
        """Yield before each attempt. The caller continues only after a conflict, and must close the generator.

        Changes run concurrently, and so share commits, until one has a conflict. That one and all new ones then run one
        at a time, until none is left. A conflict during a turn is with another process, and causes a pause.
        """
        if (hub := runtime.own_hub()) is not None and self._turn is None:
            self._turn = hub.Semaphore()
        turn = None if hub is None else self._turn
        if turn is None or not turn.locked():
            yield
            limit -= 1
        has_turn = turn is not None and turn.acquire(timeout=self._wait_max_s)
        try:
            for conflicts in range(limit):
                give_way(conflicts)
                yield
        finally:
            if has_turn:
                self._turn.release()
