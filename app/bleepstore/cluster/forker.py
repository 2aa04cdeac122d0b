"""Starts Gunicorn for the supervisor, as often as necessary.

A process with threads must not fork, and a new interpreter would neither share memory with the supervisor nor have its
configuration, which may have come from a pipe or from files that only root can read. The supervisor therefore forks one
child before it starts any thread. That child, the forker, does nothing but fork Gunicorn's master and wait for it.

All three processes use one socket, with one word in each message:

    supervisor: start | reload      the latter if the configuration must be read again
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
from typing import Final

from bleepstore.runtime.fork import fork, wait_for_exit

STOP_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT, signal.SIGQUIT)
OTHER_SIGNALS: Final = (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2, signal.SIGTTIN, signal.SIGTTOU, signal.SIGWINCH)
MESSAGE_MAX_BYTES: Final = 64


@dataclass(frozen=True, slots=True)
class Supervision:
    """The messages that Gunicorn's master exchanges with the supervisor."""

    channel: socket.socket
    must_reload: bool  # the supervisor has received SIGHUP since it read the configuration

    def take_ports(self) -> None:
        """Return when the supervisor has stopped answering probes on the server's ports."""
        self.channel.send(b"binding")
        self.channel.recv(MESSAGE_MAX_BYTES)

    def report_listening(self) -> None:
        self.channel.send(b"listening")
        self.channel.close()  # the workers must not inherit it


def start(run_master: Callable[[Supervision], object]) -> socket.socket:
    """Create the forker, and return the supervisor's socket. Call this while the process has only one thread."""
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)

    def serve() -> None:
        ours.close()
        _serve(theirs, run_master)

    gc.collect()
    gc.freeze()  # a collection would copy the pages that the processes share
    fork(serve, ends_with_parent=True)
    theirs.close()
    return ours


def _serve(channel: socket.socket, run_master: Callable[[Supervision], object]) -> None:
    for number in (*STOP_SIGNALS, *OTHER_SIGNALS):
        signal.signal(number, signal.SIG_IGN)  # a terminal or a service manager may signal the whole process group

    def master() -> int:
        for number in STOP_SIGNALS:
            signal.signal(number, signal.SIG_DFL)
        channel.send(b"pid %d" % os.getpid())
        try:
            run_master(Supervision(channel, must_reload=message == b"reload"))
        except SystemExit as stop:  # Gunicorn ends its master and its workers in this way
            return stop.code if isinstance(stop.code, int) else int(stop.code is not None)
        return 0

    with suppress(ConnectionError):  # the supervisor has ended
        while message := channel.recv(MESSAGE_MAX_BYTES):
            if message in (b"start", b"reload"):  # anything else was meant for a master that has died
                channel.send(b"exit %d" % wait_for_exit(fork(master, ends_with_parent=True)))
