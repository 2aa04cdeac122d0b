"""Calls several disks at once, and stops waiting for a disk that hangs.

A call to a hung disk cannot be interrupted, so the thread of a request never makes one. Each disk has a few threads of
its own instead, and a hung disk can occupy only those.

A disk counts as hung if it completes no call at all for a while. A disk that is merely overloaded still completes
calls, and is waited for. Waiting time is counted in short steps instead of being read from a clock, so a process that
was itself suspended does not blame its disks when it resumes.
"""

from __future__ import annotations

import contextlib
import os
import threading
from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import partial
from logging import getLogger
from queue import Empty, SimpleQueue
from typing import TYPE_CHECKING, Final

from bleepstore import runtime
from bleepstore.domain.errors import SlowDown
from bleepstore.storage.erasure.disk import Disk, DiskUnavailable, FragmentDamaged, FragmentMissing
from bleepstore.storage.erasure.layout import Member

if TYPE_CHECKING:
    from bleepstore.storage.erasure.pool import Pool

THREADS_MAX: Final = 16  # for each disk
THREAD_IDLE_MAX_S: Final = 30.0
BACKLOG_MAX: Final = 256  # optional calls are dropped while this many calls wait for a disk's threads
STEP_S: Final = 0.1
HUNG_S: Final = 2.0  # how long a disk may be silent if the caller can do without it
NEEDED_HUNG_S: Final = 4.0  # how long a disk may be silent if the caller fails without it
WAIT_MAX_S: Final = 30.0  # the limit if all disks are silent, or if a disk completes other calls but not this one
PROBE_WAIT_MAX_S: Final = 0.5


_log = getLogger("bleepstore.storage")


class DiskCalls:
    """Runs calls to the disks of a pool, in threads that belong to each disk. Thread-safe."""

    def __init__(self, pool: Pool) -> None:
        self.pool = pool
        self._threads: dict[tuple[int, str], _DiskThreads] = {}

    def each[R](self, members: Iterable[Member], work: Callable[[Disk], R]) -> dict[Member, R | Exception]:
        """Call `work` with each of the disks in parallel, and return the results.

        A disk that is down or hangs has a DiskUnavailable as its result.
        """
        batch = Batch[R](self)
        for member in members:
            batch.start(member, work)
        return batch.results()

    def post(self, member: Member, work: Callable[[Disk], object], *, is_optional: bool = True) -> None:
        """Start a call whose result nobody needs. An optional call is dropped if the disk is down or overloaded."""
        threads = self.threads_of(member)
        if not is_optional or (self.pool.is_up(member) and threads.backlog < BACKLOG_MAX):
            threads.put(lambda: self.attempt(member, work))

    def probe_down_disks(self) -> None:
        """Ask the disks that count as down whether they are back. Call this before a request fails for lack of them.

        The pool probes only while it is in use, so an idle process may not know that a node has returned.
        """
        pool, batch = self.pool, Batch[bool](self)
        for member in pool.layout.disks:
            if not pool.is_up(member):
                batch.start(member, partial(self._probe, member), even_if_down=True)
        batch.results_within(PROBE_WAIT_MAX_S)

    def attempt[R](self, member: Member, work: Callable[[Disk], R]) -> R | Exception:
        """Call `work` in the current thread, and return its result or its exception."""
        try:
            return work(self.pool.disk(member))
        except Exception as error:
            if isinstance(error, DiskUnavailable | SlowDown):
                self.pool.failed(member, error)
            elif not isinstance(error, FragmentMissing | FragmentDamaged):
                fields = {"disk": self.pool.path_of(member), "node": member.node}
                _log.error("disk.call_failed", extra=fields, exc_info=True)
            return error

    def _probe(self, member: Member, _: Disk) -> bool:
        return self.pool.probe(member)

    def threads_of(self, member: Member) -> _DiskThreads:
        key = os.getpid(), member.id  # threads do not survive a fork
        return self._threads.get(key) or self._threads.setdefault(key, _DiskThreads())


