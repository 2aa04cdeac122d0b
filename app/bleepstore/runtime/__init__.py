"""Thread pools, background tasks and cooperative multitasking. Outside server/, only this package depends on gevent.

A worker process calls `enable_gevent` once, after the fork. From then on, blocking work runs in pools of native
threads. The calling greenlet waits, while the gevent hub (the event loop) serves other requests. Nothing may block the
hub for long (invariant I8 in app/DESIGN.md).

The command line and the tests do not enable gevent. They run in plain threads, where `offload(function)` simply calls
the function.
"""

from __future__ import annotations

import _thread
import select
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextvars import ContextVar
from functools import partial
from typing import Any

from bleepstore.domain.errors import SlowDown
from bleepstore.runtime.gevent_hub import GeventHub
from bleepstore.runtime.thread_pool import ThreadPool
from bleepstore.runtime.work_queue import QueueThread, Ticket as Ticket

DISK_THREADS = 16
SCAN_THREADS = 4
REMOTE_THREADS = 32  # per remote backend; these threads mostly wait for the network
QUEUE_WAIT_MAX_S = 10.0
WITHDRAW_EVERY_S = 0.05  # how often the hub checks for queued work that has passed its deadline
STEP_MAX_S = 0.005  # long-running work on the hub yields to other requests after this time

# True in the middle of a transfer, which SlowDown would cut short. `Threads` then lets the caller wait indefinitely.
IS_UNDER_WAY: ContextVar[bool] = ContextVar("is_under_way", default=False)

_gevent: GeventHub | None = None


def enable_gevent() -> None:
    """Switch this process to cooperative waiting with gevent. Call this once, after the fork, in the hub's thread."""
    global _gevent  # noqa: PLW0603 - a process is a worker or it is not
    if _gevent is None:
        _gevent = GeventHub()


def own_hub() -> GeventHub | None:
    """Return the hub if the caller runs in its thread."""
    return _gevent if _gevent is not None and _gevent.is_hub_thread() else None


class Threads:
    """A pool of native threads for functions that block, or that compute for a long time without holding the GIL.

    At most `threads_max` functions run at a time. Threads start on first use, which is after the fork. If no thread
    becomes free within `wait_max_s`, the caller gets SlowDown. If `wait_max_s` is None, the caller waits indefinitely.
    """

    def __init__(self, threads_max: int, wait_max_s: float | None = None) -> None:
        self.threads_max = threads_max
        self._wait_max_s = wait_max_s
        self._pool: ThreadPool | None = None  # created when it is first needed, in the hub's thread
        self._free_threads: Any = None

    def offload[R](self, function: Callable[..., R], *args: Any) -> R:
        """Run the function in a pool thread and return its result.

        If the caller is not in the gevent hub's thread, the function is called directly instead.

        Raises: the function's exception; SlowDown if no thread became free in time.
        """
        if _gevent is None or not _gevent.is_hub_thread():
            return function(*args)
        if self._pool is None:
            self._pool = ThreadPool(_gevent, self.threads_max)
            self._free_threads = _gevent.Semaphore(self.threads_max)
        if self._wait_max_s is None:
            result: R = self._pool.run(partial(function, *args))
            return result
        if not self._free_threads.acquire(timeout=None if IS_UNDER_WAY.get() else self._wait_max_s):
            raise SlowDown("A service that this request needs is slow to respond. Please reduce your request rate.")
        try:
            result = self._pool.run(partial(function, *args))
        finally:
            self._free_threads.release()
        return result

    def begin[R](self, function: Callable[..., R], *args: Any) -> Callable[[], R] | None:
        """Start the function in a pool thread, without waiting for it to finish.

        Return a callable that waits for the function and returns its result or raises its exception.

        If any of the following is true, start nothing and return None. The caller must then use `offload`.

         * The caller is not in the gevent hub's thread.
         * The pool has not been used yet.
         * The pool was created with `wait_max_s`, a limit on the wait for a free thread.
        """
        if _gevent is None or not _gevent.is_hub_thread() or self._pool is None or self._wait_max_s is not None:
            return None
        return partial(self._pool.wait, self._pool.begin(partial(function, *args)))

    def close(self) -> None:
        """End the pool's threads. Nothing may be running in them."""
        if self._pool is not None:
            self._pool.close()
            self._pool = None


DISK = Threads(DISK_THREADS)
offload = DISK.offload
# Scans have a pool of their own, so that long listings and fsyncs never wait for each other.
offload_scan = Threads(SCAN_THREADS).offload


