"""With `tls.clientCaSecret`, the chart's probes, jobs and tests still reach the server."""

from __future__ import annotations

import subprocess
from pathlib import Path
from typing import Any

import pytest

from tests.packaging.helm.charts import ROOT, rendered
from tests.packaging.helm.installed import get
from tests.packaging.helm.jobs import TIMEOUT_S, apply, pods_of_helm_test, require_locust, run, search_path
from tests.packaging.helm.pods import Sandbox

SECRET = "demo-bleepstore-tls"  # its certificate is its own CA
MUTUAL = (
    f"--set=tls.enabled=true,tls.existingSecret={SECRET}",
    f"--set=tls.clientCaSecret={SECRET},tls.clientCaKey=tls.crt,tls.clientCertSecret={SECRET}",
)
PROBES = ("startupProbe", "livenessProbe", "readinessProbe")


def test_probes_jobs_and_tests_reach_the_server(start_pod: Any, secrets: dict[str, Any], tmp_path: Path) -> None:
    user = "--set=users[0].accessKey=ann,users[0].secretKey=anns-secret-text,users[0].policy=readwrite"
    pod = start_pod("loadtest", *MUTUAL, user, "--set=loadtest.enabled=false", scheme="https")
    chart = pod.sandbox.chart
    with pytest.raises(OSError, match="CERTIFICATE_REQUIRED"):
        get(f"{pod.endpoint}/healthz")
    for probe in PROBES:
        assert get(pod.probes_at + chart.container[probe]["httpGet"]["path"])[0] == 200
    results = [apply(chart, pod, tmp_path / "job", secrets)]
    spec = pods_of_helm_test(chart)[1]["spec"]
    results.append(run(Sandbox(chart, spec, tmp_path / "test", secrets).fill(), spec["containers"][0], pod.endpoint))

    require_locust()
    chart = rendered(4, "loadtest", *MUTUAL)
    spec = chart.job("loadtest")["spec"]["template"]["spec"]
    sandbox, locust = Sandbox(chart, spec, tmp_path / "load", secrets).fill(), spec["containers"][0]
    results += [run(sandbox, each, pod.endpoint, PYTHONPATH=str(ROOT / "app")) for each in spec["initContainers"]]
    results.append(run(sandbox, locust, pod.endpoint, PYTHONPATH=search_path(sandbox, locust)))
    assert [done.stderr for done in results if done.returncode] == []


def test_without_a_metrics_port_the_probes_are_commands(start_pod: Any) -> None:
    further = "--set=metrics.port=0,tls.clientCertSecret=,tests.enabled=false"
    pod = start_pod("default", *MUTUAL, further, scheme="https")
    probes = [pod.sandbox.chart.container[name]["exec"] for name in PROBES]
    assert ["--live" in each["command"] for each in probes] == [True, True, False]
    for each in probes[1:]:
        subprocess.run(pod.sandbox.command(each), env=pod.environment(), check=True, timeout=TIMEOUT_S)
