"""Helper threads, which compute while their caller goes on: the MD5 of a large body while its next bytes arrive."""

from __future__ import annotations

from _queue import SimpleQueue
from collections.abc import Callable

from bleepstore import runtime

Chunk = bytes | memoryview
Job = tuple[Callable[[Chunk], object], Chunk]

HELPERS_MAX = 2  # per process; with more large bodies at once, every core is busy anyway


class Helpers:
    """The helper threads of one process. They are started when they are first needed, so always after the fork."""

    def __init__(self) -> None:
        self._free: list[Helper] = []
        self._made = 0

    def borrow(self) -> Helper | None:
        """Return an idle helper, or None if all are busy or the system cannot start another thread."""
        try:
            return self._free.pop()
        except IndexError:
            if self._made >= HELPERS_MAX:
                return None
        try:
            helper = Helper()
        except RuntimeError:
            return None
        self._made += 1
        return helper

    def give_back(self, helper: Helper) -> None:
        """Make a borrowed helper available again. Call its `join` first."""
        self._free.append(helper)


class Helper:
    """A thread that runs jobs in order. Use by one thread at a time."""

    def __init__(self) -> None:
        self._jobs: SimpleQueue[Job] = SimpleQueue()
        self._ends: SimpleQueue[BaseException | None] = SimpleQueue()
        self._under_way = 0
        runtime.start_thread(self._run)

    def begin(self, function: Callable[[Chunk], object], chunk: Chunk) -> None:
        self._under_way += 1
        self._jobs.put((function, chunk))

    def join(self) -> None:
        """Wait until all jobs have ended. Raises: the first exception that one of them raised."""
        failure = None
        while self._under_way:
            end = self._ends.get()
            self._under_way -= 1
            failure = failure or end
        if failure is not None:
            raise failure

    def _run(self) -> None:
        while True:
            function, chunk = self._jobs.get()
            end = None
            try:
                function(chunk)
            except BaseException as error:
                end = error
            # Keep no reference to the chunk: its memory is reused once `join` has returned.
            del function, chunk
            self._ends.put(end)
            del end
