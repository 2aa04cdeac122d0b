"""Checks the rules and the metrics format with promtool, and checks each alert's annotations and runbook entry."""

from __future__ import annotations

import re
import subprocess
from typing import Any

import pytest
import yaml

from tests import ROOT
from tests.support.components import require_promtool
from tests.support.plain_http import ask, bearer
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, wait_until
from tests.system.prometheus.conftest import RULES, TOKEN, Scene

RUNBOOK = ROOT / "docs/operate/alerts.md"
# Two gauges are named like counters, because the product's specification requires those names.
NAMED_SO = re.compile(r'bleepstore_(buckets|objects)_total non-counter metrics should not have "_total" suffix')


def promtool(*args: str, text: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run([require_promtool(), *args], input=text, capture_output=True, text=True, check=False)


def alerts() -> list[dict[str, Any]]:
    groups = yaml.safe_load(RULES.read_text())["groups"]
    return [rule for group in groups for rule in group["rules"] if "alert" in rule]


def test_rules_pass_promtool_check() -> None:
    done = promtool("check", "rules", "--lint-fatal", str(RULES))
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("alert", alerts(), ids=lambda alert: str(alert["alert"]))
def test_each_alert_has_a_severity_annotations_and_a_runbook_section(alert: dict[str, Any]) -> None:
    assert alert["labels"]["severity"] in ("warning", "critical")
    assert set(alert["annotations"]) == {"summary", "description", "runbook"}
    assert alert["annotations"]["runbook"] == f"docs/operate/alerts.md#{alert['alert'].lower()}"
    section = RUNBOOK.read_text().partition(f"## {alert['alert']}\n")[2].partition("\n## ")[0]
    assert len(section) > 200, f"docs/operate/alerts.md says too little of {alert['alert']}"
    used = set(re.findall(r"\$labels\.(\w+)", str(alert["annotations"]).replace("or $labels.instance", "")))
    dropped = set(",".join(re.findall(r"without \(([^)]*)\)", alert["expr"])).replace(" ", "").split(","))
    assert (
        used <= {"job", "instance", "pod", "disk", "backend", "node", "consumer", "bucket", "kind", "origin"} - dropped
    ), "a label that the alert does not have"


def test_runbook_lists_exactly_the_defined_alerts() -> None:
    assert re.findall(r"^## (BleepStore\w+)$", RUNBOOK.read_text(), re.MULTILINE) == [
        each["alert"] for each in alerts()
    ]


def test_metrics_pass_promtool_lint(scene: Scene) -> None:
    wait_until(lambda: scene.load.rounds > 200, "the load to make every kind of request", 4 * PATIENCE_S)
    text = ask(scene.metrics_port, "/metrics", headers=bearer(TOKEN))[2].decode()
    assert text.count("bleepstore_") > 500
    done = promtool("check", "metrics", text=text)
    complaints = [line for line in (done.stdout + done.stderr).splitlines() if line and not NAMED_SO.search(line)]
    assert complaints == []
    assert "error while linting" not in done.stderr


@pytest.mark.parametrize("path", ["/minio/v2/metrics/cluster", "/minio/v2/metrics/node", "/minio/v2/metrics/bucket"])
def test_promtool_can_parse_the_minio_compatible_metrics(server: RunningServer, bucket: str, path: str) -> None:
    """MinIO dictates the names, so promtool may report lint warnings. It must still be able to parse the page."""
    done = promtool("check", "metrics", text=ask(server.port, path)[2].decode())
    assert "error while linting" not in done.stdout + done.stderr
    assert done.returncode in (0, 3)
