"""Runs a function in a forked child process."""

from __future__ import annotations

import os
import sys
import traceback
from collections.abc import Callable
from contextlib import suppress
from typing import NoReturn

from bleepstore.runtime.lifetime import end_with_parent


def fork(work: Callable[[], int | None], *, ends_with_parent: bool = False) -> int:
    """Run `work` in a child, and return the child's process id. Call this while the process has only one thread.

    The child exits with the status that `work` returns, or with 1 after any exception. It never runs the parent's
    remaining code or exit handlers.
    """
    parent_pid, status = os.getpid(), 1
    _flush()  # otherwise both processes would write the buffered output
    if pid := os.fork():
        return pid
    try:
        if ends_with_parent:
            end_with_parent(parent_pid)
        status = work() or 0
    except BaseException as error:
        if not isinstance(error, KeyboardInterrupt | SystemExit):
            traceback.print_exc()
    finally:
        exit_now(status)


def exit_now(status: int) -> NoReturn:
    """Exit the process without joining threads, closing files or calling exit handlers."""
    try:
        _flush()
    finally:
        os._exit(status)


def wait_for_exit(pid: int) -> int:
    """Return a child's exit status, or the negated number of the signal that killed it."""
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def _flush() -> None:
    for stream in filter(None, (sys.stdout, sys.stderr)):
        with suppress(OSError, ValueError):
            stream.flush()
