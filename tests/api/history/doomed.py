"""A server that is killed in the middle of its jobs' batches, on a machine of any speed.

The commits of its jobs wait for the file that GATE names. That holds the seconds from the second commit to the SIGKILL.
"""

import itertools
import os
import runpy
import signal
import threading
from pathlib import Path

from bleepstore import runtime
from bleepstore.history import batches
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.support.waiting import POLL_S

GATE = "DOOMED_GATE"
PAGE_ROWS = 8
COMMITS_MAX = 3


def doom():
    publish_each, numbers, gate = SqliteStore.publish_each, itertools.count(1), Path(os.environ[GATE])
    assert os.getpgrp() == os.getpid(), "the server must have a process group of its own"

    def publish(self, versions):
        number = next(numbers)
        while number > COMMITS_MAX or not (gate.exists() and gate.read_text()):
            runtime.sleep(POLL_S)
        if number == 2:
            threading.Timer(float(gate.read_text()), os.killpg, (os.getpgrp(), signal.SIGKILL)).start()
        return publish_each(self, versions)

    SqliteStore.publish_each, batches.PAGE_ROWS = publish, PAGE_ROWS


if __name__ == "__main__":
    doom()
    runpy.run_module("bleepstore", run_name="__main__")
