"""Disables and enables an access key under load, and checks that every worker follows at once."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from itertools import cycle
from typing import NamedTuple

from bleepstore.core.identities import attachments, users
from bleepstore.domain.identities import User
from tests.support.identities import BY, identities_of
from tests.support.servers import RunningServer
from tests.support.signing import Draft, Keys, presign, sign
from tests.support.waiting import attempts
from tests.system.reliability.ticks import tick
from tests.system.server.wire import Wire

CLIENTS, CONNECTIONS = 8, 3  # CONNECTIONS is per client, and the connections are spread over the workers
SWITCHES = 100
BETWEEN = 100  # requests completed between two changes of the key's status


class Asked(NamedTuple):
    began: float
    ended: float
    status: int


class Switched(NamedTuple):
    began: float
    ended: float
    is_enabled: bool


def check_switches(server: RunningServer, count: int = SWITCHES) -> None:
    root = server.client()
    root.create_bucket(Bucket="switched")
    root.put_object(Bucket="switched", Key="k", Body=b"body")
    with identities_of(server) as identities:
        users.create_user(identities, BY, "ann", 1)
        attachments.attach_policy(identities, BY, User, "ann", "readonly")
        key, secret = users.create_key(identities, BY, "ann", 1)
        keys, asked, is_over = Keys(key.name, secret), [], threading.Event()
        with ThreadPoolExecutor(CLIENTS) as pool:
            clients = [pool.submit(_ask, server.port, keys, asked, is_over) for _ in range(CLIENTS)]
            try:
                switches = [Switched(0.0, tick(), True)]
                for number in range(count):
                    _wait_for(asked, len(asked) + BETWEEN)
                    began, is_enabled = tick(), bool(number % 2)
                    users.update_key(identities, BY, key.name, is_enabled=is_enabled)
                    switches.append(Switched(began, tick(), is_enabled))
                _wait_for(asked, len(asked) + BETWEEN)
            finally:
                is_over.set()
            for client in clients:
                client.result()
    _compare(asked, switches)


def _ask(port: int, keys: Keys, asked: list[Asked], is_over: threading.Event) -> None:
    """Request the object until `is_over` is set.

    Most requests are byte-identical, so the server caches them. Every eighth is signed afresh.
    """
    same = presign(Draft("GET", "/switched/k"), keys).wire()
    wires = [Wire(port) for _ in range(CONNECTIONS)]
    try:
        for number, wire in enumerate(cycle(wires)):
            if is_over.is_set():
                return
            request = same if number % 8 else sign(Draft("GET", "/switched/k"), keys).wire()
            began = tick()
            wire.send(request)
            status = wire.answer("GET").status
            asked.append(Asked(began, tick(), status))
    finally:
        for wire in wires:
            wire.close()


def _wait_for(asked: list[Asked], count: int) -> None:
    assert any(len(asked) >= count for _ in attempts(pause_s=0.001)), "the clients have stopped"


def _compare(asked: list[Asked], switches: list[Switched]) -> None:
    """Check the status of each request that ran entirely between two switches. Others may have either status."""
    wrong, judged = [], 0
    for now, after in zip(switches, [*switches[1:], Switched(float("inf"), float("inf"), True)], strict=True):
        between = [each for each in asked if now.ended < each.began and each.ended < after.began]
        judged += len(between)
        expected = 200 if now.is_enabled else 403
        wrong += [f"{each.status} {each.began - now.ended} ticks after" for each in between if each.status != expected]
    assert not wrong, f"{len(wrong)} of {judged} answers are wrong: {wrong[:5]}"
    assert len(asked) >= (len(switches) - 1) * BETWEEN
    assert judged >= len(switches) * (BETWEEN - CLIENTS)  # Each client may have started one request before the switch.
