"""Drives Helm and kubectl in one namespace of the cluster that the tests were given."""

from __future__ import annotations

import json
import os
import shlex
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from tests.packaging.helm.charts import CHART, Refused
from tests.support.components import require_helm
from tests.support.waiting import attempts

KUBECONFIG = "BLEEPSTORE_TEST_KUBECONFIG"
RUN = "BLEEPSTORE_TEST_KUBERNETES_RUN"
TIMEOUT_S = 600
NAME = "s3-bleepstore"
POD = f"{NAME}-0"
CLIENT = Path(__file__).with_name("in_pod.py")
QUICK = "config.server.workers=1,shutdown.drainSeconds=0,readinessProbe.periodSeconds=1,image.pullPolicy=Never"


@dataclass(frozen=True)
class Version:
    chart: Path
    tag: str


TODAY = Version(CHART, "tested-cluster")


@dataclass
class Release:
    """The release `s3`. `values` are in the format of `--set`, and apply to each installation and upgrade."""

    namespace: str
    values: list[str] = field(default_factory=list)
    helm_major: int = 4
    kind: str = "statefulset"

    def kubectl(self, *arguments: str, stdin: str = "") -> str:
        return self._run("kubectl", arguments, stdin)

    def helm(self, *arguments: str) -> str:
        return self._run(require_helm(self.helm_major), arguments, "")

    def get(self, what: str) -> Any:
        return json.loads(self.kubectl("get", what, "--output=json"))

    def upgrade(self, *flags: str, to: Version = TODAY, name: str = "s3") -> None:
        """Install or upgrade the release, without waiting for its pods. Raises: Refused."""
        self.helm("upgrade", "--install", name, *self._chart(to), *flags)

    def apply(self, *flags: str, to: Version = TODAY) -> None:
        """Render the chart without access to the cluster, as Argo CD does, and apply it. Raises: Refused."""
        self.kubectl("apply", "-f-", stdin=self.helm("template", "s3", "--skip-tests", *self._chart(to), *flags))

    def uninstall(self) -> None:
        self.helm("uninstall", "s3")
        self.delete_pods()

    def delete_pods(self) -> None:
        self.kubectl(
            "delete", "pods", "--selector=app.kubernetes.io/instance=s3,app.kubernetes.io/component!=identities"
        )

    def wait(self, what: str, condition: str) -> None:
        """Wait until an object exists and meets a condition of `kubectl wait`, even if it is replaced meanwhile."""
        self.until("", "wait", what, f"--for={condition}", "--timeout=5s")

    def until(self, expected: str, *arguments: str) -> None:
        """Repeat a kubectl command until it succeeds and prints `expected`."""
        for _ in attempts(TIMEOUT_S, pause_s=2):
            try:
                if expected in (output := self.kubectl(*arguments)):
                    return
            except Refused as error:
                output = str(error)
        raise AssertionError(f"gave up waiting for kubectl {' '.join(arguments)}: {output}")

    def wait_for_rollout(self) -> None:
        """Wait until only ready pods of the newest revision are left. Fail as soon as one of them has crashed."""
        selector = "--selector=app.kubernetes.io/instance=s3,app.kubernetes.io/component=server"
        for _ in attempts(TIMEOUT_S, pause_s=2):
            workload, *pods = json.loads(self.kubectl("get", f"{self.kind},pods", selector, "--output=json"))["items"]
            status, ready = workload["status"], 0
            if status.get("observedGeneration") != workload["metadata"]["generation"]:
                continue
            for pod in pods:
                about = pod["metadata"]
                is_newest = about["labels"].get("controller-revision-hash") == status.get("updateRevision")
                if is_newest and "deletionTimestamp" not in about:
                    for container in pod["status"].get("containerStatuses", ()):
                        assert not container["restartCount"], self.kubectl("logs", about["name"])
                        ready += container["ready"]
            if ready == len(pods) == status.get("updatedReplicas") == workload["spec"]["replicas"]:
                return
        raise AssertionError(self.kubectl("get", "pods,events") + self.kubectl("logs", selector))

    def exec(self, *command: str, pod: str = "", stdin: str = "") -> str:
        return self.kubectl("exec", "-i", pod or f"{self.kind}/{NAME}", "--", *command, stdin=stdin)

    def claim(self, name: str) -> None:
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}
        self.kubectl("apply", "--filename=-", stdin=json.dumps(claim))

    @contextmanager
    def stopped(self) -> Iterator[Callable[..., str]]:
        """Stop the server as the manual says, and yield a function that runs a command in a copy of its pod."""
        copy = ("--copy-to=repair", "--container=bleepstore", "--profile=restricted")
        self.kubectl("debug", POD, *copy, "--", "sleep", "infinity")
        self.kubectl("scale", "statefulset", NAME, "--replicas=0")
        self.wait(f"pod/{POD}", "delete")
        self.wait("pod/repair", "condition=Ready")
        yield partial(self.exec, pod="repair")
        self.kubectl("delete", "pod", "repair", "--now")
        self.kubectl("scale", "statefulset", NAME, "--replicas=1")

    def client(self, *arguments: str, pod: str = "") -> str:
        """Run a function of in_pod.py in a server's container."""
        return self.exec("python", "-", *arguments, pod=pod, stdin=CLIENT.read_text())

    @contextmanager
    def undisturbed(self) -> Iterator[None]:
        """Write through the Service during the block. No write may fail or be lost, and the server must not restart."""
        before = self.get(f"pod/{POD}")["metadata"]["uid"]
        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(self.client, "write", f"http://{NAME}:9000", pod=POD)
            try:
                self.until("", "exec", POD, "--", "test", "-e", "/tmp/started")
                yield
            finally:
                self.exec("touch", "/tmp/stop", pod=POD)
        stored, failed = map(int, writer.result().split())
        assert (stored > 0, failed) == (True, 0), f"{failed} writes failed, and {stored} succeeded"
        assert self.get(f"pod/{POD}")["metadata"]["uid"] == before, "the pod was replaced"
        self.wait_for_rollout()

    def wait_for_jobs(self) -> None:
        """Wait for the Jobs that Helm has not waited for."""
        for job in self.get("jobs")["items"]:
            if job["metadata"]["labels"]["app.kubernetes.io/component"] == "identities":
                self.wait(f"job/{job['metadata']['name']}", "condition=Complete")

    def working(self, *keys: str) -> set[str]:
        """Return those access keys that the server knows. Each is KEY:SECRET, or has the secret KEY-secret-text."""
        found = self.client("refusals", *(each if ":" in each else f"{each}:{each}-secret-text" for each in keys))
        assert set(found.split()) <= {"none", "InvalidAccessKeyId"}, found
        return {key for key, error in zip(keys, found.split(), strict=True) if error == "none"}

    def fill(self) -> list[str]:
        """Store an object and a user, and return the user's keys. The values do not have them, so cannot repair them."""
        self.wait_for_rollout()
        return self.client("fill").split()

    def assert_serves(self, keys: list[str]) -> None:
        """Wait for the rollout, and read the object with these keys, or as root if there are none."""
        self.wait_for_rollout()
        self.client("read", *keys)

    def _chart(self, version: Version) -> list[str]:
        return [str(version.chart), *(f"--set={each}" for each in (QUICK, f"image.tag={version.tag}", *self.values))]

    def _run(self, program: str, arguments: tuple[str, ...], stdin: str) -> str:
        where = (f"--kubeconfig={os.environ[KUBECONFIG]}", f"--namespace={self.namespace}")
        # Variables such as HELM_KUBEAPISERVER could lead to another cluster.
        environ = {name: value for name, value in os.environ.items() if not name.startswith(("HELM_", "KUBE"))}
        command = [*shlex.split(os.environ.get(RUN, "")), program, *where, *arguments]
        done = subprocess.run(command, input=stdin, env=environ, capture_output=True, text=True, timeout=TIMEOUT_S)
        if done.returncode:
            raise Refused(done.stdout + done.stderr)
        return done.stdout
