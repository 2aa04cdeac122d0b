"""The queue behind `runtime.SerialThread`, and the native thread that consumes it. Does not depend on gevent."""

from __future__ import annotations

import _queue
import _thread
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Sequence
from typing import Any, Generic, TypeVar

T = TypeVar("T")
R = TypeVar("R")


def _nothing() -> None:
    """Do nothing. The default for optional hooks."""


class Ticket(Generic[T, R]):
    """One piece of work in a SerialThread's queue. A greenlet of the hub waits for it, or another thread at `lock`."""

    __slots__ = ("deadline_s", "error", "greenlet", "is_done", "item", "lock", "result")

    def __init__(self, item: T, deadline_s: float) -> None:
        self.item = item
        self.deadline_s = deadline_s  # by time.monotonic; work that has not begun by then is withdrawn
        self.result: R | None = None
        self.error: BaseException | None = None
        self.is_done = False  # set in the hub when the answer has arrived there
        self.greenlet: Any = None
        self.lock: Any = None


class QueueThread(ABC, Generic[T, R]):
    """A native thread that does submitted work in groups, in the order of submission.

    `perform(tickets)` runs in that thread, sets `result` or `error` on every ticket and must not raise. The submitters
    are woken after it returns, those in the hub all at once. The thread never logs.

    `prepare` runs in the thread when work has arrived, before any of it is taken from the queue. Long waits belong
    there, because submitters can still withdraw. `settle` runs after the submitters were woken. Neither may raise.

    Either the thread or the submitter takes a ticket out of the queue. The one that does so also answers it.
    """

    def __init__(
        self,
        name: str,
        perform: Callable[[list[Ticket[T, R]]], None],
        *,
        group_max: int = 512,
        prepare: Callable[[], None] = _nothing,
        settle: Callable[[], None] = _nothing,
    ) -> None:
        self.name = name
        self._perform = perform
        self._prepare = prepare
        self._settle = settle
        self._group_max = group_max
        self._queue: deque[Ticket[T, R]] = deque()
        self._bell: _queue.SimpleQueue[None] = _queue.SimpleQueue()
        self._is_idle = False  # the thread waits for the bell, or is about to, and nobody has rung it yet
        self._will_ring = False  # the hub will ring the bell at the end of its turn
        self._is_stopping = False
        self._is_watched = False  # the hub checks deadlines periodically
        self._ended = _thread.allocate_lock()

    def start(self) -> None:
        self._ended.acquire()
        _thread.start_new_thread(self._run, ())

    def stop(self) -> None:
        """Let the thread finish the queued work, and end it. For tests and the command line; a worker just exits."""
        self._is_stopping = True
        self._bell.put(None)
        self._ended.acquire()
        self._ended.release()

    def depth(self) -> int:
        return len(self._queue)

    @abstractmethod
    def _answer(self, tickets: list[Ticket[T, R]]) -> None:
        """Wake the submitters of these tickets."""

    def _put(self, tickets: Sequence[Ticket[T, R]]) -> None:
        self._queue.extend(tickets)
        self._ring()

    def _ring(self) -> None:
        # The flag is cleared before the bell rings, so nobody rings twice. The thread then looks at the queue again.
        if self._is_idle:
            self._is_idle = False
            self._bell.put(None)

    def _withdraw(self, ticket: Ticket[T, R]) -> bool:
        """Take a ticket out of the queue. Return False if it was gone. Atomic, like all that the thread does there."""
        try:
            self._queue.remove(ticket)
        except ValueError:
            return False
        return True

    def _run(self) -> None:
        while self._has_work():
            self._prepare()
            group = self._take()
            # The group is empty if everything was withdrawn meanwhile. `perform` and `settle` still have to end what
            # `prepare` has begun.
            self._perform(group)
            self._answer(group)
            self._settle()
        self._ended.release()

    def _has_work(self) -> bool:
        """Wait for work. Return False when the thread is to end."""
        while not self._queue:
            if self._is_stopping:
                return False
            self._is_idle = True
            if not self._queue and not self._is_stopping:
                self._bell.get()
            self._is_idle = False
        return True

    def _take(self) -> list[Ticket[T, R]]:
        group: list[Ticket[T, R]] = []
        try:
            while len(group) < self._group_max:
                group.append(self._queue.popleft())
        except IndexError:
            pass
        return group
