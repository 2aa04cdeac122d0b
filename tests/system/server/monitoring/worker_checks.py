"""Checks the metrics and their port while workers start, pause and are replaced. tests/limits also times this."""

from __future__ import annotations

import os
import signal
import socket

import pytest

from tests.conftest import StartServer
from tests.support.launchers import IN_MEMORY
from tests.support.plain_http import status
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, eventually, wait_until
from tests.system.reliability.counting import samples, scrape
from tests.system.server.conftest import UNTIMED, Timed, paused


def start(start_server: StartServer, port: int, *args: str, workers: int = 1) -> RunningServer:
    engines = IN_MEMORY if workers == 1 else ()
    bind = ("--observability.metrics_bind", f"127.0.0.1:{port}")
    return start_server(*engines, *bind, *args, workers=workers)


def received(sock: socket.socket) -> bytes:
    """Read one small response from the socket."""
    sock.settimeout(PATIENCE_S)
    found = b""
    while b"\r\n\r\n" not in found:
        found += sock.recv(65_536)
    head, _, body = found.partition(b"\r\n\r\n")
    length = int(head.lower().partition(b"content-length: ")[2].partition(b"\r\n")[0])
    while len(body) < length:
        body += sock.recv(65_536)
    return head + body


def replace_workers_and_stop(start_server: StartServer, port: int, timed: Timed = UNTIMED) -> None:
    server = start(start_server, port, workers=2)
    before = server.worker_pids()
    for pid in before:
        os.kill(pid, signal.SIGKILL)
    assert eventually(lambda: len(server.worker_pids()) == 2 and not set(before) & set(server.worker_pids()))
    for _ in range(8):
        assert status(port, "/metrics") == 200
        assert status(server.port, "/metrics") == 404
    with socket.create_connection(("127.0.0.1", port)) as idle:
        idle.sendall(b"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n")
        assert b" 200 " in received(idle)
        with timed:
            assert server.terminate() == 0
        assert "worker.stopped_unfinished" not in server.log(), (
            "an idle connection of the metrics port held the stop up"
        )
    for each in (port, server.port):
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", each)).close()


def wait_for_workers(server: RunningServer) -> None:
    """Wait until every worker has finished starting."""
    wait_until(lambda: len(samples(scrape(server), "bleepstore_hub_lag_seconds")) == server.workers, "all workers")


def lags_with_one_halted(server: RunningServer) -> list[float]:
    """Pause one of two workers. Return both lags, sorted, as soon as they are more than a second apart."""
    wait_for_workers(server)

    def apart() -> list[float] | None:
        lags = sorted(samples(scrape(server), "bleepstore_hub_lag_seconds").values())
        return lags if lags[1] - lags[0] > 1.0 else None

    with paused(server.worker_pids()[0]):
        return wait_until(apart, "the lag of one worker to grow")


def replace_worker(server: RunningServer) -> None:
    """Kill the only worker, and wait until the master has started another."""
    (worker,) = server.worker_pids()
    os.kill(worker, signal.SIGKILL)
    assert eventually(lambda: server.worker_pids() not in ([], [worker]))
