"""Defers calls to the next event loop iteration, after every socket has been polled again.

The two obvious alternatives are unsuitable:

* A timer is too slow. libev waits at least a millisecond for a timer, and usually three.
* A gevent callback may run too early. If one callback schedules another, gevent runs the new one immediately. It runs
  up to a thousand callbacks before it polls the sockets again.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import partial
from typing import Any

from gevent.hub import Waiter


class NextTick:
    """Queues function calls, and runs them in the next iteration of a worker's event loop (the gevent hub, `hub`)."""

    def __init__(self, hub: Any) -> None:
        self._hub = hub
        self._waiting: list[Callable[[], object]] = []
        self._check = hub.loop.check()  # fires in each iteration, right after the sockets have been polled
        self._idle = hub.loop.idle()  # while this watcher is active, polling does not block

    def call_next(self, function: Callable[[], object]) -> None:
        """Call `function` once, in the next event loop iteration. If it raises an exception, gevent reports it."""
        if not self._waiting:
            self._check.start(self._on_tick)
            self._idle.start(_nothing)
        self._waiting.append(function)

    def wait_for_next(self) -> None:
        """Suspend this greenlet until the next loop iteration, so that other connections can run.

        Do not call this from the gevent hub itself, that is, from an event loop callback.
        """
        waiter = Waiter(self._hub)
        self.call_next(partial(waiter.switch, None))
        waiter.get()

    def _on_tick(self) -> None:
        """Call the queued functions. Any function that is queued meanwhile waits for the next event loop iteration."""
        waiting, self._waiting = self._waiting, []
        for function in waiting:
            try:
                function()
            except BaseException:
                self._hub.handle_error(function, *sys.exc_info())
        if not self._waiting:
            self._check.stop()
            self._idle.stop()


def _nothing() -> None:
    """Do nothing. This is the callback that gevent requires for the idle watcher.

    The watcher's only purpose is to keep the event loop from blocking while calls are queued.
    """
