"""The recipes of docs/operate/growing.md for Kubernetes, with the page's own commands, while a client writes."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.packaging.helm.charts import CHART, Refused
from tests.packaging.kubernetes import in_client
from tests.packaging.kubernetes.in_client import ACKNOWLEDGED
from tests.packaging.kubernetes.releases import NAME, POD, QUICK, TIMEOUT_S, TODAY, Release
from tests.support import comparer
from tests.support.recipes import Block, recipe
from tests.support.waiting import attempts

pytestmark = [pytest.mark.image, pytest.mark.timeout(1_800)]

ONE_MACHINE = "cluster.antiAffinity=none"
SECOND, THIRD = f"{NAME}-1", f"{NAME}-2"
WRITES = 10
# This module makes `cluster init` wait at the start of the function HALT_AT, until its pod is deleted.
HALT = """
import os, signal, sys

def trace(frame, *_):
    if frame.f_code.co_qualname == os.environ["HALT_AT"]:
        signal.signal(signal.SIGTERM, lambda *_: os._exit(137))
        print("halted", flush=True)
        while True:
            signal.pause()

if "init" in sys.orig_argv:
    sys.settrace(trace)
"""


@dataclass
class Client:
    """A pod that runs in_client.py with root's keys of the release `s3`."""

    release: Release

    def start(self) -> Client:
        keys = {"AWS_ACCESS_KEY_ID": "access-key", "AWS_SECRET_ACCESS_KEY": "secret-key"}
        container = {
            "name": "client", "image": f"bleepstore:{TODAY.tag}", "imagePullPolicy": "Never", "workingDir": "/tmp",
            "command": ["sleep", "infinity"],
            "env": [
                {"name": name, "valueFrom": {"secretKeyRef": {"name": f"{NAME}-auth", "key": key}}}
                for name, key in keys.items()
            ],
            "securityContext": {
                "runAsUser": 10001, "runAsNonRoot": True, "allowPrivilegeEscalation": False,
                "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
            },
        }  # fmt: skip
        spec = {"containers": [container], "terminationGracePeriodSeconds": 0}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "client"}, "spec": spec}
        self.release.kubectl("apply", "--filename=-", stdin=json.dumps(pod))
        self.release.wait("pod/client", "condition=Ready")
        for path, module in (("in_client.py", in_client), ("tests/support/comparer.py", comparer)):
            source = Path(str(module.__file__)).read_text()
            self.release.exec("sh", "-c", f"mkdir -p tests/support && cat > {path}", pod="client", stdin=source)
        self.run("fill", NAME)
        return self

    def run(self, *arguments: str) -> str:
        return self.release.exec("python", "-m", "in_client", *arguments, pod="client")

    def outcomes(self) -> Counter[str]:
        lines = self.release.exec("cat", str(in_client.OUTCOMES), pod="client")
        return Counter(lines.splitlines())

    def wait_for_writes(self) -> None:
        wanted = self.outcomes()[ACKNOWLEDGED] + WRITES
        assert any(self.outcomes()[ACKNOWLEDGED] >= wanted for _ in attempts(TIMEOUT_S, pause_s=1)), self.outcomes()

    @contextmanager
    def writing(self) -> Iterator[Counter[str]]:
        """Write during the block. The counter has the outcomes afterwards."""
        before, outcomes = self.outcomes(), Counter[str]()
        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(self.run, "write", NAME)
            try:
                self.wait_for_writes()
                yield outcomes
            finally:
                self.release.exec("touch", str(in_client.STOP), pod="client")
            writer.result()
        outcomes.update(self.outcomes() - before)
        print("writes:", dict(outcomes))


def blocks(heading: str, *values: str) -> list[Block]:
    """Return a section's commands, in which `values` stand for the file values.yaml."""
    own = ",".join((QUICK, f"image.tag={TODAY.tag}", ONE_MACHINE, *values))
    return recipe(heading, {" -n storage": "", "helm/bleepstore": CHART, "--values values.yaml": f"--set={own}"})


def follow(release: Release, block: Block) -> None:
    for program, *arguments in block:
        {"helm": release.helm, "kubectl": release.kubectl}[program](*arguments)


def process_of(release: Release, pod: str) -> str:
    """Return what changes if the pod is replaced, or its container restarts."""
    return str(release.get(f"pod/{pod}")["status"]["containerStatuses"][0]["containerID"])


def revision(release: Release) -> str:
    return str(json.loads(release.helm("status", "s3", "--output=json"))["version"])


def grow(release: Release, client: Client) -> None:
    """Raise `replicas` to three. A busy machine may answer 503, but the first pod must keep answering."""
    first = process_of(release, POD)
    with client.writing() as outcomes:
        follow(release, blocks("From one pod to three")[1])
        client.wait_for_writes()
    assert {*outcomes} <= {ACKNOWLEDGED, "503"}
    assert process_of(release, POD) == first


def lose_first_volume(release: Release, client: Client) -> None:
    release.kubectl("delete", "pvc", f"data-{POD}", "--wait=false")
    release.kubectl("delete", "pod", POD)
    release.until(f"cluster replace {POD}", "logs", POD, "--container=bleepstore")
    client.run("check", NAME)


