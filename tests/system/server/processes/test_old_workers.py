"""The workers that a reload has replaced finish their requests, within limits, and take no other work."""

from __future__ import annotations

import os
import signal
import sqlite3
from collections.abc import Callable
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from bleepstore.server.certificate import Certificate
from bleepstore.server.old_workers import OLD_PER_WORKER_MAX
from tests.support.cluster import have_ended
from tests.support.launchers import Configured
from tests.support.servers import RunningServer
from tests.support.waiting import eventually, takes_at_least
from tests.support.webhooks import Receiver
from tests.system.server.certificates import LOOPBACK, signed
from tests.system.server.conftest import StartApp, begin
from tests.system.server.processes.reloading import KINDS, Start, start
from tests.system.server.wire import Wire, get

__all__ = ["start"]

pytestmark = pytest.mark.full

SHUTDOWN_S = 3
LONG_BYTES = 32 << 20  # more than the sockets' buffers hold


def reload(server: RunningServer, is_served: Callable[[], bool]) -> None:
    """Send SIGHUP, and wait until the master has a new worker that serves."""
    before = set(server.worker_pids())
    os.kill(server.pid, signal.SIGHUP)
    assert eventually(lambda: set(server.worker_pids()) - before and is_served())


def reload_app(server) -> None:
    old = server.get("/process").json["pid"]
    reload(server, lambda: server.get("/process").json["pid"] != old)


def test_transfers_outlast_the_shutdown_timeout_and_their_connections_take_no_further_request(
    start_app: StartApp,
) -> None:
    server = start_app(shutdown_timeout_s=SHUTDOWN_S, limits={"linger_timeout_ms": 200})
    (old,) = server.worker_pids()
    with server.wire() as upload, server.wire() as kept, server.wire() as pipelined:
        begin(upload, "/take", 4)
        kept.send(get(f"/pieces?count=32&size={LONG_BYTES // 32}"))
        pipelined.send(get(f"/pieces?count=32&size={LONG_BYTES // 32}") + get("/process"))
        assert eventually(lambda: kept.has_input() and pipelined.has_input())
        reload_app(server)
        assert server.get(f"/slow?seconds={SHUTDOWN_S + 1}").status == 200
        for wire in (kept, pipelined):
            assert len(wire.answer().body) == LONG_BYTES
            assert wire.is_closed()
        upload.send(b"late")
        assert upload.answer().status == 200
    assert eventually(lambda: old not in server.worker_pids())
    assert "worker.stopped_unfinished" not in server.log()


@pytest.mark.full
def test_an_old_worker_has_a_time_limit(start_app: StartApp) -> None:
    server = start_app(constants={"worker.RETIRED_MAX_S": 1})
    with begin(server.wire(), "/take", 4) as upload, takes_at_least(1):
        reload_app(server)
        assert upload.is_closed()
    assert "worker.stopped_unfinished" in server.log()


@pytest.mark.full
def test_the_oldest_of_too_many_old_workers_is_stopped(start_app: StartApp, opened: ExitStack) -> None:
    server, uploads = start_app(shutdown_timeout_s=SHUTDOWN_S), []
    for _ in range(OLD_PER_WORKER_MAX + 1):
        uploads.append(opened.enter_context(begin(server.wire(), "/take", 4)))
        reload_app(server)
    assert uploads[0].is_closed()
    for upload in uploads[1:]:
        upload.send(b"late")
        assert upload.answer().status == 200


@pytest.mark.full
def test_idle_old_workers_do_not_displace_a_busy_one(start_app: StartApp) -> None:
    server = start_app(shutdown_timeout_s=SHUTDOWN_S, constants={"old_workers.SETTLE_S": 3_600})
    with begin(server.wire(), "/take", 4) as upload:
        for _ in range(3 * OLD_PER_WORKER_MAX):
            reload(server, lambda: True)
        assert server.get(f"/slow?seconds={SHUTDOWN_S + 1}").status == 200
        upload.send(b"late")
        assert upload.answer().status == 200


@pytest.mark.full
def test_sigterm_also_stops_old_workers(start_app: StartApp) -> None:
    server = start_app(shutdown_timeout_s=SHUTDOWN_S)
    with begin(server.wire(), "/take", 4) as upload:
        reload_app(server)
        pids = server.worker_pids()
        os.kill(server.pid, signal.SIGTERM)
        assert upload.is_closed()
        assert server.wait() == 0
    assert have_ended(pids)


@pytest.mark.full
def test_a_worker_that_dies_is_replaced_while_an_old_one_lives(start_app: StartApp) -> None:
    server = start_app()
    with begin(server.wire(), "/take", 4) as upload:
        reload_app(server)
        os.kill(killed := server.get("/process").json["pid"], signal.SIGKILL)
        assert eventually(lambda: killed not in server.worker_pids())
        assert server.get("/process").status == 200
        upload.send(b"late")
        assert upload.answer().status == 200


