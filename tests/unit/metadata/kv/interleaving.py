"""Interrupts an operation at each of its calls to the keyspace, and runs another process's operation there."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import count

from bleepstore.domain.errors import S3Error
from bleepstore.metadata.engines.memory import MemoryKeyspace
from bleepstore.metadata.kv.keyspace import Batch, Entry
from bleepstore.metadata.kv.store import KeyValueStore
from tests.contract.metadata.scene import Scene

POINTS_MAX = 2_000
Action = Callable[[], object]


class Interrupted(MemoryKeyspace):
    """A keyspace that calls `interrupt` once, just before call number `at`."""

    def __init__(self) -> None:
        super().__init__()
        self.calls = 0
        self.at = 0
        self.interrupt: Action = lambda: None

    def _count(self) -> None:
        self.calls += 1
        if self.calls == self.at:
            self.interrupt()

    def get(self, scope: bytes, key: bytes) -> Entry | None:
        self._count()
        return super().get(scope, key)

    def scan(self, scope: bytes, start: bytes, end: bytes, limit: int) -> Sequence[tuple[bytes, Entry]]:
        self._count()
        return super().scan(scope, start, end, limit)

    def commit(self, scope: bytes, batch: Batch) -> None:
        self._count()
        super().commit(scope, batch)


class Case:
    """One interleaving: a new store for the first process, and a second store on the same keyspace."""

    def __init__(self, at: int) -> None:
        self.at = at
        self.was_cut = False  # true if the first action reached call number `at`
        self.keyspace = Interrupted()
        self.scene = Scene(KeyValueStore(self.keyspace, inline_max_bytes=1_000, sleep=lambda _: None))
        self.other = KeyValueStore(self.keyspace, inline_max_bytes=1_000, sleep=lambda _: None)

    def run(self, first: Action, second: Action) -> tuple[object, object]:
        """Run `first`, interrupted by `second`, and return the result or error of each."""
        answers: list[object] = []
        self.keyspace.calls, self.keyspace.at = 0, self.at
        self.keyspace.interrupt = lambda: answers.append(outcome(second))
        answer = outcome(first)
        self.keyspace.at = 0
        self.was_cut = bool(answers)
        return answer, answers[0] if answers else None


def outcome(action: Action) -> object:
    """Return the action's result, or the S3 error that it raised."""
    try:
        return action()
    except S3Error as error:
        return error


def cuts(run: Callable[[Case], None]) -> None:
    """Run a case for every interruption point of its first action, and verify the store after each."""
    for at in count(1):
        case = Case(at)
        run(case)
        assert list(case.scene.store.verify()) == []
        if not case.was_cut:
            assert at > 1
            return
        assert at < POINTS_MAX
