"""Collects the calls that are waiting for a database server into batches, so that they share one round trip."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Sequence
from copy import copy
from threading import Lock
from typing import Final

from bleepstore import runtime
from bleepstore.runtime.serial_greenlet import SerialGreenlet

BATCH_MAX: Final = 128
LINGER_SHARE: Final = 0.25  # a batch waits for more calls for at most this share of the previous batch's duration
LINGER_MAX_S: Final = 0.025  # limits the wait after a batch that stalled, such as during an election
LINGER_STEP_S: Final = 0.0005
HUB_LINGER_STEP_S: Final = 0.001  # the event loop has no shorter timer


class Batcher[T, R]:
    """Passes the items of concurrent calls to the function `perform`, one batch at a time, in a native thread.

    `perform` returns one result or exception for each item, in the order of the items. If it raises an exception
    instead, every call in the batch fails with a copy of it. It must not call its own batcher.

    A call joins only a batch that has not been passed to `perform` yet. A batch of reads therefore starts after each of
    its calls has started, and is as consistent as separate reads would be.

    If `lingers` is true, a batch that is smaller than the previous one waits briefly for more calls. Use this if a
    batch costs much more than an item, as a commit does. A caller that is alone never waits.

    Set `cooperates` if `perform` waits only through `runtime`. The calls of greenlets then form batches of their own,
    which run on the hub.

    The thread starts with the first call in each process, so a batcher may be used before and after a fork.
    """

    def __init__(
        self,
        name: str,
        perform: Callable[[list[T]], Sequence[R | Exception]],
        *,
        batch_max: int = BATCH_MAX,
        lingers: bool = False,
        cooperates: bool = False,
    ) -> None:
        self._name = name
        self._perform = perform
        self._batch_max = batch_max
        self.lingers = lingers
        self._lock = Lock()
        self._thread: runtime.SerialThread[T, R] | None = None
        self._cooperates = cooperates
        self._greenlet: SerialGreenlet[T, R] | None = None
        self._pid = 0
        self._expected = 0  # the number of calls that were in or behind the previous batch when it ended
        self._linger_s = 0.0

    def call(self, item: T, wait_max_s: float | None = None) -> R:
        """Wait until a batch has processed the item, and return its result. Any greenlet or thread may call this.

        Raises: the item's error, or SlowDown if no batch took the item within `wait_max_s`. The default is
        `runtime.QUEUE_WAIT_MAX_S`.
        """
        thread = self._started()
        return thread.submit(item) if wait_max_s is None else thread.submit(item, wait_max_s)

    def call_all(self, items: Sequence[T]) -> list[R | BaseException]:
        """Process several items in order, in as few batches as possible. Return the result or the error of each."""
        tickets = self._started().submit_all(items)
        return [ticket.result if ticket.error is None else ticket.error for ticket in tickets]  # type: ignore[misc]

    def stop(self) -> None:
        """Finish the waiting calls and stop the thread. A later call starts a new thread."""
        with self._lock:
            thread, self._thread = self._thread, None
        if thread is not None and self._pid == os.getpid():
            thread.stop()

    def _started(self) -> runtime.SerialThread[T, R]:
        if self._cooperates and (hub := runtime.own_hub()) is not None:
            if self._greenlet is None:
                self._greenlet = SerialGreenlet(
                    hub, self._process, group_max=self._batch_max, prepare=self._linger_on_hub
                )
            return self._greenlet
        thread = self._thread
        if thread is not None and self._pid == os.getpid():
            return thread
        with self._lock:
            if self._thread is None or self._pid != os.getpid():
                self._thread = runtime.SerialThread(
                    self._name, self._process, group_max=self._batch_max, prepare=self._linger
                )
                self._pid = os.getpid()
                self._thread.start()
            return self._thread

    def _depth(self) -> int:
        return sum([queue.depth() for queue in (self._thread, self._greenlet) if queue is not None])

    def _linger(self) -> None:
        """Wait for the callers of the previous batch, most of whom are about to call again."""
        if self.lingers:
            until_s = time.monotonic() + self._linger_s
            while self._depth() < self._expected and time.monotonic() < until_s:
                time.sleep(LINGER_STEP_S)

    def _linger_on_hub(self) -> None:
        """Like `_linger`, but first let the hub answer the previous batch and read its sockets, while that adds calls."""
        if self.lingers:
            until_s, before = time.monotonic() + self._linger_s, -1
            while (depth := self._depth()) < self._expected:
                if depth > before:
                    runtime.yield_now()
                elif time.monotonic() + HUB_LINGER_STEP_S / 2 < until_s:
                    runtime.sleep(HUB_LINGER_STEP_S)
                else:
                    break
                before = depth

    def _process(self, tickets: list[runtime.Ticket[T, R]]) -> None:
        if not tickets:
            return
        began_s = time.monotonic()
        try:
            for ticket, result in zip(tickets, self._perform([ticket.item for ticket in tickets]), strict=True):
                if isinstance(result, Exception):
                    ticket.error = result
                else:
                    ticket.result = result
        except Exception as error:  # the callers raise it
            for ticket in tickets:
                ticket.error = error if len(tickets) == 1 else copy_of(error)
        self._expected = min(len(tickets) + self._depth(), self._batch_max)
        self._linger_s = min((time.monotonic() - began_s) * LINGER_SHARE, LINGER_MAX_S)


def copy_of(error: Exception) -> Exception:
    """Return a copy of an error for one of several callers. Raising one object in all would mix up the tracebacks."""
    try:
        copied = copy(error)
    except TypeError:  # the constructor does not accept the exception's own `args`
        return error
    copied.__cause__ = error
    return copied
