"""Helper threads that compute the MD5 of a large body while the calling thread receives its next chunk."""

from __future__ import annotations

from _queue import SimpleQueue
from collections.abc import Callable

from bleepstore import runtime

Chunk = bytes | memoryview
Job = tuple[Callable[[Chunk], object], Chunk]

HELPERS_MAX = 2  # per process; if more large bodies than this arrive at once, all cores are busy anyway


class Helpers:
    """One process's pool of helper threads. Threads start on first use, so none exists before the worker is forked."""

    def __init__(self) -> None:
        self._free: list[Helper] = []
        self._started = 0

    def borrow(self) -> Helper | None:
        """Return an idle helper, or None if all are busy or the system cannot start another thread."""
        try:
            return self._free.pop()
        except IndexError:
            if self._started >= HELPERS_MAX:
                return None
        try:
            helper = Helper()
        except RuntimeError:
            return None
        self._started += 1
        return helper

    def give_back(self, helper: Helper) -> None:
        """Return a borrowed helper to the pool. Call the helper's `join` first."""
        self._free.append(helper)


class Helper:
    """A thread that runs jobs in order. Only one thread at a time may submit jobs to it."""

    def __init__(self) -> None:
        self._jobs: SimpleQueue[Job] = SimpleQueue()
        self._outcomes: SimpleQueue[BaseException | None] = SimpleQueue()
        self._pending = 0
        runtime.start_thread(self._run)

    def begin(self, function: Callable[[Chunk], object], chunk: Chunk) -> None:
        self._pending += 1
        self._jobs.put((function, chunk))

    def join(self) -> None:
        """Wait for all submitted jobs to finish. Raises: the first exception that a job raised."""
        failure = None
        while self._pending:
            outcome = self._outcomes.get()
            self._pending -= 1
            failure = failure or outcome
        if failure is not None:
            raise failure

    def _run(self) -> None:
        while True:
            function, chunk = self._jobs.get()
            outcome = None
            try:
                function(chunk)
            except BaseException as error:
                outcome = error
            # Drop the reference to the chunk, because its memory is reused once `join` returns.
            del function, chunk
            self._outcomes.put(outcome)
            del outcome
