"""The background task that runs scheduled backups or safety copies. Each run is a process (bootstrap/backup_child.py)."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from bleepstore import runtime
from bleepstore.backup.schedule import Record, Schedule
from bleepstore.core.background import Background, Step
from bleepstore.core.clock.moment import Moment
from bleepstore.core.leases import ERROR_MAX_CHARS, ExpiringLease
from bleepstore.core.mode import RESTORED, Effect, Retired
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.util import logins
from bleepstore.util.child_python import start_module

CHILD: Final = "bleepstore.bootstrap.backup_child"
CHECK_EVERY_S: Final = 60.0
WATCH_EVERY_S: Final = 5.0
SILENCE_MAX_S: Final = 3_600.0  # a child that works reports its progress every few seconds
EXIT_MAX_S: Final = 10.0
OUTPUT_MAX_BYTES: Final = 8_192


@dataclass(slots=True)
class _NoCounters:
    pass


class _Failed(Exception):
    """A run has failed. The message is the reason."""


class ScheduleRunner(Background):
    """`settings` returns what the child reads from its standard input."""

    def __init__(self, store: Store, holder: str, schedule: Schedule, settings: Callable[[Record], bytes]) -> None:
        super().__init__(schedule.name, store, ExpiringLease(store, f"{schedule.name}.schedule", holder), _NoCounters())
        self._settings = settings
        self._schedule = schedule
        self._is_on_hold = False
        self.steps = [Step("run", self._run_if_due, min(CHECK_EVERY_S, schedule.every_s / 4))]

    def _run_if_due(self, now: Moment) -> bool:
        schedule, store = self._schedule, self._store
        was_on_hold, self._is_on_hold = self._is_on_hold, schedule.is_on_hold(store)
        if self._is_on_hold and not was_on_hold:
            self._log.warning(f"{self.name}.held", extra={"reason": RESTORED.message})
        if not self._is_on_hold and schedule.is_due(schedule.read(store), now.steady_ms):
            record = schedule.begin(store)
            try:
                result = self._run(record)
            except (_Failed, OSError) as error:
                reason = logins.masked_in(str(error))[:ERROR_MAX_CHARS]
                fields = {"reason": reason, "failures": record.attempts, "retry_s": schedule.retry_s(record)}
                self._log.warning(f"{self.name}.failed", extra=fields)
                schedule.fail(store, reason)
            else:
                self._log.info(f"{self.name}.finished", extra={"result": result})
                schedule.succeed(store)
        return False

    def _run(self, record: Record) -> str:
        """Run the child to its end, and return what it reports. Raises: _Failed, OSError."""
        child = runtime.offload(self._start, self._settings(record))
        try:
            output = self._follow(child)
            with suppress(subprocess.TimeoutExpired):
                runtime.offload_scan(child.wait, EXIT_MAX_S)
        finally:
            runtime.offload_scan(_end, child)
        lines = [line for line in output.splitlines() if line and not line.startswith("…")]  # without the progress
        if child.returncode == 0:
            return "; ".join(lines)
        # Only the error itself is kept, because the lines before it can name objects.
        _, has_error, error = "\n".join(["", *lines]).rpartition("\nbleepstore: ")
        raise _Failed(error if has_error else f"Its process ended with the status {child.returncode}.")

    def _start(self, settings: bytes) -> subprocess.Popen[bytes]:
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        child = start_module(CHILD, self.name, environ={**os.environ, "PYTHONIOENCODING": "utf-8"}, **pipes)
        assert child.stdin is not None
        with suppress(BrokenPipeError):
            child.stdin.write(settings)
            child.stdin.flush()
        return child

    def _follow(self, child: subprocess.Popen[bytes]) -> str:
        """Return the end of the child's output, and keep the lease until then. Raises: _Failed, Retired."""
        assert child.stdout is not None
        output, heard_s = b"", self._monotonic()
        renewed_s = heard_s
        while self._monotonic() - heard_s < SILENCE_MAX_S:
            with suppress(TimeoutError):
                runtime.wait_for_socket(child.stdout.fileno(), WATCH_EVERY_S, is_write=False)
                if not (received := os.read(child.stdout.fileno(), OUTPUT_MAX_BYTES)):
                    return output.decode(errors="replace")
                output, heard_s = (output + received)[-OUTPUT_MAX_BYTES:], self._monotonic()
            if self._store.mode.is_retired:
                raise Retired
            if self._monotonic() - renewed_s >= WATCH_EVERY_S:
                renewed_s = self._monotonic()
                with suppress(S3Error):  # the next renewal may succeed
                    if self._store.mode.refusal(Effect.CHANGE) or not self._take_lease(self._current_moment()):
                        raise _Failed("It was stopped, because this process no longer runs background work.")
        raise _Failed(f"It was stopped, because it made no progress for {SILENCE_MAX_S:.0f} s.")


def _end(child: subprocess.Popen[bytes]) -> None:
    child.kill()
    for pipe in filter(None, (child.stdin, child.stdout)):
        with suppress(BrokenPipeError):
            pipe.close()
    with suppress(subprocess.TimeoutExpired):  # a process can be stuck in a call to its disk
        child.wait(EXIT_MAX_S)
