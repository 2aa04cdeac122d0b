"""A pool of reusable greenlets for requests and other short jobs.

Creating a greenlet takes longer than serving a small request, because CPython maps memory for each new greenlet's frame
stack.

`run()` is called from an event loop callback, and starts a function immediately. If the function never waits, it has
finished when `run()` returns. Otherwise `run()` returns at the first wait, and the loop resumes the greenlet later.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any

from greenlet import getcurrent, greenlet

from bleepstore.util.callbacks import do_nothing

IDLE_GREENLETS_MAX = 256

_switch = greenlet.switch  # gevent's own switch checks for hooks that a pooled greenlet does not have


class GreenletPool:
    """A pool of reusable greenlets in one worker process.

    When a greenlet has finished its function, it switches back to the gevent hub (`hub`).
    """

    def __init__(self, hub: Any) -> None:
        self._hub = hub
        self._idle: list[greenlet] = []
        # The function that a new greenlet runs first. As an argument, it would stay alive as long as the greenlet.
        self._first: Callable[[], object] = do_nothing

    def run(self, function: Callable[[], object]) -> None:
        """Start a function in a pooled greenlet. If the function raises an exception, gevent's hub reports it.

        Call this only from an event loop callback, because the greenlet switches back to the hub, not to the caller.
        """
        idle = self._idle
        if idle:
            idle.pop().switch(function)
        else:
            self._first = function
            greenlet(self._serve, self._hub).switch()

    def _serve(self) -> None:
        idle, hub, this = self._idle, self._hub, getcurrent()
        function, self._first = self._first, do_nothing
        while True:
            try:
                function()
            except BaseException:
                hub.handle_error(function, *sys.exc_info())
            if len(idle) >= IDLE_GREENLETS_MAX:
                return
            # An idle greenlet must not keep a connection or a request's context variables alive.
            this.gr_context = None
            del function
            idle.append(this)
            function = _switch(hub)
