"""A queue of work that waits only for sockets, and so needs no thread."""

from __future__ import annotations

from collections.abc import Callable

from bleepstore.runtime import SerialThread
from bleepstore.runtime.gevent_hub import GeventHub
from bleepstore.runtime.work_queue import Ticket


class SerialGreenlet[T, R](SerialThread[T, R]):
    """A `SerialThread` whose batches run in a greenlet, which saves two thread switches for each.

    Only greenlets may submit work, and the callbacks must not block (invariant I8 in app/DESIGN.md). It is never started
    or stopped.
    """

    def __init__(
        self,
        hub: GeventHub,
        perform: Callable[[list[Ticket[T, R]]], None],
        *,
        group_max: int,
        prepare: Callable[[], None],
    ) -> None:
        super().__init__("", perform, group_max=group_max, prepare=prepare)
        self._hub = hub
        self._is_idle = True

    def _ring(self) -> None:
        if self._is_idle:
            self._is_idle = False
            self._hub.run_now(self._run)

    def _run(self) -> None:
        try:
            while self._queue:
                self._prepare()
                self._perform(group := self._take())
                self._complete(group)
        finally:
            self._is_idle = True

    def _complete(self, tickets: list[Ticket[T, R]]) -> None:
        self._hub.complete_from_hub(tickets)
