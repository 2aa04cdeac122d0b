"""The queue behind `runtime.SerialThread`, and the native thread that consumes it. Does not depend on gevent."""

from __future__ import annotations

import _queue
import _thread
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Sequence
from typing import Any

from bleepstore.util.callbacks import do_nothing


class Ticket[T, R]:
    """A work item in a `QueueThread`'s queue, with its result or error once it has been processed.

    The submitter waits for that outcome. A submitting greenlet is stored in `greenlet` so that it can be woken. A
    submitting thread blocks on `lock`.
    """

    __slots__ = ("deadline_s", "error", "greenlet", "is_done", "item", "lock", "result")

    def __init__(self, item: T, deadline_s: float) -> None:
        self.item = item
        self.deadline_s = deadline_s  # a time.monotonic value; work that has not started by then is withdrawn
        self.result: R | None = None
        self.error: BaseException | None = None
        self.is_done = False  # set by the hub when it receives the result
        self.greenlet: Any = None
        self.lock: Any = None


class QueueThread[T, R](ABC):
    """A native thread that takes work items (tickets) from a queue and processes them in order, in batches.

    The thread never logs. It calls three callbacks for each batch, none of which may raise:

     1. `prepare()` runs when work has arrived, before any ticket is taken from the queue. Do any long waiting here:
        the tickets are still queued, so a submitter that times out can withdraw its ticket.
     2. `perform(tickets)` sets `result` or `error` on every ticket. The submitters are woken when it returns.
     3. `settle()` runs after the submitters have been woken.

    Each ticket leaves the queue exactly once: either the thread takes it, or it is withdrawn. Whoever removes a ticket
    must set its result or error and make sure that the submitter stops waiting.
    """

    def __init__(
        self,
        name: str,
        perform: Callable[[list[Ticket[T, R]]], None],
        *,
        group_max: int = 512,
        prepare: Callable[[], None] = do_nothing,
        settle: Callable[[], None] = do_nothing,
    ) -> None:
        self.name = name
        self._perform = perform
        self._prepare = prepare
        self._settle = settle
        self._group_max = group_max
        self._queue: deque[Ticket[T, R]] = deque()
        self._bell: _queue.SimpleQueue[None] = _queue.SimpleQueue()
        self._is_idle = False  # the thread is waiting on `_bell`, or about to, and has not been signalled yet
        self._will_ring = False  # the hub will signal `_bell` at the end of this loop iteration
        self._is_stopping = False
        self._is_watched = False  # the hub checks deadlines periodically
        self._ended = _thread.allocate_lock()

    def start(self) -> None:
        self._ended.acquire()
        _thread.start_new_thread(self._run, ())

    def stop(self) -> None:
        """Finish the queued work and stop the thread.

        Only tests and the command line call this. A server's worker process exits without stopping the thread.
        """
        self._is_stopping = True
        self._bell.put(None)
        self._ended.acquire()
        self._ended.release()

    def depth(self) -> int:
        return len(self._queue)

    @abstractmethod
    def _complete(self, tickets: list[Ticket[T, R]]) -> None:
        """Wake the submitters of these tickets."""

    def _put(self, tickets: Sequence[Ticket[T, R]]) -> None:
        self._queue.extend(tickets)
        self._ring()

    def _ring(self) -> None:
        # Clear the flag first, so that the thread is signalled only once. It rechecks the queue when it wakes.
        if self._is_idle:
            self._is_idle = False
            self._bell.put(None)

    def _withdraw(self, ticket: Ticket[T, R]) -> bool:
        """Atomically remove a ticket from the queue. Return False if it has already been taken."""
        try:
            self._queue.remove(ticket)
        except ValueError:
            return False
        return True

    def _run(self) -> None:
        while self._has_work():
            self._prepare()
            group = self._take()
            # The group is empty if all tickets were withdrawn in the meantime. `perform` and `settle` must still run,
            # to finish the work that `prepare` started.
            self._perform(group)
            self._complete(group)
            self._settle()
        self._ended.release()

    def _has_work(self) -> bool:
        """Wait until the queue has work. Return False if the thread should stop instead."""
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
