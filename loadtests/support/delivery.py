"""Measure a feature that delivers each write to somewhere else, such as a webhook or a replica.

A `Feature` starts a server together with its receiver. `measure_round` then takes these measurements on new keys:

* `plain`: PUTs at full speed to a second server that does not use the feature.
* `held`: PUTs at full speed while the receiver is stopped, which leaves only the cost of the request itself.
* `catch_up`: the delivery of that backlog with no other load, which is the cost of delivery alone.
* `live`: PUTs at full speed while the receiver runs.
* `paced`: PUTs at half the rate of `live`, with the time from each response to the object's arrival.
"""

from __future__ import annotations

import os
import random
import secrets
import select
import signal
import socket
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from loadtests.support import conditions
from loadtests.support.checks import StageFailed
from loadtests.support.measure import Job, Result, measure, quantile
from loadtests.support.peers import Server
from tests.support.process_tree import cpu_s, tree
from tests.support.servers import boto_client

BUCKET = "events"
SIZE_BYTES = 1 << 10
PUTS_PER_S_MAX = 20_000  # requests prepared per second of measurement
POLL_S = 0.1
SILENCE_MAX_S = 15.0  # whatever has not arrived after a silence this long counts as lost


@dataclass(frozen=True)
class Setup:
    """A running server whose bucket BUCKET delivers every write.

    `arrivals` returns the keys that have arrived since its last call, with their times on CLOCK_MONOTONIC.
    `receiver_pid` is the main process of whatever receives them.
    """

    server: Server
    arrivals: Callable[[], Mapping[str, float]]
    receiver_pid: int


class Feature(Protocol):
    def __call__(self, name: str, directory: Path, flags: Sequence[str]) -> AbstractContextManager[Setup]:
        """Start the server `name` and its receiver. Only BleepStore takes the `flags`."""


@dataclass(frozen=True)
class Round:
    """The figures of one round. CPU times are the server's, for one PUT or one delivery."""

    plain_per_s: float
    plain_cpu_us: float
    held_per_s: float
    held_cpu_us: float
    catch_up_per_s: float
    catch_up_cpu_us: float
    live_per_s: float
    live_delivered_per_s: float  # the PUTs of `live`, divided by the time until the last of them had arrived
    paced_per_s: float
    paced_p50_ms: float
    paced_p99_ms: float
    lost: int


def create_bucket(server: Server) -> None:
    signer = server.signer
    boto_client(signer.endpoint, signer.access_key, signer.secret_key).create_bucket(Bucket=BUCKET)


def measure_round(plain: Server, setup: Setup, connections: int, duration_s: float) -> Round:
    """Take every measurement once. Raises: StageFailed if a PUT fails."""
    server, pid = setup.server, setup.server.target.pid or 0
    without, _, _ = _put_at_full_speed(plain, connections, duration_s)

    with _stopped(setup.receiver_pid):
        held, held_keys, _ = _put_at_full_speed(server, connections, duration_s)
        resumed_s, before_s = time.monotonic(), cpu_s(pid)
    caught_up = _wait_for(setup, held_keys)
    catch_up_cpu_s = cpu_s(pid) - before_s

    live, live_keys, began_s = _put_at_full_speed(server, connections, duration_s)
    delivered = _wait_for(setup, live_keys)

    acknowledged, paced_per_s = _put_paced(server, connections, duration_s, live.ops_per_s / 2)
    arrived = _wait_for(setup, list(acknowledged))
    # An event can arrive before the client has read the response.
    delays_ms = sorted(max(0.0, at_s - acknowledged[key]) * 1e3 for key, at_s in arrived.items())
    return Round(
        plain_per_s=without.ops_per_s,
        plain_cpu_us=without.server_cpu_us or 0.0,
        held_per_s=held.ops_per_s,
        held_cpu_us=held.server_cpu_us or 0.0,
        catch_up_per_s=_rate(caught_up, resumed_s),
        catch_up_cpu_us=catch_up_cpu_s / max(1, len(caught_up)) * 1e6,
        live_per_s=live.ops_per_s,
        live_delivered_per_s=min(live.ops_per_s, _rate(delivered, began_s)),
        paced_per_s=paced_per_s,
        paced_p50_ms=quantile(delays_ms, 0.50),
        paced_p99_ms=quantile(delays_ms, 0.99),
        lost=len(held_keys) + len(live_keys) + len(acknowledged) - len(caught_up) - len(delivered) - len(arrived),
    )


