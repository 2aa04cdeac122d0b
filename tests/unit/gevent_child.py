"""Runs code in a child process that has a gevent hub."""

from __future__ import annotations

import subprocess
import sys

from tests import ROOT

PRELUDE = """
import gevent, threading, time, _thread
from bleepstore import runtime
from tests.support.waiting import NEVER_S, PATIENCE_S, attempts, wait_until
runtime.enable_gevent()
runtime.SerialThread.submit.__defaults__ = runtime.SerialThread.submit_all.__defaults__ = (PATIENCE_S,)
begun, go_on = threading.Event(), threading.Event()
def hold(tickets):
    begun.set()
    go_on.wait(PATIENCE_S)
def run_hub_until(condition):
    for _ in attempts(pause_s=0):
        if condition():
            return
        gevent.sleep(0.002)
    raise AssertionError("gave up waiting")
"""


def in_gevent(body: str) -> str:
    """Run `body` after PRELUDE in a process with a hub, and return what it prints."""
    done = subprocess.run([sys.executable, "-c", PRELUDE + body], cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert not done.stderr
    return done.stdout.strip()
