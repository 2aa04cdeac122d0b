"""Tests for the master and its workers: what a fork inherits, shutdown, and killed processes (R-17, R-32)."""

from __future__ import annotations

import os
import signal
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from tests.support.waiting import NEVER_S, attempts, eventually, takes_at_least, wait_until
from tests.system.server.conftest import SHORT_MS, AppServer, StartApp
from tests.system.server.processes.process_checks import (
    flood,
    interrupt,
    kill_the_master,
    kill_workers,
    refuses_connections,
    stand_still,
    stop_in_flight,
    targets,
)
from tests.system.server.wire import get


def test_the_master_has_no_hub_no_thread_and_no_control_socket(shared_app: StartApp) -> None:
    server = shared_app(workers=2)
    assert server.get("/x").status == 200
    assert "Threads:\t1\n" in Path(f"/proc/{server.pid}/status").read_text()
    assert not [target for target in targets(server.pid) if "event" in target]
    assert len([target for target in targets(server.pid) if target.startswith("socket:")]) == 1
    for pid in server.worker_pids():
        assert eventually(partial(_has_hub, pid)), "every worker has a hub of its own"


def _has_hub(pid: int) -> bool:
    return len([target for target in targets(pid) if "eventpoll" in target]) == 1


def test_worker_sets_the_switch_interval_freezes_gc_and_is_not_monkey_patched(app_server: AppServer) -> None:
    inside = app_server.get("/process").json
    assert inside["switch_interval_s"] == 0.0005
    assert inside["frozen"] > 1_000
    assert not inside["is_patched"]


# -- Stopping ----------------------------------------------------------------------------------------------------


def test_sigterm_finishes_in_flight_requests_and_closes_idle_connections(start_app: StartApp, tmp_path: Path) -> None:
    """R-32: slow responses, long downloads and half-sent uploads complete. Idle connections close immediately."""
    stop_in_flight(start_app(workers=2), tmp_path / "released")


@pytest.mark.ci
def test_connections_in_the_backlog_are_served_during_shutdown(start_app: StartApp, opened: ExitStack) -> None:
    """Closing a listener resets the connections in its backlog, even if their clients have already sent requests."""
    server = start_app()
    (pid,) = server.worker_pids()
    with server.paused():
        waiting = [opened.enter_context(server.wire()) for _ in range(100)]
        for wire in waiting:
            wire.send(get("/turn"))
        os.kill(server.pid, signal.SIGTERM)
        wait_until(lambda: _is_pending(pid, signal.SIGTERM), "the master to pass the signal on")
    assert {wire.answer().status for wire in waiting} == {200}
    opened.close()
    assert server.wait() == 0


def _is_pending(pid: int, signal_number: int) -> bool:
    mask = Path(f"/proc/{pid}/status").read_text().partition("ShdPnd:")[2].split()[0]
    return bool(int(mask, 16) >> (signal_number - 1) & 1)


@pytest.mark.full
def test_shutdown_aborts_a_request_that_exceeds_the_timeout(start_app: StartApp) -> None:
    """The worker gives up after half of the one-second timeout.

    The test first signals only the worker, so that the master cannot be the one that ends it.
    """
    server = start_app(shutdown_timeout_s=1)
    with takes_at_least(0.5):
        interrupt(server, *server.worker_pids(), signal_number=signal.SIGTERM)
    assert "worker.stopped_unfinished" in server.log()
    with takes_at_least(0.5):
        interrupt(server, server.pid, signal_number=signal.SIGTERM)
    assert server.wait() == 0


@pytest.mark.ci
def test_first_request_of_a_new_connection_is_served_during_shutdown(start_app: StartApp) -> None:
    server = start_app()
    with server.wire() as late:
        server.catch_up()
        os.kill(server.pid, signal.SIGTERM)
        assert eventually(lambda: refuses_connections(server.port))
        late.send(get("/x"))
        assert late.answer().header("connection") == "close"
    assert server.wait() == 0


@pytest.mark.full
def test_silent_new_connection_does_not_block_shutdown(start_app: StartApp) -> None:
    server = start_app(limits={"fresh_grace_ms": SHORT_MS})
    with server.wire() as never:
        assert server.terminate() == 0
        assert never.is_closed()


