"""Run the profiler of a benchmark's --profile option."""

from __future__ import annotations

import shlex
import signal
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from tests.support.process_tree import tree


@contextmanager
def profiling(command: str, pids: Sequence[int], **names: object) -> Iterator[None]:
    """Run a command during the block, if there is one. SIGINT then makes it write its profile.

    The command may contain `names` in braces, {pid} for the first of `pids`, and {pids} for all and their descendants.
    """
    if not command or not pids:
        yield
        return
    everybody = ",".join(str(each) for pid in pids for each in tree(pid))
    words = shlex.split(command.format(pid=pids[0], pids=everybody, **names))
    with subprocess.Popen(words, stdout=sys.stderr) as process:
        try:
            yield
        finally:
            process.send_signal(signal.SIGINT)
