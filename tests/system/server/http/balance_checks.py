"""Checks how workers share connections, and prepares requests that compete for one worker."""

from __future__ import annotations

import os
import signal
from collections import Counter
from contextlib import ExitStack

from tests.support.servers import RunningServer
from tests.support.signing import Draft, Keys, presign
from tests.support.waiting import wait_until
from tests.system.server.conftest import AppServer, paused
from tests.system.server.wire import Wire, get

CONNECTIONS = 16
UNEVEN_MAX = 4  # a worker that the kernel schedules later than the others gets less than its share
TURNS = 100


def wires_to(server: AppServer, count: int, opened: ExitStack) -> list[Wire]:
    return [opened.enter_context(server.wire()) for _ in range(count)]


def pid_of(wire: Wire) -> int:
    wire.send(get("/process"))
    return int(wire.answer().json["pid"])


def spread(server: AppServer, opened: ExitStack) -> Counter[int]:
    """Open connections, and return how many of them each worker has accepted."""
    held = Counter(pid_of(wire) for wire in wires_to(server, CONNECTIONS, opened))
    assert set(held) <= set(server.worker_pids())
    return held


def difference(held: Counter[int]) -> int:
    """Return the difference between the connection counts of the two workers."""
    return max(held.values()) - (min(held.values()) if len(held) == 2 else 0)


def replace_the_fullest(server: AppServer, held: Counter[int]) -> Counter[int]:
    """Kill the worker with the most connections, wait until its replacement accepts, and return the other's count."""
    before = server.worker_pids()
    dead = held.most_common(1)[0][0]
    os.kill(dead, signal.SIGKILL)
    wait_until(lambda: len(set(server.worker_pids()) - {dead}) == 2, "a new worker")
    wait_until(lambda: server.get("/process").json["pid"] not in before, "the new worker to answer")
    return Counter({pid: count for pid, count in held.items() if pid != dead})


def connect_beside_a_paused_worker(server: AppServer) -> None:
    still, other = server.worker_pids()
    with paused(still), ExitStack() as opened:
        assert spread(server, opened) == {other: CONNECTIONS}


def requests_for(server: RunningServer, *keys: str) -> list[bytes]:
    """Store small objects, and return a GET request for each."""
    client, signer = server.client(), Keys(server.access_key, server.secret_key)
    client.create_bucket(Bucket="turns")
    for key in keys:
        client.put_object(Bucket="turns", Key=key, Body=b"x" * 1_024)
    return [presign(Draft("GET", f"/turns/{key}"), signer).wire() for key in keys]