@pytest.mark.ci
def test_sigint_stops_the_server_immediately(start_app: StartApp) -> None:
    server = start_app()
    interrupt(server, server.pid, signal_number=signal.SIGINT)
    assert server.wait() == 0


# -- Dying -----------------------------------------------------------------------------------------------------


@pytest.mark.full
def test_a_killed_worker_is_replaced_while_others_serve(start_app: StartApp) -> None:
    """R-03 at process level: the worker is replaced, and other clients are unaffected."""
    kill_workers(start_app(workers=2))


@pytest.mark.ci
def test_workers_exit_immediately_when_the_master_dies(start_app: StartApp) -> None:
    """No orphaned worker keeps the port from the next server.

    Workers notice without waiting for their next heartbeat.
    """
    server = start_app(workers=2, constants={"worker.HEARTBEAT_S": NEVER_S})
    assert server.get("/x").status == 200
    kill_the_master(server)


@pytest.mark.full
def test_hung_worker_is_replaced(start_app: StartApp) -> None:
    stand_still(start_app(settings={"timeout": 2}))


@pytest.mark.full
def test_aborted_worker_logs_its_stack_trace(start_app: StartApp) -> None:
    """The master sends SIGABRT when a worker's heartbeat has stopped."""
    server = start_app()
    interrupt(server, *server.worker_pids(), signal_number=signal.SIGABRT, view="/stuck")
    assert "worker.stood_still" in server.log()
    assert "in stuck" in server.log()
    assert server.get("/x").status == 200


# -- Signals ---------------------------------------------------------------------------------------------------


@pytest.mark.ci
def test_sigusr2_is_logged_and_ignored(app_server: AppServer) -> None:
    pids = app_server.worker_pids()
    os.kill(app_server.pid, signal.SIGUSR2)
    assert eventually(lambda: "SIGUSR2" in app_server.log())
    assert app_server.worker_pids() == pids, "no second master was forked"
    assert app_server.get("/x").status == 200


@pytest.mark.ci
def test_sighup_replaces_the_workers_without_a_failed_request(start_app: StartApp) -> None:
    server = start_app(workers=2)
    before = set(server.worker_pids())
    os.kill(server.pid, signal.SIGHUP)
    for _ in attempts(pause_s=0.001):
        assert server.get("/x").status == 200
        if not before & set(server.worker_pids()):
            break
    assert not before & set(server.worker_pids())
    assert len(server.worker_pids()) == 2
    assert server.get("/x").status == 200


@pytest.mark.ci
@pytest.mark.parametrize("signal_number", [signal.SIGHUP, signal.SIGTTIN])
def test_signals_cannot_add_a_worker_with_a_single_process_engine(shared_app: StartApp, signal_number: int) -> None:
    server = shared_app(shared=False, workers=4)
    pids, refusals = server.worker_pids(), server.log().count("signal.refused")
    assert len(pids) == 1
    os.kill(server.pid, signal_number)
    assert eventually(lambda: server.log().count("signal.refused") > refusals)
    assert server.worker_pids() == pids


@pytest.mark.full
def test_max_requests_is_honoured_without_a_failed_request(start_app: StartApp) -> None:
    server = start_app(workers=2, settings={"max_requests": 20}, constants={"worker.HEARTBEAT_S": 0.05})
    served = set()
    for _ in attempts(pause_s=0.002):
        served.add(server.get("/x").json["pid"])
        if len(served) > 3:
            break
    assert len(served) > 3


# -- Descriptors -----------------------------------------------------------------------------------------------


@pytest.mark.full
def test_worker_survives_more_idle_connections_than_file_descriptors(start_app: StartApp) -> None:
    """R-17: with 256 file descriptors and 500 silent connections, a new client is still served."""
    flood(start_app(descriptors=256, limits={"evictable_after_ms": 0}))


@pytest.mark.full
def test_busy_connections_are_never_evicted_for_new_ones(start_app: StartApp, opened: ExitStack) -> None:
    server = start_app(limits={"connections_max": 4, "evictable_after_ms": 0})
    with server.paused():  # so that no connection is idle before its request
        wires = [opened.enter_context(server.wire()) for _ in range(6)]
        for wire in wires:
            wire.send(get("/slow?seconds=0.25"))
            wire.wait_until_delivered()
    assert [wire.answer().status for wire in wires] == [200] * 6