def gather[R](jobs: Sequence[Callable[[], R]], concurrent_max: int) -> list[R]:
    """Run the jobs, at most `concurrent_max` at a time, and return their results in order.

    After a job has failed, no further job starts. Running jobs are never interrupted, so a retry cannot overtake them.

    Raises: the first exception that a job raises, once all running jobs have ended.
    """
    if len(jobs) < 2 or _gevent is None or not _gevent.is_hub_thread():
        return [job() for job in jobs]
    return _gevent.gather(jobs, concurrent_max)


def spawn(function: Callable[..., object], *args: Any) -> None:
    """Run a function in the background. A worker uses a greenlet, and any other process uses a daemon thread."""
    if _gevent is None:
        _thread.start_new_thread(function, args)
    else:
        _gevent.spawn(function, args)


def begin_greenlet[R](function: Callable[[], R]) -> Callable[[float], R | None]:
    """Start a function in the background, or outside a worker's hub run it at once.

    Return a callable that waits up to some seconds for its result or its exception, and otherwise returns None.
    """
    if (hub := own_hub()) is not None:
        return hub.begin(function)
    result = function()
    return lambda _: result


def after_turn(function: Callable[[], object]) -> None:
    """Call a function at the end of the gevent hub's current loop iteration.

    The function can then handle all the work that was queued during the iteration as one batch. It must not block. If
    the caller is not in the hub's thread, the function is called immediately.
    """
    if _gevent is None or not _gevent.is_hub_thread():
        function()
    else:
        _gevent.hub.loop.run_callback(function)


def start_thread(function: Callable[[], object]) -> None:
    """Start a native thread, which ends when the function returns."""
    _thread.start_new_thread(function, ())


def sleep(seconds: float) -> None:
    if _gevent is None or not _gevent.is_hub_thread():
        time.sleep(seconds)
    else:
        _gevent.sleep(seconds)


def wait_for_socket(fd: int, wait_max_s: float, *, is_write: bool) -> None:
    """Wait until a non-blocking socket can be read, or written. Raises: TimeoutError."""
    if _gevent is not None and _gevent.is_hub_thread():
        _gevent.wait_for_socket(fd, wait_max_s, is_write=is_write)
        return
    poll = select.poll()
    poll.register(fd, select.POLLOUT if is_write else select.POLLIN)
    if not poll.poll(wait_max_s * 1000):
        raise TimeoutError("timed out")


def yield_now() -> None:
    """Let the hub serve its other sockets once. See `Yielder`, which does this only now and then."""
    if _gevent is not None and _gevent.is_hub_thread():
        _gevent.wait_for_next_tick()


class Yielder:
    """Keeps a long computation from blocking the gevent hub. Call `pause()` between the steps of the computation.

    Most calls to `pause()` return immediately. Once the computation has run for STEP_MAX_S, the effect depends on the
    caller:

     * In a greenlet in the hub's thread, `pause()` lets other greenlets run.
     * In an event loop callback, which cannot switch greenlets, `pause()` raises SlowDown. The caller must then do the
       work in a greenlet instead.
     * In any other thread, `pause()` does nothing.
    """

    __slots__ = ("_until_s",)

    def __init__(self) -> None:
        self._until_s = time.perf_counter() + STEP_MAX_S

    def pause(self) -> None:
        if time.perf_counter() < self._until_s:
            return
        yield_now()
        self._until_s = time.perf_counter() + STEP_MAX_S


def paced[T](items: Iterable[T]) -> Iterator[T]:
    """Iterate over the items, calling `Yielder.pause` before each one so that other requests can run."""
    yielder = Yielder()
    for item in items:
        yielder.pause()
        yield item


def now_ms() -> int:
    """Return the wall-clock time in milliseconds since the epoch."""
    return time.time_ns() // 1_000_000