def _puts(server: Server, count: int) -> tuple[Job, list[str]]:
    """Return PUTs of new keys in random order, and those keys."""
    folder = secrets.token_hex(4)
    keys = [f"{folder}/{number:07d}" for number in range(count)]
    random.Random(count).shuffle(keys)
    heads = [server.signer.head("PUT", f"/{BUCKET}/{key}", SIZE_BYTES) for key in keys]
    conditions.settle()
    return Job("PUT", heads, os.urandom(SIZE_BYTES), repeats=False), keys


def _put_at_full_speed(server: Server, connections: int, duration_s: float) -> tuple[Result, list[str], float]:
    """Return the result, the keys that were written, and the time at which the PUTs began."""
    job, keys = _puts(server, int(PUTS_PER_S_MAX * duration_s))
    result, (sent,) = measure(server.target, job, connections, 1, duration_s)
    if result.errors:
        raise StageFailed(f"{result.errors} PUTs to {server.name} failed, the first: {result.first_error}")
    return result, keys[:sent], time.monotonic() - sent / result.ops_per_s


def _put_paced(server: Server, connections: int, duration_s: float, per_s: float) -> tuple[dict[str, float], float]:
    """Send PUTs on a fixed schedule. Return the time of each key's response, and the rate that was reached."""
    job, keys = _puts(server, max(1, int(per_s * duration_s)))
    acknowledged: dict[str, float] = {}
    with ExitStack() as stack:
        address = (server.target.host, server.target.port)
        idle = [stack.enter_context(socket.create_connection(address)) for _ in range(connections)]
        busy: dict[socket.socket, tuple[str, bytearray]] = {}
        began_s, sent = time.monotonic(), 0
        while len(acknowledged) < len(keys):
            wait_s = began_s + sent / per_s - time.monotonic() if idle and sent < len(keys) else SILENCE_MAX_S
            if wait_s <= 0:
                connection = idle.pop(0)
                connection.sendall(job.requests[sent] + job.body)
                busy[connection] = (keys[sent], bytearray())
                sent += 1
            for connection in select.select(busy, (), (), max(0.0, wait_s))[0]:
                key, response = busy[connection]
                received = connection.recv(4096)
                response += received
                if not received or not response.startswith(b"HTTP/1.1 200"[: len(response)]):
                    raise StageFailed(f"a PUT to {server.name} failed: {bytes(response[:300])!r}")
                if response.endswith(b"\r\n\r\n"):  # the response to a PUT has no body
                    acknowledged[key] = time.monotonic()
                    del busy[connection]
                    idle.append(connection)
    return acknowledged, len(keys) / (time.monotonic() - began_s)


def _wait_for(setup: Setup, keys: Sequence[str]) -> dict[str, float]:
    """Wait until these keys have arrived or nothing arrives any more. Return the times of those that arrived."""
    wanted, arrived = set(keys), dict[str, float]()
    heard_s = time.monotonic()
    while len(arrived) < len(wanted) and time.monotonic() - heard_s < SILENCE_MAX_S:
        time.sleep(POLL_S)
        if fresh := setup.arrivals():
            heard_s = time.monotonic()
            arrived |= {key: at_s for key, at_s in fresh.items() if key in wanted and key not in arrived}
    return arrived


def _rate(arrived: Mapping[str, float], since_s: float) -> float:
    return len(arrived) / (max(arrived.values()) - since_s) if arrived else 0.0


@contextmanager
def _stopped(pid: int) -> Iterator[None]:
    processes = tree(pid)
    try:
        for each in processes:
            os.kill(each, signal.SIGSTOP)
        yield
    finally:
        for each in processes:
            os.kill(each, signal.SIGCONT)
