"""Runs the image as the Helm chart's pods do, with their arguments, variables, files and privileges."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.packaging.helm.charts import Manifest, rendered
from tests.packaging.helm.pods import Sandbox
from tests.packaging.image.conftest import Container, docker, wait_until_answered
from tests.support.ports import free_port
from tests.support.servers import boto_client

pytestmark = pytest.mark.image

USER = "1234567:1234567"  # an arbitrary id that has no account, as some clusters assign


@pytest.fixture
def pod(tmp_path: Path) -> Sandbox:
    """Return a sandbox for the server's pod. Its mounted files belong to another user."""
    chart = rendered(4, "loadtest")
    return Sandbox(chart, chart.pod, tmp_path / "pod", {}, in_place=True).fill()


def options(sandbox: Sandbox, container: Manifest) -> list[str]:
    """Translate a container's spec into the `docker run` options that match what a cluster would do."""
    security = container["securityContext"]
    assert security["readOnlyRootFilesystem"]
    assert security["capabilities"] == {"drop": ["ALL"]}
    words = ["--network=host", "--user", USER, "--read-only", "--cap-drop=ALL", "--security-opt=no-new-privileges"]
    read_only = {each["mountPath"] for each in container["volumeMounts"] if each.get("readOnly")}
    for path, directory in sandbox.mounts(container).items():
        if path not in read_only:
            Path(directory).chmod(0o777)  # as fsGroup does
        words += ["-v", f"{directory}:{path}{':ro' if path in read_only else ''}"]
    for name, value in sandbox.environment(container, {}).items():
        words += ["-e", f"{name}={value}"]
    return words


def run_to_end(sandbox: Sandbox, container: Manifest, image: str, *more: str) -> str:
    program, *arguments = container["command"]
    return docker("run", "--rm", *options(sandbox, container), *more, "--entrypoint", program, image, *arguments)


@pytest.fixture
def server(pod: Sandbox, image: str) -> Iterator[Container]:
    port, metrics_port = free_port(), free_port()
    ports = ["-e", f"BLEEPSTORE_SERVER_PORT={port}", "-e", f"BLEEPSTORE_OBSERVABILITY_METRICS_BIND=:{metrics_port}"]
    container = pod.chart.container
    started = Container(docker("run", "-d", *options(pod, container), *ports, image, *container["args"]), port)
    wait_until_answered(started)
    yield started
    docker("rm", "-f", "-v", started.id, check=False)


def test_the_pod_of_the_chart_serves_and_passes_helm_test(server: Container, pod: Sandbox, image: str) -> None:
    root = boto_client(server.endpoint, "admin", "a-long-random-text")
    root.create_bucket(Bucket="photos")
    root.put_object(Bucket="photos", Key="cat", Body=b"meow" * 50_000)
    for each in (each for each in pod.chart.of("Pod") if "helm.sh/hook" in each["metadata"]["annotations"]):
        checks = Sandbox(pod.chart, each["spec"], pod.place / each["metadata"]["name"], {}, in_place=True).fill()
        said = run_to_end(checks, each["spec"]["containers"][0], image, "-e", f"S3_ENDPOINT={server.endpoint}")
        assert said.endswith(": passed")


def test_pre_stop_command_runs_in_the_image(server: Container) -> None:
    command = rendered(4, "default", kubernetes="1.29.0").container["lifecycle"]["preStop"]["exec"]["command"]
    docker("exec", server.id, *command)


def test_the_load_tests_get_the_servers_code(pod: Sandbox, image: str) -> None:
    spec = pod.chart.job("loadtest")["spec"]["template"]["spec"]
    load = Sandbox(pod.chart, spec, pod.place / "load", {}, in_place=True).fill()
    run_to_end(load, spec["initContainers"][0], image)
    assert (load.place / "code/bleepstore/auth/signing.py").is_file()