class SerialThread[T, R](QueueThread[T, R]):
    """A native thread that processes queued items in order, in batches. Callers submit items and wait for the results.

    A caller can be a greenlet or a thread. If work on an item has not started by the item's deadline, the item is
    removed from the queue and the caller gets SlowDown. The base class `QueueThread` describes the callbacks that
    process a batch.
    """

    def submit(self, item: T, wait_max_s: float = QUEUE_WAIT_MAX_S) -> R:
        """Queue `item`, wait until it has been processed, and return its result. Any greenlet or thread may call this.

        Raises: any error from processing the item, or SlowDown if processing did not start within `wait_max_s`. If the
        caller is a greenlet, SlowDown can be up to WITHDRAW_EVERY_S late, because deadlines are checked at that
        interval.
        """
        ticket: Ticket[T, R] = Ticket(item, time.monotonic() + wait_max_s)
        if _gevent is not None and _gevent.is_hub_thread():
            ticket.greenlet = _gevent.current()
            self._put_from_hub((ticket,), _gevent)
            _gevent.park(ticket)
        else:
            self._wait_in_thread((ticket,))
        if ticket.error is not None:
            raise ticket.error
        return ticket.result  # type: ignore[return-value]

    def submit_all(self, items: Sequence[T], wait_max_s: float = QUEUE_WAIT_MAX_S) -> list[Ticket[T, R]]:
        """Queue several items in order, and wait until all are done. They may be processed in the same batch.

        Return one `Ticket` per item, which holds the item's result or error.
        """
        deadline_s = time.monotonic() + wait_max_s
        tickets: list[Ticket[T, R]] = [Ticket(item, deadline_s) for item in items]
        if _gevent is not None and _gevent.is_hub_thread():
            self._put_from_hub(tickets, _gevent)
            # Tickets complete in order, so waiting for the last one normally suffices. The exception is a last ticket
            # that was withdrawn at its deadline.
            for ticket in reversed(tickets):
                if not ticket.is_done:
                    ticket.greenlet = _gevent.current()
                    _gevent.park(ticket)
        else:
            self._wait_in_thread(tickets)
        return tickets

    def probe(self, item: T, wait_max_s: float) -> bool:
        """Queue `item` and return whether it was processed within `wait_max_s` seconds.

        The time limit covers both queueing and processing. In `submit`, it covers only the time in the queue.

        Raises: any error that occurred while the item was processed.
        """
        ticket: Ticket[T, R] = Ticket(item, time.monotonic() + wait_max_s)
        if _gevent is not None and _gevent.is_hub_thread():
            ticket.greenlet = _gevent.current()
            self._put_from_hub((ticket,), _gevent)
            is_done = _gevent.park_for(ticket, wait_max_s)
        else:
            ticket.lock = _taken_lock()
            self._put((ticket,))
            is_done = ticket.lock.acquire(True, wait_max_s)
        if not is_done:
            self._withdraw(ticket)
            return False
        if ticket.error is not None:
            raise ticket.error
        return True

    def _put_from_hub(self, tickets: Sequence[Ticket[T, R]], gevent: GeventHub) -> None:
        """Queue work items (`tickets`), but delay waking the processing thread until this event loop iteration ends.

        All items that are queued in one iteration are therefore processed as one batch. If the thread woke earlier, it
        would compete with the gevent hub for the GIL while the batch fills. That contention would cost both threads
        more than the work itself.
        """
        self._queue.extend(tickets)
        if self._is_idle and not self._will_ring:
            self._will_ring = True
            gevent.hub.loop.run_callback(self._ring_from_hub)
        if not self._is_watched:
            self._is_watched = True
            gevent.repeat(self._withdraw_late, WITHDRAW_EVERY_S)

    def _ring_from_hub(self) -> None:
        self._will_ring = False
        self._ring()

    def _wait_in_thread(self, tickets: Sequence[Ticket[T, R]]) -> None:
        for ticket in tickets:
            ticket.lock = _taken_lock()
        self._put(tickets)
        for ticket in tickets:
            if not ticket.lock.acquire(True, max(0, ticket.deadline_s - time.monotonic())):
                self._give_up(tickets)
                ticket.lock.acquire()

    def _withdraw_late(self) -> bool:
        """Remove the overdue items that greenlets have queued, and fail them with SlowDown.

        Items queued by threads are left alone, because each thread watches its own deadline.

        A timer on the gevent hub calls this method periodically. Return False, which stops the timer, if the queue is
        empty.
        """
        if not self._queue:
            self._is_watched = False
            return False
        now_s = time.monotonic()
        late = [ticket for ticket in tuple(self._queue) if ticket.deadline_s < now_s and ticket.lock is None]
        self._give_up(late)
        return True

    def _give_up(self, late: Sequence[Ticket[T, R]]) -> None:
        """Remove overdue work items from the queue and fail them with SlowDown.

        Skip items whose processing has started.
        """
        withdrawn = [ticket for ticket in late if self._withdraw(ticket)]
        for ticket in withdrawn:
            ticket.error = SlowDown("The metadata writer is busy. Please reduce your request rate.")
        self._complete(withdrawn)

    def _complete(self, tickets: list[Ticket[T, R]]) -> None:
        """Wake the greenlets and threads that are waiting for these work items."""
        is_for_hub = False
        for ticket in tickets:
            if ticket.lock is None:
                is_for_hub = True
            else:
                ticket.lock.release()
        if is_for_hub and _gevent is not None:
            _gevent.complete(tickets)


def _taken_lock() -> Any:
    lock = _thread.allocate_lock()
    lock.acquire()
    return lock
