"""Wraps the gevent calls that the `runtime` package needs. gevent is imported only when a `GeventHub` is created."""

from __future__ import annotations

import _thread
import sys
from collections import deque
from collections.abc import Callable, Sequence
from typing import Any

from bleepstore.domain.errors import SlowDown
from bleepstore.runtime.work_queue import Ticket


class GeventHub:
    """Wraps this process's gevent hub (its event loop). Create one instance, in the thread that runs the hub."""

    def __init__(self) -> None:
        import gevent
        from gevent.event import Event
        from gevent.lock import Semaphore

        from bleepstore.runtime.greenlet_pool import GreenletPool

        self._api = gevent
        self.Semaphore = Semaphore
        self.Timeout = gevent.Timeout
        self._event_class = Event
        self.hub = gevent.get_hub()
        self._greenlets = GreenletPool(self.hub)
        self.run_now = self._greenlets.run  # only for callbacks of the event loop
        self._thread_ident = _thread.get_ident
        self._thread_id = self._thread_ident()
        self.sleep = gevent.sleep
        self.current = gevent.getcurrent
        self._completed: deque[list[Ticket[Any, Any]]] = deque()
        # A single wake-up of the event loop delivers all tickets that have completed by then.
        self._bell = self.hub.loop.async_()
        self._bell.start(self._wake)
        self._timers: set[Any] = set()

    def is_hub_thread(self) -> bool:
        return bool(self._thread_ident() == self._thread_id)

    def spawn(self, function: Callable[..., object], args: tuple[Any, ...]) -> None:
        self._api.spawn(function, *args)

    def begin[R](self, function: Callable[[], R]) -> Callable[[float], R | None]:
        """See `runtime.begin_greenlet`."""
        results: list[R] = []
        errors: list[BaseException] = []
        ended = self._event_class()

        def run() -> None:
            try:
                results.append(function())
            except BaseException as error:
                errors.append(error)
            ended.set()

        def wait(wait_max_s: float) -> R | None:
            ended.wait(wait_max_s)
            if errors:
                raise errors[0]
            return results[0] if results else None

        self._api.spawn(run)
        return wait

    def wait_for_next_tick(self) -> None:
        """Wait until the event loop has polled all sockets once. gevent's `sleep(0)` may return before that."""
        if self.current() is self.hub:
            raise SlowDown
        check, idle = self.hub.loop.check(), self.hub.loop.idle()
        idle.start(lambda: None)  # so that polling does not block
        try:
            self.hub.wait(check)
        finally:
            idle.stop()
            idle.close()
            check.close()

    def wait_for_socket(self, fd: int, wait_max_s: float, *, is_write: bool) -> None:
        from gevent.socket import wait_read, wait_write

        (wait_write if is_write else wait_read)(fd, wait_max_s)

    def gather[R](self, jobs: Sequence[Callable[[], R]], concurrent_max: int) -> list[R]:
        """See `runtime.gather`. Each of up to `concurrent_max` pooled greenlets runs one job after another."""
        waiting = deque(enumerate(jobs))
        results: dict[int, R] = {}
        errors: list[BaseException] = []
        running, ended = min(len(jobs), concurrent_max), self._event_class()

        def work() -> None:
            nonlocal running
            try:
                while waiting and not errors:
                    index, job = waiting.popleft()
                    results[index] = job()
            except BaseException as error:
                errors.append(error)
            running -= 1
            if not running:
                ended.set()

        for _ in range(running):
            self.hub.loop.run_callback(self._greenlets.run, work)
        try:
            ended.wait()
            if errors:
                raise errors[0]
        finally:
            waiting.clear()  # the caller may have been killed
            errors.clear()  # an error's traceback refers to this list
        return [results[index] for index in range(len(jobs))]

    def repeat(self, function: Callable[[], bool], every_s: float) -> None:
        """Call `function` in gevent's event loop every `every_s` seconds, until the function returns False."""
        timer = self.hub.loop.timer(every_s, every_s, ref=False)

        def tick() -> None:
            if not function():
                timer.stop()
                timer.close()
                self._timers.remove(timer)

        self._timers.add(timer)
        timer.start(tick)

    def park(self, ticket: Ticket[Any, Any]) -> None:
        """Suspend the calling greenlet until another thread has finished `ticket`, a queued work item.

        The caller may be a raw `greenlet.greenlet` or a `gevent.Greenlet`.
        """
        hub = self.hub
        try:
            assert ticket.greenlet is not hub, "the hub waits for nobody"
            while not ticket.is_done:
                hub.switch()
        finally:
            ticket.greenlet = None  # a greenlet that was killed while it waited must not be woken

    def park_for(self, ticket: Ticket[Any, Any], seconds: float) -> bool:
        """Suspend the calling greenlet until the work item `ticket` is done, but for at most `seconds`.

        Return whether the work item is done.
        """
        timeout = self.Timeout.start_new(seconds)
        try:
            self.park(ticket)
        except self.Timeout as raised:
            if raised is not timeout:
                raise
            return False
        finally:
            timeout.close()
        return True

    def complete(self, tickets: list[Ticket[Any, Any]]) -> None:
        """Mark these work items as done, and wake the greenlets that are waiting for them.

        Both happen in the next iteration of the event loop. This method is safe to call from any thread.
        """
        self._completed.append(tickets)
        self._bell.send()

    def complete_from_hub(self, tickets: list[Ticket[Any, Any]]) -> None:
        """Like `complete`, but only for the hub's thread, which needs no system call to wake itself."""
        self._completed.append(tickets)
        self.hub.loop.run_callback(self._wake)

    def _wake(self) -> None:
        completed = self._completed
        # Tickets that complete meanwhile ring the bell again. They wait, so that the loop polls its sockets first.
        for _ in range(len(completed)):
            for ticket in completed.popleft():
                ticket.is_done = True
                greenlet = ticket.greenlet
                if greenlet is None:
                    continue
                try:
                    greenlet.switch()
                except BaseException:
                    # An uncaught exception in one greenlet must not prevent the others from being woken.
                    self.hub.handle_error(greenlet, *sys.exc_info())
