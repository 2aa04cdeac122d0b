from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest

from bleepstore.runtime.shared_calls import SharedCalls


def test_a_call_that_was_already_running_serves_nobody_else():
    calls, is_running, may_end, made = SharedCalls(), Event(), Event(), []

    def slow():
        is_running.set()
        may_end.wait()
        made.append("slow")

    with ThreadPoolExecutor(2) as threads:
        first = threads.submit(calls.run, "folder", slow)
        is_running.wait()
        calls.run("another folder", lambda: made.append("other"))
        second = threads.submit(calls.run, "folder", lambda: made.append("later"))
        may_end.set()
        first.result()
        second.result()
    assert made == ["other", "slow", "later"]


def test_a_failed_call_serves_nobody():
    calls, made = SharedCalls(), []
    with pytest.raises(ZeroDivisionError):
        calls.run("folder", lambda: 1 / 0)
    calls.run("folder", lambda: made.append("again"))
    assert made == ["again"]
