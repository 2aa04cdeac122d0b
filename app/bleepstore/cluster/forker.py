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
import sys
import traceback
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Final, NoReturn

from bleepstore.runtime.lifetime import end_with_parent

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


def fork(run_master: Callable[[Supervision], object]) -> socket.socket:
    """Create the forker, and return the supervisor's socket. Call this while the process has only one thread."""
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    supervisor_pid = os.getpid()
    gc.collect()
    gc.freeze()  # a collection would copy the pages that the processes share
    if os.fork() == 0:
        ours.close()
        _exit_after(lambda: _serve(theirs, supervisor_pid, run_master))
    theirs.close()
    return ours


def _serve(channel: socket.socket, supervisor_pid: int, run_master: Callable[[Supervision], object]) -> None:
    end_with_parent(supervisor_pid)
    for number in (*STOP_SIGNALS, *OTHER_SIGNALS):
        signal.signal(number, signal.SIG_IGN)  # a terminal or a service manager may signal the whole process group
    forker_pid = os.getpid()

    def master(supervision: Supervision) -> None:
        end_with_parent(forker_pid)
        for number in STOP_SIGNALS:
            signal.signal(number, signal.SIG_DFL)
        channel.send(b"pid %d" % os.getpid())
        run_master(supervision)

    with suppress(ConnectionError):  # the supervisor has ended
        while message := channel.recv(MESSAGE_MAX_BYTES):
            if message in (b"start", b"reload"):  # anything else was meant for a master that has died
                if (pid := os.fork()) == 0:
                    _exit_after(lambda: master(Supervision(channel, must_reload=message == b"reload")))
                channel.send(b"exit %d" % os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))


def _exit_after(work: Callable[[], object]) -> NoReturn:
    """Do a forked process's work, and exit without returning into the parent's code."""
    status = 1
    try:
        work()
        status = 0
    except SystemExit as stop:
        status = stop.code if isinstance(stop.code, int) else int(stop.code is not None)
    except BaseException:
        traceback.print_exc()
    finally:
        with suppress(OSError, ValueError):
            sys.stdout.flush()
            sys.stderr.flush()
        os._exit(status)
