"""`python -m tests.system.cluster.killed FUNCTION ARGUMENT…` runs a command, and kills it when it first calls FUNCTION."""

from __future__ import annotations

import os
import signal
import sys
import threading
from types import FrameType

from bleepstore.cli import main

if __name__ == "__main__":
    function, *arguments = sys.argv[1:]

    def trace(frame: FrameType, *_: object) -> None:
        if frame.f_code.co_qualname == function:
            os.kill(os.getpid(), signal.SIGKILL)

    sys.settrace(trace)
    if arguments[0] == "serve":  # a node's steps run in a thread
        threading.settrace(trace)
    sys.exit(main(arguments))
