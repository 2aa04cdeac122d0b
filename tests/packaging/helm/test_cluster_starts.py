"""Runs the pods of `mode: cluster` as local processes, and operates them with the commands in the chart's notes."""

from __future__ import annotations

import base64
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from tests.packaging.helm.charts import NAMESPACE, Rendered, rendered
from tests.packaging.helm.conftest import SECRETS, PodServer
from tests.packaging.helm.installed import get, keys_of, notes
from tests.packaging.helm.pods import Sandbox
from tests.support import process_tree
from tests.support.cluster import free_address, have_ended
from tests.support.components import require_database
from tests.support.databases import Postgres
from tests.support.waiting import PATIENCE_S, wait_until
from tests.system.cluster.operating import assert_serves, fill


@dataclass
class NodePod(PodServer):
    def environment(self) -> dict[str, str]:
        """The node listens where its name leads, because all pods share this machine's network."""
        environ = super().environment()
        address = environ["BLEEPSTORE_CLUSTER_ADVERTISE_ADDR"]
        assert address.startswith("127.0.0.1:"), "no pod has this address"
        return environ | {"BLEEPSTORE_CLUSTER_BIND_ADDR": address}

    def passes(self, probe: str) -> bool:
        assert self.sandbox is not None
        assert self.process is not None
        assert self.process.poll() is None, self.log()
        try:
            return get(self.probes_at + self.sandbox.chart.container[probe]["httpGet"]["path"])[0] == 200
        except OSError:
            return False

    def is_ready(self) -> bool:
        return self.passes("readinessProbe")

    def kill9(self) -> None:
        pids = process_tree.tree(self.pid) if self.process is not None and self.process.poll() is None else []
        super().kill9()
        wait_until(lambda: have_ended(pids), "the pod's processes to end")


@dataclass
class StatefulSet:
    """Stands in for Kubernetes: it names the pods, resolves their addresses, and keeps the generated Secrets."""

    folder: Path
    secrets: dict[str, Mapping[str, str]] = field(default_factory=lambda: dict(SECRETS))
    addresses: dict[str, str] = field(default_factory=dict)
    pods: list[NodePod] = field(default_factory=list)

    def scale(self, chart: Rendered) -> None:
        """Start the pods that the chart has and that do not exist yet."""
        spec, prefix = chart.workload["spec"], chart.workload["metadata"]["name"]
        names = [f"{prefix}-{number}" for number in range(spec["replicas"])]
        (port,) = [each["containerPort"] for each in chart.container["ports"] if each["name"] == "peer"]
        addresses = [f"{name}.{spec['serviceName']}.{NAMESPACE}.svc:{port}" for name in names]
        assert (chart.config["cluster"]["peers"], chart.config["cluster"]["bind_addr"]) == (
            addresses,
            f"0.0.0.0:{port}",
        )
        self.addresses |= {each: free_address() for each in addresses if each not in self.addresses}
        self.secrets = decoded_secrets(chart) | self.secrets
        has_rqlited = chart.container["image"].endswith("-cluster")
        environ = {"BLEEPSTORE_CLUSTER_RQLITED": require_database("rqlited") if has_rqlited else "not-in-the-image"}
        for name in names[len(self.pods) :]:
            place = self.folder / name
            sandbox = Sandbox(chart, chart.pod, place, self.secrets, name=name, addresses=self.addresses).fill()
            self.pods.append(pod := NodePod(place / "data", sandbox=sandbox, environ=environ))
            pod.access_key, pod.secret_key = keys_of(pod)
            pod.start(wait=False)

    def wait_until_ready(self) -> None:
        for pod in self.pods:
            pod.wait_until_ready(2 * PATIENCE_S)

    def follow(self, text: str, action: str) -> None:
        """Run the command `bleepstore cluster ACTION` that the notes show, in the pod that they name."""
        (line,) = [each for each in text.splitlines() if f" -- bleepstore cluster {action} " in each]
        kubectl, _, arguments = line.partition(" -- bleepstore ")
        (pod,) = [each for each in self.pods if each.sandbox and each.sandbox.name in kubectl.split()]
        assert pod.sandbox is not None
        command = pod.sandbox.command(pod.sandbox.chart.container, arguments.split())
        assert ".svc" not in " ".join(command), "no pod has this address"
        done = subprocess.run(command, env=pod.environment(), capture_output=True, text=True, timeout=6 * PATIENCE_S)
        assert done.returncode == 0, done.stdout + done.stderr


