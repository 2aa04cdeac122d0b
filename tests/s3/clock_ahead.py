"""The server with a wall clock that jumps AHEAD_S forward when the file that VARIABLE names is created."""

from __future__ import annotations

import os
import sys
import time

VARIABLE = "BLEEPSTORE_TEST_CLOCK_FILE"
AHEAD_S = 600  # less than the 15 minutes by which a signature's time may differ

if __name__ == "__main__":
    real_ns, path = time.time_ns, os.environ[VARIABLE]
    time.time_ns = lambda: real_ns() + (AHEAD_S * 10**9 if os.path.exists(path) else 0)
    time.time = lambda: time.time_ns() / 1e9

    from bleepstore import cli

    sys.exit(cli.main(sys.argv[1:]))
