"""A worker's queues and the watcher that reads them. tests/api/admin/test_watching.py has real servers."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from bleepstore.s3.internal_client import unsigned
from bleepstore.s3.outcome import WATCHERS, Outcome, RequestTracker
from bleepstore.watching import answering
from bleepstore.watching.following import Batch, Follower
from bleepstore.watching.question import Question
from tests.support.waiting import wait_until


@pytest.fixture
def worker() -> Iterator[answering.Answerer]:
    yield (answerer := answering.Answerer())
    for watcher in list(answerer._queues):
        answerer._drop(watcher)


def begin(bucket: str = "bucket") -> RequestTracker:
    outcome = Outcome("id", "GET", bucket=bucket, status=200, incoming=unsigned("GET", f"/{bucket}", (), b""))
    return RequestTracker(outcome, None, lambda *_: None)


def poll(worker: answering.Answerer, follower: Follower, budget_bytes: int = 1 << 20) -> Batch:
    answer = worker.finished(Question(follower.watcher, budget_bytes=budget_bytes))
    return follower.take({"workers": [{"node": "node", "pid": 1, **answer}], "problems": []})


def test_an_answer_that_is_lost_on_its_way_is_counted(worker: answering.Answerer) -> None:
    poll(worker, follower := Follower())
    for _ in range(4):
        begin().end(0)
    first = poll(worker, follower, budget_bytes=1)
    worker.finished(Question(follower.watcher, budget_bytes=1))
    last = poll(worker, follower)
    assert [(len(each.requests), each.dropped, each.has_more) for each in (first, last)] == [
        (1, 0, True),
        (2, 1, False),
    ]


def test_a_vanished_watcher_stops_costing_anything(worker: answering.Answerer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(answering, "ABSENCE_MAX_S", 0.01)
    poll(worker, Follower())
    wait_until(lambda: not WATCHERS, "the queue to expire")


def test_running_requests_beyond_the_budget_are_counted(worker: answering.Answerer) -> None:
    trackers = [begin("running") for _ in range(4)]
    trackers[0].end(0)
    answer = worker.running(Question(bucket="running", budget_bytes=1))
    assert (len(answer["requests"]), answer["omitted"]) == (1, 2)
