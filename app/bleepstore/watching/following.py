"""Turns the answers to a watcher's polls into one series of records, with a notice for everything that is missing."""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple

POLL_EVERY_S: Final = 0.5
WORKERS_MAX: Final = 10_000  # that a follower remembers

Record = dict[str, Any]


class Batch(NamedTuple):
    """The requests are in the order in which they ended. `dropped` counts those that are known to be missing."""

    requests: list[Record]
    notices: list[str]
    dropped: int
    has_more: bool


class Follower:
    def __init__(self) -> None:
        self.watcher = secrets.token_hex(16)
        self._queues: dict[str, tuple[str, int]] = {}  # by worker: the id of its queue, and its count of records
        self._answering: set[str] | None = None  # the workers in the last answer
        self._problems: list[str] = []

    def take(self, answer: Mapping[str, Any]) -> Batch:
        """A problem that lasts is reported only once."""
        notices = [each for each in answer["problems"] if each not in self._problems]
        workers = {f"{each['pid']} of {each['node']}": each for each in answer["workers"]}
        dropped, restarted = 0, []
        for name, worker in workers.items():
            queue, passed = self._queues.pop(name, ("", 0))
            if queue != worker["queue"]:
                restarted.append(name)
                passed = 0
            dropped += worker["passed"] - passed - len(worker["requests"])
            self._queues[name] = worker["queue"], worker["passed"]
        while len(self._queues) > WORKERS_MAX:
            del self._queues[next(iter(self._queues))]
        if dropped:
            notices.append(f"{dropped} records were dropped, because this watcher did not keep up. Use a filter.")
        if self._answering is not None:
            if restarted:
                notices.append(f"Tracing has begun anew in workers {', '.join(restarted)}. Records may be missing.")
            if (gone := self._answering - workers.keys()) and not notices:
                notices.append(f"Workers {', '.join(sorted(gone))} have ended. Their last records may be missing.")
        self._answering, self._problems = set(workers), answer["problems"]
        has_more = any(each["has_more"] for each in workers.values())
        return Batch(sorted(requests_in(answer), key=ended), notices, dropped, has_more)


def requests_in(answer: Mapping[str, Any]) -> list[Record]:
    """Return the requests of all workers, each with its node and process ID."""
    workers = answer["workers"]
    return [each | {"node": worker["node"], "pid": worker["pid"]} for worker in workers for each in worker["requests"]]


def ended(request: Record) -> datetime:
    return datetime.fromisoformat(request["started"]) + timedelta(milliseconds=request["duration_ms"])
