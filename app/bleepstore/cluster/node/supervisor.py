"""The main process of `serve` when it runs rqlite or a peer server in addition to Gunicorn.

The main thread handles signals and Gunicorn, and never waits for a disk or the network. A second thread, which may wait
for both, runs the steps of the `Services` and owns their rqlited processes.
"""

from __future__ import annotations

import math
import os
import re
import select
import signal
import socket
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from logging import ERROR, INFO, WARNING, getLogger
from typing import Any, Final, Protocol

from bleepstore.cluster.greetings import hello
from bleepstore.cluster.node import forker
from bleepstore.cluster.node.state import Refusal, Waiting
from bleepstore.domain.errors import S3Error
from bleepstore.runtime.back_off import BackOff
from bleepstore.storage.erasure.disk import PoolRefused

STEP_S: Final = 1.0
QUICK_STEP_S: Final = 0.1  # after a change, while the node is waiting
FORMING_STEP_S: Final = 0.03  # replaces QUICK_STEP_S while a cluster forms, which takes a dozen steps
QUICK_FOR_S: Final = 5.0
POLL_S: Final = 0.25  # the main thread checks its deadlines this often
SERVING_POLL_S: Final = 10.0  # there are no deadlines while the node serves
REMIND_EVERY_S: Final = 60.0
PROGRESS_EVERY_S: Final = 10.0  # how often to log a reason in which only the counts have changed
SERVICES_STOP_MAX_S: Final = 30.0
KILL_AFTER_S: Final = 5.0  # in addition to the time that Gunicorn gives its workers
PAUSE_MAX_S: Final = 3_600.0
EXIT_USAGE: Final = 2  # Gunicorn exits with this status for a mistake in the settings, which a retry cannot fix

_log = getLogger("bleepstore.cluster")


class Services(Protocol):
    """The services that the S3 server depends on, such as rqlite. The supervisor sets `status` and `reason`."""

    status: str
    reason: str

    @property
    def is_forming(self) -> bool: ...

    def step(self) -> None:
        """Do the periodic work. A normal return means that the S3 server may start.

        Raises: Waiting or OSError if that server may only keep running; Refusal or PoolRefused if it must stop.
        """

    def stop(self) -> None: ...


class Placeholder(Protocol):
    """Answers health probes on the S3 server's ports while that server is not listening."""

    def open(self) -> None: ...

    def close(self) -> None: ...