class Batch[R]:
    """Calls that run in parallel, at most one for each disk. Only one thread at a time may use a batch."""

    def __init__(self, calls: DiskCalls) -> None:
        self._calls = calls
        self._done: SimpleQueue[tuple[Member, R | Exception]] = SimpleQueue()
        self._running: dict[Member, Callable[[], None]] = {}
        self._unfinished: set[Member] = set()
        self._finished: SimpleQueue[None] = SimpleQueue()  # gets an item whenever `_unfinished` becomes empty

    @property
    def running(self) -> Collection[Member]:
        """The disks whose results have not been collected."""
        return self._running.keys()

    def start(self, member: Member, work: Callable[[Disk], R], *, even_if_down: bool = False) -> None:
        calls, done, unfinished, finished = self._calls, self._done, self._unfinished, self._finished
        pending = [work]  # the job lets go of its data, because a paused upload collects the result much later

        def job() -> None:
            done.put((member, calls.attempt(member, pending.pop())))
            unfinished.discard(member)
            if not unfinished:
                finished.put(None)

        self._running[member] = job
        if even_if_down or calls.pool.is_up(member):
            unfinished.add(member)
            calls.threads_of(member).put(job)
        else:
            done.put((member, DiskUnavailable("A disk is not available.")))

    def next(self, silence_max_s: float) -> tuple[Member, R | Exception] | None:
        """Wait for a running call, and return its disk and its result.

        Return None if the disks of all running calls have been silent for `silence_max_s`.
        """
        completed, silent_s = None, 0.0
        for _ in range(round(max(WAIT_MAX_S, silence_max_s) / STEP_S)):
            with contextlib.suppress(Empty):
                member, result = self._done.get(timeout=STEP_S)
                del self._running[member]
                return member, result
            before, completed = completed, [self._calls.threads_of(each).completed for each in self._running]
            silent_s = silent_s + STEP_S if before in (None, completed) else 0.0
            if silent_s >= silence_max_s:
                break
        return None

    def results(self, is_enough: Callable[[Collection[Member]], bool] = bool) -> dict[Member, R | Exception]:
        """Wait for all running calls, and return their results. A hung disk has a DiskUnavailable as its result.

        `is_enough` says whether the caller can proceed with the disks that have answered. If it cannot, the other disks
        get more time.
        """
        results: dict[Member, R | Exception] = {}
        with contextlib.suppress(Empty):
            while self._unfinished or not self._finished.empty():  # one wake-up costs less than one for each disk
                self._finished.get(timeout=STEP_S)
        while self._running:
            if not self._done.empty():
                member, result = self._done.get()
                results[member] = result
                del self._running[member]
                continue
            answered = [member for member, result in results.items() if has_answered(result)]
            found = self.next(WAIT_MAX_S if not answered else HUNG_S if is_enough(answered) else NEEDED_HUNG_S)
            if found is None:
                return results | self.give_up(self.running)
            results[found[0]] = found[1]
        return results

    def results_within(self, silence_max_s: float) -> dict[Member, R | Exception]:
        """Collect results until the remaining disks are silent for `silence_max_s`. Those are not marked as down."""
        results: dict[Member, R | Exception] = {}
        while self._running and (found := self.next(silence_max_s)):
            results[found[0]] = found[1]
        self.give_up(())
        return results

    def give_up(self, hung: Collection[Member]) -> dict[Member, Exception]:
        """End the batch, and withdraw the calls that have not started. Report the running calls in `hung` to the pool."""
        errors: dict[Member, Exception] = {}
        for member, job in self._running.items():
            self._calls.threads_of(member).withdraw(job)
            if member in hung:
                errors[member] = DiskUnavailable("A disk does not respond.")
                self._calls.pool.failed(member, errors[member])
        self._running = {}
        self._unfinished.clear()
        return errors


def has_answered(result: object) -> bool:
    """Return whether a call's result comes from a disk that works, even if the disk lacks what was asked for."""
    return not isinstance(result, Exception) or isinstance(result, FragmentMissing | FragmentDamaged)


def successes[R](results: Mapping[Member, R | Exception]) -> dict[Member, R]:
    return {member: result for member, result in results.items() if not isinstance(result, Exception)}


class _DiskThreads:
    """The threads of one disk. They start on demand, and do not keep the process alive if the disk hangs."""

    def __init__(self) -> None:
        self.completed = 0  # the number of calls that have ended
        self._jobs: deque[Callable[[], object]] = deque()
        self._lock = threading.Lock()
        self._idle: list[SimpleQueue[Callable[[], object]]] = []  # the mailboxes of the threads that wait for a job
        self._count = 0

    @property
    def backlog(self) -> int:
        return len(self._jobs)

    @property
    def is_busy(self) -> bool:
        return len(self._idle) < self._count

    def put(self, job: Callable[[], object]) -> None:
        with self._lock:
            if self._idle:
                self._idle.pop().put(job)  # the most recently used thread, so that surplus threads stay idle and end
                return
            self._jobs.append(job)
            if self._count < THREADS_MAX:
                runtime.start_thread(self._run)
                self._count += 1

    def withdraw(self, job: Callable[[], object]) -> None:
        with self._lock, contextlib.suppress(ValueError):
            self._jobs.remove(job)

    def _run(self) -> None:
        mailbox: SimpleQueue[Callable[[], object]] = SimpleQueue()
        while job := self._take(mailbox):
            job()
            del job  # an idle thread must not keep the job's data in memory
            self.completed += 1

    def _take(self, mailbox: SimpleQueue[Callable[[], object]]) -> Callable[[], object] | None:
        """Wait for the thread's next job. Return None if the thread has been idle for so long that it should end."""
        with self._lock:
            if self._jobs:
                return self._jobs.popleft()
            self._idle.append(mailbox)
        with contextlib.suppress(Empty):
            return mailbox.get(timeout=THREAD_IDLE_MAX_S)
        with self._lock:
            if not mailbox.empty():
                return mailbox.get()
            self._idle.remove(mailbox)
            self._count -= 1
        return None
