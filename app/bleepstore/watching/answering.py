"""A worker's answers to watchers. Everything here runs in the hub's thread.

    running requests     {requests, omitted}
    finished requests    {requests, queue, passed, has_more}

`queue` is the random id of the watcher's queue. `passed` counts the records that have left it or found it full. The
watcher compares that with what it has received, and so also notices an answer that was lost on its way.
"""

from __future__ import annotations

import gc
import json
import secrets
import socket
import time
from collections import deque
from contextlib import closing, suppress
from typing import Any, Final

from bleepstore import runtime
from bleepstore.s3.outcome import WATCHERS, Outcome
from bleepstore.storage.peers import wire
from bleepstore.watching import records
from bleepstore.watching.question import WORKER_MAX_S, Question

WATCHERS_MAX: Final = 8  # a further one displaces the one that has not asked for the longest time
QUEUE_MAX_BYTES: Final = 1 << 20  # as JSON
ABSENCE_MAX_S: Final = 30.0  # a queue is dropped if its watcher does not ask for this long
SCAN_PAUSE_FACTOR: Final = 10  # after a search for running requests, the next waits this many times as long

Record = dict[str, Any]


class Answerer:
    def __init__(self) -> None:
        self._queues: dict[str, _Queue] = {}  # by watcher; the one that has asked last comes last
        self._scan_due_s = 0.0

    def serve(self, connection: socket.socket) -> None:
        """Answer the one question of a connection. If that fails, the asking process reports it."""
        with closing(wire.Wire(connection, WORKER_MAX_S)) as messages, suppress(OSError):
            question = Question.parse(messages.read_body(messages.read_head())[0])
            messages.send(wire.OK, self.finished(question) if question.watcher else self.running(question))

    def running(self, question: Question) -> dict[str, Any]:
        """Return the oldest requests that fit into the budget. Raises: TimeoutError if there are too many watchers."""
        scanned, now_s = self._scan(), time.perf_counter()
        found = [(each, each.incoming) for each in scanned if records.is_wanted(question, each, now_s - each.started)]
        shown, left_bytes = [], question.budget_bytes
        for outcome, incoming in runtime.paced(sorted(found, key=lambda each: each[0].started)):
            if left_bytes <= 0:
                break
            assert incoming is not None
            shown.append(records.running(question, outcome, incoming, time.perf_counter() - outcome.started))
            left_bytes -= len(json.dumps(shown[-1]))
        return {"requests": shown, "omitted": len(found) - len(shown)}

    def finished(self, question: Question) -> dict[str, Any]:
        """Return the queued records. The first question of a watcher only creates its queue."""
        queue = self._queues.pop(question.watcher, None)
        if queue is None:
            if len(self._queues) >= WATCHERS_MAX:
                self._drop(next(iter(self._queues)))
            queue = _Queue()
            WATCHERS.append(queue)
            runtime.spawn(self._drop_when_absent, question.watcher, queue)
        self._queues[question.watcher] = queue
        return queue.take(question)

    def _scan(self) -> list[Outcome]:
        """Find the running requests among the garbage collector's objects, so that no request has to register itself."""
        for _ in range(WATCHERS_MAX):
            if (wait_s := self._scan_due_s - time.monotonic()) <= 0:
                began_s = time.thread_time()
                found = gc.get_referrers(Outcome)
                self._scan_due_s = time.monotonic() + SCAN_PAUSE_FACTOR * (time.thread_time() - began_s)
                return [each for each in found if type(each) is Outcome and getattr(each, "incoming", None) is not None]
            runtime.sleep(wait_s)
        raise TimeoutError

    def _drop_when_absent(self, watcher: str, queue: _Queue) -> None:
        while self._queues.get(watcher) is queue:
            if (left_s := queue.asked_s + ABSENCE_MAX_S - time.monotonic()) > 0:
                runtime.sleep(left_s)
            else:
                self._drop(watcher)

    def _drop(self, watcher: str) -> None:
        queue = self._queues.pop(watcher)
        WATCHERS.remove(queue)
        queue.waiting.clear()


class _Queue:
    """One watcher's records. While it is full, a request costs only the filter."""

    def __init__(self) -> None:
        self.asked_s = time.monotonic()
        self.waiting: deque[tuple[Record, int]] = deque()
        self._id = secrets.token_hex(8)
        self._question = Question()
        self._size_bytes = self._passed = 0

    def __call__(self, outcome: Outcome, seconds: float) -> None:
        if outcome.incoming is None or not records.is_wanted(self._question, outcome, seconds):
            return
        if self._size_bytes >= QUEUE_MAX_BYTES:
            self._passed += 1
            return
        record = records.finished(self._question, outcome, outcome.incoming, seconds)
        self.waiting.append((record, size_bytes := len(json.dumps(record))))
        self._size_bytes += size_bytes

    def take(self, question: Question) -> dict[str, Any]:
        self._question, self.asked_s = question, time.monotonic()
        taken, left_bytes = [], question.budget_bytes
        while self.waiting and left_bytes > 0:
            record, size_bytes = self.waiting.popleft()
            taken.append(record)
            left_bytes -= size_bytes
            self._size_bytes -= size_bytes
        self._passed += len(taken)
        return {"requests": taken, "queue": self._id, "passed": self._passed, "has_more": bool(self.waiting)}
