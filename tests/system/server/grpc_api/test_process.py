"""The gRPC process starts, restarts, reloads and stops with the server, and limits its calls."""

from __future__ import annotations

import os
import signal
import socket
import sys
from pathlib import Path
from queue import SimpleQueue
from typing import Any

import pytest

from bleepstore.config import load_config
from bleepstore.config.kinds import ConfigError
from tests.conftest import StartServer
from tests.support.cluster import Cluster, have_ended
from tests.support.grpc_client import MIB, Client, connect, grpc_pid
from tests.support.ports import free_port
from tests.support.servers import ACCESS_KEY, SECRET_KEY, RunningServer
from tests.support.waiting import PATIENCE_S, eventually, takes_at_least
from tests.system.server.certificates import LOOPBACK, self_signed
from tests.system.server.conftest import paused
from tests.system.server.grpc_api.conftest import (
    BIND,
    UNFINISHED_BYTES,
    Start,
    fails,
    logged,
    port_of,
    status_of,
    unfinished_upload,
    with_grpc,
)

pytestmark = pytest.mark.ci


def serves(client: Client) -> bool:
    return status_of(lambda: client.call("ListBuckets")) == "OK"


def test_the_process_is_restarted_after_a_crash_and_ends_with_a_killed_master(start: Start) -> None:
    server, client = start()
    with unfinished_upload(client, "photos", "k") as (call, _):
        os.kill(grpc_pid(server), signal.SIGKILL)
        assert status_of(call.result) == "UNAVAILABLE"
    assert logged(server, "request.finished", operation="PutObject")["status"] == 400
    logged(server, "grpc.exited")
    assert eventually(lambda: serves(client))
    assert not client.call("ListObjects", bucket="photos").objects
    pid = grpc_pid(server)
    os.kill(server.pid, signal.SIGKILL)
    assert eventually(lambda: have_ended([pid]))


def test_the_process_gets_no_secret_and_only_it_loads_grpcio(server: RunningServer) -> None:
    pid = grpc_pid(server)
    for name in ("cmdline", "environ"):
        assert SECRET_KEY not in Path(f"/proc/{pid}/{name}").read_text()
    processes = (server.pid, *server.worker_pids())
    assert [each for each in processes if "cygrpc" in Path(f"/proc/{each}/maps").read_text()] == [pid]


@pytest.mark.full
def test_a_stopping_server_finishes_its_calls(start: Start) -> None:
    server, client = start()
    pid = grpc_pid(server)
    client.put("photos", "old", bytes(UNFINISHED_BYTES))
    download = client.call("GetObject", bucket="photos", key="old")
    received = len(next(download).data)
    with unfinished_upload(client, "photos", "k") as (call, finish):
        server.process.terminate()
        assert eventually(lambda: not serves(client))
        # The upload keeps the connection open. After the last call, grpcio closes it even if bytes are still in transit.
        assert received + sum(len(each.data) for each in download) == UNFINISHED_BYTES
        finish()
        assert call.result().etag
    assert server.process.wait(PATIENCE_S) == 0
    assert have_ended([pid])
    assert "grpc.exited" not in server.log()


@pytest.mark.full
def test_a_download_that_fails_midway_does_not_end_with_ok(start: Start) -> None:
    server, client = start()
    client.put("photos", "filler", bytes(MIB))
    client.put("photos", "last", bytes(2 * MIB))
    # Flow control keeps the worker far from the end of each batch until the client reads on.
    batch = client.call("BatchGet", bucket="photos", keys=["filler"] * 200 + ["last"])
    next(batch)
    client.call("DeleteObject", bucket="photos", key="last")
    with fails("ABORTED", "OperationAborted", "NoSuchKey"):
        sum(1 for _ in batch)
    batch = client.call("BatchGet", bucket="photos", keys=["filler"] * 10_000)
    next(batch)
    (worker,) = set(server.worker_pids()) - {grpc_pid(server)}
    os.kill(worker, signal.SIGKILL)
    with fails("UNAVAILABLE", "ServiceUnavailable", "broke off"):
        sum(1 for _ in batch)
    assert serves(client)


@pytest.mark.full
def test_a_renewed_certificate_and_a_reloaded_region_apply(start: Start, tmp_path: Path) -> None:
    config = tmp_path / "config.yaml"
    config.write_text("server: {region: eu-west-1}")
    server, client = start("--config", str(config), certificate=self_signed(tmp_path, LOOPBACK))
    config.write_text("server: {region: eu-north-1}")
    renewed = self_signed(tmp_path, LOOPBACK)
    with connect(port_of(server), ACCESS_KEY, SECRET_KEY, renewed) as new:
        assert eventually(lambda: serves(new))
        os.kill(server.pid, signal.SIGHUP)
        logged(server, "reload.done")
        assert eventually(lambda: serves(new))
    assert serves(client)  # its connection has survived, for it does not trust the new certificate


@pytest.mark.full
def test_calls_beyond_the_limit_are_rejected_until_one_ends(start: Start) -> None:
    server, client = start("--server.limits.worker_connections", "2")
    client.put("photos", "k", bytes(MIB))
    first, second = (client.call("BatchGet", bucket="photos", keys=["k"] * 10_000) for _ in range(2))
    next(first), next(second)
    with fails("RESOURCE_EXHAUSTED", "SlowDown", "already serving 2"):
        client.call("ListBuckets")
    server.client().list_buckets()
    first.cancel()
    assert eventually(lambda: serves(client))
    assert "Traceback" not in server.log()


