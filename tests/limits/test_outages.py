"""Measures client waits during outages: locked database, hanging storage service, suspended command, full disk."""

from __future__ import annotations

import os
import statistics
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.conftest import StartServer
from tests.limits.conftest import Figure
from tests.support.fault_proxy import FaultProxy
from tests.support.process_tree import queued_s
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until
from tests.system.reliability.caller import Caller
from tests.system.reliability.commands import service_checks as hanging_back_end, suspension_checks as stopped
from tests.system.reliability.outages import (
    full_disk_checks as full_disk,
    gateway_checks as hanging_gateway,
    locked_database_checks as locked,
)

HOLD_S = 3.0
PAUSE_S = 0.002  # between probes, so that probing does not keep the server's core busy

disk, gateway, proxy = full_disk.disk, hanging_gateway.gateway, hanging_gateway.proxy  # fixtures


class Stopwatch:
    """Times `with stopwatch():` blocks, excluding the time that the processes `pids` spent waiting for a CPU."""

    def __init__(self, pids: Sequence[int] = ()) -> None:
        self.laps_s: list[float] = []
        self._pids = pids

    @contextmanager
    def __call__(self) -> Iterator[None]:
        queued_before_s, began_s = sum(map(queued_s, self._pids)), time.monotonic()
        yield
        took_s = time.monotonic() - began_s
        # The sum can decrease if a thread has exited.
        took_s -= max(0.0, sum(map(queued_s, self._pids)) - queued_before_s)
        self.laps_s.append(max(took_s, 0.0))

    @property
    def longest_s(self) -> float:
        return max(self.laps_s)


def for_about(seconds: float) -> Iterator[None]:
    until_s = time.monotonic() + seconds
    while time.monotonic() < until_s:
        yield
        time.sleep(PAUSE_S)


def test_reads_stay_fast_while_the_database_is_locked(start_server: StartServer, figure: Figure) -> None:
    """R-13: a request is always in flight, so a blocked gevent hub would delay one of them."""
    server = locked.filled(start_server())
    pids = [os.getpid(), *server.worker_pids()]
    gets, probes, writes = Stopwatch(pids), Stopwatch(pids), Stopwatch()

    def write(target: str) -> int:
        with writes():
            return locked.put(server, target).status

    with ThreadPoolExecutor(len(locked.WAITING)) as pool, locked.held(server), Caller(server) as caller:
        statuses = pool.map(write, locked.WAITING)
        for _ in for_about(HOLD_S):
            for target in ("/bucket/inline", "/bucket/blob"):
                with gets():
                    assert caller.call("GET", target).status == 200
            with probes():
                assert locked.ask(server, "/healthz") == 200
    assert set(statuses) == {200}
    p99_s = statistics.quantiles(gets.laps_s, n=100)[98]
    figure("GET while the database is locked, p99", p99_s * 1_000, "ms", at_most=100)
    figure("slowest read while the database is locked", max(gets.longest_s, probes.longest_s) * 1_000, "ms", at_most=50)
    figure(f"PUT while the database is locked for {HOLD_S:g} s", writes.longest_s, "s", at_most=HOLD_S + 1)


def test_writes_to_a_locked_database_are_rejected_in_time(start_server: StartServer, figure: Figure) -> None:
    """R-13."""
    server, refusal, recovery = locked.filled(start_server()), Stopwatch(), Stopwatch()
    with locked.held(server):
        with refusal():
            locked.refuse_writes(server)
        assert locked.ask(server, "/readyz") == 503
    with recovery():
        wait_until(lambda: locked.ask(server, "/readyz") == 200, "the server to be ready")
    figure("refusal of a PUT while the database is locked", refusal.longest_s, "s", at_most=locked.WAIT_MAX_S + 2)
    figure("ready again after the database was locked", recovery.longest_s, "s", at_most=3)


def test_a_gateway_serves_small_objects_while_its_service_hangs(
    gateway: RunningServer, proxy: FaultProxy, figure: Figure
) -> None:
    hanging_gateway.let_the_service_hang(gateway, proxy)
    stopwatch = Stopwatch()
    with Caller(gateway) as caller:
        for _ in for_about(3):
            with stopwatch():
                hanging_gateway.use_the_metadata(gateway, caller)
    figure("small PUT, GET and probe while the storage service hangs", stopwatch.longest_s, "s", at_most=2)


def test_the_main_backend_serves_while_another_hangs(start_server: StartServer, tmp_path: Path, figure: Figure) -> None:
    case, stopwatch = hanging_back_end.ServiceCase(start_server, tmp_path), Stopwatch()
    hanging_back_end.let_the_service_hang(case)
    for _ in for_about(2):
        with stopwatch():
            hanging_back_end.use_the_main_back_end(case)
    figure("PUT, GET and listing while another backend hangs", stopwatch.longest_s, "s", at_most=1)


def test_suspended_command_does_not_block_writes(start_server: StartServer, tmp_path: Path, figure: Figure) -> None:
    stop, write = Stopwatch(), Stopwatch()
    assert stopped.is_free_when_stopped(stopped.COMMAND, tmp_path / "metadata.db", stop)
    stopped.write_beside_a_stopped_move(start_server, tmp_path, write)
    figure("Ctrl-Z takes effect after a command's write", stop.longest_s - stopped.TURN_S, "s", at_most=5)
    figure("PUT beside a move-bucket that was stopped by Ctrl-Z", write.longest_s, "s", at_most=2)


@pytest.mark.parametrize("backend", ["local", "sqlite"])
def test_writes_work_again_soon_after_a_full_disk(
    disk: Path, start_server: StartServer, figure: Figure, backend: str
) -> None:
    """R-11."""
    recovery = Stopwatch()
    full_disk.fill_again_and_again(disk, start_server, backend, (0, 2), recovery)
    figure(f"first write after a full disk, {backend} backend", recovery.longest_s, "s", at_most=5)