def unfinished_upload(server: Configured, opened: ExitStack) -> Wire:
    url = server.client(signature_version="s3v4").generate_presigned_url("put_object", {"Bucket": "slow", "Key": "k"})
    wire = opened.enter_context(Wire(server.port))
    head = f"PUT {url.removeprefix(server.endpoint)} HTTP/1.1\r\nHost: {server.host}:{server.port}\r\n"
    wire.send(f"{head}Content-Length: 4\r\nExpect: 100-continue\r\n\r\n".encode())
    assert wire.answer("PUT").status == 100
    return wire


def impatient(kind: type[Configured]) -> type[Configured]:
    class Impatient(kind):
        def environment(self) -> dict[str, str]:
            return super().environment() | {"BLEEPSTORE_SERVER_SHUTDOWN_TIMEOUT_S": str(SHUTDOWN_S)}

    return Impatient


@pytest.mark.full
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(
    ("users", "more", "reason"),
    [
        (["bob"], "", "auth.users"),
        (["ann", "bob"], "server: {trusted_proxies: [192.0.2.1]}", "server.trusted_proxies"),
        (["ann", "bob"], "server: {state_file: state.yaml}", "server.state_file"),
    ],
)
def test_a_reload_that_may_remove_a_right_stops_the_workers_of_earlier_reloads_too(
    start: Start, opened: ExitStack, tmp_path: Path, kind: type[Configured], users: list[str], more: str, reason: str
) -> None:
    (tmp_path / "state.yaml").write_text("buckets: [{name: declared}]")
    server = start("ann", kind=impatient(kind))
    server.client().create_bucket(Bucket="slow")
    earlier = unfinished_upload(server, opened)
    server.configure("ann", "bob", more="server: {log_level: debug}")
    reload(server, lambda: server.answer("bob") == "")
    assert "reload.stopping_workers" not in server.log()
    later = unfinished_upload(server, opened)
    server.configure(*users, more=more)
    os.kill(server.pid, signal.SIGHUP)
    assert earlier.is_closed()
    assert later.is_closed()
    assert f"changed: {reason}" in server.log()


@pytest.mark.full
def test_an_old_worker_gives_up_its_leases(start: Start, opened: ExitStack) -> None:
    server = start("ann")
    (old,) = server.worker_pids()
    server.client().create_bucket(Bucket="slow")

    def leases() -> dict[str, int]:
        """Return the expiry times of the old worker's leases."""
        with closing(sqlite3.connect(f"file:{server.data_dir}/metadata.db?mode=ro", uri=True)) as database:
            rows = database.execute("SELECT name, expires_ms FROM leases WHERE holder LIKE ?", [f"%:{old}"])
            return {name: expires_ms for name, expires_ms in rows if name in ("sweep", "lifecycle")}

    assert eventually(lambda: len(leases()) == 2)
    held = leases()
    upload = unfinished_upload(server, opened)
    server.configure("ann", "bob")
    reload(server, lambda: server.answer("bob") == "")
    assert eventually(lambda: all(expires_ms < held[name] for name, expires_ms in leases().items()))
    upload.send(b"late")
    assert upload.answer("PUT").status == 200


def test_client_cas_count_as_changed_even_if_a_renewal_has_loaded_them_before_the_reload(tmp_path: Path) -> None:
    own, cas = str(signed(tmp_path / "server", LOOPBACK, None)), tmp_path / "cas"
    running = Certificate(own, own, str(signed(cas, LOOPBACK, None)))
    signed(Path(own), LOOPBACK, None)
    assert running.renew()
    assert not running.has_had_other_cas(Certificate(own, own, str(cas)))
    signed(cas, LOOPBACK, None)
    assert running.has_had_other_cas(Certificate(own, own, str(cas)))
    assert running.renew()
    assert running.has_had_other_cas(Certificate(own, own, str(cas)))


@pytest.mark.full
def test_events_are_delivered_while_an_old_worker_lives_and_for_its_last_write(start: Start, opened: ExitStack) -> None:
    receiver = opened.enter_context(Receiver())
    more = f"notifications: {{targets: [{{name: hook, type: webhook, url: '{receiver.url}'}}]}}"
    server = start("ann", more=more)
    server.client().create_bucket(Bucket="slow")
    rule = {"QueueArn": "arn:minio:sqs::hook:webhook", "Events": ["s3:ObjectCreated:*"]}
    server.client().put_bucket_notification_configuration(
        Bucket="slow", NotificationConfiguration={"QueueConfigurations": [rule]}, SkipDestinationValidation=True
    )

    def is_delivered(key: str) -> bool:
        return eventually(lambda: any(f'"slow/{key}"'.encode() in each.body for each in receiver.accepted))

    server.client().put_object(Bucket="slow", Key="before")
    assert is_delivered("before")
    upload = unfinished_upload(server, opened)
    server.configure("ann", "bob", more=more)
    reload(server, lambda: server.answer("bob") == "")
    server.client().put_object(Bucket="slow", Key="after")
    assert is_delivered("after")
    upload.send(b"late")
    assert upload.answer("PUT").status == 200
    assert is_delivered("k")
