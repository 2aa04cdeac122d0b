"""Measures how soon the master refuses to start or replaces a worker, and the memory and lag of idle workers."""

from __future__ import annotations

import time

import pytest

from tests.conftest import StartServer
from tests.limits.conftest import Figure
from tests.support.launchers import IN_MEMORY
from tests.support.metrics import scraped
from tests.system.server.monitoring.worker_checks import lags_with_one_halted, replace_worker, wait_for_workers
from tests.system.server.startup.port_checks import start_on_a_port_in_use


@pytest.mark.parametrize("option", ["--port", "--observability.metrics_bind"])
def test_start_up_fails_quickly_if_a_port_is_in_use(start_server: StartServer, figure: Figure, option: str) -> None:
    began_s = time.monotonic()
    start_on_a_port_in_use(start_server, option)
    figure(f"refusal of a start whose {option} is in use", time.monotonic() - began_s, "s", at_most=15)


def test_a_killed_worker_is_replaced_soon(start_server: StartServer, figure: Figure) -> None:
    server = start_server(*IN_MEMORY)
    began_s = time.monotonic()
    replace_worker(server)
    figure("new process for the only worker after kill -9", time.monotonic() - began_s, "s", at_most=5)


def test_idle_workers_report_little_memory_and_lag(start_server: StartServer, figure: Figure) -> None:
    server = start_server(workers=2)
    wait_for_workers(server)
    sizes = [value for (name, _), value in scraped(server).items() if name == "process_resident_memory_bytes"]
    figure("resident memory that an idle worker reports", max(sizes) / 1e6, "MB", at_most=500)
    figure("lag that a worker reports while another is stopped", lags_with_one_halted(server)[0], "s", at_most=1)
