"""Tests that the alert rules and the dashboard reach the cluster exactly as they are in the chart's files."""

from __future__ import annotations

import json
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.packaging.helm.charts import CHART, MAJORS, Refused, rendered
from tests.support.components import require_promtool

RULES = yaml.safe_load((CHART / "files/rules.yaml").read_text())
SWITCHES = {"files/rules.yaml": "metrics.prometheusRule", "files/dashboard.json": "metrics.dashboard"}


@pytest.mark.ci
@pytest.mark.parametrize("major", MAJORS)
def test_rule_groups_from_values_follow_the_bundled_rules(major: int) -> None:
    groups = rendered(major, "monitored").one("PrometheusRule")["spec"]["groups"]
    assert groups[:-1] == RULES["groups"]
    assert groups[-1]["name"] == "ours"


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
