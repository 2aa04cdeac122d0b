"""`Batcher` collects concurrent calls into batches."""

import os
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.metadata.batching import Batcher
from tests.support.waiting import PATIENCE_S, wait_until


def test_calls_that_arrive_during_a_batch_form_the_next_one():
    batches, proceed = [], threading.Event()

    def perform(items):
        batches.append(items)
        assert proceed.wait(PATIENCE_S)
        return [item * 2 for item in items]

    batcher = Batcher("test", perform, lingers=True)
    with ThreadPoolExecutor(4) as pool:
        calls = [pool.submit(batcher.call, 0)]
        wait_until(lambda: batches, "the first batch")
        calls += [pool.submit(batcher.call, item) for item in (1, 2, 3)]
        wait_until(lambda: batcher._depth() == 3, "the other calls")
        proceed.set()
        assert [call.result() for call in calls] == [0, 2, 4, 6]
    batcher.stop()
    assert [sorted(batch) for batch in batches] == [[0], [1, 2, 3]]


def test_an_error_of_one_item_fails_only_its_call():
    batcher = Batcher("test", lambda items: [KeyError(item) if item == 1 else item for item in items], batch_max=2)
    first, second, third = batcher.call_all([0, 1, 2])
    assert (first, type(second), third) == (0, KeyError, 2)
    with pytest.raises(KeyError):
        batcher.call(1)
    batcher.stop()


def test_an_error_of_the_batch_reaches_every_call_as_a_separate_object():
    def perform(items):
        raise MetadataUnavailable("no leader")

    batcher = Batcher("test", perform)
    first, second = batcher.call_all([0, 1])
    batcher.stop()
    assert first is not second
    assert (first.advice, second.advice) == ("no leader", "no leader")


@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_a_batcher_works_after_a_stop_and_after_a_fork():
    batcher = Batcher("test", lambda items: items)
    assert batcher.call(1) == 1
    batcher.stop()
    assert batcher.call(2) == 2
    if (pid := os.fork()) == 0:
        try:
            os._exit(batcher.call(3))
        finally:
            os._exit(1)
    assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 3
    batcher.stop()
