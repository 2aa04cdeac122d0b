"""Tests for balancing connections across workers, evicting idle connections, and reusing greenlets."""

from __future__ import annotations

import weakref
from collections.abc import Callable
from contextlib import ExitStack, closing
from functools import partial
from typing import Any

import gevent
import gevent.event
import gevent.socket
import pytest

from bleepstore.runtime.greenlet_pool import IDLE_GREENLETS_MAX, GreenletPool
from bleepstore.server.http.balancing import SLOTS_MAX, ConnectionBalancer
from bleepstore.server.http.connection import Connection
from bleepstore.server.http.limits import WireLimits
from bleepstore.server.http.worker_state import Service
from tests.support.waiting import NEVER_S, PATIENCE_S, let_pass
from tests.system.server.application import application
from tests.system.server.conftest import SHORT_MS, SHORT_S, AppServer, StartApp
from tests.system.server.http.balance_checks import (
    UNEVEN_MAX,
    connect_beside_a_paused_worker,
    difference,
    pid_of,
    replace_the_fullest,
    spread,
    wires_to,
)
from tests.system.server.wire import get

# -- Balancing ---------------------------------------------------------------------------------------------------


def test_worker_is_ahead_while_another_has_fewer_connections() -> None:
    shares = ConnectionBalancer()
    first, second = shares.take([]), shares.take([0])
    assert (first, second) == (0, 1)
    assert not shares.is_ahead(first)
    shares.note(first, 1)
    assert shares.is_ahead(first)
    assert not shares.is_ahead(second)
    shares.note(second, 1)
    assert not shares.is_ahead(first)


def test_balancer_tolerates_a_small_imbalance_among_many_connections() -> None:
    shares = ConnectionBalancer()
    first, second = shares.take([]), shares.take([0])
    shares.note(second, 80)
    for held, leads in ((80, False), (90, False), (91, True)):
        shares.note(first, held)
        assert shares.is_ahead(first) is leads


def test_balancer_ignores_a_worker_that_has_exited() -> None:
    shares = ConnectionBalancer()
    for slot in range(3):
        assert shares.take(range(slot)) == slot
        shares.note(slot, slot)
    shares.give_back(0)
    assert not shares.is_ahead(1)
    assert shares.take([1, 2]) == 0
    assert shares.is_ahead(1)


def test_balancer_raises_when_all_slots_are_taken() -> None:
    with pytest.raises(ValueError, match="empty"):
        ConnectionBalancer().take(range(SLOTS_MAX))


@pytest.mark.full
def test_connections_are_spread_evenly_and_a_new_worker_catches_up(start_app: StartApp, opened: ExitStack) -> None:
    """A shared listener wakes every worker. Without balancing, the first worker would accept every connection.

    In this test a worker that is ahead waits for the other indefinitely, so the result does not depend on scheduling.
    """
    server = start_app(workers=2, constants={"http.accept.YIELDS_MAX": NEVER_S * 1_000})
    held = spread(server, opened)
    assert difference(held) <= UNEVEN_MAX
    kept = replace_the_fullest(server, held)
    assert difference(kept + spread(server, opened)) <= UNEVEN_MAX


@pytest.mark.full
def test_paused_worker_does_not_block_new_connections(shared_app: StartApp) -> None:
    """The paused worker has fewer connections than the other, but accepts none."""
    connect_beside_a_paused_worker(shared_app(workers=2))


# -- Eviction ----------------------------------------------------------------------------------------------------


@pytest.mark.full
def test_full_worker_evicts_the_longest_idle_connections(start_app: StartApp, opened: ExitStack) -> None:
    server = start_app(limits={"connections_max": 40, "evictable_after_ms": SHORT_MS})
    wires = wires_to(server, 39, opened)  # with the fortieth, the worker may start evicting
    for wire in wires:
        pid_of(wire)
    let_pass(SHORT_S)
    wires += wires_to(server, 1, opened)
    assert server.get("/x").status == 200
    assert all(wire.is_closed() for wire in wires[:32])
    for wire in wires[32:]:
        pid_of(wire)


@pytest.mark.full
def test_full_worker_keeps_recently_active_connections(start_app: StartApp, opened: ExitStack) -> None:
    *wires, late = wires_to(start_app(limits={"connections_max": 4}), 5, opened)
    late.send(get("/x"))
    for _ in range(10):
        assert [pid_of(wire) for wire in wires], "who asks again and again is served"
    assert not late.has_input()
    for wire in wires:
        wire.close()
    assert late.answer().status == 200


