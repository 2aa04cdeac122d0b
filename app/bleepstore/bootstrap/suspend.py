"""Handles Ctrl-Z in commands that run alongside a server, so that a suspended command never blocks the server."""

from __future__ import annotations

import os
import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from bleepstore.metadata.base import MetadataStore
from bleepstore.util.callbacks import do_nothing


@contextmanager
def deferring_suspend(metadata: MetadataStore) -> Iterator[None]:
    """Delay Ctrl-Z (SIGTSTP) until this process has released the database's write lock.

    A process that was suspended while holding the lock would block the server's writes. This context manager does
    nothing outside the main thread, or if SIGTSTP is ignored or already has a handler.
    """
    is_main = threading.current_thread() is threading.main_thread()
    if not is_main or signal.getsignal(signal.SIGTSTP) is not signal.SIG_DFL:
        yield
        return
    reading, writing = os.pipe()
    os.set_blocking(writing, False)
    # The main thread may be busy in SQLite for minutes, so another thread reads the signal and stops the process.
    before = signal.set_wakeup_fd(writing, warn_on_full_buffer=False)
    signal.signal(signal.SIGTSTP, do_nothing)  # only a signal with a handler is written to the wakeup pipe
    thread = threading.Thread(target=_stop_on_signal, args=(reading, metadata), daemon=True)
    thread.start()
    try:
        yield
    finally:
        signal.signal(signal.SIGTSTP, signal.SIG_DFL)
        signal.set_wakeup_fd(before)
        os.close(writing)
        thread.join()
        os.close(reading)


def _stop_on_signal(reading: int, metadata: MetadataStore) -> None:
    """Suspend the process whenever SIGTSTP is reported on the pipe `reading`. Return when the pipe closes.

    The process is suspended only at a moment when it does not hold the database's write lock.
    """
    while numbers := os.read(reading, 1_024):
        if signal.SIGTSTP in numbers:
            with metadata.standing_aside():
                # Send the signal to this thread. If another thread received it, this one would keep running briefly and
                # could leave the `with` block before the process stops.
                signal.pthread_kill(threading.get_ident(), signal.SIGSTOP)
