"""Runners: greenlets that are reused. Each serves a request and then waits on a shelf for the next one.

A new greenlet costs more than all the rest of a small request, because CPython maps a new stack of frames for each.
`run` starts the function at once, inside the loop's callback that calls it. A function that never waits has ended when
`run` returns. If it waits, `run` returns at that point, and the loop resumes the function later like any other
greenlet.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any

from greenlet import getcurrent, greenlet

RUNNERS_KEPT_MAX = 256

_switch = greenlet.switch  # gevent's own version looks for hooks that a runner does not have


class Runners:
    """The runners of one worker. `hub` is the loop's greenlet, to which every runner returns."""

    def __init__(self, hub: Any) -> None:
        self._hub = hub
        self._shelf: list[greenlet] = []
        self._first: Callable[[], object] = _nothing  # for a new runner; an argument would live as long as the runner

    def run(self, function: Callable[[], object]) -> None:
        """Start a function in a runner. Call this only in callbacks of the loop, because a runner returns to the hub.

        The loop reports what the function raises.
        """
        shelf = self._shelf
        if shelf:
            shelf.pop().switch(function)
        else:
            self._first = function
            greenlet(self._serve, self._hub).switch()

    def _serve(self) -> None:
        shelf, hub, this = self._shelf, self._hub, getcurrent()
        function, self._first = self._first, _nothing
        while True:
            try:
                function()
            except BaseException:
                hub.handle_error(function, *sys.exc_info())
            if len(shelf) >= RUNNERS_KEPT_MAX:
                return
            # A runner on the shelf must not keep a connection alive, or a context variable that a request has set.
            this.gr_context = None
            del function
            shelf.append(this)
            function = _switch(hub)


def _nothing() -> None:
    """Do nothing: the value of `_first` while no runner is starting."""
