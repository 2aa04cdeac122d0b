"""Tests for rate limits on real servers with two workers. Most tests freeze the clock, so their counts are exact."""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import cycle
from pathlib import Path
from typing import Any

import pytest

from tests.conftest import StartServer
from tests.support.exchange import exchange
from tests.support.metrics import metric
from tests.support.servers import RunningServer, boto_client
from tests.support.signing import Draft, Keys, anonymous, sign
from tests.support.waiting import NEVER_S, eventually
from tests.system.server.clocked import Clock
from tests.system.server.conftest import paused
from tests.system.server.monitoring.worker_checks import wait_for_workers
from tests.system.server.wire import Answer, Wire, get

USERS = [
    {"name": name, "id": digit * 64, "access_key": f"{name}-key", "secret_key": f"{name}-secret-key"}
    for name, digit in (("ann", "a"), ("bob", "b"))
]
ANN, BOB = (Keys(each["access_key"], each["secret_key"]) for each in USERS)
WITH_USERS = {"BLEEPSTORE_AUTH_USERS": json.dumps(USERS)}
ADDRESS_PER_S, USER_PER_S = 20, 30

Ask = Callable[..., list[Answer]]


@pytest.fixture(scope="module")
def clock(tmp_path_factory: pytest.TempPathFactory) -> Clock:
    return Clock(tmp_path_factory.mktemp("clock"))


@pytest.fixture(scope="module")
def limited(tmp_path_factory: pytest.TempPathFactory, clock: Clock) -> Iterator[RunningServer]:
    flags = (
        "--server.limits.address_requests_per_s", str(ADDRESS_PER_S), "--server.limits.user_requests_per_s", str(USER_PER_S),
        "--server.limits.keepalive_s", str(NEVER_S), "--server.trusted_proxies", "127.0.0.1",
    )  # fmt: skip
    server = RunningServer(
        tmp_path_factory.mktemp("limited") / "data", flags, workers=2, **clock.with_environ(WITH_USERS)
    )
    try:
        wait_for_workers(server.start())
        yield server
    finally:
        server.kill9()


@pytest.fixture(autouse=True)
def whole_limits(clock: Clock) -> None:
    clock.advance(1)


@pytest.fixture(scope="module")
def ask(limited: RunningServer) -> Iterator[Ask]:
    """Yield a function that alternates requests between the workers, one at a time, as they count without a lock."""
    first, second = limited.worker_pids()
    with wire_to(limited, first) as one, wire_to(limited, second) as other:

        def in_turn(requests: Sequence[bytes]) -> list[Answer]:
            answers = []
            for wire, data in zip(cycle((one, other)), requests):
                wire.send(data)
                answers.append(wire.answer())
            return answers

        yield in_turn


def wire_to(server: RunningServer, worker_pid: int) -> Wire:
    """Return a connection that this worker has accepted.

    All workers must have finished starting, because a starting worker may hold a lock.
    """
    with paused(*(pid for pid in server.worker_pids() if pid != worker_pid)):
        wire = Wire(server.port)
        wire.send(get("/healthz"))
        assert wire.answer().status == 200
    return wire


def read(keys: Keys | None, address: str, target: str = "/", method: str = "GET", body: bytes = b"") -> bytes:
    draft = Draft(method, target, [("X-Forwarded-For", address)], body)
    return (anonymous(draft) if keys is None else sign(draft, keys)).wire()


def statuses(answers: Sequence[Answer]) -> list[int]:
    return [answer.status for answer in answers]


def test_address_limit_is_shared_by_all_workers(limited: RunningServer, ask: Ask, clock: Clock) -> None:
    """The limit allows a burst of one second's worth of requests, and then the configured rate."""
    refusals, request = 'limited_requests_total{limit="address"}', read(ANN, "203.0.113.1")
    before = metric(limited, refusals)
    answers = ask([request] * 60)
    assert statuses(answers) == [200] * ADDRESS_PER_S + [503] * 40
    assert (answers[-1].code, answers[-1].header("retry-after")) == ("SlowDown", "1")
    assert statuses(ask([read(ANN, "203.0.113.2")])) == [200]
    assert metric(limited, refusals) - before == 40
    clock.advance(0.5)
    assert statuses(ask([request] * ADDRESS_PER_S)) == [200] * 10 + [503] * 10


def test_ipv6_network_counts_as_one_address(ask: Ask) -> None:
    answers = ask([read(None, f"2001:db8::{number:x}") for number in range(1, 61)])
    assert statuses(answers) == [403] * ADDRESS_PER_S + [503] * 40
    assert statuses(ask([read(None, "2001:db8:0:1::1")])) == [403]


def test_user_limit_applies_across_addresses(ask: Ask) -> None:
    addresses = [f"203.0.113.{number}" for number in range(1, 51)]
    assert statuses(ask([read(ANN, each) for each in addresses])) == [200] * USER_PER_S + [503] * 20
    assert statuses(ask([read(BOB, addresses[0])] * 5)) == [200] * 5
    # The per-user limit does not apply to anonymous callers.
    assert statuses(ask([read(None, each) for each in addresses])) == [403] * 50


