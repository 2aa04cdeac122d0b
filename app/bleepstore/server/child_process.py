"""A process that Gunicorn's master keeps running beside its workers."""

from __future__ import annotations

import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import suppress
from logging import ERROR, INFO, getLogger
from typing import Any

from bleepstore.runtime.back_off import BackOff

_log = getLogger("bleepstore.server")


class ChildProcess(ABC):
    """The master's handle on the child. If the child ends, the master logs `NAME.exited` and starts it again."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._back_off = BackOff()
        self._child: subprocess.Popen[bytes] | None = None
        self._exit_level = ERROR  # of the log event for the current child's exit

    @abstractmethod
    def _spawn(self) -> subprocess.Popen[bytes]: ...

    @abstractmethod
    def _stop_with(self, stop_workers: Callable[[], object]) -> None:
        """Stop the workers, and ask the child to end, in the order that the child needs."""

    def attach(self, arbiter: Any) -> None:
        """Make Gunicorn's arbiter manage the child with its workers. It has no hooks, so its methods are wrapped."""
        reap_workers, manage_workers, stop_workers = arbiter.reap_workers, arbiter.manage_workers, arbiter.stop

        def reap() -> None:
            if self._child is not None:
                self._child.poll()  # Gunicorn would discard the exit status
            reap_workers()

        def manage() -> None:
            self._keep_running()
            manage_workers()

        def stop(graceful: bool = True) -> None:
            until_s = time.monotonic() + (arbiter.cfg.graceful_timeout if graceful else 0)
            self._stop_with(lambda: stop_workers(graceful))
            self._end(until_s - time.monotonic())

        arbiter.reap_workers, arbiter.manage_workers, arbiter.stop = reap, manage, stop

    def _start(self) -> None:
        self._back_off.started()
        self._child = self._spawn()

    def _replace(self) -> None:
        if self._child is not None:
            self._exit_level = INFO
            self._child.terminate()

    def _keep_running(self) -> None:
        if self._child is not None and (status := self._child.poll()) is not None:
            self._schedule_restart(f"signal {-status}" if status < 0 else f"exit status {status}")
        elif self._child is None and self._back_off.is_due:
            try:
                self._start()
            except OSError as error:  # S3 must go on, even if the machine has no room for another process
                self._schedule_restart(str(error))

    def _schedule_restart(self, reason: str) -> None:
        self._child = None
        level, self._exit_level = self._exit_level, ERROR
        _log.log(level, f"{self._name}.exited", extra={"reason": reason, "restart_in_s": self._back_off.failed()})

    def _end(self, patience_s: float) -> None:
        if self._child is not None:
            with suppress(subprocess.TimeoutExpired):
                self._child.wait(patience_s)
            self._child.kill()
            self._child.wait()