@pytest.mark.full
def test_silent_clients_time_out(start_server: StartServer) -> None:
    flags = ("--server.limits.header_timeout_s", "1", "--server.limits.body_stall_timeout_s", "1")
    server = start_server(*flags, "--server.default_buckets", "photos", environ=with_grpc())
    nothing: SimpleQueue[Any] = SimpleQueue()
    with connect(port_of(server), ACCESS_KEY, SECRET_KEY) as client:
        assert eventually(lambda: serves(client))
        with takes_at_least(1), fails("DEADLINE_EXCEEDED", "RequestTimeout", "first message"):
            client.method("PutObject")(iter(nothing.get, None))
        nothing.put(None)
        with unfinished_upload(client, "photos", "k") as (call, _), fails("DEADLINE_EXCEEDED", "RequestTimeout"):
            call.result()


@pytest.mark.full
@pytest.mark.parametrize(
    "flags",
    [
        "--metadata.engine memory --storage.backend memory",
        "--metadata.engine rocksdb --server.region=",
        "--auth.enabled false",
    ],
)
def test_other_configurations(start: Start, flags: str) -> None:
    server, client = start(*flags.split())
    client.put("photos", "k", bytes(2 * MIB))
    assert server.client().get_object(Bucket="photos", Key="k")["Body"].read() == bytes(2 * MIB)
    assert client.get("photos", "k") == bytes(2 * MIB)


class PlainGunicorn(RunningServer):
    def command(self) -> list[str]:
        return [sys.executable, "-m", "gunicorn", "-c", "gunicorn.conf.py", "wsgi:app"]

    def environment(self) -> dict[str, str]:
        given = {"BLEEPSTORE_DATA_DIR": str(self.data_dir), "BLEEPSTORE_SERVER_PORT": str(self.port)}
        return super().environment() | given


@pytest.mark.full
def test_plain_gunicorn_runs_the_process_and_ctrl_c_ends_it(tmp_path: Path) -> None:
    server = PlainGunicorn(tmp_path / "data", environ=with_grpc())
    try:
        pid = grpc_pid(server.start())
        os.kill(server.pid, signal.SIGHUP)
        logged(server, "reload.done")
        with connect(port_of(server), ACCESS_KEY, SECRET_KEY) as client:
            assert serves(client)
        os.killpg(server.pid, signal.SIGINT)
        assert server.process.wait(PATIENCE_S) == 0
        assert have_ended([pid])
    finally:
        server.kill9()


@pytest.mark.full
def test_a_cluster_node_runs_the_process(tmp_path: Path) -> None:
    from grpc_health.v1.health_pb2 import HealthCheckRequest, HealthCheckResponse
    from grpc_health.v1.health_pb2_grpc import HealthStub

    cluster = Cluster(tmp_path)
    first, *others = cluster.nodes
    first.environ = {BIND: f"127.0.0.1:{free_port()}"}
    with cluster.running(), connect(port_of(first), ACCESS_KEY, SECRET_KEY) as client:
        client.call("CreateBucket", bucket="photos")
        client.put("photos", "k", bytes(2 * MIB))
        assert others[0].client().get_object(Bucket="photos", Key="k")["Body"].read() == bytes(2 * MIB)
        old = grpc_pid(first)
        os.kill(first.master_pid(), signal.SIGKILL)
        assert eventually(lambda: have_ended([old]) and serves(client))
        for node in others:
            node.kill9()
        health = HealthStub(client.channel).Watch(HealthCheckRequest())
        assert any(each.status == HealthCheckResponse.NOT_SERVING for each in health)
        new = grpc_pid(first)
        os.kill(first.pid, signal.SIGKILL)
        assert eventually(lambda: have_ended([new]))


@pytest.mark.full
def test_a_taken_port_stops_the_start(start_server: StartServer) -> None:
    port = free_port()
    with socket.create_server(("127.0.0.1", port), reuse_port=True):
        server = start_server("--server.grpc_bind", f"127.0.0.1:{port}", wait=False)
        assert server.process.wait(PATIENCE_S) == 1
    assert f"port {port} is already in use" in server.log()
    assert "server.grpc_bind" in server.log()


def test_the_automatic_admin_port_gives_way(tmp_path: Path) -> None:
    environ = {BIND: "127.0.0.1:9002", "BLEEPSTORE_SERVER_ADMIN_BIND": "auto"}
    assert load_config({"data_dir": str(tmp_path)}, environ).admin_address == ""


def test_unusable_settings_are_explained(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def problem(bind: str, **environ: str) -> str:
        with pytest.raises(ConfigError) as caught:
            load_config({"data_dir": str(tmp_path)}, {BIND: bind, **environ})
        return str(caught.value)

    assert "already used by S3" in problem("127.0.0.1:9000")
    assert "needs TLS" in problem(":9003")
    tls = {f"BLEEPSTORE_SERVER_TLS_{name}_FILE": str(self_signed(tmp_path)) for name in ("CERT", "KEY")}
    assert "choose a secret key" in problem(":9003", **tls)
    monkeypatch.setitem(sys.modules, "grpc_health", None)
    assert "install 'grpcio>=" in problem("127.0.0.1:9003")


@pytest.mark.full
def test_a_call_outlasts_a_reload_and_later_ones_reach_a_new_worker(start: Start) -> None:
    server, client = start()
    (old,) = set(server.worker_pids()) - {grpc_pid(server)}
    with unfinished_upload(client, "photos", "k") as (call, finish):
        os.kill(server.pid, signal.SIGHUP)
        logged(server, "reload.done")
        with paused(old):
            assert serves(client)
        finish()
        assert call.result().etag
    assert eventually(lambda: have_ended([old]))
