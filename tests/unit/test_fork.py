"""Forked children. The parent is a new process, because pytest has threads."""

from __future__ import annotations

import subprocess
import sys

from tests import ROOT
from tests.support.waiting import PATIENCE_S

PARENT = """
import sys
from bleepstore.runtime.fork import fork, wait_for_exit

for work in (lambda: print("child"), lambda: 3, lambda: 1 // 0, lambda: sys.exit(0)):
    print(wait_for_exit(fork(work)))
"""


def test_a_child_succeeds_only_if_its_work_returns_and_repeats_nothing_of_its_parent() -> None:
    done = subprocess.run([sys.executable, "-c", PARENT], cwd=ROOT, capture_output=True, text=True, timeout=PATIENCE_S)
    assert done.stdout.split() == ["child", "0", "3", "1", "1"]
    assert done.stderr.count("Traceback") == 1
