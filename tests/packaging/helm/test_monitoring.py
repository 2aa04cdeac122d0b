"""Tests that the alert rules and the dashboard reach the cluster. tests/system/prometheus tests what they do."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.packaging.helm.charts import CHART, MAJORS, Manifest, Refused, rendered
from tests.support.components import require_promtool

RULES = yaml.safe_load((CHART / "files/rules.yaml").read_text())
SWITCHES = {"files/rules.yaml": "metrics.prometheusRule", "files/dashboard.json": "metrics.dashboard"}


@pytest.mark.ci
@pytest.mark.parametrize("major", MAJORS)
def test_rule_groups_from_values_follow_the_bundled_rules(major: int) -> None:
    groups = rendered(major, "monitored").one("PrometheusRule")["spec"]["groups"]
    assert [group["name"] for group in groups] == [*(group["name"] for group in RULES["groups"]), "ours"]
    assert groups[-1]["rules"][0]["expr"] == "bleepstore_buckets_total > 1000"


def bundled_rules(major: int, *further: str) -> list[Manifest]:
    groups = rendered(major, "monitored", *further).one("PrometheusRule")["spec"]["groups"]
    return [rule for group in groups[:-1] for rule in group["rules"]]


@pytest.mark.ci
@pytest.mark.parametrize("major", MAJORS)
def test_every_selector_of_the_bundled_rules_is_limited_to_the_release(major: int) -> None:
    scope = '{namespace="storage",job="demo-bleepstore-headless"'
    originals = [rule for group in RULES["groups"] for rule in group["rules"]]
    for rule, original in zip(bundled_rules(major), originals, strict=True):
        expr = original["expr"].replace('{job="bleepstore"}', "").replace("bleepstore:servers_wanted", "1")
        assert rule["expr"].replace(scope + "}", "").replace(scope + ",", "{") == expr
        assert rule["expr"].count(scope) == len(re.findall(r"\bbleepstore[_:]|(?<![:\w])up\b", expr))
        assert "record" in rule or rule["labels"] == original["labels"] | {"release": "demo"}


@pytest.mark.parametrize("major", MAJORS)
def test_alerts_link_to_the_runbook_only_if_it_has_a_url(major: int) -> None:
    assert not any("runbook_url" in rule.get("annotations", {}) for rule in bundled_rules(major))
    url = "https://wiki.example.com/bleepstore/operate/alerts.html"
    alerts = [
        rule for rule in bundled_rules(major, f"--set=metrics.prometheusRule.runbookUrl={url}") if "alert" in rule
    ]
    assert {rule["annotations"]["runbook_url"] for rule in alerts} == {
        f"{url}#{rule['alert'].lower()}" for rule in alerts
    }
    assert alerts


def test_rules_select_the_job_of_a_pod_monitor_in_another_namespace() -> None:
    values = (
        "--set=metrics.serviceMonitor.enabled=false,metrics.podMonitor.enabled=true,metrics.podMonitor.namespace=ops"
    )
    assert '{namespace="storage",job="ops/demo-bleepstore"}' in bundled_rules(4, values)[0]["expr"]


def test_promtool_accepts_the_rules(tmp_path: Path) -> None:
    """The Prometheus operator passes the object's spec to Prometheus as a rules file."""
    file = tmp_path / "rules.yaml"
    file.write_text(yaml.safe_dump(rendered(4, "monitored").one("PrometheusRule")["spec"]))
    done = subprocess.run([require_promtool(), "check", "rules", str(file)], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "SUCCESS" in done.stdout


@pytest.mark.ci
@pytest.mark.parametrize("major", MAJORS)
def test_the_dashboard_config_map_matches_the_bundled_file(major: int) -> None:
    found = rendered(major, "monitored").one("ConfigMap", "demo-bleepstore-dashboard")
    assert found["metadata"]["namespace"] == "grafana"
    assert found["metadata"]["labels"]["grafana_dashboard"] == "1"
    assert found["metadata"]["annotations"]["grafana_folder"] == "Storage"
    (text,) = found["data"].values()
    assert json.loads(text) == json.loads((CHART / "files/dashboard.json").read_text())
    assert len(text.encode()) < 1 << 20, "no ConfigMap holds more"


@pytest.mark.parametrize("path", SWITCHES)
def test_a_missing_rules_or_dashboard_file_is_reported(path: str, tmp_path: Path) -> None:
    shutil.copytree(CHART, tmp_path / "bleepstore")
    (tmp_path / "bleepstore" / path).unlink()
    with pytest.raises(Refused, match=f"{path} is not in this chart"):
        rendered(4, None, f"--set={SWITCHES[path]}.enabled=true", chart=tmp_path / "bleepstore")
    (tmp_path / "bleepstore" / path).write_text("{}")
    if path.endswith(".yaml"):
        with pytest.raises(Refused, match="contains no rule groups"):
            rendered(4, None, f"--set={SWITCHES[path]}.enabled=true", "--debug", chart=tmp_path / "bleepstore")