def test_repeated_reads_count_once_towards_the_limits(limited: RunningServer, ask: Ask, clock: Clock) -> None:
    s3 = boto_client(limited.endpoint, ANN.access_key, ANN.secret_key)
    s3.create_bucket(Bucket="hot")
    s3.put_object(Bucket="hot", Key="k", Body=b"x" * 1_024)
    clock.advance(1)
    first, second = (read(ANN, address, "/hot/k") for address in ("203.0.113.7", "203.0.113.9"))
    assert statuses(ask([first] * 21)) == [200] * ADDRESS_PER_S + [503]
    clock.advance(1)
    assert statuses(ask([first] * 16 + [second] * 16)) == [200] * USER_PER_S + [503] * 2


def test_throttled_upload_leaves_the_connection_usable(ask: Ask) -> None:
    answers = ask([read(ANN, "203.0.113.8", "/none/k", "PUT", b"x" * 1_024)] * 40)
    assert statuses(answers) == [404] * ADDRESS_PER_S + [503] * 20


def test_health_and_metrics_are_not_limited(ask: Ask) -> None:
    assert ask([read(None, "203.0.113.3")] * (ADDRESS_PER_S + 1))[-1].status == 503
    for path in ("/healthz", "/readyz", "/health", "/metrics"):
        assert statuses(ask([read(None, "203.0.113.3", path)] * 10)) == [200] * 10, path


def test_sts_requests_are_throttled_in_the_sts_error_format(limited: RunningServer, ask: Ask) -> None:
    keys, body = Keys(limited.access_key, limited.secret_key), b"Action=GetCallerIdentity&Version=2011-06-15"
    form = ("Content-Type", "application/x-www-form-urlencoded")
    drafts = [Draft("POST", "/", [form, ("X-Forwarded-For", f"203.0.113.{n}")], body, service="sts") for n in range(31)]
    *passed, refused = ask([sign(draft, keys).wire() for draft in drafts])
    assert statuses(passed) == [200] * USER_PER_S
    assert (refused.status, refused.header("retry-after")) == (503, "1")
    assert refused.body.startswith(b"<ErrorResponse ")
    assert refused.code == "SlowDown"


@pytest.mark.full
def test_boto3_completes_throttled_requests_by_retrying(limited: RunningServer, clock: Clock) -> None:
    """The client retries as AWS recommends. Each rejection advances the clock a second, so seven cover all requests."""
    patient = boto_client(
        limited.endpoint, ANN.access_key, ANN.secret_key, retries={"mode": "standard", "total_max_attempts": 10}
    )
    refusals = []

    def note(response_dict: dict[str, Any], **_: Any) -> None:
        if response_dict["status_code"] == 503:
            refusals.append(response_dict)
            clock.advance(1)

    patient.meta.events.register("response-received.s3", note)
    patient.create_bucket(Bucket="patient")
    with ThreadPoolExecutor(8) as pool:
        bodies = {f"k{number}": b"%d" % number for number in range(60)}
        list(pool.map(lambda item: patient.put_object(Bucket="patient", Key=item[0], Body=item[1]), bodies.items()))
        found = pool.map(lambda key: patient.get_object(Bucket="patient", Key=key)["Body"].read(), bodies)
        assert list(found) == list(bodies.values())
    assert refusals


@pytest.mark.ci
def test_no_request_is_throttled_without_limits(server: RunningServer) -> None:
    request = read(Keys(server.access_key, server.secret_key), "203.0.113.4", "/?max-buckets=1")
    assert statuses(exchange(server.port, [("GET", request)] * 500)) == [200] * 500


def burst(server: RunningServer) -> set[int]:
    """Return the statuses of 50 requests that are sent without waiting for their responses."""
    request = read(Keys(server.access_key, server.secret_key), "203.0.113.5")
    return set(statuses(exchange(server.port, [("GET", request)] * 50)))


@pytest.mark.ci
@pytest.mark.parametrize("limit", ["address", pytest.param("user", marks=pytest.mark.full)])
def test_limit_refills_in_real_time_and_is_lifted_by_a_reload(
    start_server: StartServer, tmp_path: Path, limit: str
) -> None:
    settings = tmp_path / "settings.yaml"
    settings.write_text(f"server: {{limits: {{{limit}_requests_per_s: 1}}}}\n")
    server = start_server("--config", str(settings), workers=2)
    assert burst(server) == {200, 503}
    assert eventually(lambda: 200 in burst(server))
    old = set(server.worker_pids())
    settings.write_text(f"server: {{limits: {{{limit}_requests_per_s: 0}}}}\n")
    os.kill(server.pid, signal.SIGHUP)
    assert eventually(lambda: "reload.done" in server.log() and old.isdisjoint(server.worker_pids()))
    assert burst(server) == {200}