class Supervisor:
    """Runs the steps of the `Services`, and starts or stops Gunicorn according to their outcome."""

    def __init__(
        self,
        services: Services,
        channel: socket.socket,
        placeholder: Placeholder,
        drain_s: float,
        on_listening: Callable[[], None],
    ) -> None:
        """`channel` comes from `forker.start`. `drain_s` is the time that Gunicorn gives its requests when it stops."""
        self._on_listening = on_listening
        self._services = services
        self._channel = channel
        self._placeholder = placeholder
        self._drain_s = drain_s
        self._wake_read, self._wake_write = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        self._verdict: tuple[str, str] | None = (hello.WAITING, "")  # None: the S3 server may run
        self._is_finished = threading.Event()
        self._exit_status: int | None = None  # set once the supervisor is stopping
        self._stop_signal = signal.SIGTERM
        self._logged = ("", "", -math.inf)
        self._changed = threading.Condition()  # guards `_paused_until_s` and changes of `_is_started`
        self._paused_until_s = 0.0
        # The state of Gunicorn's master.
        self._is_started = self._owns_ports = self._is_listening = False
        self._pid = 0
        self._kill_at_s = math.inf
        self._back_off = BackOff()
        self._failure = ""
        self._was_reloaded = self._owes_reload = False

    def run(self) -> int:
        """Supervise until a signal or a fatal error, and return the exit status."""
        signal.set_wakeup_fd(self._wake_write, warn_on_full_buffer=False)
        for number in (*forker.STOP_SIGNALS, *forker.OTHER_SIGNALS):
            signal.signal(number, lambda *_: None)  # the number arrives through the pipe
        thread = threading.Thread(target=self._run_services, name="services", daemon=True)
        thread.start()
        poll = select.poll()
        for fd in (self._wake_read, self._channel.fileno()):
            poll.register(fd, select.POLLIN)
        while self._exit_status is None or self._is_started:
            self._adjust()
            is_serving = self._services.status == hello.SERVING
            ready = dict(poll.poll((SERVING_POLL_S if is_serving else POLL_S) * 1_000))
            if self._wake_read in ready:
                for received in os.read(self._wake_read, 256).replace(b"\0", b""):
                    self._handle_signal(signal.Signals(received))
            if self._channel.fileno() in ready and not self._handle_message():
                _log.error("node.failed", extra={"reason": "the process that starts Gunicorn was killed"})
                self._exit_status = 1
                break
        self._services.status, self._services.reason = hello.STOPPING, ""
        self._placeholder.close()
        self._is_finished.set()
        thread.join(SERVICES_STOP_MAX_S)
        return self._exit_status

    def pause(self, fields: dict[str, Any]) -> dict[str, Any]:
        """Serve the route `node.pause`. Raises: ValueError, Refusal."""
        seconds = fields.get("seconds")
        if not isinstance(seconds, int | float) or not 0 <= seconds <= PAUSE_MAX_S:
            raise ValueError(f"seconds must be a number from 0 to {PAUSE_MAX_S:g}")
        stop_max_s = self._drain_s + 2 * KILL_AFTER_S
        with self._changed:
            if seconds:
                self._paused_until_s = time.monotonic() + stop_max_s + seconds
                self._wake()
                if not self._changed.wait_for(lambda: not self._is_started, stop_max_s):
                    raise Refusal("the S3 server does not stop")
            self._paused_until_s = time.monotonic() + seconds
        self._wake()
        return {}

    def _run_services(self) -> None:
        quick_until_s = 0.0
        previous = self._verdict
        try:
            while True:
                verdict = self._step()
                # On a busy node, one check of rqlite may time out. Only a second failure changes the status.
                is_first_failure = previous is None and verdict is not None and verdict[0] == hello.WAITING
                previous = verdict
                if verdict != self._verdict and not is_first_failure:
                    if not (verdict and self._verdict and _is_progress(self._verdict[1], verdict[1])):
                        quick_until_s = time.monotonic() + QUICK_FOR_S
                    self._verdict = verdict
                    self._wake()
                is_quick = verdict is not None and time.monotonic() < quick_until_s
                quick_step_s = FORMING_STEP_S if self._services.is_forming else QUICK_STEP_S
                if self._is_finished.wait(quick_step_s if is_quick else STEP_S):
                    break
            self._services.stop()
        except Exception:  # a bug; rqlited ends with this thread, so the node must end too
            _log.exception("node.failed")
            self._exit_status = 1
            self._wake()

    def _step(self) -> tuple[str, str] | None:
        try:
            self._services.step()
        except (Refusal, PoolRefused) as refusal:
            return hello.REFUSED, str(refusal)
        except (Waiting, S3Error) as waiting:
            return hello.WAITING, str(waiting)
        except OSError as error:
            return hello.WAITING, f"cannot use {error.filename}: {error.strerror}" if error.filename else str(error)
        return None

    def _wake(self) -> None:
        with suppress(BlockingIOError):
            os.write(self._wake_write, b"\0")

    def _adjust(self) -> None:
        """Start or stop Gunicorn as the situation requires, and report the node's status."""
        with self._changed:
            status, reason = self._status()
            if status == hello.STARTING and not self._is_started and self._back_off.is_due:
                self._is_started, self._owes_reload = True, False
                self._back_off.started()
                with suppress(ConnectionError):  # the next read reports it
                    self._channel.send(b"reload" if self._was_reloaded else b"start")
        if status in (hello.STOPPING, hello.PAUSED, hello.REFUSED) and self._pid:
            if self._kill_at_s == math.inf:
                self._kill_at_s = time.monotonic() + self._drain_s + KILL_AFTER_S
                self._send_signal(self._stop_signal)
            elif time.monotonic() > self._kill_at_s:
                self._send_signal(signal.SIGKILL)
        if not self._owns_ports and status != hello.STOPPING:
            with suppress(OSError):  # a killed master's workers hold the ports a moment longer
                self._placeholder.open()
        self._services.status, self._services.reason = status, reason
        self._report(status, reason)

    def _status(self) -> tuple[str, str]:
        if self._exit_status is not None:
            return hello.STOPPING, ""
        if (verdict := self._verdict) is not None and verdict[0] == hello.REFUSED:
            return verdict
        if time.monotonic() < self._paused_until_s:
            return hello.PAUSED, verdict[1] if verdict else ""
        return verdict or ((hello.SERVING, "") if self._is_listening else (hello.STARTING, self._failure))

    def _report(self, status: str, reason: str) -> None:
        """Log each change of status, and repeat a reason every REMIND_EVERY_S."""
        *logged, logged_s = self._logged
        waited_s = time.monotonic() - logged_s
        if [status, reason] == logged and not (reason and waited_s >= REMIND_EVERY_S):
            return
        if status == hello.WAITING and (not reason or (logged[0] == status and waited_s < STEP_S)):
            return  # the reason changes quickly while the nodes start
        if logged[0] == status and _is_progress(logged[1], reason) and waited_s < PROGRESS_EVERY_S:
            return
        self._logged = (status, reason, time.monotonic())
        level = {hello.REFUSED: ERROR, hello.WAITING: WARNING}.get(status, INFO)
        _log.log(level, f"node.{status}", extra={"reason": reason})

    def _handle_signal(self, number: signal.Signals) -> None:
        if number in forker.STOP_SIGNALS:
            self._exit_status = self._exit_status or 0
            self._stop_signal = number
            if self._kill_at_s != math.inf:
                self._send_signal(number)  # SIGINT cuts a graceful shutdown short
            return
        if number == signal.SIGHUP:
            self._was_reloaded, self._owes_reload = True, not self._is_listening
        if self._is_listening:
            self._send_signal(number)

    def _handle_message(self) -> bool:
        """Act on one message from the forker or the master. Return False if both have ended."""
        try:
            word, _, number = self._channel.recv(forker.MESSAGE_MAX_BYTES).partition(b" ")
            if word == b"binding":
                self._owns_ports = True
                self._placeholder.close()
                self._channel.send(b"released")
        except ConnectionError:
            return False
        if word == b"pid":
            self._pid = int(number)
        elif word == b"listening":
            self._is_listening, self._failure = True, ""
            self._on_listening()
            if self._owes_reload:
                self._send_signal(signal.SIGHUP)
        elif word == b"exit":
            self._handle_exit(int(number))
        return bool(word)

    def _handle_exit(self, status: int) -> None:
        was_asked = self._kill_at_s != math.inf or self._exit_status is not None
        self._pid, self._kill_at_s = 0, math.inf
        with self._changed:
            self._is_started = self._owns_ports = self._is_listening = False
            self._changed.notify_all()
        if was_asked:
            return
        if status == EXIT_USAGE:
            self._exit_status = status
        else:
            self._failure = f"the S3 server exited with status {status}; the node's log says why"
            _log.error("gunicorn.exited", extra={"status": status, "restart_in_s": self._back_off.failed()})

    def _send_signal(self, number: signal.Signals) -> None:
        if self._pid:
            with suppress(ProcessLookupError):
                os.kill(self._pid, number)


def _is_progress(before: str, after: str) -> bool:
    """Return whether two messages differ at most in counts. Digits in names and addresses are not counts."""
    return re.split(r" \d+ ", before) == re.split(r" \d+ ", after)
