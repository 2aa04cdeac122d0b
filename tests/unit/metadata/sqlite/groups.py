"""Makes the writer commit several requests in one transaction."""

from __future__ import annotations

import threading

from bleepstore.metadata.sql.execution import Request
from bleepstore.metadata.sql.mutation import Outcome
from bleepstore.metadata.sqlite.write_lock import FairWriteLock
from bleepstore.metadata.sqlite.writer import Writer
from tests.support.waiting import attempts


def as_one_group(path: str, writer: Writer, requests: list[Request]) -> list[Outcome | Exception]:
    """Submit the requests as one transaction, and return their results in order.

    The function holds the write lock while it submits them, so that they form one group.
    """
    write_lock = FairWriteLock(path)
    write_lock.enter()
    answers: list[Outcome | Exception] = [RuntimeError("no answer")] * len(requests)

    def submit(index: int) -> None:
        try:
            answers[index] = writer.submit(requests[index])
        except Exception as error:
            answers[index] = error

    threads = []
    for index in range(len(requests)):
        threads.append(threading.Thread(target=submit, args=(index,)))
        threads[-1].start()
        _until(writer, index + 1)
    write_lock.close()
    for thread in threads:
        thread.join()
    return answers


def _until(writer: Writer, depth: int) -> None:
    """Wait until `depth` requests are queued. The writer dequeues none before it has the write lock."""
    assert any(writer.depth() >= depth for _ in attempts(pause_s=0.0005))
