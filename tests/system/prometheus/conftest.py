"""The setup that all tests here share: two servers under load, a cluster, and a Prometheus that scrapes them."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests import ROOT
from tests.support import tiers
from tests.support.brokers import RedisStreams
from tests.support.cluster import Cluster
from tests.support.components import require_prometheus, require_python
from tests.support.fault_proxy import FaultProxy
from tests.support.gateways import BUCKET, aws_environment
from tests.support.origins import writable, write_files
from tests.support.ports import free_port
from tests.support.servers import RunningServer
from tests.system.prometheus.load import Load
from tests.system.prometheus.running import Prometheus, prometheus

RULES = ROOT / "helm/bleepstore/files/rules.yaml"
DASHBOARD = ROOT / "helm/bleepstore/files/dashboard.json"
TOKEN = "the-token-of-prometheus"


@dataclass
class Scene:
    prometheus: Prometheus
    embedded: RunningServer
    metrics_port: int
    load: Load


@pytest.fixture(scope="package")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    with running_scene(tmp_path_factory.mktemp("scene")) as running:
        yield running


@contextmanager
def running_scene(directory: Path) -> Iterator[Scene]:
    """Start the servers, Prometheus and the load.

    `embedded` has two workers, a separate metrics port that requires a token, a low connection limit, a queue,
    a trash, an origin and a gateway's root.
    """
    require_prometheus()
    require_python("boto3")
    port = free_port()
    guarded = ("--observability.metrics_bind", f"127.0.0.1:{port}", "--observability.metrics_token", TOKEN)
    # A small reserve causes a checkpoint after every MiB of WAL.
    small = ("--storage.reserve_bytes", "1", "--server.limits.worker_connections", "20")
    with ExitStack() as stack:
        broker = stack.enter_context(RedisStreams.running(directory))
        queue = ("--queue.enabled", "true", "--queue.redis.url", broker.url)
        origin = ("--origin", f"attached={write_files(directory / 'origin', {'a.txt': b'a'})}")
        root = writable(directory / "root", gateway=True) | {"writable": False}  # so that new buckets are ordinary
        flags = (*guarded, *small, *queue, *origin, "--backup.repository", str(directory / "backups"))
        environ = {"BLEEPSTORE_STORAGE_ORIGINS": json.dumps({"root": root})}
        (state := directory / "state.yaml").write_text("buckets: [{name: kept, trash: {keep: 1d, max_bytes: 1GiB}}]")
        environ["BLEEPSTORE_SERVER_STATE_FILE"] = str(state)
        embedded = RunningServer(directory / "embedded", flags, workers=2, environ=environ)
        upstream = RunningServer(directory / "upstream")
        for server in (embedded, upstream):
            stack.callback(server.kill9)
            server.start()
        upstream.client().create_bucket(Bucket=BUCKET)
        proxy = stack.enter_context(FaultProxy(upstream.endpoint))
        token = ("--observability.metrics_token", TOKEN)
        gateway = RunningServer(directory / "gateway", token, environ=aws_environment(proxy.url, upstream))
        cold_tier = aws_environment(upstream.endpoint, upstream, prefix="tiered/")
        tiered = RunningServer(directory / "tiered", token, environ=tiers.tiered(cold_tier))
        for server in (gateway, tiered):
            stack.callback(server.kill9)
            server.start()
        cold_tier = aws_environment(upstream.endpoint, upstream, prefix="cluster/")
        cluster = Cluster(directory, environ=tiers.tiered(cold_tier))
        for node in cluster.nodes:
            node.args = (*token, "--cluster.zone", node.name)
        stack.enter_context(cluster.running())
        targets = [f"127.0.0.1:{each}" for each in (port, gateway.port, tiered.port, cluster.nodes[0].port)]
        running = stack.enter_context(prometheus(directory, targets, rules=RULES, token=TOKEN))
        load = stack.enter_context(Load(embedded, gateway, proxy))
        yield Scene(running, embedded, port, load)
