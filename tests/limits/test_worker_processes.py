"""Measures how soon the server stops, replaces a worker and regains its data directory (R-03, R-17, R-32)."""

from __future__ import annotations

import signal
from pathlib import Path

from tests.conftest import StartServer
from tests.limits.conftest import Figure
from tests.limits.laps import Laps
from tests.support.ports import free_port
from tests.system.server import conftest as apps
from tests.system.server.conftest import StartApp
from tests.system.server.monitoring.worker_checks import replace_workers_and_stop
from tests.system.server.processes.lock_checks import LOCAL, kill_the_master_alone, start_twice
from tests.system.server.processes.process_checks import (
    flood,
    interrupt,
    kill_the_master,
    kill_workers,
    stand_still,
    stop_in_flight,
)

start_app = apps.start_app


def test_sigterm_stops_the_server_soon_after_its_last_response(
    start_app: StartApp, tmp_path: Path, figure: Figure
) -> None:
    closed, ended = Laps(), Laps()
    stop_in_flight(start_app(workers=2), tmp_path / "released", closed, ended)
    figure("SIGTERM closes an idle connection", closed[0], "s", at_most=0.5)
    figure("SIGTERM ends a server with 27 requests in flight", ended[0], "s", at_most=3)


def test_endless_request_does_not_block_shutdown(start_app: StartApp, figure: Figure) -> None:
    for number, bound_s in ((signal.SIGTERM, 2.5), (signal.SIGINT, 1.5)):
        server, took = start_app(shutdown_timeout_s=3), Laps()
        with took:
            interrupt(server, server.pid, signal_number=number)
            assert server.wait() == 0
        figure(f"{number.name} ends a server with an endless request (timeout 3 s)", took[0], "s", at_most=bound_s)
        assert ("worker.stopped_unfinished" in server.log()) == (number == signal.SIGTERM)


def test_idle_metrics_connection_does_not_block_shutdown(start_server: StartServer, figure: Figure) -> None:
    took = Laps()
    replace_workers_and_stop(start_server, free_port(), took)
    figure("SIGTERM ends a server with an idle metrics connection", took[0], "s", at_most=5)


def test_killed_processes_are_noticed_soon(start_app: StartApp, figure: Figure) -> None:
    server, replaced, ended = start_app(workers=2), Laps(), Laps()
    kill_workers(server, replaced)
    figure("a killed worker is replaced", max(replaced), "s", at_most=2)
    with ended:
        kill_the_master(server)
    figure("workers end after their master was killed", ended[0], "s", at_most=0.6)


def test_stuck_worker_is_replaced_quickly(start_app: StartApp, figure: Figure) -> None:
    server, took = start_app(settings={"timeout": 2}), Laps()
    with took:
        stand_still(server)
    figure("a stuck worker is replaced (heartbeat timeout 2 s)", took[0], "s", at_most=8)
    assert "in stuck" in server.log()
    assert server.get("/x").status == 200


def test_connection_flood_delays_a_new_client_only_briefly(start_app: StartApp, figure: Figure) -> None:
    took = Laps()
    flood(start_app(descriptors=256, limits={"evictable_after_ms": 200}), took)
    figure("a request behind 500 silent connections, with 256 descriptors", took[0], "s", at_most=5)


def test_a_second_server_on_the_same_data_gives_up_soon(start_server: StartServer, figure: Figure) -> None:
    took = Laps()
    start_twice(start_server, took)
    figure("a second server on the same data gives up", took[0], "s", at_most=10)


def test_server_restarts_quickly_after_only_the_master_is_killed(start_server: StartServer, figure: Figure) -> None:
    server, starts_s = start_server(*LOCAL), []
    for _ in range(2):
        kill_the_master_alone(server)
        starts_s.append(server.start().started_s)
    figure("restart after the master was killed", max(starts_s), "s", at_most=3)
