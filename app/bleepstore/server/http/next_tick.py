"""Turns of the event loop: call functions only after every socket has been checked once more.

A timer would also work, but libev waits at least a millisecond for it, and usually three. The loop's callbacks would
not work: those that are added while callbacks run are run at once, up to a thousand before sockets are checked again.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import partial
from typing import Any

from gevent.hub import Waiter


class Turns:
    """The functions that wait for the next turn of one worker's loop. `hub` is the loop's greenlet."""

    def __init__(self, hub: Any) -> None:
        self._hub = hub
        self._waiting: list[Callable[[], object]] = []
        self._check = hub.loop.check()  # called in each turn, right after the sockets were checked
        self._idle = hub.loop.idle()  # while this is started, the loop does not sleep when it checks the sockets

    def call_next(self, function: Callable[[], object]) -> None:
        """Call a function once, in the next turn. The loop reports what it raises."""
        if not self._waiting:
            self._check.start(self._on_turn)
            self._idle.start(_nothing)
        self._waiting.append(function)

    def wait_for_next(self) -> None:
        """Wait for the next turn, so that other connections go first. Not for the hub's own greenlet."""
        waiter = Waiter(self._hub)
        self.call_next(partial(waiter.switch, None))
        waiter.get()

    def _on_turn(self) -> None:
        """Call the functions of this turn. Functions that they add in the meantime wait for the next one."""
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
    """Do nothing: the idle watcher needs a callback, but only its being started matters."""
