"""Measures how evenly workers share connections, and how evenly the connections of one worker share its time."""

from __future__ import annotations

import statistics
import threading
import time
from contextlib import ExitStack

import gevent
import pytest

from bleepstore.server.http.next_tick import NextTick
from tests.conftest import StartServer
from tests.limits.conftest import Figure
from tests.limits.laps import Laps
from tests.system.server import conftest as apps
from tests.system.server.conftest import StartApp
from tests.system.server.fast_path.ways import stream_of
from tests.system.server.http.balance_checks import (
    TURNS,
    UNEVEN_MAX,
    connect_beside_a_paused_worker,
    difference,
    replace_the_fullest,
    requests_for,
    spread,
)
from tests.system.server.wire import Wire, get

start_app = apps.start_app

BUSY_S = 0.02
GREED = 1_000


def test_connections_are_spread_evenly(start_app: StartApp, figure: Figure) -> None:
    server, differences, took = start_app(workers=2), [], Laps()
    for _ in range(5):
        with ExitStack() as opened:
            differences.append(difference(spread(server, opened)))
    figure("imbalance of 16 connections on two workers", statistics.median(differences), "", at_most=UNEVEN_MAX)
    with ExitStack() as opened:
        held = replace_the_fullest(server, spread(server, opened)) + spread(server, opened)
    figure("imbalance of connections after a worker was replaced", difference(held), "", at_most=UNEVEN_MAX)
    with took:
        connect_beside_a_paused_worker(server)
    figure("16 new connections are served beside a stuck worker", took[0], "s", at_most=1.5)


def test_client_that_pipelines_one_request_ahead_does_not_block_others(start_app: StartApp, figure: Figure) -> None:
    """Without fair scheduling, no other client would be served for 1.5 s."""
    server, waited = start_app(), Laps()
    with server.wire() as patient, server.wire() as hasty:
        server.catch_up()
        ahead = threading.Thread(target=_keep_ahead, args=(hasty,))
        ahead.start()
        try:
            time.sleep(5 * BUSY_S)  # until the busy client is under way
            with waited:
                patient.send(get("/process"))
                patient.answer()
        finally:
            ahead.join()
    figure("a request beside a client that keeps the worker busy", waited[0], "s", at_most=20 * BUSY_S)


def _keep_ahead(wire: Wire) -> None:
    request = get(f"/stuck?seconds={BUSY_S}")
    wire.send(request)
    time.sleep(BUSY_S / 4)  # while the first request is being served
    for _ in range(73):
        wire.send(request)
        wire.answer()
    wire.answer()


@pytest.mark.parametrize("short_way", ["true", "false"])
def test_deeply_pipelining_clients_do_not_starve_others(
    start_server: StartServer, figure: Figure, short_way: str
) -> None:
    """One client waits for each response, while three others have each pipelined a thousand requests."""
    server = start_server(environ={"BLEEPSTORE_SERVER_SHORT_WAY": short_way})
    (request,) = requests_for(server, "k")
    greedy = [threading.Thread(target=stream_of, args=(server.port, request * GREED)) for _ in range(3)]
    answered = 0
    with Wire(server.port) as patient:
        patient.send(request)
        patient.answer()
        for each in greedy:
            each.start()
        while any(each.is_alive() for each in greedy):
            patient.send(request)
            assert patient.answer().status == 200
            answered += 1
    figure(f"answers beside 3,000 pipelined requests (short_way: {short_way})", answered, "", at_least=GREED / 20)


def test_waiting_for_the_next_loop_iteration_takes_microseconds(figure: Figure) -> None:
    """A timer would cost 50 µs on the fastest machines, and milliseconds on others."""
    turns, rounds = NextTick(gevent.get_hub()), Laps()
    for _ in range(20):
        with rounds:
            for _ in range(TURNS):
                turns.wait_for_next()
    gevent.sleep(0.001)  # this test is running inside the last tick, which has to finish
    figure("one turn of a worker's event loop", min(rounds) / TURNS * 1e6, "µs", at_most=30)