def test_one_pod_grows_to_three_under_writes_and_may_then_be_lost(release: Release) -> None:
    follow(release, blocks("From one pod to three")[0])
    client = Client(release).start()
    grow(release, client)
    lose_first_volume(release, client)
    release.until("", "exec", SECOND, "--", "bleepstore", "cluster", "replace", POD)
    release.exec("bleepstore", "cluster", "status", "--wait", str(TIMEOUT_S), pod=POD)


def test_a_grown_cluster_goes_back_only_when_its_pods_have_left(release: Release) -> None:
    follow(release, blocks("From one pod to three")[0])
    client = Client(release).start()
    grow(release, client)
    grown, shrink = revision(release), ("upgrade", "s3", str(CHART), "--reuse-values", "--set=replicas=1")
    with client.writing() as outcomes:
        with pytest.raises(Refused, match=f"cluster leave {THIRD}"):
            release.helm(*shrink)
        with pytest.raises(Refused, match="has-not-grown"):
            release.helm("rollback", "s3", "1")
        release.helm("rollback", "s3", grown)
        client.wait_for_writes()
    assert {*outcomes} <= {ACKNOWLEDGED, "503"}

    with client.writing():
        release.helm("rollback", "s3", "1", "--no-hooks")
        release.wait(f"pod/{SECOND}", "delete")
        release.wait(f"pod/{POD}", "condition=Ready=false")
        release.helm("rollback", "s3", grown)
        release.wait_for_rollout()
        client.wait_for_writes()

    for pod in (THIRD, SECOND):
        release.until("has left", "exec", POD, "--", "bleepstore", "cluster", "leave", pod, "--reduce-redundancy")
        release.wait(f"pod/{pod}", "condition=Ready=false")
    release.helm(*shrink)
    release.wait_for_rollout()
    client.run("check", NAME)


def test_a_single_server_is_converted_and_grows_and_may_then_be_lost(release: Release) -> None:
    replace_stateful_set, convert = blocks("From a single server to a cluster of one pod")
    release.values.append(ONE_MACHINE)
    release.upgrade("--set=podManagementPolicy=OrderedReady")
    release.upgrade()  # as with an early chart, only the StatefulSet has that policy
    release.wait_for_rollout()
    client, first = Client(release).start(), process_of(release, POD)
    for values, advice in (("", "cluster.convert: true"), (",cluster.convert=true,replicas=3", "with replicas: 1")):
        with pytest.raises(Refused, match=advice):
            release.upgrade(f"--set=mode=cluster{values}")
    with pytest.raises(Refused, match="--cascade=orphan"):
        follow(release, convert)
    with client.writing():
        follow(release, replace_stateful_set)
        release.wait_for_rollout()
        assert process_of(release, POD) == first
        follow(release, convert)
        client.wait_for_writes()
    with pytest.raises(Refused, match="cannot stop being a cluster"):
        release.upgrade()
    converted = revision(release)
    with pytest.raises(Refused, match="has-not-grown"):
        release.helm("rollback", "s3")
    release.helm("rollback", "s3", converted)
    grow(release, client)
    lose_first_volume(release, client)


def test_a_conversion_loses_nothing_to_a_killed_pod_or_a_rollback(release: Release) -> None:
    def convert_until(function: str) -> None:
        variables = [{"name": "PYTHONPATH", "value": "/halt"}, {"name": "HALT_AT", "value": function}]
        release.upgrade(
            "--set=mode=cluster,replicas=1,cluster.convert=true",
            "--set=extraVolumes[0].name=halt,extraVolumes[0].configMap.name=halt",
            "--set=extraVolumeMounts[0].name=halt,extraVolumeMounts[0].mountPath=/halt",
            f"--set-json=extraEnv={json.dumps(variables)}",
        )
        release.until("halted", "logs", POD, "--container=convert")

    release.kubectl("create", "configmap", "halt", f"--from-literal=sitecustomize.py={HALT}")
    release.values.append(ONE_MACHINE)
    release.upgrade()
    release.wait_for_rollout()
    client = Client(release).start()
    with client.writing():
        convert_until("Conversion._retire")
        release.helm("rollback", "s3", "1")
        client.wait_for_writes()  # the abandoned copy of the metadata lacks these

        convert_until("Conversion._move_files")
        release.helm("rollback", "s3", "1")
        release.until("has been converted into a cluster", "logs", POD)

        follow(release, blocks("From a single server to a cluster of one pod")[1])
        client.wait_for_writes()
    client.run("check", NAME)
    release.exec("bleepstore", "fsck")


def test_a_release_is_restored_into_a_new_one(release: Release) -> None:
    release.upgrade("--set=buckets[0].name=backups", "--wait", name="service")
    repository = (
        "backup.repository=s3://backups/store,backup.endpointUrl=http://service-bleepstore:9000,"
        "backup.existingSecret=service-bleepstore-auth,"
        "backup.accessKeyIdKey=access-key,backup.secretAccessKeyKey=secret-key"
    )
    back_up, install, restore = blocks("Into a new release", repository)
    release.upgrade(f"--set={repository}")
    keys = release.fill()
    client = Client(release).start()
    with client.writing():
        for block in (back_up, install, restore):
            follow(release, block)
    client.run("compare", NAME, "new-bleepstore")

    release.uninstall()
    release.kubectl("delete", "pvc", "data-new-bleepstore-0", "--wait=false")
    release.kubectl("delete", "pod", "new-bleepstore-0")
    client.run("check", "new-bleepstore")
    release.client("read", *keys, pod="new-bleepstore-1")
