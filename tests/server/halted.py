"""Stop workers for a while, to decide which one accepts a connection, or when."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from tests.server.wire import Wire, get
from tests.servers import RunningServer
from tests.waiting import wait_until


@contextmanager
def halted(pids: Sequence[int]) -> Iterator[None]:
    """These processes do not run during the block."""
    try:
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        wait_until(lambda: all(") T " in Path(f"/proc/{pid}/stat").read_text() for pid in pids), "processes to stop")
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


def wire_to(server: RunningServer, worker_pid: int) -> Wire:
    """Return a connection that this worker has accepted. The caller closes it.

    All workers must have finished their start, because one that is starting may hold a lock.
    """
    with halted([pid for pid in server.worker_pids() if pid != worker_pid]):
        wire = Wire(server.port)
        wire.send(get("/healthz"))
        assert wire.answer().status == 200
    return wire
