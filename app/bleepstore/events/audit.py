"""Sends the audit log to webhooks and brokers.

Each worker has a queue in memory and a thread for each target, so a target that is away delays nothing else. What does
not fit into the queue, or is still in it when the worker stops, is dropped and counted (I18).
"""

from __future__ import annotations

import logging
import secrets
import threading
import time
from collections import deque
from collections.abc import Callable
from functools import partial
from itertools import islice
from typing import Final

from bleepstore import runtime
from bleepstore.config.values.targets import TargetSettings
from bleepstore.core.feature import Feature, Worker
from bleepstore.core.mode import Effect
from bleepstore.events.targets.base import Message, Refused, Target, TargetError
from bleepstore.events.targets.factory import build_target
from bleepstore.runtime import back_off

QUEUE_MAX_BYTES: Final = 16 << 20
BATCH_MAX: Final = 1_000
WEBHOOK_BATCH_MAX: Final = (
    500  # by default; a request for each record would cost as much as the request that it records
)
LINGER_S: Final = 0.2
RETRY_MAX_S: Final = 10.0
FLUSH_MAX_S: Final = 1.5
DROPS_LOG_INTERVAL_S: Final = 60.0
TOPIC: Final = "audit"

_log = logging.getLogger("bleepstore.observe")


class AuditTargets(Feature):
    def start(self, worker: Worker) -> None:
        assert worker.store.audit is not None
        senders = [each for each in worker.store.audit.destinations if isinstance(each, Sender)]
        for sender in senders:
            # Even a read-only store is audited.
            worker.run("audit_target", Effect.NONE, sender.run_forever)
        worker.store.tasks.on_exit.append(partial(runtime.gather, [each.flush for each in senders], len(senders)))


class Sender:
    """A destination of the audit log. Any thread may call it with a line."""

    def __init__(
        self, settings: TargetSettings, count_dropped: Callable[[int], object], max_bytes: int = QUEUE_MAX_BYTES
    ) -> None:
        defaults = {"batch_max": WEBHOOK_BATCH_MAX} if settings.type == "webhook" else {}
        self._settings = settings._replace(options=tuple((defaults | dict(settings.options)).items()))
        self._count_dropped = count_dropped
        self._lock = threading.Lock()
        self._lines: deque[bytes] = deque()
        self._room_bytes = max_bytes
        self._dropped = self._unlogged = 0  # since they were last counted, and last logged
        self._logged_s = -DROPS_LOG_INTERVAL_S
        self._thread = runtime.Threads(1)
        self._target: Target | None = None
        self._sent = 0  # the number of lines that have left the queue
        self._refusal = ""  # the target's reason, if it has refused a line since the last entry in the log
        self._stream = ""  # distinguishes this process's message ids

    def __call__(self, line: bytes) -> None:
        with self._lock:
            if len(line) > self._room_bytes:
                self._dropped += 1
            else:
                self._room_bytes -= len(line)
                self._lines.append(line)

    def run_forever(self) -> None:
        failures = 0
        while True:
            try:
                self.send_waiting()
                if failures:
                    _log.info("audit.target_recovered", extra={"target": self._settings.id})
                failures = 0
            except Exception as error:  # a client library may raise anything, and the records must still be counted
                if not failures:
                    reason = error.reason if isinstance(error, TargetError) else type(error).__name__
                    _log.error("audit.target_failed", extra={"target": self._settings.id, "reason": reason})
                failures += 1
            runtime.sleep(back_off.pause_after(failures + 1, LINGER_S, RETRY_MAX_S))

    def send_waiting(self) -> None:
        """Send the lines that are waiting now. One that the target refuses is dropped. Raises: TargetError."""
        last = self._sent + len(self._lines)
        try:
            while self._sent < last:
                self._thread.offload(self._send_some)
                self._report_drops()
        finally:
            self._report_drops()

    def flush(self) -> None:
        """Give `run_forever` a moment to send the last lines, and count the others as dropped."""
        for pause_s in back_off.every(0.05, for_s=FLUSH_MAX_S):
            if not self._lines:
                break
            runtime.sleep(pause_s)
        with self._lock:
            self._dropped += len(self._lines)
        self._logged_s = -DROPS_LOG_INTERVAL_S
        self._report_drops()

    def _send_some(self) -> None:
        self._target = self._target or build_target(self._settings)
        stream = self._stream = self._stream or secrets.token_hex(8)
        with self._lock:
            lines = list(islice(self._lines, BATCH_MAX))
        messages = [
            Message(f"{stream}{at:016x}", line[:-1], stream, TOPIC) for at, line in enumerate(lines, self._sent)
        ]
        try:
            self._forget(self._target.send(messages))
        except Refused as error:
            self._forget(1, is_dropped=True)
            self._refusal = error.reason

    def _forget(self, count: int, *, is_dropped: bool = False) -> None:
        with self._lock:
            self._room_bytes += sum(len(self._lines.popleft()) for _ in range(count))
            self._sent += count
            self._dropped += count * is_dropped

    def _report_drops(self) -> None:
        with self._lock:
            dropped, self._dropped = self._dropped, 0
        self._count_dropped(dropped)
        self._unlogged += dropped
        if self._unlogged and (now_s := time.monotonic()) - self._logged_s >= DROPS_LOG_INTERVAL_S:
            _log.error(
                "audit.dropped", extra={"target": self._settings.id, "records": self._unlogged, "reason": self._refusal}
            )
            self._unlogged, self._logged_s, self._refusal = 0, now_s, ""
