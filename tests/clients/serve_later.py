"""The server with a clock that jumps ahead as soon as a file exists."""

from __future__ import annotations

import os
import runpy
import time

TRIGGER = "LATER_IF_EXISTS"  # the variable that names the file
JUMP_S = 600  # less than a signature's time may differ from the server's

if __name__ == "__main__":
    real_s, path = time.time, os.environ[TRIGGER]
    time.time = lambda: real_s() + (JUMP_S if os.path.exists(path) else 0)
    runpy.run_module("bleepstore", run_name="__main__")
