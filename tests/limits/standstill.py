"""Measures how long one request blocks the other clients of a worker.

Health probes are sent continuously on a separate connection, so a blocked event loop always delays one of them. Each
wait is capped at the CPU time that the worker used during it, so other programs on the machine do not distort the
result.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Sequence
from typing import Self

from tests.support.process_tree import running_s
from tests.support.servers import RunningServer
from tests.system.server.wire import Answer, Wire, get

PROBE = get("/healthz")
REPLY_MAX_S = 120.0  # longer than any stall that a test should report
REST_S = 0.001  # so that the probes do not take the CPU from the server


class Probes:
    """Sends probes until the `with` block ends. `longest_s` is the longest wait."""

    def __init__(self, server: RunningServer) -> None:
        (self._worker_pid,) = server.worker_pids()
        self._wire = Wire(server.port)
        self._wire.sock.settimeout(REPLY_MAX_S)
        self._is_over = threading.Event()
        self._has_begun = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self.longest_s = 0.0

    def __enter__(self) -> Self:
        self._thread.start()
        assert self._has_begun.wait(10)
        return self

    def __exit__(self, *_: object) -> None:
        self._is_over.set()
        self._thread.join()
        self._wire.close()

    def _run(self) -> None:
        while not self._is_over.is_set():
            worked_s, began_s = running_s(self._worker_pid), time.monotonic()
            self._wire.send(PROBE)
            assert self._wire.answer().status == 200
            waited_s = time.monotonic() - began_s
            self.longest_s = max(self.longest_s, min(waited_s, running_s(self._worker_pid) - worked_s))
            self._has_begun.set()
            time.sleep(REST_S)


def longest_wait(server: RunningServer, requests: Sequence[bytes]) -> tuple[float, list[Answer]]:
    """Send requests one at a time, and return the longest wait of a probe and the responses.

    The server must have one worker.
    """
    with Wire(server.port) as wire, Probes(server) as probes:
        wire.sock.settimeout(REPLY_MAX_S)
        answers = []
        for request in requests:
            wire.send(request)
            answers.append(wire.answer())
    return probes.longest_s, answers
