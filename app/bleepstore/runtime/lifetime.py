"""Makes the kernel kill a process when its parent ends, even if the parent is killed with SIGKILL.

This file is also a program, which arranges that and then becomes another program. A process with threads starts its
children in this way, because it cannot safely run Python code between fork and exec:

    python lifetime.py PARENT_PID PROGRAM [ARGUMENT …]
"""

import os
import signal
import sys

_PR_SET_PDEATHSIG = 1


def end_with_parent(parent_pid: int) -> None:
    """Have this process killed when the *thread* that created it ends. Exit if the parent has already ended."""
    import ctypes

    if ctypes.CDLL(None, use_errno=True).prctl(_PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL)) != 0:
        raise OSError(ctypes.get_errno(), "prctl(PR_SET_PDEATHSIG) failed")
    if os.getppid() != parent_pid:
        os._exit(1)


def bound_to_caller(command: list[str]) -> list[str]:
    """Return a command that runs `command` until the calling thread ends."""
    return [sys.executable, "-I", "-S", __file__, str(os.getpid()), *command]


if __name__ == "__main__":
    end_with_parent(int(sys.argv[1]))
    os.execv(sys.argv[2], sys.argv[2:])  # noqa: S606  # there is no shell on purpose
