"""Runs the containers of the chart's Jobs and test pods as local processes."""

from __future__ import annotations

import importlib.util
import os
import subprocess
from pathlib import Path
from typing import Any

from tests import ROOT
from tests.packaging.helm.charts import Manifest, Rendered
from tests.packaging.helm.conftest import PodServer
from tests.packaging.helm.pods import Sandbox, image_environment
from tests.support.components import require_python

TIMEOUT_S = 120
Process = subprocess.CompletedProcess[str]
WITHOUT_JOB = "--set=identitiesJob.enabled=false"


def run(sandbox: Sandbox, container: Manifest, endpoint: str, *arguments: str, **more: str) -> Process:
    """Run a container of the pod with the Service at `endpoint`. `arguments` are appended to the container's own."""
    environ = sandbox.environment(container, {})
    environ |= {name: endpoint for name in ("S3_ENDPOINT", "LOCUST_HOST") if name in environ}
    environ |= {"PATH": os.environ["PATH"]} | more
    command = [*sandbox.command(container), *arguments]
    return subprocess.run(command, env=environ, cwd=sandbox.place, capture_output=True, text=True, timeout=TIMEOUT_S)


def require_locust() -> None:
    """Require Locust without importing it, because the import would monkey-patch this process."""
    if importlib.util.find_spec("locust") is None:
        require_python("locust")


def pods_of_helm_test(chart: Rendered) -> list[Manifest]:
    return [each for each in chart.of("Pod") if each["metadata"]["annotations"]["helm.sh/hook"] == "test"]


def search_path(sandbox: Sandbox, container: Manifest) -> str:
    """Return the container's PYTHONPATH with local paths. Its second entry is the parent of a mount, not a mount."""
    (variable,) = [each["value"] for each in container["env"] if each["name"] == "PYTHONPATH"]
    mounts = {each["mountPath"]: sandbox.place / each["name"] for each in container["volumeMounts"]}
    code, load = variable.split(":")
    assert mounts[f"{load}/loadtests"].name == "loadtests"
    return f"{mounts[code]}:{sandbox.place}"


def apply(chart: Rendered, pod: PodServer, place: Path, secrets: dict[str, Any]) -> subprocess.CompletedProcess[str]:
    """Run the Job's container unchanged, with the release's Service pointing to `pod`."""
    spec = chart.job("identities")["spec"]["template"]["spec"]
    (container,) = spec["containers"]
    sandbox = Sandbox(chart, spec, place, secrets).fill()
    environ = sandbox.environment(container, image_environment())
    service = chart.one("Service", "demo-bleepstore-admin")["spec"]["ports"][0]
    assert environ["BLEEPSTORE_ADMIN_ENDPOINT"] == (
        f"{pod.scheme}://demo-bleepstore-admin.storage.svc:{service['port']}"
    )
    environ["BLEEPSTORE_ADMIN_ENDPOINT"] = f"{pod.scheme}://{pod.host}:{pod.admin_port}"
    environ |= {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "app")}
    command = sandbox.command(container)
    return subprocess.run(command, env=environ, cwd=place, capture_output=True, text=True, timeout=TIMEOUT_S)
