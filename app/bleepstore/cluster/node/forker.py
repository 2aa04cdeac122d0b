"""Starts Gunicorn for the supervisor, as often as necessary.

A process with threads must not fork, and a new interpreter would neither share memory with the supervisor nor have its
configuration, which may have come from a pipe or from files that only root can read. The supervisor therefore forks one
child before it starts any thread. That child, the forker, does nothing but fork Gunicorn's master and wait for it.
The first master is forked at once, and imports its code while the supervisor is still waiting for a quorum.

All three processes use one socket, with one word in each message:

    supervisor: start | reload      `reload` makes the master read the configuration again
    master:     pid N
    master:     binding             supervisor: released     the supervisor has closed the S3 port
    master:     listening
    forker:     exit N
"""

from __future__ import annotations

import gc
import os
import signal
import socket
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final

from bleepstore.cluster.node.idle import Activity
from bleepstore.runtime.fork import fork, wait_for_exit

STOP_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT, signal.SIGQUIT)
OTHER_SIGNALS: Final = (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2, signal.SIGTTIN, signal.SIGTTOU, signal.SIGWINCH)
MESSAGE_MAX_BYTES: Final = 64


@dataclass(frozen=True, slots=True)
class Supervision:
    """The messages that Gunicorn's master exchanges with the supervisor."""

    channel: socket.socket
    must_reload: bool  # the supervisor has received SIGHUP since it read the configuration
    activity: Activity

    def take_ports(self) -> None:
        """Ask the supervisor to release the server's ports, on which it answers probes, and wait until it has."""
        self.channel.send(b"binding")
        self.channel.recv(MESSAGE_MAX_BYTES)

    def report_listening(self) -> None:
        self.channel.send(b"listening")
        self.channel.close()  # the workers must not inherit it


def start(
    run_master: Callable[[Supervision], object], import_code: Callable[[], object], activity: Activity
) -> socket.socket:
    """Create the forker, and return the supervisor's socket. Call this while the process has only one thread."""
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)

    def serve() -> None:
        ours.close()
        _serve(theirs, run_master, import_code, activity)

    gc.collect()
    gc.freeze()  # a collection would copy the pages that the processes share
    fork(serve, ends_with_parent=True)
    theirs.close()
    return ours


def _serve(
    channel: socket.socket,
    run_master: Callable[[Supervision], object],
    import_code: Callable[[], object],
    activity: Activity,
) -> None:
    for number in (*STOP_SIGNALS, *OTHER_SIGNALS):
        signal.signal(number, signal.SIG_IGN)  # a terminal or a service manager may signal the whole process group

    def next_start() -> bytes:
        """Wait until the supervisor asks for a master. Return b"" if it has ended."""
        with suppress(ConnectionError):
            while message := channel.recv(MESSAGE_MAX_BYTES):
                if message in (b"start", b"reload"):  # anything else was meant for a master that has died
                    return message
        return b""

    def first_master() -> int:
        import_code()
        return master(message) if (message := next_start()) else 0

    def master(message: bytes) -> int:
        for number in STOP_SIGNALS:
            signal.signal(number, signal.SIG_DFL)
        channel.send(b"pid %d" % os.getpid())
        try:
            run_master(Supervision(channel, message == b"reload", activity))
        except SystemExit as stop:  # Gunicorn ends its master and its workers in this way
            return stop.code if isinstance(stop.code, int) else int(stop.code is not None)
        return 0

    with suppress(ConnectionError):  # the supervisor has ended
        channel.send(b"exit %d" % wait_for_exit(fork(first_master, ends_with_parent=True)))
        while message := next_start():
            channel.send(b"exit %d" % wait_for_exit(fork(partial(master, message), ends_with_parent=True)))