def decoded_secrets(chart: Rendered) -> dict[str, Mapping[str, str]]:
    return {
        each["metadata"]["name"]: {key: base64.b64decode(text).decode() for key, text in each["data"].items()}
        for each in chart.of("Secret")
    }


@pytest.fixture
def release(tmp_path: Path) -> Iterator[StatefulSet]:
    made = StatefulSet(tmp_path)
    yield made
    for pod in made.pods:
        pod.kill9()


def test_three_pods_survive_the_loss_of_one_and_are_alive_without_a_quorum(release: StatefulSet) -> None:
    """C-15."""
    release.scale(rendered(4, "cluster"))
    release.wait_until_ready()
    first, second, third = release.pods
    assert [each["Name"] for each in third.client().list_buckets()["Buckets"]] == ["photos"]
    objects = fill(first, "before", 3)
    first.kill9()
    assert_serves_soon(second, objects)
    second.kill9()
    wait_until(lambda: not third.is_ready(), "the last pod to leave its Service")
    assert third.passes("livenessProbe")


def assert_serves_soon(pod: NodePod, objects: dict[str, bytes]) -> None:
    """Wait for an election first, if the lost pod was the leader."""
    pod.client(retries={"max_attempts": 10}).list_buckets()
    assert_serves(pod, objects)


@pytest.mark.timeout(900)
def test_the_notes_lead_through_a_restart_a_lost_volume_and_scaling(release: StatefulSet) -> None:
    text = notes(4, "cluster")
    release.scale(rendered(4, "cluster"))
    release.wait_until_ready()
    objects = fill(release.pods[0], "kept")
    for pod in reversed(release.pods):
        release.follow(text, "status")
        assert pod.terminate() == 0
        pod.start()

    last = release.pods[-1]
    last.kill9()
    shutil.rmtree(last.data_dir)
    last.data_dir.mkdir()
    last.start(wait=False)
    wait_for_operator(last, "cluster replace demo-bleepstore-2")
    release.follow(text, "replace")
    release.follow(text, "status")
    assert_serves(last, objects)

    text = notes(4, "cluster", "--set=replicas=4")
    release.scale(rendered(4, "cluster", "--set=replicas=4"))
    release.wait_until_ready()
    added = release.pods[-1]
    release.follow(text, "status")
    assert_serves(added, objects)
    release.follow(text, "leave")
    added.kill9()
    release.follow(text, "status")
    assert_serves(last, objects)


def wait_for_operator(pod: NodePod, advice: str) -> None:
    wait_until(lambda: advice in pod.log(), f"the advice to run {advice}")
    assert [pod.passes(each) for each in ("startupProbe", "livenessProbe", "readinessProbe")] == [True, True, False]


def test_three_pods_share_an_outside_postgresql_and_need_no_rqlited(release: StatefulSet, tmp_path: Path) -> None:
    with Postgres.running(tmp_path) as database:
        release.secrets["postgres"] = {"url": database.environ["BLEEPSTORE_METADATA_POSTGRES_URL"]}
        release.scale(rendered(4, "cluster-postgres"))
        release.wait_until_ready()
        first, second, _ = release.pods
        objects = fill(first, "before")
        first.kill9()
        assert_serves(second, objects | fill(second, "after"))
        assert list(second.data_dir.glob("cluster/disk/fragments/2+1/*/*/*"))