@pytest.mark.parametrize("requests_served", [0, 1])
def test_timed_out_connection_is_served_if_a_request_has_just_arrived(opened: ExitStack, requests_served: int) -> None:
    """Two connections have timed out, but one of them has a new request that the event loop has not seen yet."""
    service = Service(application, WireLimits())
    opened.enter_context(closing(service._idle_watch))
    service._idle_watch.stop()  # the test decides when the service checks for timeouts
    clients = []
    for _ in range(2):
        ours, theirs = map(opened.enter_context, gevent.socket.socketpair())
        theirs.settimeout(PATIENCE_S)
        connection = Connection(ours, "", {}, service)
        connection.start()
        connection.idle_since, connection.requests_served = -NEVER_S, requests_served
        clients.append(theirs)
    asking, silent = clients
    asking.sendall(get("/turn", "Connection: close"))
    service._end_overdue()
    assert silent.recv(1) == b""
    assert asking.recv(4_096).startswith(b"HTTP/1.1 200 ")
    assert service.is_empty.wait(PATIENCE_S)


# -- The greenlet pool -------------------------------------------------------------------------------------------


@pytest.fixture
def runners() -> GreenletPool:
    return GreenletPool(gevent.get_hub())


def in_the_hub(*functions: Callable[[], object]) -> None:
    """Call the functions in order from an event loop callback, and wait until the last one has returned."""
    done = gevent.event.Event()

    def call() -> None:
        for function in functions:
            function()
        done.set()

    gevent.get_hub().loop.run_callback(call)
    assert done.wait(PATIENCE_S)


def test_pooled_greenlet_is_reused(runners: GreenletPool) -> None:
    seen: list[Any] = []
    in_the_hub(*[partial(runners.run, lambda: seen.append(gevent.getcurrent()))] * 3)
    assert len(seen) == 3
    assert len(set(map(id, seen))) == 1


def test_waiting_greenlet_yields_to_the_callback_and_resumes_later(runners: GreenletPool) -> None:
    order: list[str] = []
    free, woken = gevent.event.Event(), gevent.event.Event()

    def waiting() -> None:
        order.append("begun")
        free.wait()
        order.append("woken")
        woken.set()

    in_the_hub(partial(runners.run, waiting), partial(order.append, "returned"))
    free.set()
    assert woken.wait(PATIENCE_S)
    assert order == ["begun", "returned", "woken"]


def test_exception_is_reported_to_the_hub_and_the_pool_keeps_working(
    runners: GreenletPool, monkeypatch: pytest.MonkeyPatch
) -> None:
    faults: list[Any] = []
    seen: list[int] = []
    monkeypatch.setattr(gevent.get_hub(), "handle_error", lambda *fault: faults.append(fault[1]))
    in_the_hub(partial(runners.run, lambda: 1 // 0), partial(runners.run, partial(seen.append, 1)))
    assert faults == [ZeroDivisionError]
    assert seen == [1]


def test_idle_greenlet_keeps_no_reference_to_its_last_request(runners: GreenletPool) -> None:
    class Request:
        def serve(self) -> None:
            """Return without waiting."""

    gone = []

    def serve_one() -> None:
        request = Request()
        gone.append(weakref.ref(request))
        runners.run(request.serve)

    in_the_hub(serve_one, serve_one)
    assert [each() for each in gone] == [None, None]


def test_pool_limits_the_number_of_idle_greenlets(runners: GreenletPool) -> None:
    free = gevent.event.Event()
    in_the_hub(*[partial(runners.run, free.wait)] * (IDLE_GREENLETS_MAX + 10))
    free.set()
    in_the_hub()  # the loop wakes all pooled greenlets first
    assert len(runners._idle) == IDLE_GREENLETS_MAX


@pytest.mark.full
@pytest.mark.parametrize("seconds", [0, 0.001])
@pytest.mark.parametrize("fails", ["", "&fails"])
def test_context_does_not_leak_between_requests(app_server: AppServer, seconds: float, fails: str) -> None:
    """No context leaks on the same or another connection, whether the earlier request waited, succeeded or failed."""
    for number in range(20):
        app_server.get(f"/own?note=first-{number}&seconds={seconds}{fails}")
    with app_server.wire() as wire:
        wire.send(b"".join(get(f"/own?note=n{number}&seconds={seconds}") for number in range(20)))
        answers = [wire.answer().json for _ in range(20)]
    assert [each["left"] for each in answers] == [f"n{number}" for number in range(20)]
    assert [each["found"] for each in answers] == [None] * 20
