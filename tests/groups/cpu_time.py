"""Runs a command, and writes the CPU seconds of all its descendants to a file: python cpu_time.py FILE COMMAND…

`time` would miss the workers of every killed server, because their parent never waits for them. On Linux, this process
adopts such orphans.
"""

import ctypes
import os
import signal
import sys
from pathlib import Path

PR_SET_CHILD_SUBREAPER = 36

if __name__ == "__main__":
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1))
    signal.signal(signal.SIGINT, lambda *_: None)  # Ctrl-C also reaches the command, which needs time to clean up
    command = os.posix_spawnp(sys.argv[2], sys.argv[2:], os.environ, setsigdef=[signal.SIGPIPE, signal.SIGXFSZ])
    while (ended := os.wait())[0] != command:
        pass
    used = os.times()
    Path(sys.argv[1]).write_text(str(used.children_user + used.children_system))
    sys.exit(os.waitstatus_to_exitcode(ended[1]))
