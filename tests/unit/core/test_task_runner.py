"""The runner starts a task once the mode admits it, and logs a task that fails."""

import logging
import threading

from bleepstore.core.mode import FENCED, Effect
from bleepstore.core.task_runner import TaskRunner
from tests.support.stores import mode_in
from tests.support.waiting import PATIENCE_S, wait_until


def test_a_task_waits_until_the_mode_admits_its_effect(monkeypatch):
    monkeypatch.setattr("bleepstore.core.task_runner.MODE_POLL_S", 0.001)
    asked, is_fenced, changed, read = [], [True], threading.Event(), threading.Event()
    runner = TaskRunner(mode_in(FENCED, lambda: asked.append(1) or is_fenced[0]))
    runner.run("changes", Effect.CHANGE, changed.set)
    runner.run("reads", Effect.READ, read.set)
    assert read.wait(PATIENCE_S)
    wait_until(lambda: len(asked) > 2, "the task to ask again")
    assert not changed.is_set()
    is_fenced[0] = False
    assert changed.wait(PATIENCE_S)


def test_a_task_that_fails_is_logged_with_its_name(caplog):
    with caplog.at_level(logging.ERROR, "bleepstore.server"):
        TaskRunner().run("divider", Effect.NONE, lambda: 1 / 0)
        wait_until(lambda: caplog.records, "the log line")
    (record,) = caplog.records
    assert (record.message, record.task, record.exc_info[0]) == ("task.failed", "divider", ZeroDivisionError)
