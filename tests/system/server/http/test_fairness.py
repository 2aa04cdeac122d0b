"""A worker serves its connections fairly, however fast one client is."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import ExitStack
from itertools import pairwise
from pathlib import Path
from typing import Any

import gevent
import pytest

from bleepstore.server.http.next_tick import NextTick
from tests.conftest import StartServer
from tests.support.servers import RunningServer
from tests.support.waiting import eventually
from tests.system.server.conftest import AppServer, announced, begin, paused
from tests.system.server.http.balance_checks import TURNS, requests_for
from tests.system.server.wire import Wire, get

AHEAD = 300
LANES = 4


def test_client_that_is_never_idle_does_not_block_others(
    app_server: AppServer, tmp_path: Path, opened: ExitStack
) -> None:
    """The client is always one request ahead, so it is never idle.

    Each request blocks the hub until its file exists.
    """
    patient, hasty = (opened.enter_context(app_server.wire()) for _ in range(2))
    files = [tmp_path / str(number) for number in range(3)]
    for file in files:
        opened.callback(file.touch)
    begin(hasty, f"/stuck?until={files[0]}")
    patient.send(get("/process"))
    patient.wait_until_delivered()
    for current, following in pairwise(files):
        hasty.send(announced(f"/stuck?until={following}"))
        current.touch()
        assert [hasty.answer().status, hasty.answer().status] == [200, 100]
    assert patient.answer().status == 200
    files[-1].touch()
    assert hasty.answer().status == 200


def test_one_request_per_connection_is_served_in_each_loop_iteration(app_server: AppServer) -> None:
    """This holds however many requests are waiting. The worker reads more only after it has served those it has."""
    request = get("/turn", "X: " + "a" * 8_000)
    with app_server.wire() as wire:
        wire.send(request * AHEAD)  # the kernel holds the short responses. Two threads may not share a TLS socket.
        turns = [wire.answer().json for _ in range(AHEAD)]
    assert all(later > earlier for earlier, later in pairwise(turns))


def test_pipelining_clients_are_served_in_lockstep(app_server: AppServer, opened: ExitStack) -> None:
    """The clients are served in lockstep, so none falls even one request behind."""
    lanes = [opened.enter_context(app_server.wire()) for _ in range(LANES)]
    app_server.catch_up()
    with app_server.paused():
        for lane in lanes:
            lane.send(get("/turn") * TURNS)
            lane.wait_until_delivered()
    turns = [[lane.answer().json for _ in range(TURNS)] for lane in lanes]
    assert len({served[0] for served in turns}) == 1
    assert len({served[-1] for served in turns}) == 1


@pytest.mark.ci
@pytest.mark.parametrize("short_way", ["true", pytest.param("false", marks=pytest.mark.full)])
def test_pipelining_clients_do_not_starve_a_single_request(
    start_server: StartServer, opened: ExitStack, short_way: str
) -> None:
    """A single request is served in the first loop iteration, although three other clients have each pipelined 100."""
    server = start_server("--server.log_format", "json", environ={"BLEEPSTORE_SERVER_SHORT_WAY": short_way})
    many, single = requests_for(server, "many", "single")
    batches = [[many] * TURNS, [single], [many] * TURNS, [many] * TURNS]
    wires = {opened.enter_context(Wire(server.port)): batch for batch in batches}
    for wire, batch in wires.items():
        for _ in range(3):  # so that the objects are cached
            wire.send(batch[0])
            assert wire.answer().status == 200
    with paused(*server.worker_pids()):
        for wire, batch in wires.items():
            wire.send(b"".join(batch))
            wire.wait_until_delivered()
    assert {wire.answer().status for wire, batch in wires.items() for _ in batch} == {200}
    count = sum(map(len, batches))
    assert eventually(lambda: len(_keys_read(server)) == 3 * len(wires) + count)
    assert "single" in _keys_read(server)[-count:][: len(wires)]


def _keys_read(server: RunningServer) -> list[str]:
    """Return the keys of all GetObject requests, in the order of the log."""
    events = [json.loads(line) for line in server.log().split("\n")[:-1] if line.startswith("{")]
    return [event["key"] for event in events if event.get("operation") == "GetObject"]


# -- NextTick on its own -----------------------------------------------------------------------------------------


@pytest.fixture
def hub() -> Iterator[Any]:
    """Yield this thread's gevent hub."""
    yield gevent.get_hub()
    gevent.sleep(0.001)  # the test itself may be running inside a tick, which has yet to finish


def test_rescheduled_callback_runs_in_the_next_loop_iteration(hub: Any) -> None:
    turns, seen = NextTick(hub), []

    def again() -> None:
        seen.append(hub.loop.iteration)
        if len(seen) < TURNS:
            turns.call_next(again)

    turns.call_next(again)
    while len(seen) < TURNS:
        turns.wait_for_next()
    assert all(later == earlier + 1 for earlier, later in pairwise(seen))


def test_failing_callback_does_not_stop_the_other_callbacks(hub: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    turns, seen, faults = NextTick(hub), [], []
    monkeypatch.setattr(hub, "handle_error", lambda *fault: faults.append(fault))
    turns.call_next(lambda: seen.append(1))
    turns.call_next(lambda: 1 // 0)
    turns.call_next(lambda: seen.append(2))
    turns.wait_for_next()
    assert seen == [1, 2]
    assert [fault[1] for fault in faults] == [ZeroDivisionError]


def test_loop_sleeps_when_no_callback_is_scheduled(hub: Any) -> None:
    turns = NextTick(hub)
    turns.wait_for_next()
    before = hub.loop.iteration
    gevent.sleep(0.02)
    assert hub.loop.iteration - before < 10
